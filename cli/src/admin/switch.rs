//! `replisome route switch`: moves the work of a route to its target cluster, and prepares the way back.
//!
//! ```text
//! quiet? all copied, groups level ──> pause ──> still all copied? ──> route back, after the copies ──> done
//!    └── no: wait, name the topics              └── no: resume
//! ```
//!
//! Each step finds out what is done already, so the command can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::ids::RouteName;
use proto::v1::{
    AddRouteRequest, Assignment, ChangeReply, Group, ListAssignmentsRequest, ListGroupsRequest, ListTopicsRequest,
    Route, Topic,
};
use serde::Serialize;
use tokio::time::sleep;

use super::apply::{self, RouteFile, Step, TopicFile};
use super::route::routes;
use super::route_options::{Options, Provenance};
use super::{Fleet, print};
use crate::failure::{Exit, Failure};
use crate::output;

/// For how long nothing may change before the producers count as stopped. Offsets are stored and read every few seconds.
const QUIET: Duration = Duration::from_secs(6);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long workers may take to give up the partitions of a route.
const READY_MAX: Duration = Duration::from_secs(60);

#[derive(clap::Args)]
pub struct SwitchArgs {
    /// Name of the route
    name: RouteName,
    /// Name of the route back [default: NAME-back, or NAME without -back]
    #[arg(long, value_name = "ROUTE")]
    back: Option<RouteName>,
    /// How long to wait until the producers have stopped and everything is copied
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = crate::values::duration)]
    wait: Duration,
    /// Switch at once, although records may be missing: for a source that is lost
    #[arg(long, conflicts_with = "wait")]
    now: bool,
}

/// The result in JSON output.
#[derive(Serialize)]
struct Switched<'a> {
    cluster: &'a str,
    back: &'a str,
    /// As far as known. `None` if an earlier command has switched.
    missing_records: Option<u64>,
    /// Empty if an earlier command has switched.
    partitions: Vec<Copied>,
}

/// How far a partition was copied at least.
#[derive(Serialize)]
struct Copied {
    topic: String,
    partition: u32,
    next_offset: Option<i64>,
}

/// What can be missing at the target.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Scene {
    /// The next source offset of each partition.
    next: BTreeMap<(String, u32), Option<i64>>,
    /// Topics with records that are not at the target, or not certainly.
    behind: BTreeSet<String>,
    /// Topics that do not continue by themselves.
    waiting: BTreeSet<String>,
    /// How many records are known to be missing.
    missing: u64,
    /// Groups whose offsets are not at the target, with their states.
    groups: BTreeMap<String, String>,
    positions: BTreeMap<(String, String, u32), i64>,
    /// Whether a worker has one of the partitions.
    has_workers: bool,
}

impl Scene {
    fn new(partitions: Vec<Assignment>, groups: Vec<Group>) -> Self {
        let mut scene = Self::default();
        for Assignment { partition, next_offset, lag, lag_records, worker, .. } in partitions {
            scene.has_workers |= !worker.is_empty();
            let partition = partition.unwrap_or_default();
            if lag != Some(0) {
                scene.behind.insert(partition.topic.clone());
                scene.missing += lag_records;
            }
            scene.next.insert((partition.topic, partition.partition), next_offset);
        }
        for Group { name, state, offsets, .. } in groups {
            for offset in offsets {
                scene.positions.insert((name.clone(), offset.topic, offset.partition), offset.source_offset);
            }
            if ["copying", "failing"].contains(&state.as_str()) {
                scene.groups.insert(name, state);
            }
        }
        scene
    }

    fn is_level(&self) -> bool {
        self.behind.is_empty() && self.groups.is_empty()
    }

    /// Why the switch has to wait. `before` is an earlier look.
    fn obstacles(&self, before: &Self) -> String {
        let moved = self.next.iter().filter(|(key, next)| before.next.get(*key) != Some(next));
        let topics: BTreeSet<&String> =
            moved.map(|((topic, _), _)| topic).chain(self.behind.difference(&self.waiting)).collect();
        let mut texts = Vec::new();
        if !topics.is_empty() {
            texts.push(format!("these topics still receive records or are being copied: {}", listed(topics)));
        }
        if !self.waiting.is_empty() {
            let topics = listed(&self.waiting);
            texts.push(format!(
                "these topics wait or are paused (see replisome topic list; resume or remove them): {topics}"
            ));
        }
        if !self.groups.is_empty() {
            texts
                .push(format!("the offsets of these groups are not at the target yet: {}", listed(self.groups.keys())));
        } else if self.positions != before.positions {
            texts.push("consumer groups still store offsets".to_owned());
        }
        texts.join("; ")
    }
}

fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    const SHOWN_MAX: usize = 10;
    let names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    let more = names.len().saturating_sub(SHOWN_MAX);
    let shown = names[..names.len() - more].join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

pub async fn switch(fleet: Fleet, args: SwitchArgs) -> Result<(), Failure> {
    super::route::check_leader(&fleet).await?;
    let name = args.name.as_str();
    let back = args.back.as_ref().map_or_else(|| name_of_way_back(name), ToString::to_string);
    let routes = routes(&fleet).await?;
    let find = |name: &str| routes.iter().find(|route| route.name == name && route.state != "leaving").cloned();
    let missing = || Failure { exit: Exit::NotFound, text: format!("route {name} does not exist") };
    let route = find(name).ok_or_else(missing)?;
    let known = find(&back);
    if Options::of(&route).provenance == Provenance::Header {
        return Err(Failure::conflict(format!(
            "route {name} has --provenance header and needs no switch: with a route in the opposite direction, applications can \
             use both clusters"
        )));
    }
    match &known {
        Some(known) if (&known.source, &known.target) != (&route.target, &route.source) => {
            return Err(Failure::conflict(format!("route {back} has other clusters: choose another name with --back")));
        }
        Some(known) if known.state != "paused" && !route.switched => {
            return Err(Failure::conflict(format!("route {back} copies in the opposite direction already")));
        }
        None if route.switched => {
            return Err(Failure::conflict(format!(
                "route {name} was switched before, and its way back is not route {back}"
            )));
        }
        _ => {}
    }
    let mut last = None;
    if !route.switched {
        last = Some(stop(&fleet, &route, &args).await?);
        add_way_back(&fleet, &route, &back, known).await?;
    }
    let added: BTreeSet<String> =
        topics(&fleet, &back).await?.into_iter().filter(|topic| topic.by_name).map(|topic| topic.topic).collect();
    for Topic { topic, target_topic, by_name, .. } in topics(&fleet, name).await? {
        if (by_name || topic != target_topic) && !added.contains(&target_topic) {
            make(&fleet, Step::AddTopic(back.clone(), target_topic, TopicFile { target: Some(topic), start: None }))
                .await?;
        }
    }
    let missing_records = last.as_ref().map(|scene| scene.missing);
    let copied = |((topic, partition), next_offset)| Copied { topic, partition, next_offset };
    let partitions = last.unwrap_or_default().next.into_iter().map(copied).collect();
    let switched = Switched { cluster: &route.target, back: &back, missing_records, partitions };
    print::object(fleet.format, &switched, || {
        let what = if route.switched { "switched before" } else { "switched" };
        format!("{what}: use cluster {} now; route {back} copies new records to the other cluster", route.target)
    })
}

/// Pauses the route, and waits until no worker writes any more. Returns the state before the pause.
async fn stop(fleet: &Fleet, route: &Route, args: &SwitchArgs) -> Result<Scene, Failure> {
    let (name, was_paused) = (&route.name, route.state == "paused");
    if !was_paused && !args.now {
        wait_until_quiet(fleet, route, args.wait).await?;
    }
    let before = scene(fleet, name).await?.0;
    if !was_paused {
        make(fleet, Step::PauseRoute(name.clone())).await?;
    }
    let late = format!("workers still copy route {name}: see replisome status, then repeat the command");
    wait_until(&late, async || Ok(!scene(fleet, name).await?.0.has_workers)).await?;
    if !args.now {
        return check_paused(fleet, route, was_paused).await.map(|()| Scene { missing: 0, ..before });
    }
    output::note(format!(
        "note: at least {} records are missing at cluster {}, as far as the source has told; {} topics and {} groups may be behind",
        before.missing,
        route.target,
        before.behind.len(),
        before.groups.len()
    ));
    Ok(before)
}

