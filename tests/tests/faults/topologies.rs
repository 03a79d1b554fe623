//! Commands on routes that share topics: aggregates, chains and fan-outs.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, Output, TIMEOUT};
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::load::fill;
use replisome_tests::wait;
use scenario::scenario;
use serde_json::json;

/// A fleet with the clusters `a`, `b` and `c`.
struct Sites(Fleet);

impl Sites {
    fn start(workers: usize) -> Self {
        let fleet = Fleet::start(1, workers);
        for cluster in ["a", "b", "c"] {
            fleet.ok(&["cluster", "add", cluster, "--bootstrap", bootstrap(cluster)]);
        }
        Self(fleet)
    }

    fn run(&self, command: &str) -> Output {
        let output = self.0.cli(&Vec::from_iter(command.split_whitespace()));
        eprintln!("$ replisome {command}\n{}{}", output.stderr, output.stdout);
        output
    }

    #[track_caller]
    fn ok(&self, command: &str) -> Output {
        let output = self.run(command);
        output.expect(0, &[]);
        output
    }

    /// Adds a route such as `ab`, from cluster `a` to cluster `b`.
    fn add(&self, route: &str, flags: &str) -> Output {
        self.run(&format!("route add {route} --source {} --target {} {flags}", &route[..1], &route[1..2]))
    }

    #[track_caller]
    fn remove(&self, route: &str) {
        self.ok(&format!("route remove {route}"));
        wait::until_true("it is removed", TIMEOUT, || self.0.json_or_none(&["route", "describe", route]).is_none());
    }

    #[track_caller]
    fn copy(&self, route: &str, pattern: &str) {
        self.add(route, &format!("--include {pattern}")).expect(0, &[]);
        self.ok(&format!("route wait {route}"));
    }

    /// Creates a topic at the source of a reverse route such as `ab-back`, whose patterns also match topics of others. So
    /// the topic waits until it is added. Afterwards, the route has also seen each earlier topic.
    #[track_caller]
    fn create_and_admit(&self, route: &str, topic: &str) {
        let (target, source) = (&route[..1], &route[1..2]);
        create(source, topic);
        self.0.wait_for_topic(route, topic, "waiting", Some("not-admitted"));
        self.ok(&format!("topic add --route {route} {topic}"));
        wait::until_true(topic, TIMEOUT, || !topics(target, topic).is_empty() && count(target, topic) == 10);
        let rows = self.0.json(&["topic", "list", route]);
        assert!(!rows.to_string().contains("not-admitted"), "the route asks about a topic of others: {rows:#}");
    }
}

fn bootstrap(cluster: &str) -> &'static str {
    match cluster {
        "a" => shared().0.bootstrap(),
        "b" => shared().1.bootstrap(),
        _ => shared_with_users().bootstrap(),
    }
}

/// Creates a topic with ten records.
fn create(cluster: &str, topic: &str) {
    Admin::new(bootstrap(cluster)).create_topic(topic, 1, &[]);
    write(cluster, topic, 10);
}

fn topics(cluster: &str, prefix: &str) -> Vec<String> {
    Admin::new(bootstrap(cluster)).topics().into_keys().filter(|topic| topic.starts_with(prefix)).collect()
}

fn write(cluster: &str, topic: &str, records: usize) {
    fill(bootstrap(cluster), topic, 1, records, 0);
}

fn count(cluster: &str, topic: &str) -> i64 {
    Admin::new(bootstrap(cluster)).offsets(topic, 0, false).1
}

