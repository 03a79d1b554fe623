//! The last step of a switch: the route in the opposite direction takes the stopped topics over.

use std::collections::BTreeSet;

use common::command;
use common::route_options::RouteOptions;
use proto::v1::{AddRouteRequest, ChangeReply, SwitchRouteRequest, Topic};

use super::scope::Scope;
use crate::client::{Admin, Fleet, topics};
use crate::commands::apply::{self, Change, RouteFile, TopicFile};
use crate::output::failure::Failure;
use crate::output::{self, print};

pub struct WayBack {
    pub name: String,
    pub exists: bool,
}

impl WayBack {
    pub fn default_name(route: &str) -> String {
        route.strip_suffix("-back").map_or_else(|| format!("{route}-back"), str::to_owned)
    }

    /// The first switch of a whole route only adds a route. That also works during an upgrade of the controllers.
    pub fn is_only_added(&self, scope: &Scope) -> bool {
        !self.exists && scope.named.is_empty()
    }

    /// Lets the way back copy the records that the route has not written.
    pub async fn take_over(&self, fleet: &Fleet, scope: &Scope) -> Result<(), Failure> {
        let (route, back) = (&scope.route, &self.name);
        let all = topics(fleet, &route.name).await?;
        let mut settings = reversed(apply::of_route(route.clone())?, &all, scope.named.is_empty());
        // The first source has the originals, perhaps with records that were never copied.
        settings.options.on_delete = RouteOptions::default().on_delete;
        let has_patterns = !settings.include.is_empty();
        let proposed =
            AddRouteRequest { start: None, way_back_of: route.name.clone(), ..settings.request(back.clone()) };
        if self.is_only_added(scope) {
            if !has_patterns {
                let update = command!("replisome route update {} --include REGEX --rename TEMPLATE", back);
                output::note(format!(
                    "note: route {back} will have no patterns, so it finds no new topics; to change that: {update}"
                ));
            }
            report(format!("add route {back}"), apply::add_route(fleet, proposed).await)?;
            return self.add_named_topics(fleet, &route.name, |topic| topic.by_name).await;
        }
        let named = all.into_iter().filter(|topic| !scope.named.is_empty() && scope.moves(topic));
        let topics = named.map(|topic| topic.topic).collect();
        let request = SwitchRouteRequest { context: None, name: route.name.clone(), topics, back: Some(proposed) };
        let call = async |mut admin: Admin, context| {
            admin.switch_route(SwitchRouteRequest { context: Some(context), ..request.clone() }).await
        };
        let what = format!("{} route {back}", if self.exists { "continue" } else { "add" });
        report(what, fleet.client.change("replisome topic list", call).await)
    }

    /// Adds the topics of the route that the patterns of the way back do not select, except those that it has and that are `is_done`.
    pub async fn add_named_topics(
        &self,
        fleet: &Fleet,
        route: &str,
        is_done: fn(&Topic) -> bool,
    ) -> Result<(), Failure> {
        let added: BTreeSet<String> =
            topics(fleet, &self.name).await?.into_iter().filter(is_done).map(|topic| topic.topic).collect();
        for Topic { topic, target_topic, by_name, .. } in topics(fleet, route).await? {
            if (by_name || topic != target_topic) && !added.contains(&target_topic) {
                let file = TopicFile { target: Some(topic), start: None };
                let step = Change::AddTopic(self.name.clone(), target_topic, file);
                report(step.to_string(), apply::make(fleet, step).await)?;
            }
        }
        Ok(())
    }
}

/// A route in the opposite direction. Its patterns select no renamed topics: those are added by name.
fn reversed(mut route: RouteFile, topics: &[Topic], is_whole: bool) -> RouteFile {
    std::mem::swap(&mut route.source, &mut route.target);
    if !is_whole || !route.rename.is_empty() || route.include.is_empty() {
        return RouteFile { include: Vec::new(), exclude: Vec::new(), rename: String::new(), ..route };
    }
    let renamed = topics.iter().filter(|topic| topic.topic != topic.target_topic);
    let names = renamed.flat_map(|topic| [&topic.topic, &topic.target_topic]).map(|name| regex::escape(name));
    let exclude: BTreeSet<String> = route.exclude.into_iter().chain(names).collect();
    RouteFile { exclude: exclude.into_iter().collect(), ..route }
}

/// Tells the operator about a step.
pub fn report(what: String, outcome: Result<ChangeReply, Failure>) -> Result<(), Failure> {
    print::notes(&outcome.map_err(|Failure { exit, text }| Failure { exit, text: format!("{what}: {text}") })?);
    output::note(what);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_back_of_the_way_back_has_the_first_name() {
        assert_eq!(
            (WayBack::default_name("a"), WayBack::default_name("a-back")),
            ("a-back".to_owned(), "a".to_owned())
        );
    }
}
