//! `--fence on` with real ACLs: which clusters accept writes at each stage, and what is refused.

mod applications;
mod interruptions;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use kafka_protocol::messages::DescribeConfigsRequest;
use replisome_tests::admin::Admin;
use replisome_tests::fence::{Scene, USERS, allow_fleet, producer, start_clusters};
use replisome_tests::fleet::{TIMEOUT, run_cli, words};
use replisome_tests::jars::Jars;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::manual::section;
use replisome_tests::proxy::Proxy;
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::wait_for_value;
use replisome_tests::socket_client::{Operation, Resource, SocketClient};
use replisome_tests::{kafka_tools, wait};
use scenario::scenario;

static CLUSTERS: LazyLock<[KafkaCluster; 2]> = LazyLock::new(|| start_clusters("fence"));

#[test]
fn only_the_active_cluster_accepts_writes_through_switches_and_a_failover() {
    let scene = &Scene::new(&CLUSTERS, "stages");
    scene.start_java();
    let before = Side::BOTH.map(|side| scene.acls(side));
    scene.add_route("");
    scene.ok("route update ROUTE --fence on");
    scene.assert_open(&[West]);

    // A switch still waits for the producers, and denies none of their records.
    let has_ended = AtomicBool::new(false);
    replisome_tests::threads::scope(|scope| {
        scope.spawn(|| {
            let running = producer(scene.cluster(West), "shop", &[]);
            while !has_ended.load(Ordering::Relaxed) {
                assert!(scene.write_with(&running, &scene.topic));
            }
        });
        let refused = scene.run("route switch ROUTE --wait 1s");
        has_ended.store(true, Ordering::Relaxed);
        refused.expect(4, &["still receive records", "nothing was changed"]);
    });
    scene.assert_open(&[West]);

    scene.ok("route switch ROUTE --rolling");
    scene.assert_open(&[West, East]);
    scene.ok("route update ROUTE --fence off");
    scene.ok("route update ROUTE --fence on");
    scene.assert_open(&[West, East]);
    scene.ok("route switch ROUTE --cancel");
    scene.assert_open(&[West]);

    scene.expect("route switch ROUTE", 0, &["closes cluster west to applications, and opens cluster east"]);
    scene.assert_open(&[East]);
    scene.wait_for_acknowledged(West, &[&scene.topic]);
    scene.ok("route wait ROUTE-back");

    // The fleet loses east, whose applications continue.
    scene.proxy(East).set_down(true);
    scene.wait_for_problem("cluster-lost");
    scene.assert_open(&[East]);
    scene.ok("route switch ROUTE-back --now");
    scene.assert_open(&[West, East]);
    scene.proxy(East).set_down(false);
    scene.wait_until_open(&[West]);
    scene.assert_open(&[West]);
    wait::until_true("the records are counted", TIMEOUT, || {
        scene.run("route recover ROUTE-back").contains("has 4 stranded records")
    });
    scene.ok("route recover ROUTE-back --to {topic}.recovered");
    scene.wait_for_acknowledged(West, &[&scene.topic, &format!("{}.recovered", scene.topic)]);

    scene.ok("route switch ROUTE");
    scene.assert_open(&[East]);
    scene.wait_for_acknowledged(East, &[&scene.topic]);
    scene.fleet.wait_for_codes(&[]);

    // This route is switched, and the fence belongs to its reverse route now.
    scene.ok("route update ROUTE --fence off");
    assert_eq!(Side::BOTH.map(|side| scene.acls(side)), before);
    scene.assert_open(&[West, East]);
}

