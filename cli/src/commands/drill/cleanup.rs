//! Removes the routes, topics and groups of a drill. It finds them by the drill's name, so it needs no record of them.

use std::collections::BTreeSet;
use std::mem;

use common::ids::{JOURNAL_PREFIX, TopicName, drill_in};
use kafka_core::error::{Error, ErrorKind};
use proto::v1::{RemoveRouteRequest, Route};
use tokio::time::sleep;

use super::plan::{Plan, Site};
use super::pulse;
use super::waiting::until;
use crate::client::{self, Admin, Fleet};
use crate::output;
use crate::output::failure::{Exit, Failure};

/// Leaves the drills that still run, and those with routes to other clusters.
pub async fn remove_dead_drills(fleet: &Fleet, plan: &Plan) -> Result<(), Failure> {
    let routes = client::routes(fleet).await?;
    let mut drills = BTreeSet::from_iter(routes.iter().filter_map(Route::drill).map(str::to_owned));
    for site in plan.both_sites() {
        let contents = site.request(|| Contents::of(site))?;
        let names = contents.topics.iter().map(TopicName::as_str).chain(contents.groups.iter().map(String::as_str));
        drills.extend(names.filter_map(drill_in).map(str::to_owned));
    }
    let is_ours = |cluster: &String| [&plan.route.source, &plan.route.target].contains(&cluster);
    for route in routes.iter().filter(|route| !is_ours(&route.source) || !is_ours(&route.target)) {
        drills.retain(|drill| route.drill() != Some(drill));
    }
    if drills.is_empty() {
        return Ok(());
    }
    let before = pulse::read(plan)?;
    sleep(pulse::TIMEOUT).await;
    let after = pulse::read(plan)?;
    for drill in drills.iter().filter(|drill| before.get(*drill) == after.get(*drill)) {
        output::note(format!("deleting what {drill} has left"));
        remove(fleet, plan, drill).await?;
    }
    Ok(())
}

/// Ends when neither the fleet nor a cluster lists anything of that drill.
pub async fn remove(fleet: &Fleet, plan: &Plan, drill: &str) -> Result<(), Failure> {
    // A route would create its topics and groups again.
    until("removing the routes", async || {
        let mut routes = client::routes(fleet).await?;
        routes.retain(|route| route.drill() == Some(drill));
        for route in routes.iter().filter(|route| !route.is_leaving()) {
            remove_route(fleet, &route.name).await?;
        }
        Ok(routes.is_empty().then_some(()))
    })
    .await?;
    // A cluster that does not respond must not keep the other one from being cleaned.
    let mut result = Ok(());
    for site in plan.both_sites() {
        let what = format!("deleting the topics and groups at cluster {}", site.config.name);
        let mut has_told = false;
        let is_clean = async || match site.request(|| Ok(delete_at(site, drill)))? {
            Ok(has_deleted) => Ok((!has_deleted).then_some(())),
            // Not every broker knows of a deletion at once.
            Err(error) if error.kind == ErrorKind::UnknownTopic => Ok(None),
            Err(error) if error.is_retryable() => {
                if !mem::replace(&mut has_told, true) {
                    output::note(format!("waiting for cluster {}: {error}", site.config.name));
                }
                Ok(None)
            }
            Err(error) => Err(Failure::failed(format!("{what}: {error}"))),
        };
        result = result.and(until(&what, is_clean).await);
    }
    result
}

async fn remove_route(fleet: &Fleet, name: &str) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        admin
            .remove_route(RemoveRouteRequest { context: Some(context), name: name.to_owned(), keep_offsets: false })
            .await
    };
    match fleet.client.change("replisome route list", call).await {
        // A recovery ends with its route.
        Err(failure) if failure.exit != Exit::NotFound => Err(failure),
        _ => Ok(()),
    }
}

/// Returns whether there was anything.
fn delete_at(site: &Site, drill: &str) -> Result<bool, Error> {
    let Contents { mut topics, mut groups } = Contents::of(site)?;
    topics.retain(|topic| drill_in(topic.as_str()) == Some(drill));
    groups.retain(|group| drill_in(group) == Some(drill));
    groups.iter().try_for_each(|group| site.admin.delete_group(group))?;
    topics.iter().try_for_each(|topic| site.admin.delete_topic(topic))?;
    Ok(!topics.is_empty() || !groups.is_empty())
}

/// What drills have created at one cluster.
struct Contents {
    topics: Vec<TopicName>,
    groups: Vec<String>,
}

impl Contents {
    fn of(site: &Site) -> Result<Self, Error> {
        // The copy that another tool has made under another name belongs to that tool.
        let is_own = |name: &str| {
            drill_in(name).is_some_and(|drill| name.starts_with(drill) || name.starts_with(JOURNAL_PREFIX))
        };
        let topics = site.admin.topics()?.into_keys().filter(|topic| is_own(topic.as_str())).collect();
        let groups = site.admin.groups()?.into_iter().filter(|group| drill_in(group).is_some()).collect();
        Ok(Self { topics, groups })
    }
}
