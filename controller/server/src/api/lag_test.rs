use std::time::Duration;

use common::config::RouteSettings;
use common::lag::{Basis, Lag};
use common::offsets::StartPosition;
use leader::fixtures::{Fleet, GROUP, clusters, id, lead, route, settings, stored, topic};
use model::table::Command;
use tokio::time::{sleep, timeout};

use crate::views::partitions::Observed;

fn from_earliest() -> RouteSettings {
    RouteSettings { start: StartPosition::Earliest, ..settings() }
}

fn exactly(records: u64) -> Lag {
    Lag::new(records, Basis::Current)
}

/// The lag of the route and of each topic of the table.
fn lags(fleet: &Fleet) -> (Lag, Vec<(String, Lag)>) {
    let (observed, state) = (Observed::of(&fleet.handle), fleet.handle.state());
    let sums = observed.sums(&state, |_| ());
    let topics: Vec<_> = sums.into_iter().map(|((_, topic), sum)| (topic.to_string(), sum.lag)).collect();
    (topics.iter().map(|(_, lag)| *lag).sum::<Lag>() + observed.lag_of_new_topics(&state, &route()), topics)
}

async fn until(fleet: &Fleet, expected: Lag) {
    let reached = async {
        while lags(fleet).0 != expected {
            sleep(Duration::from_millis(100)).await;
        }
    };
    // An operator who looks waits for as long.
    assert!(timeout(Duration::from_secs(5), reached).await.is_ok(), "{expected:?} is not {:?}", lags(fleet));
}

#[tokio::test(start_paused = true)]
async fn without_a_worker_the_source_is_queried_and_before_it_responds_nothing_is_zero() {
    let (source, target) = clusters(&[("a", 2)]);
    source.append_text("a", 0, "k", "v", 0);
    let fleet = lead((source, target), from_earliest()).await;
    assert_eq!(lags(&fleet).0.certain(), None, "the route was not looked at yet");
    until(&fleet, exactly(1)).await;
    fleet.source.append_text("a", 1, "k", "v", 0);
    until(&fleet, exactly(2)).await;
    fleet.source.set_unreachable(true);
    until(&fleet, Lag::new(2, Basis::LastKnown)).await;
    fleet.source.set_unreachable(false);
    until(&fleet, exactly(2)).await;
}

#[tokio::test(start_paused = true)]
async fn a_paused_partition_lags_behind_what_is_stored() {
    let fleet = lead(clusters(&[("a", 1)]), from_earliest()).await;
    let worker = fleet.worker(0).await;
    fleet.until_all_assigned(1).await;
    let pause = Command::PauseTopic { route: route(), topic: topic("a"), partition: None, reason: String::new() };
    fleet.handle.propose("test", pause).await.unwrap();
    for _ in 0..9 {
        fleet.source.append_text("a", 0, "k", "v", 0);
    }
    let ids = [&fleet.source, &fleet.target].map(|cluster| cluster.topic_id("a").unwrap());
    fleet.source.set_group_offset(GROUP, "a", 0, stored(ids[0], ids[1], 1)); // at 7
    until(&fleet, exactly(2)).await;
    drop(worker);
    let row = fleet.handle.state().partitions()[&id("a", 0)].clone();
    assert_eq!(fleet.handle.lag(&fleet.handle.state(), &id("a", 0), &row, None, false), exactly(2));
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_waits_and_one_that_nobody_could_look_at_count() {
    let (source, target) = clusters(&[("a", 3)]);
    target.create_topic("a", 1);
    for partition in 0..3 {
        source.append_text("a", partition, "k", "v", 0);
    }
    let fleet = lead((source, target), RouteSettings { manage_topics: false, ..from_earliest() }).await;
    until(&fleet, exactly(3)).await;
    fleet.target.set_unreachable(true);
    fleet.source.create_topic("new", 1);
    fleet.source.append_text("new", 0, "k", "v", 0);
    until(&fleet, exactly(4)).await;
    assert_eq!(lags(&fleet).1, [("a".to_owned(), exactly(3))]);
}
