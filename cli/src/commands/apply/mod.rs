//! `replisome apply`: changes a fleet to what a file says. `replisome route export` writes such a file.
//!
//! ```text
//! file ──> FleetFile ─┐               ┌─ plan       what differs ─────────────────┐
//!                     ├─> switched ───┼─ inherit    the same for reverse routes ──┼─> steps ──> one request each
//! fleet ──> Current ──┘               └─ transfers  topics that change routes ────┘
//! ```
//!
//! The file says what is copied. The fleet knows in which direction, and no step changes that.

mod current;
mod file;
mod inherit;
mod lists;
mod names;
mod plan;
mod selection;
mod steps;
#[cfg(test)]
mod steps_test;
mod switched;
mod transfers;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use common::command;
use common::file::{SETTINGS_MIB_MAX, read_from};
use common::plural::counted_with;
use common::route_options::{GivenOptions, Purpose};
use kafka_core::properties::is_needless_secret;
use proto::v1::{
    AddClusterRequest, AddRouteRequest, AddTopicRequest, ChangeReply, Cluster, ListClustersRequest, ListRoutesRequest,
    ListStrandedRequest, ListTopicsRequest, PauseRouteRequest, RemoveRouteRequest, RemoveTopicRequest, RequestContext,
    ResumeRouteRequest, UpdateClusterRequest, UpdateRouteRequest,
};
use serde::Serialize;
use tonic::{Response, Status};

use super::cluster;
use crate::client::{Admin, Fleet, FleetArgs};
use crate::input::start;
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Format};
use crate::output::{self};
use current::Current;
use plan::{Change, ignored_takeovers};
use steps::Steps;

pub use file::{FleetFile, Properties, RouteFile, TopicFile};

/// How long to wait until removed routes no longer use their clusters.
const ROUTES_GONE_MAX: Duration = Duration::from_secs(60);

/// Change clusters, routes and topics to what a file says
#[derive(clap::Args)]
#[command(
    after_help = "`replisome route export` writes such a file. What the file does not name stays, unless you add --prune.\n\
    A switch needs no change of the file: a route stands for its reverse route too."
)]
pub struct ApplyCommand {
    /// File in TOML format; - reads standard input
    #[arg(long, short, value_name = "FILE")]
    file: PathBuf,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
    /// Remove clusters, routes and topics that the file does not name, and the committed offsets of these routes
    #[arg(long)]
    prune: bool,
    /// Let --prune remove everything if the file names nothing
    #[arg(long, requires = "prune")]
    allow_empty: bool,
    #[command(flatten)]
    fleet: FleetArgs,
}

/// The result in JSON output.
#[derive(Serialize)]
struct Applied {
    changes: Vec<String>,
    /// For each change: old and new values, and what is deleted.
    details: Vec<Vec<String>>,
    dry_run: bool,
    /// What only the fleet has.
    left: Vec<String>,
}

impl ApplyCommand {
    pub fn run(self) -> Result<(), Failure> {
        let text = read(&self.file)?;
        // An empty file is usually the output of a failed command.
        if self.prune && !self.allow_empty && FleetFile::names_nothing(&text) {
            return Err(Failure::usage(format!(
                "--file {}: it names no cluster and no route, so --prune would remove everything, with the committed offsets; \
                 nothing was changed; if you want that, add --allow-empty",
                self.file.display()
            )));
        }
        self.fleet.run(async |fleet| apply(fleet, &text, &self.file, self.dry_run, self.prune).await)
    }
}

fn read(path: &Path) -> Result<String, Failure> {
    let read = match path.to_str() {
        Some("-") => read_from(std::io::stdin(), SETTINGS_MIB_MAX),
        _ => common::file::read(path, SETTINGS_MIB_MAX),
    };
    let text = read.map_err(|error| error.to_string()).and_then(|bytes| common::text::decode(&bytes));
    text.map_err(|why| Failure::usage(format!("--file {}: {why}", path.display())))
}

