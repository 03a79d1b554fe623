//! `replisome route switch`: moves the work of a route to its target cluster, and prepares the way back.
//!
//! ```text
//! quiet? ──> checks ──> pause ──> still all copied? ──> route back, after the copies ──> done
//!   └── no: wait   └── a risk: refuse     └── no: resume
//! ```
//!
//! Each step finds out what is done already, so the command can be repeated.

pub mod checks;
mod readiness;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use common::command;
use common::ids::RouteName;
use common::lag::{Basis, Lag};
use common::route_options::{Provenance, RouteOptions};
use proto::v1::{
    AddRouteRequest, Assignment, ChangeReply, CheckRouteReply, CheckRouteRequest, ListAssignmentsRequest,
    ListGroupsRequest, ListTopicsRequest, PauseRouteRequest, Route, RouteCheck, Topic,
};
use serde::Serialize;
use tokio::time::sleep;
use tonic::{Code, Response};

use super::apply::{self, Change, RouteFile, TopicFile};
use crate::client::{Admin, Fleet, check_leader, routes};
use crate::output::estimate::Estimate;
use crate::output::failure::{Exit, Failure};
use crate::output::fit::{Part, Rank};
use crate::output::live::Progress;
use crate::output::print::Format;
use crate::output::{self, grouped, print, prose};
use checks::{Accepted, Check, Risk};
use readiness::{Backlog, Observation, listed};

/// For how long nothing may change before the producers count as stopped. Offsets are stored and read every few seconds.
const QUIET: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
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
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = crate::input::values::duration)]
    wait: Duration,
    /// Switch at once, although records may be missing: for a source that is lost
    #[arg(long, conflicts_with = "wait")]
    now: bool,
    /// Switch although a check has found that records can be lost or skipped
    #[arg(long, value_name = "RISK", value_delimiter = ',')]
    accept: Vec<Risk>,
    /// Only print the checks; the exit code is 4 if the switch would wait or stop
    #[arg(long)]
    dry_run: bool,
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
    checks: Vec<Check>,
}

/// How far a partition was copied at least.
#[derive(Serialize)]
struct Copied {
    topic: String,
    partition: u32,
    next_offset: Option<i64>,
}

pub async fn switch(fleet: Fleet, args: SwitchArgs) -> Result<(), Failure> {
    check_leader(&fleet).await?;
    let name = args.name.as_str();
    let back = args.back.as_ref().map_or_else(|| name_of_way_back(name), ToString::to_string);
    let routes = routes(&fleet).await?;
    let find = |name: &str| routes.iter().find(|route| route.name == name && route.state != "leaving").cloned();
    let missing = || Failure { exit: Exit::NotFound, text: format!("route {name} does not exist") };
    let route = find(name).ok_or_else(missing)?;
    let known = find(&back);
    if RouteOptions::from(route.options.unwrap_or_default()).provenance == Provenance::Header {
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
    let (mut last, mut checks, mut refusal) = (None, Vec::new(), None);
    if !route.switched {
        let (backlog, found, late) = check(&fleet, &route, &args).await?;
        refusal = late.or_else(|| checks::refusal(&found)).map(|why| format!("{why}; nothing was changed"));
        (last, checks) = (Some(backlog), found);
    }
    if !args.dry_run {
        if !checks.is_empty() {
            print::table(&checks, 0).lines().for_each(output::note);
        }
        if let Some(why) = refusal.take() {
            return Err(Failure::conflict(why));
        }
        if !route.switched {
            stop(&fleet, &route, args.now).await?;
            add_way_back(&fleet, &route, &back, known).await?;
        }
        add_named_topics(&fleet, name, &back).await?;
    }
    let missing_records = last.as_ref().map(|backlog| backlog.missing);
    let copied = |((topic, partition), next_offset)| Copied { topic, partition, next_offset };
    let partitions = last.unwrap_or_default().next.into_iter().map(copied).collect();
    let switched = Switched { cluster: &route.target, back: &back, missing_records, partitions, checks };
    match fleet.format {
        Format::Json => print::json(&switched)?,
        Format::Table if args.dry_run && !route.switched => output::result(print::table(&switched.checks, 0))?,
        Format::Table => {
            let (what, cluster) = (if route.switched { "switched before" } else { "switched" }, &route.target);
            let text =
                format!("{what}: use cluster {cluster} now; route {back} copies new records to the other cluster");
            output::result(prose::wrap(&text, "", prose::terminal_width()))?;
        }
    }
    refusal.map_or(Ok(()), |why| Err(Failure::conflict(why)))
}

/// The checks of a switch, from the sums of the topics instead of all partitions. The clusters are checked only with `may_ask_clusters`,
/// because that needs the role operator.
pub async fn dry_run(fleet: &Fleet, route: &Route, may_ask_clusters: bool) -> Result<Vec<Check>, Failure> {
    let clusters = async {
        match may_ask_clusters {
            true => check_clusters(fleet, &route.name).await,
            false => Ok(vec![RouteCheck {
                subject: "clusters".to_owned(),
                summary: "clusters, permissions and users are checked only for an operator who may switch".to_owned(),
                ..RouteCheck::default()
            }]),
        }
    };
    let (topics, clusters) = tokio::try_join!(topics(fleet, &route.name), clusters)?;
    let mut observed = observe_topics(fleet, route, &topics, Vec::new()).await?;
    observed.may_lack_topics = may_lack_topics(route);
    for topic in topics.into_iter().filter(|topic| topic.lag != Some(0)) {
        observed.backlog.missing += topic.lag_records;
        observed.backlog.behind.insert(topic.topic);
    }
    Ok(checks::list(&observed, clusters, &Accepted { risks: &[], now: false }))
}

/// Waits until the route is quiet, if the flags allow that, and makes all checks. The text says why the wait failed.
async fn check(
    fleet: &Fleet,
    route: &Route,
    args: &SwitchArgs,
) -> Result<(Backlog, Vec<Check>, Option<String>), Failure> {
    let (observed, late) = match args.now || args.dry_run {
        true => (Observation { may_lack_topics: may_lack_topics(route), ..observe(fleet, route).await? }, None),
        false => wait_until_quiet(fleet, route, args.wait).await?,
    };
    let clusters = check_clusters(fleet, &route.name).await?;
    let checks = checks::list(&observed, clusters, &Accepted { risks: &args.accept, now: args.now });
    Ok((observed.backlog, checks, late))
}

fn may_lack_topics(route: &Route) -> bool {
    ["starting", "failing"].contains(&route.state.as_str())
}

async fn check_clusters(fleet: &Fleet, route: &str) -> Result<Vec<RouteCheck>, Failure> {
    let call = async |mut admin: Admin| match admin.check_route(CheckRouteRequest { name: route.to_owned() }).await {
        Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(CheckRouteReply::default())),
        reply => reply,
    };
    Ok(fleet.client.read(call).await?.checks)
}

