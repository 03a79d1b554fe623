//! Tests a lane whose route has a rate limit, and what its fetches reserve.

use std::sync::Arc;

use common::route_options::Rate;
use kafka_core::client::record::PartitionIndex;
use tokio::time::Instant;

use super::fetch_scheduler::FetchDemand::{self, CaughtUp, Lagging};
use super::fetch_scheduler::FetchScheduler;
use crate::rates::Rates;
use crate::world_test::*;

const SHARE: u64 = 200_000;
const VALUE_BYTES: usize = 1_000;

fn append(world: &BatchWorld, partition: u32, records: usize) {
    for _ in 0..records {
        world.source.append_text("t", partition, "key", &"x".repeat(VALUE_BYTES), 900_000);
    }
}

#[test]
fn a_backlog_keeps_to_the_share_and_a_live_partition_does_not_wait_for_it() {
    let mut world = BatchWorld::new(2);
    world.options.rate_limit = Rate::new(SHARE);
    append(&world, 0, 10_000);
    world.start(2);
    world.run_for(Duration::from_secs(3));
    assert_eq!(world.target.end("t", 0).0, 0, "the leader has sent no share");

    world.rates.set_shares(&[(route().name, SHARE)].into(), world.now);
    for second in 1..=20 {
        append(&world, 1, 50);
        world.run_for(Duration::from_secs(1));
        assert_eq!(world.target.end("t", 1).0, second * 50);
    }
    let copied = (world.target.end("t", 0).0 + world.target.end("t", 1).0).unsigned_abs() * VALUE_BYTES as u64;
    assert!((SHARE * 18..=SHARE * 21).contains(&copied), "{copied}");
    assert!(world.rates.take_demands(world.now)[&route().name].has_waited);

    world.rates.set_routes([&route()].into_iter(), world.now);
    world.run_for(Duration::from_secs(3));
    assert!(world.is_copied(0), "the limit is removed");
}

/// Lets a partition fetch once for each entry, which has its demand and the size of the response, if one comes. Then
/// the partition fetches with lag. Returns whether another backlog may fetch meanwhile, which it may unless a full
/// response is reserved.
fn admits_other_backlog_after(earlier: &[(FetchDemand, Option<usize>)]) -> bool {
    let rates = Arc::new(Rates::default());
    let mut route = route();
    let start = Instant::now();
    route.options.rate_limit = Rate::new(SHARE);
    rates.set_routes([&route].into_iter(), start);
    rates.set_shares(&[(route.name.clone(), SHARE)].into(), start);
    let mut scheduler = FetchScheduler::new(rates);
    let now = start + Duration::from_secs(1);
    for (demand, response) in earlier.iter().chain([&(Lagging, None)]) {
        scheduler.enqueue(&route.name, PartitionIndex(0), *demand, now);
        assert_eq!(scheduler.next_permit(now).map(|fetch| fetch.index), Some(PartitionIndex(0)));
        if let Some(bytes) = response {
            scheduler.on_fetched(&route.name, PartitionIndex(0), *bytes, now);
        }
    }
    scheduler.enqueue(&route.name, PartitionIndex(1), Lagging, now);
    scheduler.next_permit(now).is_some()
}

#[test]
fn a_backlog_reserves_the_size_of_its_last_response() {
    assert!(!admits_other_backlog_after(&[]), "the first response is expected to be whole");
    assert!(admits_other_backlog_after(&[(Lagging, Some(100))]));
}

#[test]
fn a_response_at_the_end_of_the_source_says_nothing_about_the_next_backlog() {
    assert!(!admits_other_backlog_after(&[(CaughtUp, Some(100))]));
}

#[test]
fn the_last_response_of_a_backlog_says_nothing_about_the_next_backlog() {
    assert!(!admits_other_backlog_after(&[(Lagging, Some(100)), (CaughtUp, None)]));
}
