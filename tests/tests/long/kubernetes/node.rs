//! Stands for the kubelet and the DNS server: runs the pods that the API server lists, reports their state, and publishes their names
//! as headless Services say. Pods are not bound to a node, so the API server deletes them at once; the next pod of the same name starts
//! when the previous one has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Instant;

use replisome_tests::scratch::Scratch;
use replisome_tests::wait;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::api::{self, text};
use super::cluster::TIMEOUT;
use super::pod::{self, Pod};

/// The exit code after SIGKILL.
const KILLED: i32 = 137;

pub struct Node {
    /// By name.
    pods: BTreeMap<String, Running>,
    /// The last number in an address. No address is used twice.
    number: u8,
    /// The ids of all pods that were started.
    started: BTreeSet<String>,
    hosts: String,
    scratch: Scratch,
}

struct Running {
    pod: Pod,
    is_ready: bool,
    /// The last reported status.
    status: Value,
    stopping_since: Option<Instant>,
}

impl Node {
    pub fn new() -> Self {
        pod::create_network();
        let scratch = Scratch::new("node");
        scratch.write("hosts", "");
        Self { pods: BTreeMap::new(), number: 1, started: BTreeSet::new(), hosts: String::new(), scratch }
    }

    /// Takes one step towards what the API server lists.
    pub fn sync(&mut self) {
        let mut wanted = api::list("/api/v1/pods");
        wanted.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        self.pods.retain(|_, running| {
            let is_wanted = wanted.iter().any(|pod| pod["metadata"]["uid"] == running.pod.object["metadata"]["uid"]);
            if is_wanted {
                running.report();
            }
            is_wanted || !running.stop()
        });
        for object in wanted {
            let (name, id) = (text(&object["metadata"]["name"]).to_owned(), text(&object["metadata"]["uid"]));
            if !self.pods.contains_key(&name) && self.started.insert(id.to_owned()) {
                self.number = self.number.checked_add(1).expect("a free address");
                let pod = Pod::start(object, self.number, self.scratch.path());
                self.pods.insert(name, Running { pod, is_ready: false, status: Value::Null, stopping_since: None });
            }
        }
        self.publish();
    }

    /// The addresses of the pods that run.
    pub fn addresses(&self) -> BTreeMap<String, String> {
        self.pods.iter().map(|(name, running)| (name.clone(), running.pod.ip.clone())).collect()
    }

    /// The address of a pod, if it is ready.
    pub fn ready(&self, name: &str) -> Option<&str> {
        self.pods.get(name).filter(|running| running.is_ready).map(|running| running.pod.ip.as_str())
    }

    pub fn pod(&self, name: &str) -> &Pod {
        &self.pods[name].pod
    }

    /// Kills a container, and starts it again in the same pod.
    pub fn crash(&mut self, name: &str) {
        let running = self.pods.get_mut(name).expect("a pod");
        running.pod.signal(Signal::KILL);
        let code = wait::until("the container ends", TIMEOUT, || running.pod.exit_code());
        assert_eq!(code, KILLED);
        running.is_ready = false;
        running.pod.restart();
    }

    pub fn tail(&self) -> String {
        self.pods.values().map(|running| running.pod.tail()).collect()
    }

    fn publish(&mut self) {
        let services = api::list("/api/v1/services");
        let line = |Running { pod, is_ready, .. }: &Running| {
            let (metadata, spec) = (&pod.object["metadata"], &pod.object["spec"]);
            let is_own = |it: &Value| it["name"] == spec["subdomain"] && it["namespace"] == metadata["namespace"];
            let service = &services.iter().find(|service| is_own(&service["metadata"]))?["spec"];
            let is_selected =
                service["selector"].as_object()?.iter().all(|(key, value)| metadata["labels"][key] == *value);
            let is_published =
                service["clusterIP"] == "None" && (*is_ready || service["publishNotReadyAddresses"] == true);
            let [host, subdomain, namespace] =
                [&spec["hostname"], &spec["subdomain"], &metadata["namespace"]].map(text);
            (is_selected && is_published)
                .then(|| format!("{} {host}.{subdomain}.{namespace}.svc.cluster.local\n", pod.ip))
        };
        let hosts: String = self.pods.values().filter_map(line).collect();
        if hosts != self.hosts {
            // In place, because the pods have mounted this file.
            fs::write(self.scratch.path().join("hosts"), &hosts).expect("write the hosts file");
            self.hosts = hosts;
        }
    }
}

impl Running {
    fn report(&mut self) {
        let code = self.pod.exit_code();
        self.is_ready = code.is_none() && self.pod.is_ready();
        let (metadata, spec) = (&self.pod.object["metadata"], &self.pod.object["spec"]);
        assert!(
            code.is_none() || spec["restartPolicy"] == "Never",
            "a container ended with {code:?}\n{}",
            self.pod.tail()
        );
        let (phase, state) = match code {
            None => ("Running", json!({"running": {}})),
            Some(code) => (if code == 0 { "Succeeded" } else { "Failed" }, json!({"terminated": {"exitCode": code}})),
        };
        let container = json!({"name": spec["containers"][0]["name"], "ready": self.is_ready, "state": state});
        let ready = json!({
            "type": "Ready",
            "status": if self.is_ready { "True" } else { "False" },
            "lastTransitionTime": metadata["creationTimestamp"],
        });
        let status = json!({"phase": phase, "conditions": [ready], "containerStatuses": [container]});
        if status != self.status {
            let path = format!("/api/v1/namespaces/{}/pods/{}/status", text(&metadata["namespace"]), self.pod.name());
            api::patch(&path, &json!({"metadata": {"uid": metadata["uid"]}, "status": status}));
            self.status = status;
        }
    }

    /// Asks the container to stop. Returns whether it has ended.
    fn stop(&mut self) -> bool {
        self.is_ready = false;
        let has_ended = self.pod.exit_code().is_some();
        match self.stopping_since {
            _ if has_ended => self.pod.remove(),
            None => {
                self.pod.signal(Signal::TERM);
                self.stopping_since = Some(Instant::now());
            }
            Some(since) => {
                let grace = self.pod.object["spec"]["terminationGracePeriodSeconds"].as_u64().expect("seconds");
                assert!(since.elapsed().as_secs() <= grace, "a container ignores SIGTERM\n{}", self.pod.tail());
            }
        }
        has_ended
    }
}