async fn apply(fleet: Fleet, text: &str, path: &Path, dry_run: bool, prune: bool) -> Result<(), Failure> {
    let current = current(&fleet).await?;
    let clusters: BTreeSet<&str> = current.file.clusters.keys().map(String::as_str).collect();
    let in_file =
        |wrong: Vec<String>| Failure::all(wrong.into_iter().map(|text| format!("{}: {text}", path.display())));
    let mut wanted = FleetFile::parse(text, &clusters).map_err(in_file)?;
    for (name, Properties(properties)) in &mut wanted.clusters {
        for (key, _) in properties.extract_if(.., |key, value| is_needless_secret(key, value)) {
            output::note(format!(
                "note: cluster {name}: property {key} is not stored, because it may contain a secret"
            ));
        }
    }
    let conflict = |wrong| Failure { exit: Exit::Conflict, ..in_file(wrong) };
    let steps = Steps::new(&current, &wanted, prune).map_err(conflict)?;
    let refusals = refused_removals(&fleet, &steps.changes).await?;
    if !refusals.is_empty() {
        return Err(conflict(refusals));
    }
    let details: Vec<Vec<String>> = steps.changes.iter().map(|step| steps.details(step, &current)).collect();
    let Steps { changes: steps, left, notes, .. } = steps;
    for note in notes {
        output::note(format!("note: {note}"));
    }
    for name in ignored_takeovers(&steps, &wanted) {
        let remedy = if dry_run {
            format!("to prevent that, first remove it: {}", command!("replisome route remove {}", name))
        } else {
            format!("to stop that: {}", command!("replisome route pause {}", name))
        };
        output::note(format!(
            "note: route {name} exists, so it continues at its own offsets, and not at those of take-over-group; if \
             MirrorMaker has run during its pause, records arrive twice; {remedy}"
        ));
    }
    let changes: Vec<String> = steps.iter().map(Change::to_string).collect();
    // The routes that this command adds without a purpose. Only together do they show whether they are an aggregate.
    let mut undecided = BTreeSet::new();
    for (number, step) in steps.into_iter().enumerate() {
        let mut choices = Vec::new();
        if let Change::AddRoute(name, route) = &step {
            undecided.extend((route.spec.options.purpose == Purpose::Auto).then(|| name.clone()));
        }
        if !dry_run {
            let mut reply = make(&fleet, step).await.map_err(|failure| {
                let made = counted_with(number, "change", ["was", "were"]);
                let rest = format!(
                    "{made} made, and {}: correct the cause and repeat the command",
                    counted_with(changes.len() - number, "change", ["remains", "remain"])
                );
                Failure { text: format!("{}: {failure}", changes[number]), ..failure }.with_lines([rest])
            })?;
            for name in reply.shared_standbys.extract_if(.., |name| undecided.remove(name)) {
                let options = Some(GivenOptions { purpose: Some(Purpose::Feed), ..GivenOptions::default() }.into());
                update_route(&fleet, UpdateRouteRequest { name: name.clone(), options, ..Default::default() }).await?;
                reply.choices.push(format!("route {name} is a feed too, because both write the same topics"));
            }
            print::notes(&reply);
            choices = reply.choices;
        }
        if fleet.format == Format::Table {
            print::message(&changes[number], "")?;
            details[number].iter().chain(&choices).try_for_each(|detail| print::message(detail, "  "))?;
        }
    }
    if fleet.format == Format::Json {
        return print::json(&Applied { changes, details, dry_run, left });
    }
    if changes.is_empty() && wanted == FleetFile::default() {
        output::note("the file names no cluster and no route; nothing was changed");
    } else if changes.is_empty() {
        output::note("the fleet is already as the file says; nothing was changed");
    } else if dry_run {
        output::note("nothing was changed, because of --dry-run");
    }
    if !left.is_empty() {
        output::note(format!("note: the file does not name these, and --prune would remove them: {}", left.join(", ")));
    }
    Ok(())
}

/// Why the fleet would refuse to remove routes for their stranded records. That must be known before the first change.
async fn refused_removals(fleet: &Fleet, changes: &[Change]) -> Result<Vec<String>, Failure> {
    let mut refusals = Vec::new();
    for change in changes {
        let Change::RemoveRoute(route) = change else { continue };
        let request = ListStrandedRequest { route: route.clone(), age_max_ms: 0 };
        let account = fleet.client.read(async |mut admin| admin.list_stranded(request.clone()).await).await?;
        if !account.removal_refusal.is_empty() {
            refusals.push(format!("--prune cannot remove a route: {}", account.removal_refusal));
        }
    }
    Ok(refusals)
}

/// Prints the whole fleet as a file for `replisome apply`.
pub async fn export(fleet: Fleet) -> Result<(), Failure> {
    output::verbatim(current(&fleet).await?.exported().to_text().trim_end())
}

