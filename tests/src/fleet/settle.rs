//! Waits until the views of a route agree. Copies, commits, reports of workers and results of the leader's tasks arrive
//! separately, so a test that waits for one of them cannot assert another.

use std::time::Instant;

use super::{Fleet, TIMEOUT};
use crate::wait;

/// The tasks of the leader that look at the clusters every few seconds.
const TASKS: [&str; 6] = ["topics", "groups", "lag", "purges", "tombstones", "stranded"];

impl Fleet {
    /// Waits until a running route has copied and committed all current records, its workers have reported that, and the
    /// leader has then looked at its topics, groups and lag again. That takes some seconds.
    ///
    /// It does not wait for schemas, for the regular checks, or for what a task reads only now and then, such as topic
    /// settings and ACLs.
    #[track_caller]
    pub fn settle(&self, route: &str) {
        self.ok(&["route", "wait", route, "--timeout", "50s"]);
        self.wait_for_commits(route);
        self.wait_for_rounds(route);
    }

    #[track_caller]
    fn wait_for_commits(&self, route: &str) {
        let mut copied = self.table().of_route(route);
        copied.rows.retain(|_, row| row.is_copying());
        self.wait_for_table(&format!("route {route} has committed its offsets"), TIMEOUT, |table| {
            copied.rows.iter().all(|(place, before)| {
                let row = table.rows.in_route(route, place);
                row.is_some_and(|row| row.stored_offset >= before.next_offset && !row.is_lag_unknown)
            })
        });
    }

    /// The age of a task counts from the start of its last complete round, and is 0 while it has nothing to do.
    #[track_caller]
    fn wait_for_rounds(&self, route: &str) {
        let since = Instant::now();
        let leader = self.controllers[self.leader()].probe();
        for task in TASKS {
            let labels = format!("task=\"{task}\",route=\"{route}\"");
            wait::until_true(&format!("task {task} of route {route} has completed a new round"), TIMEOUT, || {
                let age_max = since.elapsed().as_secs_f64();
                leader.sum("replisome_controller_task_age_seconds", &labels).is_some_and(|age| age < age_max)
            });
        }
    }
}