/// Pauses the route, and waits until no worker writes any more.
async fn stop(fleet: &Fleet, route: &Route, now: bool) -> Result<(), Failure> {
    let (name, was_paused) = (&route.name, route.state == "paused");
    if !was_paused {
        let reason = format!("switch to cluster {}", route.target);
        let call = async |mut admin: Admin, context| {
            let request = PauseRouteRequest { context: Some(context), name: name.clone(), reason: reason.clone() };
            admin.pause_route(request).await
        };
        report(format!("pause route {name}"), fleet.client.change("replisome route list", call).await)?;
    }
    let late = format!("workers still copy route {name}: repeat the command after a look at `replisome status`");
    wait_until(&late, async || Ok(!observe(fleet, route).await?.backlog.has_workers)).await?;
    if now { Ok(()) } else { check_paused(fleet, route, was_paused).await }
}

/// Adds the topics to the way back that its patterns do not select.
async fn add_named_topics(fleet: &Fleet, route: &str, back: &str) -> Result<(), Failure> {
    let added: BTreeSet<String> =
        topics(fleet, back).await?.into_iter().filter(|topic| topic.by_name).map(|topic| topic.topic).collect();
    for Topic { topic, target_topic, by_name, .. } in topics(fleet, route).await? {
        if (by_name || topic != target_topic) && !added.contains(&target_topic) {
            let file = TopicFile { target: Some(topic), start: None };
            make(fleet, Change::AddTopic(back.to_owned(), target_topic, file)).await?;
        }
    }
    Ok(())
}

