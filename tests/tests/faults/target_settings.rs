//! The settings of a target topic that is created on a cluster with other defaults and with a policy for new topics.

use std::collections::BTreeMap;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::jars::Jars;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::scratch::Scratch;

/// A policy that rejects a setting, with an error message that does not name the setting.
const POLICY: &str = r#"
import java.util.Map;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

public class NoSegmentMs implements CreateTopicPolicy {
    public void configure(Map<String, ?> configs) {}
    public void close() {}
    public void validate(RequestMetadata topic) {
        if (topic.configs().containsKey("segment.ms")) throw new PolicyViolationException("ask the platform team");
    }
}
"#;

/// One second after the start of 1970.
const LONG_AGO: i64 = 1_000;

#[test]
fn a_target_with_a_policy_and_other_defaults_keeps_all_records_of_the_source() {
    let classes = Scratch::new("policy");
    Jars::Kafka.compile("NoSegmentMs", POLICY, classes.path());
    let properties = [
        ("create.topic.policy.class.name", "NoSegmentMs"),
        ("log.cleanup.policy", "compact"),
        ("log.retention.ms", "1000"),
        ("log.message.timestamp.type", "LogAppendTime"),
        ("log.message.timestamp.before.max.ms", "60000"),
        ("message.max.bytes", "100000"),
    ];
    let target = KafkaCluster::start(
        "settings",
        Options { properties: &properties, classes: Some(classes.path()), ..Options::default() },
    );
    let source = shared().0;
    let (at_source, at_target) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let for_ever = i64::MAX.to_string();
    let compacted = [("cleanup.policy", "compact"), ("segment.ms", "100000000"), ("segment.bytes", "10000000")];
    at_source.create_topic("settings-compacted", 1, &compacted);
    // A limit that was set after the records were written.
    at_source.create_topic("settings-plain", 1, &[("message.timestamp.before.max.ms", &for_ever)]);
    let record = |value: &str| NewRecord { timestamp: Some(LONG_AGO), ..NewRecord::new(0, "k", value.repeat(200_000)) };
    for topic in ["settings-compacted", "settings-plain"] {
        Producer::new(source.bootstrap()).send_all(topic, &[record("a"), record("b")]);
    }
    at_source.replace_topic_configs("settings-plain", &[("message.timestamp.before.max.ms", "60000")]);

    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), "settings", "settings-.*");
    let (running, _) = mirror.run_until_end(TIMEOUT);
    assert_equal(
        &contents::read(source.bootstrap(), "settings-plain"),
        &contents::read(target.bootstrap(), "settings-plain"),
    );
    let own = |settings: &[(&str, &str)]| -> BTreeMap<String, String> {
        let usual = [
            ("max.message.bytes", "1048588"),
            ("message.timestamp.before.max.ms", &for_ever),
            ("message.timestamp.type", "CreateTime"),
        ];
        let all = usual.iter().chain(settings);
        all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    };
    assert_eq!(
        at_target.topic_configs("settings-compacted"),
        own(&[("cleanup.policy", "compact"), ("segment.bytes", "10000000")])
    );
    // The shared brokers keep records for ever.
    assert_eq!(at_target.topic_configs("settings-plain"), own(&[("cleanup.policy", "delete"), ("retention.ms", "-1")]));
    let said = running.stderr();
    assert!(said.contains("the target rejects segment.ms=100000000; the topic uses segment.ms=604800000"), "{said}");
}