/// Adds the same route in the opposite direction, for the records that the route has not written. It replaces `known`, whose offsets
/// are from before these records.
async fn add_way_back(fleet: &Fleet, route: &Route, back: &str, known: Option<Route>) -> Result<(), Failure> {
    let settings = match known.clone().filter(|known| !known.rename.is_empty()) {
        Some(known) => apply::of_route(known)?,
        None => reversed(apply::of_route(route.clone())?, &topics(fleet, &route.name).await?),
    };
    // The first source has the originals, perhaps with records that were never copied.
    let on_delete = known.as_ref().map(|known| Options::of(known).on_delete).unwrap_or_default();
    let settings = RouteFile { on_delete, ..settings };
    if settings.include.is_empty() {
        output::note(format!(
            "note: route {back} will have no patterns, so it finds no new topics; to change that: replisome route update {back} \
             --include … --rename …"
        ));
    }
    if known.is_some() {
        make(fleet, Step::RemoveRoute(back.to_owned())).await?;
    }
    let late = format!("route {back} is still being removed: repeat the command");
    wait_until(&late, async || Ok(routes(fleet).await?.iter().all(|route| route.name != back))).await?;
    let request = AddRouteRequest { start: None, way_back_of: route.name.clone(), ..settings.request(back.to_owned()) };
    report(format!("add route {back}"), apply::add_route(fleet, request).await)
}

fn name_of_way_back(name: &str) -> String {
    name.strip_suffix("-back").map_or_else(|| format!("{name}-back"), str::to_owned)
}

/// A route in the opposite direction. Its patterns select no renamed topics: those are added by name.
fn reversed(mut route: RouteFile, topics: &[Topic]) -> RouteFile {
    std::mem::swap(&mut route.source, &mut route.target);
    if !route.rename.is_empty() || route.include.is_empty() {
        return RouteFile { include: Vec::new(), exclude: Vec::new(), rename: String::new(), ..route };
    }
    let renamed = topics.iter().filter(|topic| topic.topic != topic.target_topic);
    let names = renamed.flat_map(|topic| [&topic.topic, &topic.target_topic]).map(|name| regex::escape(name));
    let exclude: BTreeSet<String> = route.exclude.into_iter().chain(names).collect();
    RouteFile { exclude: exclude.into_iter().collect(), ..route }
}

async fn make(fleet: &Fleet, step: Step) -> Result<(), Failure> {
    report(step.to_string(), apply::make(fleet, step).await)
}

fn report(what: String, outcome: Result<ChangeReply, Failure>) -> Result<(), Failure> {
    print::notes(&outcome.map_err(|Failure { exit, text }| Failure { exit, text: format!("{what}: {text}") })?);
    output::note(what);
    Ok(())
}

async fn wait_until(late: &str, is_so: impl AsyncFn() -> Result<bool, Failure>) -> Result<(), Failure> {
    let deadline = Instant::now() + READY_MAX;
    while !is_so().await? {
        if Instant::now() > deadline {
            return Err(Failure::conflict(late));
        }
        sleep(LOOK_EVERY).await;
    }
    Ok(())
}

async fn topics(fleet: &Fleet, route: &str) -> Result<Vec<Topic>, Failure> {
    let request = ListTopicsRequest { route: route.to_owned(), topic: String::new() };
    let reply = fleet.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?;
    Ok(reply.topics.into_iter().filter(|topic| topic.state != "leaving").collect())
}

/// The state of a route, and how long ago the offsets of its groups were read.
async fn scene(fleet: &Fleet, route: &str) -> Result<(Scene, Option<Duration>), Failure> {
    let partitions = ListAssignmentsRequest { route: route.to_owned(), ..ListAssignmentsRequest::default() };
    let partitions = fleet.client.read(async |mut admin| admin.list_assignments(partitions.clone()).await).await?;
    let groups = ListGroupsRequest { route: route.to_owned(), group: String::new() };
    let groups = fleet.client.read(async |mut admin| admin.list_groups(groups.clone()).await).await?;
    let mut scene = Scene::new(partitions.assignments, groups.groups);
    // A topic that waits can have records without having partitions in the table.
    let waiting = topics(fleet, route)
        .await?
        .into_iter()
        .filter(|topic| (topic.reason.is_some() || topic.state == "paused") && topic.lag != Some(0));
    scene.waiting = waiting.map(|topic| topic.topic).collect();
    scene.behind.extend(scene.waiting.clone());
    Ok((scene, groups.age_ms.map(Duration::from_millis)))
}

