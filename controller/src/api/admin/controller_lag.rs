//! The problem of a voter that responds, but stays behind the leader's log.

use proto::v1::{Controller, Problem};

/// Learners, and controllers that do not work at all, have problems of their own.
pub fn problems(controllers: &[Controller]) -> impl Iterator<Item = Problem> {
    controllers.iter().filter(|one| one.entries_behind > 0 && one.votes && one.trouble.is_empty()).map(problem)
}

fn problem(Controller { id, address, entries_behind, .. }: &Controller) -> Problem {
    Problem::warning(
        format!(
            "controller {id} at {address} stays behind the leader, so it cannot take over; missing log entries: {entries_behind}"
        ),
        "if it has just started, wait until it has caught up; otherwise check its log, its disk, and its link \
                 to the leader, which needs 10 Mbit/s and a round trip of at most 250 ms",
    )
}
