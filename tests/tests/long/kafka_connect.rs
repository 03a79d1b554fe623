//! The connectors of MirrorMaker 2 run in a real cluster of Kafka Connect, are stopped, and are replaced from their JSON.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, PATIENCE, run_cli};
use replisome_tests::jars::{Jars, SHORT_LIVED};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, usual_pace};
use replisome_tests::scratch::{self, Scratch};
use replisome_tests::{child, contents, http, ports, wait};
use serde_json::json;

const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";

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
    let call = |method, path: &str, body: &str| {
        let headers = [("Content-Type", "application/json")];
        let answer = wait::until_or_none(2 * PATIENCE, || {
            http::request(&address, method, path, &headers, body).filter(|(status, _)| *status < 300)
        });
        answer.unwrap_or_else(|| panic!("{method} {path}: {}", scratch::tail(&files.path().join("connect.log"), 40))).1
    };

    // The name is the one that Strimzi gives.
    let (topic, copy, path) =
        ("connect-orders", "west.connect-orders", "/connectors/west-%3Eeast.MirrorSourceConnector");
    Admin::new(source).create_topic(topic, 2, &[]);
    let load = Load::start(source, &[(topic, 0), (topic, 1)], usual_pace());
    let config = json!({
        "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector", "topics": topic, "tasks.max": "2",
        "source.cluster.alias": "west", "source.cluster.bootstrap.servers": source,
        "target.cluster.alias": "east", "target.cluster.bootstrap.servers": target,
        "replication.factor": "1", "offset-syncs.topic.replication.factor": "1", "sync.topic.acls.enabled": "false",
    });
    let connector = files.write("connector.json", &call("PUT", &format!("{path}/config"), &config.to_string()));
    let there = Admin::new(target);
    wait::until_true("records arrive", 2 * PATIENCE, || {
        there.partitions(copy) == 2 && there.offsets(copy, 1, true).1 > 20
    });
    let resource = files.write(
        "resource.yaml",
        &format!(
            "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaMirrorMaker2\nspec:\n  connectCluster: east\n  clusters:\n  \
             - {{alias: west, bootstrapServers: '{source}'}}\n  - {{alias: east, bootstrapServers: '{target}'}}\n  mirrors:\n  \
             - {{sourceCluster: west, targetCluster: east, topicsPattern: {topic}, sourceConnector: {{}}}}\n"
        ),
    );
    let [connector, worker, resource] = [&connector, &worker, &resource].map(|path| path.to_str().expect("a path"));
    let import = |files: &[&str]| run_cli(&[&["import", "mm2"], files].concat(), &[]);
    let forms = [&[connector][..], &[connector, worker], &[resource]];
    forms.iter().for_each(|files| import(files).expect(4, &["still runs"]));

    call("PUT", &format!("{path}/stop"), "");
    wait::until_true("the tasks have stopped", PATIENCE, || import(&[connector]).code != 4);
    let imported = forms.map(|files| {
        let imported = import(files);
        imported.expect(0, &["2 partitions continue where MirrorMaker 2 has stopped"]);
        imported.stdout
    });
    assert!(imported.iter().all(|file| *file == imported[0]), "{imported:#?}");
    let (fleet, copied) = (Fleet::start(1, 1), contents::read(target, copy).len());
    fleet.ok(&["apply", "-f", files.write("fleet.toml", &imported[0]).to_str().expect("a path")]);
    let written = load.stop();
    fleet.wait_until_caught_up(source, &[topic]);
    assert_equal(&contents::read(source, topic), &contents::read(target, copy));
    eprintln!("{written} records are at the target once; Connect has copied {copied} of them");
}