#[scenario(in_ci)]
fn no_source_of_an_aggregate_gets_the_records_of_another_without_consent() {
    create("a", "regions-all");
    create("b", "regions-all");
    create("b", "regions-own");
    let sites = Sites::start(1);
    sites.copy("ac", "regions-.*");
    sites.copy("bc", "regions-.*");
    let expected = json!([{"route": "ac", "relation": "writes-target", "topics": ["regions-all"]}]);
    assert_eq!(sites.0.json(&["route", "describe", "bc"])["neighbours"], expected);
    sites.run("route switch --from b --to c").expect(3, &["route bc is a feed"]);
    for flags in ["bc", "bc --dry-run", "bc --topic regions-all"] {
        sites
            .run(&format!("route switch {flags}"))
            .expect_anywhere(4, &["shared with route ac", "--accept shared-target"]);
    }
    sites.ok("route switch bc --dry-run --topic regions-own");
    sites.ok("route switch bc --dry-run --accept shared-target");

    sites.run("route switch bc --now").expect(0, &["shared with route ac", "topic resume --route bc-back regions-all"]);
    write("a", "regions-all", 5);
    sites.ok("route wait ac");
    write("c", "regions-own", 1);
    wait::until_true("the reverse route copies", TIMEOUT, || count("b", "regions-own") == 11);
    sites.0.wait_for_topic("bc-back", "regions-all", "paused", None);
    assert_eq!(count("b", "regions-all"), 10);

    sites.ok("topic resume --route bc-back regions-all");
    sites.ok("route wait bc-back");
    assert_eq!(count("b", "regions-all"), 15);
}

#[scenario]
fn a_reverse_route_creates_no_topic_of_another_region() {
    create("a", "apart-a");
    create("b", "apart-b");
    let sites = Sites::start(1);
    sites.copy("ac", "apart-.*");
    // Only cluster c has an authorizer, so its topics would wait before their copies at b.
    sites.copy("bc", "apart-.* --acls off");
    sites.ok("route switch bc");
    create("a", "apart-later");
    sites.ok("route wait ac");
    sites.create_and_admit("bc-back", "apart-c");
    sites.ok("route wait bc-back");
    assert_eq!(topics("b", "apart-"), ["apart-b", "apart-c"]);

    sites.remove("bc");
    create("a", "apart-last");
    sites.0.wait_for_topic("ac", "apart-last", "replicating", None);
    sites.create_and_admit("bc-back", "apart-d");
    assert_eq!(topics("b", "apart-"), ["apart-b", "apart-c", "apart-d"]);

    sites.remove("ac");
    sites.create_and_admit("bc-back", "apart-e");
    assert_eq!(topics("b", "apart-"), ["apart-b", "apart-c", "apart-d", "apart-e"]);
}

#[scenario]
fn a_reverse_route_leaves_the_own_topics_of_the_target_alone() {
    create("a", "tenant-app");
    create("a", "tenant-early");
    create("b", "tenant-other");
    create("b", "tenant-wanted");
    let mut sites = Sites::start(1);
    sites.copy("ab", "tenant-.*");
    sites.ok("route switch ab --topic tenant-early --now");
    let named = ["tenant-other, tenant-wanted", "topic add --route ab-back tenant-other"];
    let checks = sites.ok("route switch ab --dry-run -o json").stdout;
    assert!(checks.contains(named[0]), "{checks}");
    let switched = sites.run("route switch ab");
    switched.expect(0, &named);
    assert_eq!(switched.to_string().matches(named[0]).count(), 1, "{switched}");
    sites.0.kill_controllers();
    sites.0.start_controllers();
    sites.ok("topic add --route ab-back tenant-wanted");
    sites.create_and_admit("ab-back", "tenant-new");
    sites.ok("route wait ab-back");
    assert_eq!(topics("a", "tenant-"), ["tenant-app", "tenant-early", "tenant-new", "tenant-wanted"]);
    assert_eq!(count("a", "tenant-wanted"), 10);

    sites.run("route switch ab-back").expect(0, &["stay on cluster b: tenant-other;"]);
    let stranded = || sites.0.json(&["route", "recover", "ab-back"])["stranded_records"].clone();
    assert_eq!(stranded(), 0);
    create("b", "tenant-second");
    assert_eq!(stranded(), 0);
    sites.ok("route wait ab");
    sites.run("route switch ab --now").expect(0, &["topic add --route ab-back tenant-second"]);
    sites.remove("ab");
    sites.create_and_admit("ab-back", "tenant-newer");
    assert_eq!(topics("a", "tenant-"), ["tenant-app", "tenant-early", "tenant-new", "tenant-newer", "tenant-wanted"]);
}

