use std::collections::BTreeSet;

use super::*;
use crate::commands::apply::FleetFile;
use crate::commands::import::converted;

fn imported(texts: &[&str], ignored: &[&str]) -> Result<(FleetFile, MirrorMaker2), Vec<String>> {
    let files = texts.iter().enumerate().map(|(index, text)| (format!("/etc/{index}"), text.as_bytes().to_vec()));
    let mut files = Files::parse(&Vec::from_iter(files), "/secrets")?;
    assert!(ignored.iter().all(|key| files.ignore(key)));
    let read = files.read()?;
    let text = converted(&read.setup, &files)?.to_text();
    assert!(!format!("{text}{:?}", read.notes).contains("c4nary"), "{text}");
    Ok((FleetFile::parse(&text, &BTreeSet::new())?, read))
}

fn connector(name: &str, class: &str, more: &str) -> String {
    format!(
        r#"{{"name": "{name}", "config": {{"connector.class": "org.apache.kafka.connect.mirror.Mirror{class}Connector",
        "source.cluster.alias": "west", "source.cluster.bootstrap.servers": "w:1",
        "target.cluster.alias": "east", "target.cluster.bootstrap.servers": "e:1", {more}}}}}"#
    )
}

#[test]
fn connectors_and_their_workers_become_a_route_and_each_other_key_is_named() {
    let source = connector(
        "copy",
        "Source",
        r#""topics": "orders", "tasks.max": 4, "topix": "x", "source.cluster.ssl.truststore.password": "c4nary""#,
    );
    let checkpoints = connector("groups", "Checkpoint", r#""sync.group.offsets.enabled": true, "groups": "billing""#);
    let worker = "bootstrap.servers=e:1\ngroup.id=connect\noffset.storage.topic=places\nstatus.storage.topic=states\nrest.port=1";
    let (fleet, read) = imported(&[&format!("[{source}, {checkpoints}]"), worker], &[]).unwrap();
    let (route, store) = (&fleet.routes["west-east"], &read.positions[0]);
    assert!(route.include == ["orders"] && route.groups == ["billing"] && route.rename == "west.{topic}", "{route:?}");
    assert_eq!(
        fleet.clusters["west"].0["ssl.truststore.password"],
        "${file:/etc/0:/0/config/source.cluster.ssl.truststore.password}"
    );
    assert!(store.connector == "copy" && store.topics == ["places"] && store.workers == "connect", "{store:?}");
    assert!(
        ["copy/tasks.max", "copy/topix: unknown", "worker/rest.port"]
            .iter()
            .all(|key| read.notes.concat().contains(key)),
        "{:?}",
        read.notes
    );

    let (fleet, read) = imported(&[&source], &[]).unwrap();
    assert!(fleet.routes["west-east"].groups.is_empty() && read.positions[0].connect.as_ref().unwrap().lacks_topic);
}

#[test]
fn connectors_between_the_same_clusters_become_routes_with_their_names() {
    let [orders, logs] =
        ["orders", "all logs"].map(|name| connector(name, "Source", &format!(r#""topics": "{name}""#)));
    let (fleet, read) = imported(&[&format!("[{orders}, {logs}]")], &[]).unwrap();
    assert_eq!(Vec::from_iter(fleet.routes.keys()), ["west-east-all-logs", "west-east-orders"]);
    assert_eq!(fleet.routes["west-east-orders"].include, ["orders"]);
    assert_eq!(Vec::from_iter(read.positions.iter().map(|store| &store.connector)), ["all logs", "orders"]);
}

#[test]
fn what_a_route_would_do_in_another_way_is_refused() {
    let custom = connector("copy", "Source", r#""replication.policy.class": "com.example.Policy""#);
    let plain = connector("copy", "Source", r#""topics": "a""#);
    let converts = "offset.storage.topic=places\nvalue.converter=org.apache.kafka.connect.json.JsonConverter";
    for (files, why) in [
        (&[custom.as_str()][..], "--ignore replication.policy.class"),
        (&[&plain, converts], "worker/value.converter"),
        (&[&plain, &plain], "given twice"),
        (&[&plain, &plain.replace("copy", "other").replace("e:1", "n:1")], "both are for cluster east"),
        (&[&connector("groups", "Checkpoint", r#""groups": "a""#)], "no connector copies records"),
        (&[r#"{"password": "c4nary",}"#], "no valid JSON"),
        (&["kind: KafkaMirrorMaker2\nspec: [c4nary"], "no valid YAML"),
        (&["{}"], "no configuration"),
    ] {
        let refusal = imported(files, &[]).err().unwrap_or_default().concat();
        assert!(refusal.contains(why) && !refusal.contains("c4nary"), "{refusal}");
    }
    assert!(imported(&[&custom, converts], &["replication.policy.class", "worker/value.converter"]).is_ok());
}

#[test]
fn both_versions_of_the_resource_of_strimzi_give_the_same_route() {
    let west = "{alias: west, bootstrapServers: 'w:1', tls: {trustedCertificates: [{secretName: ca, pattern: '*.crt'}]}, \
                authentication: {type: scram-sha-512, username: me, passwordSecret: {secretName: me, password: key}}}";
    let mirror = "topicsPattern: 'a.*|b', groupsPattern: g, sourceConnector: {}, checkpointConnector: {config: {sync.group.offsets.enabled: true}}";
    let beta = format!(
        "connectCluster: east, clusters: [{west}, {{alias: east, bootstrapServers: 'e:1', config: {{group.id: mine}}}}], \
         mirrors: [{{sourceCluster: west, targetCluster: east, {mirror}}}]"
    );
    let current = format!(
        "target: {{alias: east, bootstrapServers: 'e:1', groupId: mine}}, mirrors: [{{source: {west}, {mirror}}}]"
    );
    let [(fleet, read), (same, _)] = [beta, current].map(|spec| {
        let file = format!(
            "kind: Secret\nstringData: {{key: c4nary}}\n---\nkind: KafkaMirrorMaker2\nspec: {{replicas: 2, {spec}}}\n"
        );
        imported(&[&file], &[]).unwrap()
    });
    assert_eq!(fleet, same);
    let (route, west, store) = (&fleet.routes["west-east"], &fleet.clusters["west"].0, &read.positions[0]);
    assert!(route.include == ["a.*|b"] && route.groups == ["g"], "{route:?}");
    let login = ["security.protocol", "sasl.username", "sasl.password", "ssl.truststore.certificates"]
        .map(|key| west[key].as_str());
    assert_eq!(login, ["SASL_SSL", "me", "${file:/secrets/me/key}", "${file:/secrets/ca/ca.crt}"]);
    assert!(
        store.connector == "west->east.MirrorSourceConnector"
            && store.topics == ["mirrormaker2-cluster-offsets"]
            && store.workers == "mine"
    );
    assert!(read.notes.concat().contains("replicas"), "{:?}", read.notes);
}
