//! A real etcd, API server and controller manager on 127.0.0.1, and the commands that use them. The node makes progress only while
//! the test waits.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use openssl::rsa::Rsa;
use replisome_tests::child::{self, Child};
use replisome_tests::scratch::{self, Scratch};
use replisome_tests::wait;
use serde_json::json;

use super::api;
use super::node::Node;
use super::pod::GATEWAY;
use super::tools::tool;

/// Longest time for any step on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(300);

pub struct Cluster {
    pub node: Node,
    _servers: Vec<Child>,
    /// The working directory of all commands.
    pub scratch: Scratch,
}

impl Cluster {
    pub fn start() -> Self {
        let (node, scratch) = (Node::new(), Scratch::new("kubernetes"));
        let key = Rsa::generate(2_048).and_then(|key| key.private_key_to_pem()).expect("a key");
        fs::write(scratch.path().join("accounts.key"), key).expect("write the key");
        scratch.write("tokens.csv", "test,admin,admin,system:masters\n");
        let server = json!({"server": "https://127.0.0.1:6443", "certificate-authority": "certificates/apiserver.crt"});
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": "test"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        });
        scratch.write("kubeconfig", &config.to_string());
        let serve = |line: &str| spawn(&scratch, line, &format!("{}.log", line.split(' ').next().expect("a program")));
        let mut servers = vec![
            serve("etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379"),
            serve(&format!(
                "kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address {GATEWAY} \
                 --cert-dir certificates --token-auth-file tokens.csv --service-cluster-ip-range 10.75.0.0/24 \
                 --service-account-issuer test --service-account-key-file accounts.key \
                 --service-account-signing-key-file accounts.key --authorization-mode RBAC"
            )),
        ];
        wait::until_true("the API server has a certificate", TIMEOUT, || {
            scratch.path().join("certificates/apiserver.key").exists()
        });
        servers.push(serve("kubectl proxy"));
        wait::until_true("the API server is ready", TIMEOUT, || {
            api::is_ready() && api::get("/api/v1/namespaces/default").is_some()
        });
        servers.push(serve(
            "kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
             --controllers statefulset,job,disruption,garbagecollector,serviceaccount,pvc-protection",
        ));
        Self { node, _servers: servers, scratch }
    }

    /// Runs the node until a condition is met.
    #[track_caller]
    pub fn until<T>(&mut self, what: &str, mut look: impl FnMut(&Node) -> Option<T>) -> T {
        let found = wait::until_or_none(TIMEOUT, || {
            self.node.sync();
            look(&self.node)
        });
        found.unwrap_or_else(|| panic!("condition not met within {TIMEOUT:?}: {what}\n{}", self.node.tail()))
    }

    /// Runs a command line of `helm` or `kubectl` that must succeed, and returns its output.
    #[track_caller]
    pub fn ok(&mut self, line: &str) -> String {
        self.run(line).unwrap_or_else(|output| panic!("{line}\n{output}\n{}", self.node.tail()))
    }

    /// Runs one that must fail with this text.
    #[track_caller]
    pub fn fails(&mut self, line: &str, text: &str) {
        let output = self.run(line).expect_err(line);
        assert!(output.contains(text), "{line}\n{output}");
    }

    #[track_caller]
    fn run(&mut self, line: &str) -> Result<String, String> {
        let log = self.scratch.write("command.log", "");
        let mut command = spawn(&self.scratch, line, "command.log");
        let exit = self.until(line, |_| command.try_wait());
        let output = scratch::tail(&log, 100_000);
        if exit.code == Some(0) { Ok(output) } else { Err(output) }
    }
}

/// Starts a tool. The word `CHART` stands for the chart's directory.
fn spawn(scratch: &Scratch, line: &str, log: &str) -> Child {
    let chart = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("deploy/helm/replisome");
    let mut words = line.split_whitespace();
    let mut command = Command::new(tool(words.next().expect("a program")));
    command.args(words.map(|word| if word == "CHART" { chart.as_os_str() } else { word.as_ref() }));
    command.env_clear().env("HOME", scratch.path()).env("KUBECONFIG", scratch.path().join("kubeconfig"));
    command.current_dir(scratch.path()).stdout(scratch.log(log)).stderr(scratch.log(log));
    child::spawn(command).unwrap_or_else(|error| panic!("{line}: {error}"))
}