#[scenario]
fn the_fence_follows_topics_and_principals_and_leaves_other_acls_alone() {
    let scene = &Scene::new(&CLUSTERS, "follow");
    let denials = |lines: &[&str]| BTreeSet::from_iter(lines.iter().map(|line| format!("deny User:{line}")));
    let operators = "billing Write follow-orders";
    scene.client(West).deny_write("billing", &scene.topic);
    scene.add_route("--fence on --acls on");
    Admin::new(scene.cluster(West).bootstrap()).create_topic("follow-new", 1, &[]);
    scene.client(West).allow("late", &[Operation::Write], Resource::Topic, &["follow-new"]);
    let closed = denials(&[operators, "shop Write follow-orders", "shop Write follow-new", "late Write follow-new"]);
    wait_for_value("the denials at east", &closed, || scene.denials(East));
    wait::until_true("the ACLs are copied", TIMEOUT, || {
        scene.acls(East).contains("allow User:late Write follow-new") && !scene.ok("route plan ROUTE").contains("ACL")
    });
    assert!(!scene.write_with(&producer(scene.cluster(East), "late", &[]), "follow-new"));

    scene.expect(
        "route switch ROUTE --all",
        0,
        &["has the ACLs of the applications", "no other ACLs than cluster west"],
    );
    assert_eq!([scene.denials(West), scene.denials(East)], [closed, denials(&[operators])]);
    // Once this ACL has arrived, the reverse route has seen those of the fence too.
    scene.ok("route wait ROUTE-back");
    scene.client(East).allow("late", &[Operation::Read], Resource::Topic, &["follow-new"]);
    wait::until_true("it is copied back", TIMEOUT, || scene.acls(West).contains("allow User:late Read follow-new"));
    assert_eq!(scene.denials(East), denials(&[operators]));
    scene.fleet.wait_for_codes(&[]);

    scene.ok("topic remove --route ROUTE-back follow-new");
    assert_eq!(scene.denials(West), denials(&[operators, "shop Write follow-orders"]));
    scene.ok("route remove ROUTE-back");
    assert_eq!(scene.denials(West), denials(&[operators]));
}

#[test]
fn a_fence_that_cannot_hold_is_refused() {
    let properties = &[("allow.everyone.if.no.acl.found", "true")];
    let lenient = KafkaCluster::start("fence-lenient", Options { users: USERS, properties, ..Options::default() });
    allow_fleet(&lenient);
    let scene = &Scene::new(&CLUSTERS, "refused");
    let east = scene.cluster(East).sasl_bootstrap();
    scene.client(East).allow("limited", &[Operation::Describe], Resource::Cluster, &["kafka-cluster"]);
    scene.add_cluster("limited", east, "limited");
    scene.add_cluster("lenient", lenient.sasl_bootstrap(), "copier");
    scene.ok(&format!("cluster add plain --bootstrap {}", shared().1.bootstrap()));
    let add = |target: &str, flags: &str| {
        format!("route add ROUTE --source west --target {target} --include ROUTE-.* --fence on {flags}")
    };
    scene.expect(&add("plain", ""), 4, &["cluster plain has no authorizer"]);
    scene.expect(&add("limited", ""), 4, &["cluster limited", "grant Alter on the cluster"]);
    scene.expect(&add("lenient", ""), 4, &["allow.everyone.if.no.acl.found", "refused-orders", "remove the setting"]);
    scene.expect(&add("east", "--provenance header"), 2, &["does not work with --provenance"]);
    scene.expect(&add("east", "--fleet-principal copier"), 2, &["such as User:replisome"]);
    scene.proxy(East).set_down(true);
    scene.expect(&add("east", ""), 4, &["not checked at cluster east"]);
    scene.proxy(East).set_down(false);
    assert_eq!(SocketClient::connect(lenient.bootstrap()).topic_acls(""), BTreeSet::new());

    // An ACL for all users at the source matters only to a switch, and also if it comes later.
    scene.add_route("--fence on");
    scene.client(West).allow("*", &[Operation::Write], Resource::Topic, &[&scene.topic]);
    scene.expect("route switch ROUTE", 4, &["cluster west allows Write to User:*", "nothing was changed"]);
    scene.assert_open(&[West]);
    scene.client(East).allow("*", &[Operation::Write], Resource::Topic, &[&scene.topic]);
    assert!(scene.wait_for_problem("fence-open").contains("cluster east allows Write to User:*"));
    scene.ok("route update ROUTE --fence off");
    scene.expect("route update ROUTE --fence on", 4, &["cluster east allows Write to User:*"]);
    assert_eq!(scene.denials(East), BTreeSet::new());
}

