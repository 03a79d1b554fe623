//! `replisome route switch`: moves the work of a route, or of some of its topics, to the target cluster, and prepares the way back.
//!
//! ```text
//! quiet? ──> checks ──> pause ──> still all copied? ──> way back, after the copies ──> done
//!   └── no: wait   └── a risk: refuse     └── no: resume
//! ```
//!
//! Each step finds out what is done already, so the command can be repeated.

pub mod checks;
mod observe;
mod readiness;
mod scope;
mod way_back;

use std::time::{Duration, Instant};

use common::command;
use common::ids::{RouteName, TopicName};
use common::route_options::{Provenance, RouteOptions};
use proto::v1::{
    CheckRouteReply, CheckRouteRequest, PauseRouteRequest, PauseTopicRequest, ResumeRouteRequest, ResumeTopicRequest,
    Route, RouteCheck, Topic,
};
use serde::Serialize;
use tokio::time::sleep;
use tonic::{Code, Response};

use crate::client::{Admin, Fleet, check_leader, check_recent_leader, routes, topics};
use crate::output::failure::{Exit, Failure};
use crate::output::print::Format;
use crate::output::{self, print, prose};
use checks::{Accepted, Check, Risk};
use observe::{POLL_INTERVAL, observe, observe_topics, paused_behind, wait_until_quiet};
use readiness::{Backlog, Observation, listed};
use scope::Scope;
use way_back::{WayBack, report};

/// How long workers may take to give up the partitions of a route.
const READY_MAX: Duration = Duration::from_secs(60);

#[derive(clap::Args)]
pub struct SwitchArgs {
    /// Name of the route
    name: RouteName,
    /// Switch only these source topics and their groups; the others are still copied. Repeatable
    #[arg(long, short, value_name = "TOPIC", value_delimiter = ',')]
    topic: Vec<TopicName>,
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
    let (scope, back, is_done) = prepare(&fleet, &args).await?;
    let route = &scope.route;
    let (mut last, mut checks, mut refusal) = (None, Vec::new(), None);
    if !is_done {
        if !back.is_only_added(&scope) {
            check_recent_leader(&fleet).await?;
        }
        let (backlog, found, late) = check(&fleet, &scope, &args).await?;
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
        if !is_done {
            stop(&fleet, &scope, args.now).await?;
            let remedy =
                "what was paused stays paused: correct the cause and repeat the command, or resume it".to_owned();
            back.take_over(&fleet, &scope).await.map_err(|failure| failure.with_lines([remedy]))?;
        } else if route.switched {
            back.add_named_topics(&fleet, &route.name, |_| true).await?;
        }
    }
    let missing_records = last.as_ref().map(|backlog| backlog.missing);
    let copied = |((topic, partition), next_offset)| Copied { topic, partition, next_offset };
    let partitions = last.unwrap_or_default().next.into_iter().map(copied).collect();
    let switched = Switched { cluster: &route.target, back: &back.name, missing_records, partitions, checks };
    match fleet.format {
        Format::Json => print::json(&switched)?,
        Format::Table if args.dry_run && !is_done => output::result(print::table(&switched.checks, 0))?,
        Format::Table => {
            let (what, cluster) = (if is_done { "switched before" } else { "switched" }, &route.target);
            let topics = if scope.named.is_empty() { String::new() } else { format!(" for {}", listed(&scope.named)) };
            let text = format!(
                "{what}: use cluster {cluster}{topics} now; route {} copies new records to the other cluster",
                back.name
            );
            output::result(prose::wrap(&text, "", prose::terminal_width()))?;
        }
    }
    refusal.map_or(Ok(()), |why| Err(Failure::conflict(why)))
}

/// Finds both routes, and checks that they fit the command. Also returns whether an earlier command has switched.
async fn prepare(fleet: &Fleet, args: &SwitchArgs) -> Result<(Scope, WayBack, bool), Failure> {
    let name = args.name.as_str();
    let back = args.back.as_ref().map_or_else(|| WayBack::default_name(name), ToString::to_string);
    let (started, is_starting) = (Instant::now(), |route: &Route| route.name == name && route.state == "starting");
    let routes = loop {
        // A new route does not know its topics yet.
        let routes = routes(fleet).await?;
        if args.topic.is_empty() || !routes.iter().any(is_starting) || started.elapsed() > args.wait {
            break routes;
        }
        sleep(POLL_INTERVAL).await;
    };
    let find = |name: &str| routes.iter().find(|route| route.name == name && route.state != "leaving").cloned();
    let route = find(name).ok_or_else(|| Failure::new(Exit::NotFound, format!("route {name} does not exist")))?;
    if RouteOptions::from(route.options.unwrap_or_default()).provenance == Provenance::Header {
        return Err(Failure::conflict(format!(
            "route {name} has --provenance header and needs no switch: with a route in the opposite direction, applications can \
             use both clusters"
        )));
    }
    let (scope, ours) =
        (Scope { route, named: args.topic.iter().map(ToString::to_string).collect() }, topics(fleet, name).await?);
    if let Some(unknown) = scope.named.iter().find(|named| ours.iter().all(|topic| topic.topic != **named)) {
        let list = command!("replisome topic list --route {}", name);
        return Err(Failure::new(Exit::NotFound, format!("route {name} does not copy topic {unknown}: see {list}")));
    }
    let (route, known) = (&scope.route, find(&back));
    let is_done = route.switched || !scope.named.is_empty() && !ours.iter().any(|topic| scope.moves(topic));
    let has_begun = |topics: &[Topic]| topics.iter().any(|topic| topic.switched);
    match &known {
        Some(known) if (&known.source, &known.target) != (&route.target, &route.source) => {
            Err(Failure::conflict(format!("route {back} has other clusters: choose another name with --back")))
        }
        Some(known)
            if known.state != "paused" && !is_done && !has_begun(&ours) && !has_begun(&topics(fleet, &back).await?) =>
        {
            Err(Failure::conflict(format!("route {back} copies in the opposite direction already")))
        }
        Some(known) if known.state == "paused" && !known.switched && !is_done && !scope.named.is_empty() => {
            Err(Failure::conflict(format!("route {back} is paused: resume it, or choose another way back with --back")))
        }
        None if is_done => {
            Err(Failure::conflict(format!("route {name} was switched before, and its way back is not route {back}")))
        }
        _ => Ok((scope, WayBack { name: back, exists: known.is_some() }, is_done)),
    }
}

