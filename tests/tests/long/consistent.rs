//! A ledger of exactly-once applications loses its site again and again, and restarts at the standby.
//!
//! ```text
//! applications ─> west: three brokers whose leaders change ── 200 ms ── fleet ──> east <─ the same applications, afterwards
//! ```
//!
//! The clusters and the JVMs of the applications stay up. Each loss has its own fleet, topics and groups.
//!
//! There are four losses, or twenty with `REPLISOME_FULL=1`. `REPLISOME_LOSSES=7` runs the first seven, and `REPLISOME_LOSSES=3-4`
//! only those two.

mod applications;
mod books;
mod loss;
mod stage;

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, PoisonError};
use std::{env, iter};

use replisome_tests::groups::each;
use replisome_tests::process;
use replisome_tests::random::Random;

use books::Harm;
use loss::Loss;
use stage::{Clusters, Stage};

/// A loss mostly waits. Each route also meets the groups and transactions of another ledger in `__consumer_offsets`.
const LOSSES_AT_ONCE: usize = 2;

#[test]
fn exactly_once_applications_stay_exact_through_each_loss_of_their_site() {
    let harmful = harmful_losses(true);
    assert!(harmful.is_empty(), "{harmful:#?}");
}

#[test]
fn the_same_losses_do_harm_with_an_ordinary_route() {
    assert!(!harmful_losses(false).is_empty(), "these losses cannot tell a consistent route from an ordinary one");
}

fn harmful_losses(is_consistent: bool) -> Vec<(usize, Harm)> {
    // Each test has seven JVMs.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let pending = Mutex::new(VecDeque::from_iter(numbers()));
    let pending = || pending.lock().expect("no thread fails with the lock");
    let mut random = Random::for_test();
    let seeds = [(); LOSSES_AT_ONCE].map(|()| random.next_u64());
    let clusters = Clusters::start();
    let harms = each(&seeds, |seed| {
        let mut stage = Stage::new(&clusters, Random::new(*seed));
        let run = |number| {
            let harm = panic::catch_unwind(AssertUnwindSafe(|| Loss::new(number, is_consistent, &mut stage).run()));
            let harm = harm.unwrap_or_else(|failure| {
                pending().clear();
                panic::resume_unwind(failure)
            });
            (number, harm)
        };
        Vec::from_iter(iter::from_fn(|| pending().pop_front()).map(run))
    });
    harms.into_iter().flatten().filter(|(_, harm)| *harm != Harm::default()).collect()
}

fn numbers() -> RangeInclusive<usize> {
    let Ok(text) = env::var("REPLISOME_LOSSES") else { return 1..=if process::is_full() { 20 } else { 4 } };
    let (first, last) = text.split_once('-').unwrap_or(("1", &text));
    match (first.parse(), last.parse()) {
        (Ok(first @ 1..), Ok(last)) if first <= last => first..=last,
        _ => panic!("REPLISOME_LOSSES={text}: give a count such as 20, or a range such as 3-4"),
    }
}