async fn current(fleet: &Fleet) -> Result<Current, Failure> {
    let clusters = ListClustersRequest::default();
    let clusters = fleet.client.read(async |mut admin| admin.list_clusters(clusters.clone()).await).await?.clusters;
    let routes = fleet.client.read(async |mut admin| admin.list_routes(ListRoutesRequest::default()).await).await?;
    let topics = ListTopicsRequest::default();
    let topics = fleet.client.read(async |mut admin| admin.list_topics(topics.clone()).await).await?.topics;
    let clusters = clusters.into_iter().filter_map(|status| status.cluster).collect();
    Ok(Current::new(clusters, routes.routes, topics))
}

/// Makes one change.
async fn make(fleet: &Fleet, step: Change) -> Result<ChangeReply, Failure> {
    let find_out = "replisome route export";
    match step {
        Change::AddCluster(name, Properties(properties)) => {
            let cluster = Cluster { name, properties: properties.into_iter().collect() };
            let call = async |mut admin: Admin, context| {
                admin.add_cluster(AddClusterRequest { context: Some(context), cluster: Some(cluster.clone()) }).await
            };
            fleet.client.change(find_out, call).await
        }
        Change::UpdateCluster(name, set, unset) => {
            let request = UpdateClusterRequest { context: None, name, set: set.into_iter().collect(), unset };
            let call = async |mut admin: Admin, context| {
                admin.update_cluster(UpdateClusterRequest { context: Some(context), ..request.clone() }).await
            };
            fleet.client.change(find_out, call).await
        }
        Change::AddRoute(name, route) => add_route(fleet, route.request(name)).await,
        Change::UpdateRoute(name, route, keys) => update_route(fleet, route.update_request(name, &keys)).await,
        Change::AddTopic(route, topic, TopicFile { target, start }) => {
            let start = start.and_then(|text| start::parse(&text).ok());
            let target = target.unwrap_or_default();
            let request = AddTopicRequest { context: None, route, topic, target, start };
            let call = async |mut admin: Admin, context| {
                admin.add_topic(AddTopicRequest { context: Some(context), ..request.clone() }).await
            };
            fleet.client.change(find_out, call).await
        }
        Change::RemoveCluster(name) => cluster::remove_when_unused(fleet, &name, ROUTES_GONE_MAX).await,
        Change::RemoveRoute(name) => {
            named(fleet, name, async |mut admin: Admin, context, name| {
                admin.remove_route(RemoveRouteRequest { context, name, keep_offsets: false }).await
            })
            .await
        }
        Change::PauseRoute(name) => {
            named(fleet, name, async |mut admin: Admin, context, name| {
                admin.pause_route(PauseRouteRequest { context, name, reason: "replisome apply".to_owned() }).await
            })
            .await
        }
        Change::ResumeRoute(name) => {
            named(fleet, name, async |mut admin: Admin, context, name| {
                admin.resume_route(ResumeRouteRequest { context, name }).await
            })
            .await
        }
        Change::RemoveTopic(route, topic) => {
            named(fleet, route, async |mut admin: Admin, context, route| {
                admin.remove_topic(RemoveTopicRequest { context, route, topic: topic.clone() }).await
            })
            .await
        }
    }
}

async fn add_route(fleet: &Fleet, request: AddRouteRequest) -> Result<ChangeReply, Failure> {
    let call = async |mut admin: Admin, context| {
        admin.add_route(AddRouteRequest { context: Some(context), ..request.clone() }).await
    };
    fleet.client.change("replisome route export", call).await
}

async fn update_route(fleet: &Fleet, request: UpdateRouteRequest) -> Result<ChangeReply, Failure> {
    let call = async |mut admin: Admin, context| {
        admin.update_route(UpdateRouteRequest { context: Some(context), ..request.clone() }).await
    };
    fleet.client.change("replisome route export", call).await
}

/// Sends a change that consists of a name.
async fn named(
    fleet: &Fleet,
    name: String,
    call: impl AsyncFn(Admin, Option<RequestContext>, String) -> Result<Response<ChangeReply>, Status>,
) -> Result<ChangeReply, Failure> {
    let call = async |admin: Admin, context| call(admin, Some(context), name.clone()).await;
    fleet.client.change("replisome route export", call).await
}
