//! The HTTP endpoint of `--http-listen`.

use std::net::TcpListener;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{ports, wait};
use test_http::{Response, get};

use super::{COPY_DEADLINE, FAILED, assert_no_panic_and_no_secret, assert_refused, mirror};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The value of a metric of one partition, with these further labels.
fn metric(metrics: &str, name: &str, topic: &str, partition: i32, more: &str) -> Option<f64> {
    let wanted = [format!("topic=\"{topic}\""), format!("partition=\"{partition}\""), more.to_owned()];
    let line = metrics.lines().find(|line| {
        line.strip_prefix(name).is_some_and(|rest| rest.starts_with('{'))
            && wanted.iter().all(|text| line.contains(text))
    })?;
    line.rsplit_once(' ')?.1.parse().ok()
}

#[test]
fn metrics_show_the_state_of_each_partition_and_health_checks_answer() {
    let (source, _) = shared();
    let admin = Admin::new(source.bootstrap());
    let topic = "observed";
    admin.create_topic(topic, 3, &[]);
    let records: Vec<_> = (0..300).map(|n| NewRecord::new(n % 2, "key", format!("{n:010}"))).collect();
    Producer::new(source.bootstrap()).send_all(topic, &records);
    let transactional = Producer::transactional(source.bootstrap(), "observed");
    transactional.begin();
    transactional.send_all(topic, &[NewRecord::new(1, "k", "committed")]);
    transactional.commit();
    transactional.begin();
    transactional.send_all(topic, &[NewRecord::new(1, "k", "open"), NewRecord::new(1, "k", "open")]);

    let address = format!("localhost:{}", ports::free());
    let mut replisome = mirror(topic, topic).flags(["--http-listen", &address]).start();
    let ready =
        || get(&address, "/readyz").is_some_and(|Response { status, body, .. }| status == 200 && body == "ready\n");
    wait::until_true("/readyz says ready", COPY_DEADLINE, ready);
    assert_eq!(
        get(&address, "/healthz").map(|Response { status, body, .. }| (status, body)),
        Some((200, "alive\n".to_owned()))
    );
    let ends = [0, 1, 2].map(|partition| admin.offsets(topic, partition, false).1);
    assert_eq!(ends, [150, 152, 0], "the last stable offsets");

    let gauge = |metrics: &str, name: &str, partition| {
        metric(metrics, &format!("replisome_partition_{name}"), topic, partition, "")
    };
    let metrics = wait::until("the metrics show the ends", COPY_DEADLINE, || {
        let response = get(&address, "/metrics")?;
        let content_type = response.header("Content-Type").unwrap_or_default();
        assert!(content_type.starts_with("text/plain; version=0.0.4"), "{content_type}");
        let metrics = response.body;
        let at_end = |partition: usize| {
            ["next_offset", "stored_offset"]
                .iter()
                .all(|name| gauge(&metrics, name, partition as i32) == Some(ends[partition] as f64))
        };
        let is_known = |partition| gauge(&metrics, "lag_records", partition).is_some_and(|lag| !lag.is_nan());
        ((0..3).all(at_end) && (0..3).all(is_known)).then_some(metrics)
    });
    for (partition, (records, bytes)) in
        [(150.0, 150.0 * 13.0), (151.0, 150.0 * 13.0 + 10.0), (0.0, 0.0)].into_iter().enumerate()
    {
        let gauge = |name| gauge(&metrics, name, partition as i32);
        assert_eq!(gauge("records_total"), Some(records), "partition {partition}");
        // Whole batches count with their headers.
        assert!(gauge("bytes_total").is_some_and(|found| found >= bytes), "partition {partition}");
        let open = if partition == 1 { 2.0 } else { 0.0 };
        assert_eq!(gauge("open_transaction_records"), Some(open), "partition {partition}");
        assert_eq!(gauge("lag_records"), Some(open), "records behind an open transaction are not at the target");
        assert_eq!(gauge("lag_seconds") == Some(0.0), open == 0.0, "partition {partition}");
        for (state, value) in [("copying", 1.0), ("held", 0.0), ("claiming", 0.0), ("draining", 0.0)] {
            let label = format!("state=\"{state}\"");
            let found = metric(&metrics, "replisome_partition_state", topic, partition as i32, &label);
            assert_eq!(found, Some(value), "state {state} of partition {partition}");
        }
    }
    for name in ["next_offset", "stored_offset", "lag_records", "lag_seconds", "records_total", "bytes_total", "state"]
    {
        let help = format!("# HELP replisome_partition_{name} ");
        assert!(metrics.contains(&help), "{help}");
    }
    assert_eq!(get(&address, "/nothing").map(|response| response.status), Some(404));
    assert_eq!(replisome.stop(COPY_DEADLINE).code, Some(0), "{}", replisome.tail());
    assert_no_panic_and_no_secret(&replisome.stdout(), &replisome.stderr());
    assert!(get(&address, "/healthz").is_none(), "the port must be closed after the exit");
}

#[test]
fn a_mirror_that_waits_for_its_source_is_alive_and_not_ready() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let silent = silent.local_addr().expect("bound").to_string();
    let address = format!("127.0.0.1:{}", ports::free());
    let waiting = Mirror::new(&silent, shared().1.bootstrap(), "waiting", ".*").flags(["--http-listen", &address]);
    let replisome = waiting.start();
    let Response { status, body, .. } = wait::until("/readyz answers", RESPONSE_TIMEOUT, || get(&address, "/readyz"));
    assert_eq!((status, body.is_empty()), (503, false), "{body}");
    assert_eq!(get(&address, "/healthz").map(|response| response.status), Some(200));
    drop(replisome);
}

#[test]
fn a_port_in_use_is_named_with_its_flag() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("bound").to_string();
    let mirror = mirror("port", "port.*").flags(["--http-listen", &address]);
    assert_refused(mirror.start(), FAILED, &["--http-listen", &address, "in use", "choose a free"]);
}
