//! The connectors of MirrorMaker 2 run in a real cluster of Kafka Connect, are stopped, and are replaced from their JSON.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT, run_cli};
use replisome_tests::jars::{Jars, SHORT_LIVED};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::scratch::{self, Scratch};
use replisome_tests::{child, contents, groups, ports, wait};
use serde_json::json;

const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";
const RECORDS: &str = "MirrorSourceConnector";
const CHECKPOINTS: &str = "MirrorCheckpointConnector";

#[test]
fn connectors_are_replaced_from_their_json_and_from_a_resource_of_strimzi() {
    let (west, east) = shared();
    let (source, target, files) = (west.bootstrap(), east.bootstrap(), Scratch::new("connect"));
    let address = format!("127.0.0.1:{}", ports::free());
    let mut worker = vec![
        ("bootstrap.servers".to_owned(), target.to_owned()),
        ("listeners".to_owned(), format!("http://{address}")),
    ];
    let fixed = [
        ("group.id", "mirrormaker2-cluster"),
        ("key.converter", BYTES),
        ("value.converter", BYTES),
        ("plugin.discovery", "service_load"),
    ];
    worker.extend(fixed.map(|(key, value)| (key.to_owned(), value.to_owned())));
    for (kind, end) in [("offset", "offsets"), ("status", "status"), ("config", "configs")] {
        let settings = [("topic", format!("mirrormaker2-cluster-{end}")), ("replication.factor", "1".to_owned())];
        worker.extend(settings.map(|(key, value)| (format!("{kind}.storage.{key}"), value)));
    }
    let worker = files
        .write_properties("worker.properties", &Vec::from_iter(worker.iter().map(|(key, value)| (&**key, &**value))));
    let mut java = Jars::Connect.java(512);
    java.args(SHORT_LIVED).arg("org.apache.kafka.connect.cli.ConnectDistributed").arg(&worker);
    java.stdout(files.log("connect.log")).stderr(files.log("connect.log"));
    let _connect = child::spawn(java).expect("start java");
    let call = |method: &str, path: &str, body: &str| {
        let headers = [("Content-Type", "application/json")];
        let response = wait::until_or_none(2 * TIMEOUT, || {
            let request = test_http::Request::new(method, &address, path).headers(&headers).body(body);
            request.send().filter(|response| response.status < 300).map(|response| response.body)
        });
        response.unwrap_or_else(|| panic!("{method} {path}: {}", scratch::tail(&files.path().join("connect.log"), 40)))
    };

    let (topic, copy, group) = ("connect-orders", "west.connect-orders", "billing-after-connect");
    let (here, there) = (Admin::new(source), Admin::new(target));
    here.create_topic(topic, 2, &[]);
    // The offsets of the copies differ in partition 0.
    fill(source, topic, 2, 50, 0);
    here.delete_records(topic, 0, 7);
    here.commit(group, topic, 0, 30, "");
    let load = Load::start(source, &[(topic, 0), (topic, 1)], usual_pace());
    // The names are those that Strimzi gives.
    let path = |class: &str| format!("/connectors/west-%3Eeast.{class}");
    let create = |class: &str, own: &[(&str, &str)]| {
        let mut config = json!({
            "connector.class": format!("org.apache.kafka.connect.mirror.{class}"), "topics": topic, "tasks.max": "2",
            "source.cluster.alias": "west", "source.cluster.bootstrap.servers": source,
            "target.cluster.alias": "east", "target.cluster.bootstrap.servers": target,
        });
        own.iter().for_each(|(key, value)| config[key] = json!(value));
        files.write(&format!("{class}.json"), &call("PUT", &format!("{}/config", path(class)), &config.to_string()))
    };
    let of_records = create(
        RECORDS,
        &[
            ("replication.factor", "1"),
            ("offset-syncs.topic.replication.factor", "1"),
            ("sync.topic.acls.enabled", "false"),
            // The other connector starts from the last pair of offsets, and leaves out a group that is before it.
            ("offset.lag.max", "1000000"),
        ],
    );
    wait::until_true("records arrive", 2 * TIMEOUT, || {
        there.partitions(copy) == 2 && there.offsets(copy, 1, true).1 > 70
    });
    let of_groups = create(
        CHECKPOINTS,
        &[
            ("groups", group),
            ("sync.group.offsets.enabled", "true"),
            ("sync.group.offsets.interval.seconds", "1"),
            ("emit.checkpoints.interval.seconds", "1"),
            ("checkpoints.topic.replication.factor", "1"),
        ],
    );
    let offset_there = || there.committed(group, copy).get(&0).map(|stored| stored.offset);
    wait::until_true("the group arrives", 2 * TIMEOUT, || offset_there().is_some());
    let resource = files.write(
        "resource.yaml",
        &format!(
            "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaMirrorMaker2\nspec:\n  connectCluster: east\n  clusters:\n  \
             - {{alias: west, bootstrapServers: '{source}'}}\n  - {{alias: east, bootstrapServers: '{target}'}}\n  mirrors:\n  \
             - {{sourceCluster: west, targetCluster: east, topicsPattern: {topic}, groupsPattern: {group}, \
             sourceConnector: {{config: {{sync.topic.acls.enabled: false}}}}, \
             checkpointConnector: {{config: {{sync.group.offsets.enabled: true}}}}}}\n"
        ),
    );
    let [of_records, of_groups, worker, resource] =
        [&of_records, &of_groups, &worker, &resource].map(|path| path.to_str().expect("a path"));
    let import = |files: &[&str]| run_cli(&[&["import", "mm2"], files].concat(), &[]);
    let forms = [&[of_records, of_groups][..], &[of_records, of_groups, worker], &[resource]];
    forms.iter().for_each(|files| import(files).expect(4, &["still runs"]));

    for class in [RECORDS, CHECKPOINTS] {
        call("PUT", &format!("{}/stop", path(class)), "");
    }
    wait::until_true("the tasks have stopped", TIMEOUT, || import(forms[0]).code != 4);
    let imported = forms.map(|files| {
        let imported = import(files);
        imported.expect(0, &["2 partitions continue where MirrorMaker 2 has stopped"]);
        imported.stdout
    });
    assert!(imported.iter().all(|file| *file == imported[0]), "{imported:#?}");
    let (fleet, copied) = (Fleet::start(1, 1), contents::read(target, copy).len());
    let inexact = offset_there().expect("the group stays");
    fleet.ok(&["apply", "-f", files.write("fleet.toml", &imported[0]).to_str().expect("a path")]);
    load.stop();
    fleet.wait_until_caught_up(source, &[topic]);
    let records = contents::read(source, topic);
    assert_equal(&records, &contents::read(target, copy));
    groups::wait_for_state(&fleet, &[group.to_owned()], "synced");
    assert_eq!(offset_there(), Some(30 - 7), "the group continues within the records that Connect has copied");
    eprintln!(
        "{} records are at the target once; Connect has copied {copied} of them. Its offset for the group was {inexact}",
        records.len()
    );
}
