//! A headless Chromium, driven through chromedriver with the WebDriver protocol. Never judges what a page shows.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::child::{self, Child};
use crate::scratch::Scratch;
use crate::{ports, wait};

const DEADLINE: Duration = Duration::from_secs(60);
/// The key of an element's id in the protocol.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// Ends when it is dropped.
#[derive(Debug)]
pub struct Browser {
    address: String,
    session: String,
    _driver: Child,
    _scratch: Scratch,
}

impl Browser {
    /// Needs `chromedriver` in `PATH`, which finds the browser.
    pub fn start() -> Self {
        let (scratch, port) = (Scratch::new("browser"), ports::free());
        // Its many processes must not starve the fleets of other tests.
        let mut command = Command::new("nice");
        command
            .args(["chromedriver", &format!("--port={port}")])
            .stdout(scratch.log("driver.log"))
            .stderr(scratch.log("driver.log"));
        let driver = child::spawn(command).expect("start nice");
        let address = format!("127.0.0.1:{port}");
        wait::until("chromedriver answers (tools/setup.sh test-faults installs it)", DEADLINE, || {
            test_http::get(&address, "/status")
        });

        let profile = format!("--user-data-dir={}", scratch.path().join("profile").display());
        let mut flags =
            vec!["--headless", "--disable-gpu", "--disable-dev-shm-usage", "--window-size=1280,900", &profile];
        flags.extend([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--no-first-run",
        ]);
        // The browser ends with the driver, because they are connected by a pipe.
        flags.push("--remote-debugging-pipe");
        // Chromium does not start as root with its sandbox.
        flags.extend(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
        let wanted = json!({"goog:chromeOptions": {"args": flags}, "goog:loggingPrefs": {"browser": "SEVERE"}});
        let session =
            call(&address, "/session", &json!({"capabilities": {"alwaysMatch": wanted}})).expect("start Chromium");
        let session = format!("/session/{}", session["sessionId"].as_str().expect("a session has an id"));
        Self { address, session, _driver: driver, _scratch: scratch }
    }

    #[track_caller]
    pub fn open(&self, url: &str) {
        self.ask("/url", &json!({"url": url}));
    }

    /// Shows the following pages as on a phone with this width.
    #[track_caller]
    pub fn set_width(&self, pixels: u32) {
        let metrics = json!({"width": pixels, "height": 844, "deviceScaleFactor": 1, "mobile": true});
        self.ask("/goog/cdp/execute", &json!({"cmd": "Emulation.setDeviceMetricsOverride", "params": metrics}));
    }

    /// The result of a JavaScript expression.
    #[track_caller]
    pub fn evaluate(&self, expression: &str) -> Value {
        self.ask("/execute/sync", &json!({"script": format!("return {expression}"), "args": []}))
    }

    /// The texts of the elements that match a CSS selector.
    #[track_caller]
    pub fn texts(&self, selector: &str) -> Vec<String> {
        let texts = self
            .evaluate(&format!("[...document.querySelectorAll({})].map(it => it.textContent.trim())", json!(selector)));
        serde_json::from_value(texts).expect("a list of texts")
    }

    /// Waits until the elements that match have these texts. Does not load the page again.
    #[track_caller]
    pub fn wait_for(&self, selector: &str, texts: &[&str]) {
        let found = wait::until_or_none(DEADLINE, || (self.texts(selector) == texts).then_some(()));
        assert!(
            found.is_some(),
            "{selector}: {:?} instead of {texts:?}\n{:?}",
            self.texts(selector),
            self.texts("main")
        );
    }

    /// Gives the focus to the first element that matches, and types. A line break is the Enter key.
    #[track_caller]
    pub fn press(&self, selector: &str, keys: &str) {
        wait::until_true(&format!("{selector} takes keys"), DEADLINE, || {
            let element = self.ask("/element", &json!({"using": "css selector", "value": selector}));
            let path =
                format!("{}/element/{}/value", self.session, element[ELEMENT].as_str().expect("an element has an id"));
            match call(&self.address, &path, &json!({"text": keys.replace('\n', "\u{e007}")})) {
                // A live page has replaced the element meanwhile. The error depends on how far the driver was.
                Err(error)
                    if matches!(
                        error["error"].as_str(),
                        Some("stale element reference" | "element not interactable")
                    ) =>
                {
                    false
                }
                typed => typed.map(|_| true).unwrap_or_else(|error| panic!("{selector}: {error}")),
            }
        });
    }

    /// The errors of scripts, and the requests that failed or were blocked, since the last call.
    #[track_caller]
    pub fn errors(&self) -> Vec<Value> {
        serde_json::from_value(self.ask("/se/log", &json!({"type": "browser"}))).expect("a list")
    }

    #[track_caller]
    fn ask(&self, path: &str, body: &Value) -> Value {
        call(&self.address, &format!("{}{path}", self.session), body)
            .unwrap_or_else(|error| panic!("{path} {body}: {error}"))
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        test_http::Request::new("DELETE", &self.address, &self.session).send();
    }
}

fn call(address: &str, path: &str, body: &Value) -> Result<Value, Value> {
    let response = test_http::Request::new("POST", address, path).body(&body.to_string()).send().expect("a response");
    let value = serde_json::from_str::<Value>(&response.body).expect("chromedriver answers in JSON")["value"].take();
    if response.status == 200 { Ok(value) } else { Err(value) }
}
