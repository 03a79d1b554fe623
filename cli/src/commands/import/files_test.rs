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
    assert!(
        route.spec.include == ["orders"] && route.spec.groups == ["billing"] && route.spec.rename == "west.{topic}",
        "{route:?}"
    );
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
    assert!(
        fleet.routes["west-east"].spec.groups.is_empty() && read.positions[0].connect.as_ref().unwrap().lacks_topic
    );
}

#[test]
fn connectors_between_the_same_clusters_become_routes_with_their_names() {
    let [orders, logs] =
        ["orders", "all logs"].map(|name| connector(name, "Source", &format!(r#""topics": "{name}""#)));
    let (fleet, read) = imported(&[&format!("[{orders}, {logs}]")], &[]).unwrap();
    assert_eq!(Vec::from_iter(fleet.routes.keys()), ["west-east-all-logs", "west-east-orders"]);
    assert_eq!(fleet.routes["west-east-orders"].spec.include, ["orders"]);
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
        (&[&connector("copy", "Source", r#""topics": ["a"]"#)], "one text with commas"),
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
    assert!(route.spec.include == ["a.*|b"] && route.spec.groups == ["g"], "{route:?}");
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

const RESOURCE: &str = "\
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
metadata: {name: copy}
spec:
  class: org.apache.kafka.connect.mirror.MirrorSourceConnector
  tasksMax: 2
  config:
    topics: orders
    source.cluster.alias: west
    source.cluster.bootstrap.servers: w:1
    target.cluster.alias: east
    target.cluster.bootstrap.servers: e:1
";

#[test]
fn connectors_of_strimzi_give_the_same_file_as_their_json() {
    let source = connector("copy", "Source", r#""topics": "orders""#);
    let checkpoints = connector("groups", "Checkpoint", r#""sync.group.offsets.enabled": true"#);
    let (expected, _) = imported(&[&source, &checkpoints], &[]).unwrap();
    let groups = RESOURCE.replace("copy", "groups").replace("MirrorSource", "MirrorCheckpoint");
    let groups = groups.replace("topics: orders", "sync.group.offsets.enabled: true");
    let both = format!("{RESOURCE}---\n{groups}");
    let list = serde_json::json!({"kind": "List", "items": syntax::yaml(&both).unwrap()}).to_string();
    for files in [&[RESOURCE, groups.as_str()][..], &[&both], &[&list], &[RESOURCE, &checkpoints]] {
        let (fleet, read) = imported(files, &[]).unwrap();
        assert_eq!(fleet, expected, "{files:?}");
        assert_eq!(read.positions[0].connector, "copy");
        assert!(read.notes.concat().contains("copy/spec.tasksMax"), "{:?}", read.notes);
    }
}

#[test]
fn the_workers_of_strimzi_give_the_target_and_its_positions_and_secrets_become_files() {
    let secrets =
        "source.cluster.ssl.truststore.password: c4nary\n    source.cluster.ssl.key.password: ${secrets:ns/me:key}";
    let source = RESOURCE.replace("target.cluster.bootstrap.servers: e:1", secrets);
    let workers =
        "kind: KafkaConnect\nspec: {bootstrapServers: 'e:2', tls: {}, config: {offset.storage.topic: places}}";
    let (fleet, read) = imported(&[&source, workers], &[]).unwrap();
    assert_eq!(
        fleet.clusters["west"].0["ssl.truststore.password"],
        "${file:/secrets/copy/source.cluster.ssl.truststore.password}"
    );
    assert_eq!(fleet.clusters["west"].0["ssl.key.password"], "${file:/secrets/me/key}");
    assert_eq!(fleet.clusters["east"].0["bootstrap.servers"], "e:2");
    assert_eq!(fleet.clusters["east"].0["security.protocol"], "SSL");
    assert_eq!(read.positions[0].topics, ["places"]);
    assert_eq!(read.positions[0].workers, "connect-cluster");
}

/// A connector with routers, each given as its regex and its replacement.
fn with_routers(topics: &str, routers: &[(&str, &str)]) -> String {
    let names = Vec::from_iter((0..routers.len()).map(|index| format!("r{index}")));
    let mut settings = format!(r#""topics": {topics:?}, "transforms": "{}""#, names.join(","));
    for (name, (regex, replacement)) in names.iter().zip(routers) {
        settings.push_str(&format!(
            r#", "transforms.{name}.type": "org.apache.kafka.connect.transforms.RegexRouter",
            "transforms.{name}.regex": {regex:?}, "transforms.{name}.replacement": {replacement:?}"#
        ));
    }
    connector("copy", "Source", &settings)
}

#[test]
fn a_regex_router_becomes_a_rename() {
    for (topics, routers, include, rename) in [
        (".*", &[(r"west\.(.*)", "$1")][..], ".*", ""),
        (".*", &[("^west.(.+)$", "dr-$1_v2")], ".*", "dr-{topic}_v2"),
        (".*", &[(".*", r"$0\.copy")], ".*", "west.{topic}.copy"),
        ("a[0-9]", &[(r"([^.]+)\.(?<rest>.*)", "${rest}-$10")], "a[0-9]", "{topic}-west0"),
        (".*", &[(r".*?\.(.*)", "$1.tmp"), (r"(.*)\.tmp", "new.$1")], ".*", "new.{topic}"),
        ("orders.*", &[(r"west\.(orders.*)", "$1")], "orders.*", ""),
        (r"prod\..*", &[(r"west\.prod\.(.*)", "test.$1")], r"prod\.(.*)", "test.{1}"),
        ("orders|users", &[(r"(.*)\.(.*)", "$2")], "orders|users", ""),
    ] {
        let (fleet, read) = imported(&[&with_routers(topics, routers)], &[]).unwrap();
        let route = &fleet.routes["west-east"];
        assert!(route.spec.include == [include] && route.spec.rename == rename, "{routers:?}: {route:?}");
        assert!(!read.notes.concat().contains("transforms"), "{:?}", read.notes);
    }
}

#[test]
fn topics_that_a_regex_router_renames_in_different_ways_are_copied_by_name() {
    let file = with_routers("orders, users, old.replica", &[(".*orders", "sales")]);
    let (fleet, _) = imported(&[&file], &[]).unwrap();
    let route = &fleet.routes["west-east"];
    let targets = Vec::from_iter(route.topics.iter().map(|(name, topic)| (name.as_str(), topic.target.as_deref())));
    assert_eq!(targets, [("orders", Some("sales")), ("users", Some("west.users"))]);
    assert!(route.spec.include.is_empty(), "{route:?}");
}

#[test]
fn a_regex_router_that_no_route_equals_is_refused() {
    let plain = with_routers(".*", &[("(.*)", "$1")]);
    for (file, why) in [
        // These depend on the topic: `a.b` becomes `b`, and only some names have the prefix or the suffix.
        (with_routers(".*", &[(r"(.*)\.(.*)", "$2")]), "no rename"),
        (with_routers(".*", &[(r"west\.(?:old-)?(.*)", "$1")]), "no rename"),
        (with_routers(".*", &[(r"west\.prod-(.*)", "$1")]), "no rename"),
        (with_routers(".*", &[("(.*)-v1", "$1")]), "no rename"),
        (with_routers(".*", &[(".*", "all")]), "no rename"),
        (with_routers("x,y", &[(".*", "all")]), "no rename"),
        (with_routers(".*", &[("(.*)", "$1/$1")]), "no rename"),
        (with_routers(".*", &[("(.*)", "$2")]), "names no group"),
        (with_routers(".*", &[("(.*", "$1")]), "regex is invalid"),
        (plain.replace(r#""topics""#, r#""transforms.r0.predicate""#), "predicate"),
        (plain.replace("RegexRouter", "InsertHeader"), "no Java code"),
    ] {
        let refusal = imported(&[&file], &[]).err().unwrap_or_default().concat();
        assert!(refusal.contains(why) && refusal.contains("--ignore transforms"), "{file}: {refusal}");
    }
}

/// The settings for a chain. A step is `REGEX -> REPLACEMENT`, or `[!]PREDICATE [ARGUMENT]` for a `Filter`.
fn chain(steps: &[&str]) -> Vec<(String, String)> {
    const PACKAGE: &str = "org.apache.kafka.connect.transforms";
    let names = Vec::from_iter((0..steps.len()).map(|index| format!("s{index}")));
    let mut settings = Vec::from(["transforms", "predicates"].map(|key| (key.to_owned(), names.join(","))));
    for (name, step) in names.iter().zip(steps) {
        let mut set = |kind, key, value: &str| settings.push((format!("{kind}.{name}.{key}"), value.to_owned()));
        if let Some((regex, replacement)) = step.split_once(" -> ") {
            set("transforms", "type", &format!("{PACKAGE}.RegexRouter"));
            set("transforms", "regex", regex);
            set("transforms", "replacement", replacement);
            continue;
        }
        set("transforms", "type", &format!("{PACKAGE}.Filter"));
        set("transforms", "predicate", name);
        set("transforms", "negate", &step.starts_with('!').to_string());
        let mut words = step.trim_start_matches('!').split(' ');
        set("predicates", "type", &format!("{PACKAGE}.predicates.{}", words.next().unwrap()));
        if let Some(argument) = words.next() {
            set("predicates", if step.contains("Header") { "name" } else { "pattern" }, argument);
        }
    }
    settings
}

fn with_chain(steps: &[&str]) -> String {
    let settings = Vec::from_iter(chain(steps).iter().map(|(key, value)| format!("{key:?}: {value:?}")));
    connector("copy", "Source", &settings.join(", "))
}

#[test]
fn filters_on_records_are_converted_from_each_kind_of_file() {
    let steps = ["HasHeaderKey test", "!HasHeaderKey export", "HasHeaderKey local", "RecordIsTombstone"];
    let mut properties =
        "clusters=west,east\nwest.bootstrap.servers=w:1\neast.bootstrap.servers=e:1\nwest->east.enabled=true\n"
            .to_owned();
    let mut strimzi = "apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaMirrorMaker2
spec:
  connectCluster: east
  clusters: [{alias: west, bootstrapServers: 'w:1'}, {alias: east, bootstrapServers: 'e:1'}]
  mirrors:
  - sourceCluster: west
    targetCluster: east
    sourceConnector:
      config:
"
    .to_owned();
    for (key, value) in chain(&steps) {
        properties.push_str(&format!("west->east.{key} = {value}\n"));
        strimzi.push_str(&format!("        {key}: {value}\n"));
    }
    for file in [properties, strimzi, with_chain(&steps)] {
        let (fleet, read) = imported(&[&file], &[]).unwrap();
        let spec = &fleet.routes["west-east"].spec;
        let flags = "--keep-header export --drop-header test --drop-header local --drop-tombstones";
        assert_eq!(spec.options.record_filter().to_string(), flags, "{file}");
        assert_eq!(spec.rename, "west.{topic}");
        assert!(read.setup.to_string().contains(flags), "{}", read.setup);
        let notes = read.notes.concat();
        assert!(!notes.contains("transform") && !notes.contains("tombstones"), "{notes}");
    }
}

#[test]
fn a_filter_on_topics_sees_the_names_at_its_place_in_the_chain() {
    let excluded = |steps| imported(&[&with_chain(steps)], &[]).unwrap().0.routes["west-east"].spec.exclude.clone();
    let defaults = excluded(&[]).len();
    for (steps, expected) in [
        (&[r"TopicNameMatches ^west\.test-\d{2}$"][..], &[r"test-\d{2}"][..]),
        (&[r"TopicNameMatches .*\.(logs|audit)"], &["(logs|audit)", r".*\.(logs|audit)"]),
        (&["!TopicNameMatches west.a|west.b|c"], &["(?!(?:a|b)$).*"]),
        (&["TopicNameMatches west.a|dr-b", r"west\.(.*) -> dr-$1", "TopicNameMatches west.c|dr-d"], &["a", "d"]),
        (&[r"west\.(.*) -> $1", "TopicNameMatches (?i)a(?!b).*"], &["(?i)a(?!b).*"]),
        (&["TopicNameMatches logs"], &[]),
    ] {
        assert_eq!(excluded(steps)[defaults..], *expected, "{steps:?}");
    }
}

#[test]
fn surprising_effects_of_a_filter_are_noted() {
    for (step, note) in [
        ("!HasHeaderKey export", "copies tombstones that lack the header export"),
        ("TopicNameMatches logs", "sees orders as west.orders, matches no topic"),
    ] {
        let (_, read) = imported(&[&with_chain(&[step])], &[]).unwrap();
        assert!(read.notes.concat().contains(note), "{:?}", read.notes);
    }
}

#[test]
fn a_filter_that_no_route_equals_is_refused() {
    let plain = with_chain(&["RecordIsTombstone"]);
    for (file, why) in [
        (with_chain(&["!HasHeaderKey a", "!HasHeaderKey b"]), "needs both headers a and b"),
        (with_chain(&["!RecordIsTombstone"]), "keeps only tombstones"),
        (with_chain(&["HasHeaderKey a=b"]), "cannot name the header"),
        (with_chain(&["HasHeaderKey"]), "has no name"),
        (with_chain(&[&format!("HasHeaderKey {}", "a".repeat(2_000))]), "shorter"),
        (with_chain(&["FieldEquals"]), "no Java code"),
        (with_chain(&["TopicNameMatches a("]), "not a valid regular expression"),
        (with_chain(&["TopicNameMatches (?i)west.a"]), "too complex"),
        (with_chain(&["!TopicNameMatches orders"]), "all records are dropped"),
        (with_chain(&["(.*) -> $1-copy", "TopicNameMatches .*a-copy"]), "more than a common prefix"),
        (plain.replace("s0.predicate", "s0.other"), "no predicate"),
        (plain.replace(r#""predicates""#, r#""other""#), "does not list"),
    ] {
        let refusal = imported(&[&file], &[]).err().unwrap_or_default().concat();
        assert!(refusal.contains(why) && refusal.contains("--ignore transforms"), "{file}: {refusal}");
    }
}

#[test]
fn the_mistakes_of_pasted_text_are_named() {
    let json = connector("copy", "Source", r#""topics": "c4nary""#);
    let yaml = |line: &str| RESOURCE.replace("    topics: orders", line);
    for (file, why) in [
        (format!("# c4nary\n{json}"), "line 1, column 1: a comment"),
        (json.replacen('\n', "\n// c4nary\n", 1), "line 2, column 1: a comment"),
        (format!("{json}\n/* c4nary */"), "line 4, column 1: a comment"),
        (format!("```json\n{json}\n```"), "line 1, column 1: a Markdown code fence"),
        (format!("curl -d '{json}'"), "text before the JSON"),
        (json.replace(' ', "\u{a0}"), "line 1, column 9: a non-breaking space"),
        (json.replace('"', "\u{201d}"), "a typographic quote"),
        (json.replace("c4nary", r"c4nary\.x"), "a single backslash"),
        (format!("```yaml\n{RESOURCE}```"), "line 1: a Markdown code fence"),
        (yaml("\ttopics: c4nary"), "line 8: a tab"),
        (yaml("    \u{a0}topics: c4nary"), "line 8: a non-breaking space"),
        (yaml("    topics:\u{a0}c4nary"), "line 8: a non-breaking space"),
        (yaml("    topics\u{200b}: c4nary"), "line 8: an invisible character"),
        (yaml("    topics: \u{201c}c4nary\u{201d}"), "line 8: a typographic quote"),
        (yaml("    topics: a\n    topics: c4nary"), "given twice"),
        (yaml(r#"    topics: "c4nary\..*""#), "a backslash"),
        (yaml("    topics: *c4nary"), "starts with *"),
    ] {
        let refusal = imported(&[&file], &[]).err().unwrap_or_default().concat();
        assert!(refusal.contains(why) && !refusal.contains("c4nary"), "{file}: {refusal}");
    }
    assert!(imported(&[&yaml("    topics: a # \u{201c}a\u{201d}\u{a0}")], &[]).is_ok());
}

#[test]
fn an_alias_without_an_address_is_named() {
    let rest = "west.bootstrap.servers = w:1\neast.bootstrap.servers = e:1\nwest->east.enabled = true\n\
                offset.storage.replication.factor = 1";
    for (clusters, why) in [
        (r#""west, east""#, r#"alias "west has no address: write it as in west.bootstrap.servers"#),
        ("West, East", "alias East has no address: write it as in east.bootstrap.servers"),
        ("west, East", "alias East has no address: write it as in east.bootstrap.servers"),
        ("west, east, north", "alias north has no address: set north.bootstrap.servers"),
        ("west east", "separated by commas"),
    ] {
        let refusal = imported(&[&format!("clusters = {clusters}\n{rest}")], &[]).err().unwrap_or_default().concat();
        assert!(refusal.contains(why), "{clusters}: {refusal}");
    }
}

#[test]
fn the_choice_of_groups_holds_without_the_key_that_syncs_them() {
    let file = "clusters = a, b\na.bootstrap.servers = a:1\nb.bootstrap.servers = b:1\na->b.enabled = true\n\
                replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy\n\
                groups.blacklist = connect-.*\n";
    let (fleet, _) = imported(&[file], &[]).unwrap();
    let spec = &fleet.routes["a-b"].spec;
    assert!(spec.groups.is_empty() && spec.exclude_groups.contains(&"connect-.*".to_owned()), "{spec:?}");
    let notes = crate::commands::import::notes_on(&fleet, [].iter(), "/secrets").concat();
    assert!(notes.contains("it commits at the target the offsets of the groups that read its topics"), "{notes}");

    let (fleet, _) = imported(&[&format!("{file}groups = billing\n")], &[]).unwrap();
    assert_eq!(fleet.routes["a-b"].spec.groups, ["billing"]);
}