/// Waits until everything is copied and nothing has changed for a while.
async fn wait_until_quiet(fleet: &Fleet, route: &Route, wait: Duration) -> Result<(), Failure> {
    let (has_groups, route) = (!route.groups.is_empty(), route.name.as_str());
    let deadline = Instant::now() + wait.max(QUIET);
    let (mut last, mut since, mut told) = (scene(fleet, route).await?.0, Instant::now(), String::new());
    loop {
        sleep(LOOK_EVERY).await;
        let (now, groups_age) = scene(fleet, route).await?;
        if !now.is_level() || now != last {
            let obstacles = now.obstacles(&last);
            if Instant::now() > deadline {
                let text = format!(
                    "{obstacles}; stop all producers and consumers, check replisome status and group list, then repeat the command; nothing was changed"
                );
                return Err(Failure::conflict(text));
            }
            if !obstacles.is_empty() && told != obstacles {
                output::note(format!("waiting: {obstacles}"));
                told = obstacles;
            }
            (last, since) = (now, Instant::now());
        } else if since.elapsed() >= QUIET {
            // Nothing changes either while the leader cannot read the clusters.
            let runs = routes(fleet).await?.iter().any(|found| found.name == route && found.state == "running");
            if runs && (!has_groups || groups_age.is_some_and(|age| age < since.elapsed())) {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(Failure::conflict(format!(
                    "the topics or groups of route {route} were not read in time: see replisome status; if the source is lost, \
                     add --now; nothing was changed"
                )));
            }
        }
    }
}

/// Checks that no records arrived before the pause took effect. Otherwise they would be left behind.
async fn check_paused(fleet: &Fleet, route: &Route, was_paused: bool) -> Result<(), Failure> {
    let deadline = Instant::now() + READY_MAX;
    loop {
        let scene = scene(fleet, &route.name).await?.0;
        if scene.behind.is_empty() {
            return Ok(());
        }
        if scene.missing > 0 || Instant::now() > deadline {
            let topics = listed(&scene.behind);
            if was_paused {
                return Err(Failure::conflict(format!(
                    "route {} is paused, and records of these topics are not at the target: {topics}; resume it first, or add --now",
                    route.name
                )));
            }
            make(fleet, Step::ResumeRoute(route.name.clone())).await?;
            return Err(Failure::conflict(format!(
                "records have just arrived in these topics: {topics}; stop their producers"
            )));
        }
        sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::{GroupOffset, RoutePartition};

    use super::*;

    fn partition(topic: &str, next: i64, lag: Option<u64>) -> Assignment {
        let partition = Some(RoutePartition { topic: topic.to_owned(), ..RoutePartition::default() });
        Assignment { partition, next_offset: Some(next), lag, lag_records: lag.unwrap_or(0), ..Assignment::default() }
    }

    fn group(state: &str, source_offset: i64) -> Group {
        let offsets = vec![GroupOffset { source_offset, ..GroupOffset::default() }];
        Group { name: "g".to_owned(), state: state.to_owned(), offsets, ..Group::default() }
    }

    #[test]
    fn obstacles_name_topics_and_groups() {
        let level = Scene::new(vec![partition("a", 5, Some(0)), partition("b", 7, Some(0))], vec![group("synced", 5)]);
        assert!(level.is_level() && level.obstacles(&level).is_empty());
        let moved = Scene::new(vec![partition("a", 6, Some(0)), partition("b", 7, None)], vec![group("synced", 6)]);
        assert!(!moved.is_level(), "the lag of b is unknown");
        let text = moved.obstacles(&level);
        assert!(text.contains("copied: a, b") && text.ends_with("consumer groups still store offsets"), "{text}");
        let copying = Scene::new(vec![partition("a", 5, Some(3))], vec![group("copying", 5)]);
        assert_eq!((copying.missing, copying.is_level()), (3, false));
        assert!(copying.obstacles(&level).ends_with("not at the target yet: g"));
    }

    #[test]
    fn the_way_back_of_the_way_back_has_the_first_name() {
        assert_eq!((name_of_way_back("a"), name_of_way_back("a-back")), ("a-back".to_owned(), "a".to_owned()));
    }
}