/// The checks of a switch, if possible from the sums of the topics instead of all partitions. The clusters are checked only with `may_ask_clusters`,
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
    let scope = Scope::whole(route.clone());
    // Only partitions tell whether their offsets are identical.
    let mut observed = if route.options.is_some_and(|options| options.identical_offsets()) {
        observe(fleet, &scope).await?
    } else {
        let mut observed = observe_topics(fleet, &scope, &topics, Vec::new()).await?;
        for topic in topics.into_iter().filter(|topic| scope.moves(topic) && topic.lag != Some(0)) {
            observed.backlog.missing += topic.lag_records;
            observed.backlog.behind.insert(topic.topic);
        }
        observed
    };
    observed.may_lack_topics = may_lack_topics(route);
    Ok(checks::list(&observed, clusters, &Accepted { risks: &[], now: false }))
}

/// Waits until the topics are quiet, if the flags allow that, and makes all checks. The text says why the wait failed.
async fn check(
    fleet: &Fleet,
    scope: &Scope,
    args: &SwitchArgs,
) -> Result<(Backlog, Vec<Check>, Option<String>), Failure> {
    let first = Observation { may_lack_topics: may_lack_topics(&scope.route), ..observe(fleet, scope).await? };
    // The operator learns about such groups before the wait.
    let splits = !first.split.is_empty() && !args.accept.contains(&Risk::SplitGroups);
    let (observed, late) = match args.now || args.dry_run || splits {
        true => (first, None),
        false => wait_until_quiet(fleet, scope, args.wait).await?,
    };
    let clusters = check_clusters(fleet, &scope.route.name).await?;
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

/// Pauses the route or its topics, and waits until no worker writes any more.
async fn stop(fleet: &Fleet, scope: &Scope, now: bool) -> Result<(), Failure> {
    let (route, name) = (&scope.route, &scope.route.name);
    let running: Vec<Option<String>> = if scope.named.is_empty() {
        Vec::from_iter((route.state != "paused").then_some(None))
    } else {
        let topics = topics(fleet, name).await?.into_iter();
        topics.filter(|topic| scope.moves(topic)).map(|topic| Some(topic.topic)).collect()
    };
    for topic in &running {
        set_paused(fleet, route, topic.as_ref(), true).await?;
    }
    let deadline = Instant::now() + READY_MAX;
    let backlog = loop {
        let (backlog, is_late) = (observe(fleet, scope).await?.backlog, Instant::now() > deadline);
        match backlog.has_workers {
            true if is_late => {
                return Err(Failure::conflict(format!(
                    "workers still copy route {name}: repeat the command after a look at `replisome status`"
                )));
            }
            false if now || backlog.behind.is_empty() => return Ok(()),
            false if backlog.missing > 0 || is_late => break backlog,
            _ => sleep(POLL_INTERVAL).await,
        }
    };
    // Records have arrived before the pause took effect, and would be left behind.
    if running.is_empty() {
        return Err(Failure::conflict(paused_behind(name, &backlog)));
    }
    for topic in &running {
        set_paused(fleet, route, topic.as_ref(), false).await?;
    }
    Err(Failure::conflict(format!(
        "records have just arrived in these topics: {}; stop their producers",
        listed(&backlog.behind)
    )))
}

/// Pauses or resumes a topic, or the whole route.
async fn set_paused(fleet: &Fleet, route: &Route, topic: Option<&String>, pauses: bool) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        let (context, name, reason) =
            (Some(context), route.name.clone(), format!("switch to cluster {}", route.target));
        match (topic.cloned(), pauses) {
            (None, true) => admin.pause_route(PauseRouteRequest { context, name, reason }).await,
            (None, false) => admin.resume_route(ResumeRouteRequest { context, name }).await,
            (Some(topic), true) => {
                admin.pause_topic(PauseTopicRequest { context, route: name, topic, partition: None, reason }).await
            }
            (Some(topic), false) => {
                admin.resume_topic(ResumeTopicRequest { context, route: name, topic, ..Default::default() }).await
            }
        }
    };
    let what = topic.map_or_else(|| format!("route {}", route.name), |topic| format!("topic {topic}"));
    let outcome = fleet.client.change("replisome route list", call).await;
    report(format!("{} {what}", if pauses { "pause" } else { "resume" }), outcome)
}