/// Adds the same route in the opposite direction, for the records that the route has not written. It replaces `known`, whose offsets
/// are from before these records.
async fn add_way_back(fleet: &Fleet, route: &Route, back: &str, known: Option<Route>) -> Result<(), Failure> {
    let mut settings = match known.clone().filter(|known| !known.rename.is_empty()) {
        Some(known) => apply::of_route(known)?,
        None => reversed(apply::of_route(route.clone())?, &topics(fleet, &route.name).await?),
    };
    // The first source has the originals, perhaps with records that were never copied.
    settings.options.on_delete =
        RouteOptions::from(known.as_ref().and_then(|known| known.options).unwrap_or_default()).on_delete;
    if settings.include.is_empty() {
        let update = command!("replisome route update {} --include REGEX --rename TEMPLATE", back);
        output::note(format!(
            "note: route {back} will have no patterns, so it finds no new topics; to change that: {update}"
        ));
    }
    if known.is_some() {
        make(fleet, Change::RemoveRoute(back.to_owned())).await?;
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

async fn make(fleet: &Fleet, step: Change) -> Result<(), Failure> {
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
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn topics(fleet: &Fleet, route: &str) -> Result<Vec<Topic>, Failure> {
    let request = ListTopicsRequest { route: route.to_owned(), ..Default::default() };
    let reply = fleet.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?;
    Ok(reply.topics.into_iter().filter(|topic| topic.state != "leaving").collect())
}

async fn observe(fleet: &Fleet, route: &Route) -> Result<Observation, Failure> {
    let name = &route.name;
    let partitions = ListAssignmentsRequest { route: name.clone(), ..ListAssignmentsRequest::default() };
    let partitions = fleet.client.read(async |mut admin| admin.list_assignments(partitions.clone()).await).await?;
    observe_topics(fleet, route, &topics(fleet, name).await?, partitions.assignments).await
}

async fn observe_topics(
    fleet: &Fleet,
    route: &Route,
    topics: &[Topic],
    partitions: Vec<Assignment>,
) -> Result<Observation, Failure> {
    let name = &route.name;
    let groups = ListGroupsRequest { route: name.clone(), ..Default::default() };
    let mut groups = fleet.client.read(async |mut admin| admin.list_groups(groups.clone()).await).await?;
    let names = |is_meant: fn(&Topic) -> bool| -> BTreeSet<String> {
        topics.iter().filter(|topic| is_meant(topic)).map(|topic| topic.topic.clone()).collect()
    };
    let mut backlog = Backlog::new(partitions, &groups.groups);
    // A topic that waits can have records without having partitions in the table.
    backlog.waiting = names(|topic| (topic.reason.is_some() || topic.state == "paused") && topic.lag != Some(0));
    backlog.behind.extend(backlog.waiting.clone());
    Ok(Observation {
        backlog,
        may_lack_topics: false,
        keeps_groups: !route.groups.is_empty(),
        groups_age: groups.age_ms.map(Duration::from_millis),
        unread: groups.unread.remove(name),
        groups: groups.groups,
        shared: names(|topic| topic.foreign_records > 0),
        damaged: names(|topic| topic.lost_records > 0),
    })
}

/// Waits until everything is copied and nothing has changed for a while. Returns the last observation, and why the wait failed.
async fn wait_until_quiet(
    fleet: &Fleet,
    route: &Route,
    wait: Duration,
) -> Result<(Observation, Option<String>), Failure> {
    let (name, deadline) = (&route.name, Instant::now() + wait.max(QUIET));
    let (mut last, mut since, mut told) = (observe(fleet, route).await?.backlog, Instant::now(), String::new());
    let (mut estimate, mut progress) = (Estimate::default(), Progress::start());
    loop {
        sleep(POLL_INTERVAL).await;
        let now = observe(fleet, route).await?;
        estimate.observe((!now.backlog.is_uncertain).then_some(now.backlog.missing), Instant::now());
        progress.show(|| progress_line(&now.backlog, &estimate, (now.backlog == last).then(|| since.elapsed())));
        let late = if route.state == "paused" && now.backlog.missing > 0 {
            let text = paused_behind(name, &now.backlog);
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

fn paused_behind(route: &str, backlog: &Backlog) -> String {
    let topics = listed(&backlog.behind);
    format!(
        "route {route} is paused, and records of these topics are not at the target: {topics}; resume it first, or add --now"
    )
}

/// Checks that no records arrived before the pause took effect. Otherwise they would be left behind.
async fn check_paused(fleet: &Fleet, route: &Route, was_paused: bool) -> Result<(), Failure> {
    let deadline = Instant::now() + READY_MAX;
    loop {
        let backlog = observe(fleet, route).await?.backlog;
        if backlog.behind.is_empty() {
            return Ok(());
        }
        if backlog.missing > 0 || Instant::now() > deadline {
            if was_paused {
                return Err(Failure::conflict(paused_behind(&route.name, &backlog)));
            }
            let topics = listed(&backlog.behind);
            make(fleet, Change::ResumeRoute(route.name.clone())).await?;
            return Err(Failure::conflict(format!(
                "records have just arrived in these topics: {topics}; stop their producers"
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_back_of_the_way_back_has_the_first_name() {
        assert_eq!((name_of_way_back("a"), name_of_way_back("a-back")), ("a-back".to_owned(), "a".to_owned()));
    }
}
