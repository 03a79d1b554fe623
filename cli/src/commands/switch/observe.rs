//! Asks the leader how far the topics of a switch and their groups are copied, and waits until nothing changes any more.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::command;
use common::lag::{Basis, Lag};
use proto::v1::{Assignment, ListAssignmentsRequest, ListGroupsRequest, Route, Topic};
use tokio::time::sleep;

use super::readiness::{Backlog, Observation, listed};
use super::scope::Scope;
use crate::client::{Fleet, routes, topics};
use crate::output::estimate::Estimate;
use crate::output::failure::Failure;
use crate::output::fit::{Part, Rank};
use crate::output::live::Progress;
use crate::output::{self, grouped};

/// For how long nothing may change before the producers count as stopped. Offsets are stored and read every few seconds.
const QUIET: Duration = Duration::from_secs(6);
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub async fn observe(fleet: &Fleet, scope: &Scope) -> Result<Observation, Failure> {
    let name = &scope.route.name;
    let partitions = ListAssignmentsRequest { route: name.clone(), ..ListAssignmentsRequest::default() };
    let partitions = fleet.client.read(async |mut admin| admin.list_assignments(partitions.clone()).await).await?;
    observe_topics(fleet, scope, &topics(fleet, name).await?, partitions.assignments).await
}

/// `topics` and `partitions` are those of the whole route.
pub async fn observe_topics(
    fleet: &Fleet,
    scope: &Scope,
    topics: &[Topic],
    mut partitions: Vec<Assignment>,
) -> Result<Observation, Failure> {
    let route = &scope.route;
    let groups = ListGroupsRequest { route: route.name.clone(), ..Default::default() };
    let mut groups = fleet.client.read(async |mut admin| admin.list_groups(groups.clone()).await).await?;
    let names = |is_meant: &dyn Fn(&Topic) -> bool| -> BTreeSet<String> {
        topics.iter().filter(|topic| is_meant(topic)).map(|topic| topic.topic.clone()).collect()
    };
    let moving = |is_meant: fn(&Topic) -> bool| names(&|topic| scope.moves(topic) && is_meant(topic));
    let staying = names(&|topic| !scope.moves(topic));
    partitions.retain(|row| row.partition.as_ref().is_none_or(|place| !staying.contains(&place.topic)));
    let split = scope.narrow(&mut groups.groups, topics);
    let mut offsets = BTreeMap::<String, BTreeSet<String>>::new();
    for row in partitions.iter().filter(|row| !row.offsets.is_empty()) {
        offsets.entry(row.offsets.clone()).or_default().extend(row.partition.iter().map(|place| place.topic.clone()));
    }
    let mut backlog = Backlog::new(partitions, &groups.groups);
    // A topic that waits can have records without having partitions in the table.
    backlog.waiting = moving(|topic| (topic.reason.is_some() || topic.state == "paused") && topic.lag != Some(0));
    backlog.paused = moving(|topic| topic.state == "paused" && topic.lag_records > 0);
    backlog.behind.extend(backlog.waiting.clone());
    Ok(Observation {
        backlog,
        may_lack_topics: false,
        keeps_groups: !route.groups.is_empty(),
        groups_age: groups.age_ms.map(Duration::from_millis),
        unread: groups.unread.remove(&route.name),
        groups: groups.groups,
        split,
        offsets,
        shared: moving(|topic| topic.foreign_records > 0),
        damaged: moving(|topic| topic.lost_records > 0),
    })
}

/// Waits until everything is copied and nothing has changed for a while. Returns the last observation, and why the wait failed.
pub async fn wait_until_quiet(
    fleet: &Fleet,
    scope: &Scope,
    wait: Duration,
) -> Result<(Observation, Option<String>), Failure> {
    let route = &scope.route;
    let (name, deadline) = (&route.name, Instant::now() + wait.max(QUIET));
    let (mut last, mut since, mut told) = (observe(fleet, scope).await?.backlog, Instant::now(), String::new());
    let (mut estimate, mut progress) = (Estimate::default(), Progress::start());
    loop {
        sleep(POLL_INTERVAL).await;
        let now = observe(fleet, scope).await?;
        estimate.observe((!now.backlog.is_uncertain).then_some(now.backlog.missing), Instant::now());
        progress.show(|| progress_line(&now.backlog, &estimate, (now.backlog == last).then(|| since.elapsed())));
        let late = if route.state == "paused" && now.backlog.missing > 0 {
            let text = paused_behind(name, &now.backlog);
            return Ok((now, Some(text)));
        } else if let Some(topic) = now.backlog.paused.first() {
            let resume = command!("replisome topic resume --route {} {}", name, topic);
            let text = format!(
                "these topics are paused, and their records are not all at the target: {}; add --now, or resume each first: {resume}",
                listed(&now.backlog.paused)
            );
            return Ok((now, Some(text)));
        } else if !now.backlog.is_copied() || now.backlog != last {
            let obstacles = now.backlog.obstacles(&last);
            if !obstacles.is_empty() && told != obstacles {
                output::note(format!("waiting: {obstacles}"));
                told.clone_from(&obstacles);
            }
            (last, since) = (now.backlog.clone(), Instant::now());
            format!("{obstacles}; stop all producers and consumers, then repeat the command")
        } else if since.elapsed() < QUIET {
            continue;
        } else {
            // Nothing changes either while the leader cannot read the clusters.
            let is_read = |found: &Route| found.name == *name && ["running", "paused"].contains(&found.state.as_str());
            let are_groups_read = now.unread.is_none() && now.groups_age.is_some_and(|age| age < since.elapsed());
            if routes(fleet).await?.iter().any(is_read) && (!now.keeps_groups || are_groups_read) {
                return Ok((now, None));
            }
            format!("the topics or groups of route {name} were not read in time; if the source is lost, add --now")
        };
        if Instant::now() > deadline {
            return Ok((now, Some(late)));
        }
    }
}

/// The progress of the wait. `unchanged` is for how long the backlog has been the same.
fn progress_line(backlog: &Backlog, estimate: &Estimate, unchanged: Option<Duration>) -> Vec<Part> {
    if backlog.is_copied() {
        let left = QUIET.saturating_sub(unchanged.unwrap_or_default()).as_secs_f64().ceil();
        let what = Part::new(Rank::Important, "all copied; checking that nothing changes");
        return vec![what, Part::new(Rank::Essential, format!("{left} s left"))];
    }
    let lag = Lag::new(backlog.missing, if backlog.is_uncertain { Basis::Partial } else { Basis::Current });
    estimate.around(
        estimate.rate_part().into_iter().chain([Part::new(Rank::Important, format!("lag {}", lag.text(grouped)))]),
    )
}

pub fn paused_behind(route: &str, backlog: &Backlog) -> String {
    let topics = listed(&backlog.behind);
    format!(
        "route {route} is paused, and records of these topics are not at the target: {topics}; resume it first, or add --now"
    )
}