#[scenario]
fn the_copies_of_a_route_that_is_removed_at_once_are_neither_deleted_nor_reported() {
    let topic = "left-behind";
    create("a", topic);
    create("b", topic);
    let sites = Sites::start(1);
    sites.copy("ac", topic);
    sites.copy("bc", topic);
    sites.ok("route remove bc");
    wait::until_true("it is removed", TIMEOUT, || sites.0.json(&["route", "list"])[1].is_null());
    sites.ok("verify --route ac");
    Admin::new(bootstrap("a")).replace_topic_configs(topic, &[("retention.ms", "3600000")]);
    wait::until_true("the target keeps its retention", TIMEOUT, || {
        sites.0.json(&["event", "list"]).to_string().contains("because it also has the records of route bc")
    });
    let status = sites.0.json(&["status"]);
    assert!(!status.to_string().contains("another producer"), "{status:#}");
}

#[scenario]
fn a_chain_is_switched_from_its_start() {
    let topic = "relayed";
    create("a", topic);
    let sites = Sites::start(1);
    sites.copy("ab", topic);
    sites.copy("bc", topic);
    sites.ok("route pause ab");
    write("a", topic, 50);
    sites.run("route switch bc").expect(4, &["still fed by route ab", "--accept fed-source"]);

    sites.ok("route resume ab");
    sites.ok("route wait ab");
    sites.ok("route switch ab --back ba");
    sites.run("route resume ab").expect(4, &["replisome route switch ba --back ab"]);
    sites.run("route switch bc --topic relayed").expect(0, &["new records reach route ba"]);
    sites.run("topic resume --route bc relayed").expect(4, &["replisome route switch bc-back --topic relayed"]);
    write("c", topic, 1);
    sites.ok("route wait bc-back");
    sites.ok("route wait ba");
    assert_eq!(["a", "b", "c"].map(|cluster| count(cluster, topic)), [61; 3]);
}

#[scenario]
fn identical_offsets_allow_one_writer() {
    for topic in ["sole-kept", "sole-plain"] {
        create("a", topic);
        create("b", topic);
    }
    let sites = Sites::start(0);
    let refusal = ["already writes topic sole-", "--offsets identical"];
    sites.add("ac", "--include sole-(kept|late) --offsets identical").expect(0, &[]);
    sites.add("bc", "--include sole-kept --offsets identical").expect(4, &refusal);
    sites.add("bc", "--include sole-kept").expect(4, &refusal);
    sites.add("ac2", "--include sole-plain").expect(0, &[]);
    sites.add("bc", "--include sole-plain --offsets identical").expect(4, &refusal);
    sites.add("bc", "--include sole-(plain|late)").expect(0, &[]);
    sites.0.wait_for_topic("bc", "sole-plain", "replicating", None);
    sites.run("route update bc --offsets identical").expect(4, &refusal);
    sites.run("route update bc --include sole-.*").expect(4, &refusal);
    sites.run("topic add --route bc sole-kept").expect(4, &refusal);

    create("a", "sole-late");
    sites.0.wait_for_topic("ac", "sole-late", "replicating", None);
    create("b", "sole-late");
    let waiting = sites.0.wait_for_topic("bc", "sole-late", "waiting", None);
    assert!(waiting.to_string().contains("route ac already writes topic sole-late"), "{waiting}");
}

#[scenario]
fn topics_of_one_cluster_are_aggregated_as_the_refusal_says() {
    create("a", "merged-1");
    create("a", "merged-2");
    let sites = Sites::start(1);
    sites.add("ab", "--include merged-.* --rename merged").expect(2, &["one route for each topic", "--target NAME"]);
    for number in [1, 2] {
        sites.add(&format!("ab{number}"), "").expect(0, &[]);
        sites.ok(&format!("topic add --route ab{number} merged-{number} --target merged"));
        sites.ok(&format!("route wait ab{number}"));
    }
    assert_eq!(count("b", "merged"), 20);
    sites.run("route switch --from a --to b").expect(4, &["shared with route ab1", "shared with route ab2"]);

    sites.add("ab3", "--include mreged-.*").expect(0, &[]);
    sites.run("route wait ab3 --timeout 3s").expect(7, &["did not reach lag 0"]);
}
