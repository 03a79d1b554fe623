//! A production route between two clusters with ACLs, beside which `replisome drill` runs.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::admin::Admin;
use crate::fleet::{Fleet, TIMEOUT, words};
use crate::kafka_cluster::KafkaCluster;
use crate::load::{self, Load};
use crate::process::Replisome;
use crate::socket_client::Operation::{Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};
use crate::socket_client::{Resource, SocketClient};
use crate::wait;

pub const USERS: &[(&str, &str)] = &[(USER, "secret")];
/// Longer than a drill with a step that times out.
pub const DEADLINE: Duration = Duration::from_secs(300);
const USER: &str = "copier";
const PASSWORD: (&str, &str) = ("KAFKA_PASSWORD", "secret");
const PREFIX: &str = "replisome-drill-";
const TOPIC: &str = "orders";
const PARTITIONS: i32 = 6;

/// The route is called `r`, and its pattern is `.*`.
pub struct Production<'a> {
    pub fleet: Fleet,
    clusters: [&'a KafkaCluster; 2],
    _load: Load,
}

impl<'a> Production<'a> {
    /// The fleet gets the permissions for the route, but not those for a drill. `security` are flags of `cluster add`.
    pub fn start(mut fleet: Fleet, clusters: [&'a KafkaCluster; 2], security: &str) -> Self {
        fleet.set_environment(PASSWORD.0, PASSWORD.1);
        fleet
            .controllers
            .iter_mut()
            .chain(&mut fleet.workers)
            .for_each(|node| node.set_environment(PASSWORD.0, PASSWORD.1));
        fleet.start_all();
        for (name, cluster) in ["west", "east"].into_iter().zip(clusters) {
            let client = SocketClient::connect(cluster.bootstrap());
            client.allow(USER, &[Read, Write, Create, DescribeConfigs, Alter, AlterConfigs], Resource::Topic, &[TOPIC]);
            client.allow(USER, &[Read], Resource::Group, &["replisome.*", "billing"]);
            client.allow(USER, &[Describe, DescribeConfigs], Resource::Cluster, &["kafka-cluster"]);
            fleet.ok(&words(&format!(
                "cluster add {name} --bootstrap {} {security} --property sasl.mechanism=PLAIN --property sasl.username={USER} \
                 --property sasl.password=${{env:{}}}",
                cluster.sasl_bootstrap(),
                PASSWORD.0
            )));
        }
        let west = Admin::new(clusters[0].bootstrap());
        west.create_topic(TOPIC, PARTITIONS, &[]);
        west.commit("billing", TOPIC, 0, 0, "");
        let load = Load::start(
            clusters[0].bootstrap(),
            &Vec::from_iter((0..PARTITIONS).map(|partition| (TOPIC, partition))),
            load::usual_pace(),
        );
        fleet.ok(&words("route add r --source west --target east --include .*"));
        fleet.wait_until_copying(PARTITIONS as usize);
        let east = Admin::new(clusters[1].bootstrap());
        wait::until_true("the route keeps the group", TIMEOUT, || east.groups().contains("billing"));
        Self { fleet, clusters, _load: load }
    }

    /// Checks that a drill names each permission that it lacks, and then grants exactly these.
    pub fn grant_what_a_drill_names(&self) {
        let refused = self.fleet.cli(&["drill", "r"]);
        let prefixed = format!(
            "--command-config admin.properties --add --allow-principal User:{USER} --resource-pattern-type prefixed"
        );
        for cluster in self.clusters {
            let client = SocketClient::connect(cluster.bootstrap());
            for (flag, resource, prefix, operations) in [
                ("--topic", Resource::Topic, PREFIX, &[Create, Read, Write, Delete, DescribeConfigs][..]),
                ("--group", Resource::Group, PREFIX, &[Read, Delete]),
                ("--group", Resource::Group, "replisome.", &[Delete]),
                ("--transactional-id", Resource::TransactionalId, PREFIX, &[Write]),
            ] {
                let named = String::from_iter(operations.iter().map(|operation| format!(" --operation {operation:?}")));
                refused.expect(4, &[&format!("{} {prefixed} {flag} {prefix}{named}\n", cluster.sasl_bootstrap())]);
                client.allow(USER, operations, resource, &[&format!("{prefix}*")]);
            }
        }
    }

    pub fn start_drill(&self, flags: &str) -> Replisome {
        let line = format!("drill r --controllers {} {flags}", self.fleet.addresses().join(","));
        Replisome::start_with(words(&line), &[PASSWORD])
    }

    /// What a drill must leave as it was.
    pub fn inventory(&self) -> Value {
        let clusters = self.clusters.map(|cluster| {
            let admin = Admin::new(cluster.bootstrap());
            let topics = BTreeSet::from_iter(admin.topics().into_keys().filter(|topic| topic != "__transaction_state"));
            json!([topics, admin.groups(), SocketClient::connect(cluster.bootstrap()).topic_acls("")])
        });
        let routes = self.fleet.json(&["route", "list"]).as_array().map(Vec::len);
        json!([clusters, routes, self.fleet.ok(&["route", "export"]).stdout])
    }

    /// The owner and the epoch of each partition of the route.
    pub fn owners(&self) -> Vec<Value> {
        let rows = self.fleet.json(&words("assignment list --route r"));
        crate::fleet::items(&rows).iter().map(|row| json!([row["topic"], row["worker"], row["epoch"]])).collect()
    }

    /// Asserts that nothing which an operator watches mentions a drill.
    #[track_caller]
    pub fn assert_no_alarm(&self) {
        let status = self.fleet.json(&["status"]);
        let mut watched =
            format!("{} {} {}", status["problems"], status["notes"], self.fleet.ok(&["route", "export"]).stdout);
        for node in self.fleet.controllers.iter().chain(&self.fleet.workers) {
            watched += &node.probe().get("/metrics").expect("metrics").1;
        }
        watched += &self.fleet.cli(&words("route failover --from west --to east --dry-run")).stdout;
        let mentions = Vec::from_iter(watched.lines().filter(|line| line.contains(PREFIX)));
        assert_eq!(mentions, [""; 0]);
        // The disk of a busy machine is slow.
        let problems =
            crate::fleet::items(&status["problems"]).iter().filter(|problem| problem["code"] != "controller-disk");
        assert_eq!(Vec::from_iter(problems), [&Value::Null; 0]);
    }
}

/// Asserts that a drill with `-o json` has passed after a real failover, and returns its report.
#[track_caller]
pub fn passed(drill: &mut Replisome) -> Value {
    drill.wait_for_code(0, DEADLINE);
    let report: Value = serde_json::from_str(&drill.stdout()).expect("JSON");
    assert!(report["result"] == "passed" && report["records"]["recovered"].as_u64() > Some(0), "{report:#}");
    report
}