/// Like role bindings, it lets `shop` and the fleet do everything without an ACL.
const ROLES: &str = r#"
import java.util.*;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.*;

public class Roles extends StandardAuthorizer {
    public List<AuthorizationResult> authorize(AuthorizableRequestContext context, List<Action> actions) {
        if (!Set.of("shop", "copier").contains(context.principal().getName())) return super.authorize(context, actions);
        return Collections.nCopies(actions.size(), AuthorizationResult.ALLOWED);
    }
}
"#;

#[test]
fn the_fence_is_refused_where_acls_do_not_decide() {
    let classes = Scratch::new("roles");
    Jars::Kafka.compile("Roles", ROLES, classes.path());
    let properties = &[("authorizer.class.name", "Roles")];
    let options = Options { users: USERS, properties, classes: Some(classes.path()), ..Options::default() };
    let roles = KafkaCluster::start("fence-roles", options);
    let proxy = Proxy::to(roles.sasl_bootstrap());
    let mut scene = Scene::new(&CLUSTERS, "roles");
    scene.add_cluster("roles", proxy.bootstrap(), "copier");
    let add = "route add ROUTE --source west --target roles --include ROUTE-.* --fence on";
    for flags in ["--acls off", "--acls on"] {
        scene.expect(&format!("{add} {flags}"), 4, &["authorizer.class.name at cluster roles is not one of Kafka's"]);
    }

    let is_hidden = Arc::new(AtomicBool::new(true));
    let flag = is_hidden.clone();
    proxy.on_response::<DescribeConfigsRequest>(move |response, _| {
        for result in response.results.iter_mut().filter(|_| flag.load(Ordering::Relaxed)) {
            result.configs.retain(|config| config.name.as_str() != "authorizer.class.name");
        }
    });
    scene.expect(&format!("{add} --acls off"), 4, &["cluster roles hides its authorizer", "roles-orders"]);

    // A fence of an earlier release.
    scene.ok(&format!("{add} --acls on"));
    is_hidden.store(false, Ordering::Relaxed);
    scene.fleet.kill_controllers();
    scene.fleet.start_controllers();
    assert!(scene.wait_for_problem("fence-open").contains("is not one of Kafka's"));
    assert!(scene.write_with(&producer(&roles, "shop", &[]), &scene.topic));
}

#[test]
fn a_fence_never_keeps_the_fleet_out() {
    let scene = &Scene::new(&CLUSTERS, "principal");
    let user = scene.fleet.controllers[0].data_dir().with_file_name("user");
    std::fs::write(&user, "copier").unwrap();
    scene.ok(&format!("cluster update east --property sasl.username=${{file:{}}}", user.display()));
    scene.add_route("");
    scene.expect("route update ROUTE --fence on", 4, &["do not show the fleet's principal", "--fleet-principal"]);

    scene.expect("route update ROUTE --fence on --fleet-principal User:kopier", 0, &["so the fence was lifted"]);
    assert!(scene.wait_for_problem("fence-open").contains("another principal at cluster east"));
    assert_eq!(scene.denials(East), BTreeSet::new());

    scene.ok("route update ROUTE --fleet-principal User:copier");
    scene.assert_open(&[West]);
    scene.wait_for_acknowledged(East, &[&scene.topic]);
    scene.fleet.wait_for_codes(&[]);
}

