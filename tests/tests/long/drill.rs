//! `replisome drill` on clusters as they run in production: three brokers, SASL_SSL and ACLs.

use replisome_tests::certificates::{Certificate, VALID};
use replisome_tests::drill::{DEADLINE, Production, USERS, passed};
use replisome_tests::fleet::{Fleet, items};
use replisome_tests::kafka_cluster::Options;
use replisome_tests::replicated_cluster::{BROKERS, ReplicatedCluster};
use replisome_tests::scratch::Scratch;

#[test]
fn a_drill_passes_on_three_brokers_also_after_a_crash_and_with_faults() {
    let files = Scratch::new("drill");
    let root = Certificate::authority("Test Root");
    let ca = files.write("root.pem", &root.pem());
    let keys = files.write("broker.pem", &root.issue("broker", &["127.0.0.1"], VALID).identity()).display().to_string();
    let properties = [
        // The listener for users keeps its name, and gets TLS.
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_SSL"),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", &keys),
        ("transaction.state.log.replication.factor", "3"),
        ("transaction.state.log.min.isr", "2"),
    ];
    let options = Options { users: USERS, properties: &properties, ..Options::default() };
    let [west, east] = ["drill-west", "drill-east"].map(|name| ReplicatedCluster::start_with(name, options));
    let security = format!("--property security.protocol=SASL_SSL --property ssl.ca.location={}", ca.display());
    let mut production = Production::start(Fleet::prepare(3, 3), [west.broker(1), east.broker(1)], &security);
    production.grant_what_a_drill_names();
    let before = (production.inventory(), production.owners());

    let mut killed = production.start_drill("");
    killed.wait_for_output("failing back", DEADLINE);
    killed.kill();
    production.assert_no_alarm();

    let mut drill = production.start_drill("");
    drill.wait_for_code(0, DEADLINE);
    println!("{}\n{}", drill.stderr(), drill.stdout());
    assert_eq!((production.inventory(), production.owners()), before);

    let mut drill = production.start_drill("--duration 40s -o json");
    drill.wait_for_output("stop workers, controllers or brokers now", DEADLINE);
    production.fleet.worker("w2").kill();
    let leader = production.fleet.leader();
    production.fleet.controllers[leader].kill();
    for cluster in [&west, &east] {
        cluster.broker(2).kill();
    }
    for cluster in [&west, &east] {
        cluster.wait_until_in_sync(&[1, 3]);
        cluster.broker(2).start_again();
    }
    let report = passed(&mut drill);
    println!("{report:#}");
    let moved = Vec::from_iter(items(&report["partitions"]).iter().filter(|row| row["moved"] == true));
    assert!(!moved.is_empty() && moved.iter().all(|row| row["worker_before"] == "w2"), "{report:#}");
    assert!(report["longest_pause_seconds"].as_f64() > Some(1.0), "{report:#}");
    [&west, &east].iter().for_each(|cluster| cluster.wait_until_in_sync(&BROKERS));
    assert_eq!(production.inventory(), before.0);
}
