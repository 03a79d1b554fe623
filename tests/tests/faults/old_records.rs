//! `route plan` says when a longer producer expiry would speed up the first copy.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{millis_ago, numbered};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;
use scenario::scenario;

#[scenario]
fn the_plan_suggests_an_expiry_only_where_one_helps() {
    let (source, target) = (shared().0.bootstrap(), shared().1.bootstrap());
    let fleet = Fleet::start(1, 0);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", source]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", target]);
    let command = format!(
        "kafka-configs --bootstrap-server {target} --alter --entity-type brokers --entity-default --add-config \
         producer.id.expiration.ms=691200000"
    );
    for (hours, start, advice) in [
        (23, "earliest", None),
        (7 * 24, "earliest", Some(command.as_str())),
        (7 * 24, "latest", None),
        (40 * 24, "earliest", Some("does not help")),
    ] {
        let topic = &format!("expiry-{hours}-{start}");
        Admin::new(source).create_topic(topic, 1, &[]);
        let timestamp = Some(millis_ago(Duration::from_hours(hours)));
        Producer::new(source).send_all(topic, &vec![NewRecord { timestamp, ..numbered(0, 10) }; 50]);
        let flags = ["--source", "west", "--target", "east", "--include", topic, "--start", start];
        let rows = wait::until("both clusters respond in time for the plan", TIMEOUT, || {
            let rows = fleet.json_or_none(&[&["route", "plan", "r"], &flags[..]].concat())?;
            (!rows.to_string().contains("old records may slow down")).then_some(rows)
        });
        let row = rows.as_array().expect("rows").iter().find(|row| row["action"] == "slow");
        assert_eq!(row.is_some(), advice.is_some(), "{rows}");
        if let Some((row, advice)) = row.zip(advice) {
            let detail = row["detail"].as_str().expect("text");
            assert!(detail.starts_with("at least 50 records") && detail.contains(advice), "{detail}");
        }
    }
}