#[test]
fn the_manual_lifts_the_fence_without_the_fleet_and_no_leader_closes_it_again() {
    let mut scene = Scene::fenced(&CLUSTERS, "lost");
    scene.fleet.kill_controllers();
    scene.fleet.worker("w1").kill();
    let steps = section(include_str!("../../../docs/failover.md"), "## Lift the fence by hand");
    let commands =
        steps.lines().filter_map(|line| line.trim().strip_prefix("kafka-acls --bootstrap-server east:9092 "));
    let run = |command: &str| {
        kafka_tools::acls(scene.cluster(East).bootstrap(), &words(&command.replace("orders", &scene.topic)))
    };
    let [listed, _] = &Vec::from_iter(commands.map(run))[..] else { panic!("the page has other commands") };
    assert!(listed.contains("principal=User:shop, host=*, operation=WRITE, permissionType=DENY"), "{listed}");
    scene.wait_until_open(&[West, East]);
    let moved = producer(scene.cluster(East), "shop", &[]);
    assert!(scene.write_with(&moved, &scene.topic));

    scene.fleet.start_controllers();
    assert!(scene.wait_for_problem("fence-open").contains("`replisome route failover lost`"));
    assert!(scene.write_with(&moved, &scene.topic));
    scene.ok("route switch ROUTE --now");
    scene.wait_until_open(&[East]);
    scene.assert_open(&[East]);
    scene.fleet.worker("w1").start();
    scene.wait_for_acknowledged(West, &[&scene.topic]);
}

#[scenario]
fn a_backup_from_before_a_failback_does_not_close_the_site_that_it_has_lost() {
    let mut scene = Scene::fenced(&CLUSTERS, "relost");
    scene.proxy(West).set_down(true);
    scene.ok("route failover ROUTE");
    let backup = scene.fleet.controllers[0].data_dir().with_file_name("fleet.backup").display().to_string();
    scene.ok(&format!("controller backup {backup}"));
    scene.proxy(West).set_down(false);
    scene.wait_until_open(&[East]);
    scene.ok("route recover ROUTE --dismiss");
    scene.ok("route switch ROUTE-back");
    scene.fleet.kill_controllers();
    scene.fleet.controllers[0].wipe();
    run_cli(&["controller", "restore", "--config", &scene.fleet.controllers[0].config(), &backup], &[]).expect(0, &[]);
    scene.fleet.start_controllers();
    scene.wait_for_problem("unknown-switch");
    // The reply follows a round of the fence.
    scene.ok("route update ROUTE-back --fleet-principal User:another");
    scene.assert_open(&[West]);

    // After the adoption, the fence takes over the ACLs that the backup lacks.
    scene.ok("route failover ROUTE-back");
    scene.ok("route switch ROUTE");
    scene.assert_open(&[East]);
}

#[scenario]
fn a_fleet_that_is_restored_from_before_a_switch_closes_nothing_and_names_the_acls_that_it_lacks() {
    let mut scene = Scene::new(&CLUSTERS, "restored");
    scene.add_route("--fence on --acls on");
    scene.wait_until_open(&[West]);
    let backup = scene.fleet.controllers[0].data_dir().with_file_name("fleet.backup").display().to_string();
    scene.ok(&format!("controller backup {backup}"));
    scene.ok("route switch ROUTE");
    scene.fleet.worker("w1").kill();
    scene.fleet.kill_controllers();
    scene.fleet.controllers[0].wipe();
    let config = scene.fleet.controllers[0].config();
    run_cli(&["controller", "restore", "--config", &config, &backup], &[]).expect(0, &[]);
    scene.fleet.start_controllers();
    scene.fleet.worker("w1").start();
    scene.fleet.wait_for_codes(&["unknown-switch"]);
    scene.assert_open(&[East]);

    // An earlier leader has fenced a topic that the backup lacks.
    scene.client(East).deny_write("shop", "restored-newer");
    scene.proxy(West).set_down(true);
    scene.expect("route switch ROUTE --now", 0, &["denied-writes", "deny User:shop Write on topic restored-newer"]);
}
