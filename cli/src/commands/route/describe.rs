//! `replisome route describe`: a verdict, the route's problems, its progress and settings, its topics, and the next step.

use std::collections::BTreeSet;

use common::plural::{and_more, counted};
use common::states::Severity;
use proto::v1::{CodedNote, Delivery, GetStatusReply, ListRoutesRequest, ListTopicsRequest, Problem, Route};
use serde::Serialize;

use super::neighbours::{self, NeighbourRow};
use super::{RouteRow, migration};
use crate::client::{self, Fleet, coverage, given_or_only_route};
use crate::commands::topic::{TopicRow, topics};
use crate::input::route_name::RouteArgs;
use crate::input::route_options;
use crate::output::coverage::CoverageFields;
use crate::output::failure::Failure;
use crate::output::filtered::dropped_text;
use crate::output::migration::MigrationFields;
use crate::output::print::{self, Format};
use crate::output::sides::Sides;
use crate::output::{self, problems, readiness, units};

/// How many topics the page lists without `--all`.
const TOPICS_MAX: usize = 20;

#[derive(clap::Args)]
pub struct DescribeArgs {
    #[command(flatten)]
    route: RouteArgs,
    /// Also show the settings that have their default, and all topics
    #[arg(long, short)]
    all: bool,
}

/// A route with its topics.
#[derive(Serialize)]
struct RouteDetails {
    #[serde(flatten)]
    route: RouteRow,
    engine_reason: String,
    topic_list: Vec<TopicRow>,
    neighbours: Vec<NeighbourRow>,
    migration: Option<MigrationFields>,
    coverage: Option<CoverageFields>,
}

pub async fn describe(fleet: Fleet, args: &DescribeArgs) -> Result<(), Failure> {
    let name = given_or_only_route(&fleet, args.route.given()).await?;
    let request = ListRoutesRequest { name: name.to_string(), with_engine_reason: true };
    let reply = fleet.client.read(async |mut admin| admin.list_routes(request.clone()).await).await?;
    let route = print::only(reply.routes, &format!("route {name}"))?;
    let request = ListTopicsRequest { route: name.to_string(), ..Default::default() };
    let (coverage, migration) =
        tokio::try_join!(coverage::read_all(&fleet, &route), migration::read(&fleet, name.as_str()))?;
    let details = RouteDetails {
        engine_reason: route.engine_reason.clone(),
        route: route.clone().into(),
        topic_list: topics(&fleet, request).await?,
        neighbours: neighbours::list(&fleet, &name).await?,
        migration,
        coverage,
    };
    match fleet.format {
        Format::Json => print::json(&details),
        Format::Table => {
            let status = client::status(&fleet).await?;
            output::result(details.page(&route, &status, args.all).trim_end())
        }
    }
}

impl RouteDetails {
    fn page(mut self, route: &Route, status: &GetStatusReply, shows_all: bool) -> String {
        // Without a leader, the status has only the problems of the controllers.
        let (own, others): (Vec<Problem>, Vec<Problem>) =
            status.problems.iter().cloned().partition(|problem| !status.led || concerns(problem, route));
        let notes = self.notes(route, status);
        let Route { name, source, target, .. } = route;
        let mut page = format!(
            "{}; route {name} from cluster {source} to cluster {target} is {}\n",
            problems::verdict(&own, notes.len()),
            self.route.shown_state
        );
        page.push_str(&problems::section(&own, &status.routes));
        page.push_str(&problems::note_section(&notes, &status.routes));
        let mut fields = self.progress(route);
        if !others.is_empty() {
            let count = counted(others.len(), "other problem");
            fields.insert(0, ("Elsewhere", format!("the fleet has {count}; see `replisome status`")));
        }
        fields.extend(self.settings(route, shows_all));
        page.push_str(&format!("\n{}", print::page(&fields)));
        page.push_str(&topic_table(&mut self.topic_list, shows_all));
        let left_to_move = self.migration.as_ref().map(MigrationFields::text).unwrap_or_default();
        if !left_to_move.is_empty() {
            page.push_str(&format!("\n{}\n", left_to_move.trim_end()));
        }
        page.push_str(&format!("\n{}", print::page(&self.next_steps(&own))));
        page
    }

    /// Those of `status`, and what the check of the coverage has found since.
    fn notes(&self, route: &Route, status: &GetStatusReply) -> Vec<CodedNote> {
        let mut notes = status.coded_notes.clone();
        notes.retain(|note| note.routes.contains(&route.name));
        let shown = BTreeSet::from_iter(notes.iter().map(|note| note.code.clone()));
        if let Some(CoverageFields { findings, finding_codes, .. }) = &self.coverage {
            for (index, text) in findings.iter().enumerate() {
                if !finding_codes.get(index).is_some_and(|code| shown.contains(code)) {
                    notes.push(CodedNote { text: text.clone(), ..CodedNote::default() });
                }
            }
        }
        notes
    }

