use std::sync::atomic::AtomicBool;

use common::config::{ClientProperties, ClusterConfig};
use common::ids::{ClusterName, TopicName};

use super::conclusions::{EXACTLY_ONCE, FEATURES, GROUPS, delivery};
use super::findings::{Finding, Findings, Outcome, Probe};
use crate::client::Clients;
use crate::client::source::SourceBounds;
use crate::error::Error;
use crate::fake::{FakeClients, FakeCluster};

const TOPIC: &str = "replisome-check-01JB0000000000000000000000";

fn check(cluster: &FakeCluster, topic: &str, is_interrupted: bool) -> Result<Findings, Error> {
    let config = ClusterConfig { name: ClusterName::new("c").unwrap(), properties: ClientProperties::default() };
    let clients = FakeClients::new([(config.name.clone(), cluster.clone())]);
    let admin = clients.admin(&config)?;
    let mut client = clients.batch_client(&config, &config, SourceBounds { queued_bytes: 1 << 20 })?;
    let topic = TopicName::new(topic).unwrap();
    super::run(&*admin, &mut client, &topic, &AtomicBool::new(is_interrupted))
}

#[test]
fn a_refusal_is_a_no_and_what_it_hides_is_unknown() {
    let cluster = FakeCluster::new("c");
    cluster.set_denied(TOPIC, true, false);
    cluster.set_log_operations_denied(true);
    let findings = check(&cluster, TOPIC, false).unwrap();
    let probes = [Probe::RepeatDropped, Probe::Read, Probe::Markers, Probe::IdsReturned];
    let outcomes = probes.map(|probe| findings.get(probe).outcome);
    assert_eq!(outcomes, [Outcome::Yes, Outcome::No, Outcome::No, Outcome::Unknown], "{findings:#?}");
    assert_eq!(EXACTLY_ONCE.conclude(&findings), Finding::no("needs read; records can arrive twice after a failure"));
    assert_eq!(delivery(&findings), Some("at-least-once"));
    assert_eq!(cluster.topic_id(TOPIC), None);
}

#[test]
fn an_interrupted_check_promises_nothing_and_removes_its_topic() {
    let cluster = FakeCluster::new("c");
    let findings = check(&cluster, TOPIC, true).unwrap();
    assert_eq!(delivery(&findings), None);
    assert!(FEATURES.iter().all(|feature| feature.conclude(&findings).outcome != Outcome::No), "{findings:#?}");
    assert!(!findings.is_topic_left && cluster.topic_id(TOPIC).is_none());
}

#[test]
fn only_a_scratch_topic_is_used_and_no_route_copies_it() {
    let cluster = FakeCluster::new("c");
    for topic in ["orders", "replisome-check-results"] {
        let id = cluster.create_topic(topic, 1);
        assert!(check(&cluster, topic, false).is_err());
        assert_eq!(cluster.topic_id(topic), Some(id));
    }
    assert!(TopicName::new(TOPIC).unwrap().is_internal());
}

#[test]
fn a_denied_scratch_group_does_not_rule_out_groups() {
    let cluster = FakeCluster::new("c");
    for (denied, expected) in [(TOPIC.to_owned(), Outcome::Yes), (format!("replisome.{TOPIC}"), Outcome::Unknown)] {
        cluster.set_group_denied(&denied, true);
        assert_eq!(GROUPS.conclude(&check(&cluster, TOPIC, false).unwrap()).outcome, expected, "{denied}");
    }
}
