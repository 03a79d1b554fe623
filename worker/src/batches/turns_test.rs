//! Tests a lane whose route has a rate limit.

use common::route_options::Rate;

use crate::world_test::*;

const SHARE: u64 = 200_000;
const VALUE_BYTES: usize = 1_000;

fn append(world: &BatchWorld, partition: u32, records: usize) {
    (0..records).for_each(|_| _ = world.source.append_text("t", partition, "key", &"x".repeat(VALUE_BYTES), 900_000));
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