    fn progress(&self, route: &Route) -> Vec<(&'static str, String)> {
        let row = &self.route;
        let mut lag = row.lag_cell();
        if row.lag_seconds.is_some_and(|seconds| seconds > 0.0) {
            lag.push_str(&format!(", {} behind", units::behind(row.lag_seconds)));
        }
        let throughput = row
            .records_per_second
            .map(|records| format!("{} records/s, {}", units::count(Some(records)), units::rate(row.bytes_per_second)));
        let failover = Vec::from_iter(readiness::summary(route).into_iter().chain(route.failover_outlook()));
        let mut fields = vec![
            ("Trouble", row.trouble.clone().unwrap_or_default()),
            ("Copies", format!("{}, {}", counted(row.topics, "topic"), counted(row.partitions, "partition"))),
            ("Lag", lag),
            ("Throughput", throughput.unwrap_or_default()),
            ("Dropped", dropped_text(route).unwrap_or_default()),
            ("Failover", if route.is_feed() { String::new() } else { failover.join("; ") }),
            ("Consistent point", route.consistent_point_ms.map(units::time).unwrap_or_default()),
            ("Audit", row.audit.as_ref().map(|audit| audit.summary.clone()).unwrap_or_default()),
        ];
        fields.extend(self.coverage.iter().map(|coverage| ("Covers", coverage.summary.clone())));
        for (_, text) in &mut fields {
            *text = Sides::of(route).name(text);
        }
        // These are the words of an operator, so they stay as they are.
        fields.insert(0, ("Pause reason", row.operator_pause().unwrap_or_default().to_owned()));
        fields.extend(row.switches.iter().map(|switch| ("Switch", switch.to_string())));
        fields.extend(self.neighbours.iter().map(NeighbourRow::line));
        fields
    }

    fn settings(&self, route: &Route, shows_all: bool) -> Vec<(&'static str, String)> {
        let mut fields = Vec::new();
        for line in route_options::lines(&self.route.spec, &route.chosen, &route.declined) {
            match line.option.name {
                // The engine matters only as the reason for a weaker guarantee.
                "engine" if !shows_all && route.delivery() == Delivery::ExactlyOnce => {}
                "engine" => fields.extend([(line.label, line.text), ("Engine reason", self.engine_reason.clone())]),
                // The guarantee is what the route achieves, and not a setting.
                "delivery" => fields.push((line.label, line.text)),
                _ if shows_all || !line.is_default => fields.push((line.label, line.text)),
                _ => {}
            }
        }
        if shows_all {
            fields.push(("Group", self.route.group.clone()));
        } else {
            fields.push(("Other settings", "at their defaults; --all shows them".to_owned()));
        }
        fields
    }

    /// A migration continues beside a warning, but not beside a critical problem.
    fn next_steps(&self, own: &[Problem]) -> Vec<(&'static str, String)> {
        let is_critical = own.first().is_some_and(|problem| problem.severity() == Some(Severity::Critical));
        let Some(migration) = self.migration.as_ref().filter(|_| !is_critical) else {
            return vec![("Next", problems::next_step(own).unwrap_or_default())];
        };
        vec![
            ("Problem 1", own.first().map(|problem| problems::explain(&problem.code)).unwrap_or_default()),
            ("Next", migration.next_step.clone()),
        ]
    }
}

/// A critical problem without routes concerns each route. During a rolling switch, the applications depend on both.
fn concerns(problem: &Problem, route: &Route) -> bool {
    if problem.routes.is_empty() {
        return problem.severity() == Some(Severity::Critical);
    }
    problem.routes.iter().any(|name| [&route.name, &route.rolling_with].contains(&name))
}

/// A table behind an empty line. If it is shortened, the topics that are not copied come first.
fn topic_table(topics: &mut [TopicRow], shows_all: bool) -> String {
    if topics.is_empty() {
        return String::new();
    }
    let shown = if shows_all { topics.len() } else { topics.len().min(TOPICS_MAX) };
    let more = and_more(topics.len() - shown).map(|more| format!("{more}; --all lists them\n"));
    if more.is_some() {
        topics.sort_by_key(|topic| !topic.needs_attention());
    }
    format!("\n{}\n{}", print::table(&topics[..shown], 0), more.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn critical_problems_of_the_fleet_and_those_of_the_rolling_partner_concern_a_route() {
        let route = Route { name: "r".into(), rolling_with: "r-back".into(), ..Route::default() };
        for (severity, routes, expected) in [
            ("critical", &[][..], true),
            ("warning", &[], false),
            ("warning", &["q", "r"], true),
            ("warning", &["r-back"], true),
            ("critical", &["q"], false),
        ] {
            let routes = routes.iter().map(ToString::to_string).collect();
            let problem = Problem { severity: severity.into(), routes, ..Problem::default() };
            assert_eq!(concerns(&problem, &route), expected, "{problem:?}");
        }
    }
}
