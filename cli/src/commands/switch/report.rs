//! Prints how switches have ended.

use common::command;
use common::failover::{UNCOUNTED, qualifier, rolling_lag};
use common::lag::Lag;
use common::plural::{counted_with, listed};
use model::condition::Code;
use model::switch::Check;
use model::table::Risk;
use proto::v1::{AdvanceSwitchReply, SourcePosition};
use serde::Serialize;

use super::args::SwitchArgs;
use super::select::{Selected, forward_route};
use crate::output::failure::Failure;
use crate::output::print::{self, Column, Format, Row};
use crate::output::{self, grouped, prose, units};

pub struct Report {
    pub selected: Selected,
    /// The last response. `None` if nothing was checked.
    pub reply: Option<AdvanceSwitchReply>,
    pub ending: Ending,
}

pub enum Ending {
    Switched,
    SwitchedBefore,
    /// Both routes copy.
    Rolling,
    /// The leader continues.
    Detached,
    /// A dry run has found no obstacle.
    Ready,
    Failed(Failure),
}

/// Prints all results, and returns the failures as one.
pub fn print(format: Format, args: &SwitchArgs, reports: Vec<Report>) -> Result<(), Failure> {
    let is_site = args.name.is_none();
    for report in &reports {
        let prefix = if is_site { format!("route {}: ", report.selected.route.name) } else { String::new() };
        report.print_text(format, args, &prefix)?;
    }
    if format == Format::Json {
        if is_site {
            print::json(&Vec::from_iter(reports.iter().map(Report::json)))?;
        } else if let Some(report) =
            reports.iter().find(|report| report.failure().is_none() || args.dry_run && report.reply.is_some())
        {
            print::json(&report.json())?;
        }
    }
    let Some(failure) = combined_failure(args, &reports) else { return Ok(()) };
    if !args.dry_run || args.rolling || reports.iter().all(|report| report.reply.is_none()) {
        return Err(failure);
    }
    if reports.iter().filter(|report| report.failure().is_some()).all(Report::waits_only_for_traffic) {
        let is_rolling = reports.iter().all(|report| !report.selected.route.rolling_with.is_empty());
        let verb = if is_rolling { "moved" } else { "stopped" };
        let text = format!(
            "only traffic is in the way, so the switch passes when the applications have {verb}; nothing was changed"
        );
        return Err(Failure { label: "would wait", ..Failure::new(failure.exit, text) });
    }
    Err(failure.with_lines([
        "more than traffic is in the way, so stopping the applications is not enough; nothing was changed".to_owned(),
    ]))
}

fn combined_failure(args: &SwitchArgs, reports: &[Report]) -> Option<Failure> {
    let failures: Vec<_> =
        reports.iter().filter_map(|report| Some((&report.selected.route.name, report.failure()?))).collect();
    let (_, first) = *failures.first()?;
    if args.name.is_some() {
        return Some(first.clone());
    }
    let verb = if args.dry_run { "would not switch" } else { "did not switch" };
    let lines = failures
        .iter()
        .flat_map(|(route, failure)| failure.text.lines().map(move |line| format!("route {route}: {}", line.trim())));
    Some(Failure::new(first.exit, format!("{} of {} routes {verb}:", failures.len(), reports.len())).with_lines(lines))
}

pub fn lag_of(reply: &AdvanceSwitchReply) -> Lag {
    Lag::read(reply.lag_records, &reply.lag_state).unwrap_or(Lag::UNKNOWN)
}

impl Report {
    pub fn without_checks(selected: Selected, ending: Ending) -> Self {
        Self { selected, reply: None, ending }
    }

    fn failure(&self) -> Option<&Failure> {
        if let Ending::Failed(failure) = &self.ending { Some(failure) } else { None }
    }

    fn waits_only_for_traffic(&self) -> bool {
        let Some(reply) = &self.reply else { return false };
        reply.checks.iter().cloned().map(Check::from).filter(Check::is_obstacle).all(|check| check.is_traffic())
    }

    /// The checks are the result of a dry run, and otherwise a note.
    fn print_text(&self, format: Format, args: &SwitchArgs, prefix: &str) -> Result<(), Failure> {
        let checks = self.checks();
        if !checks.is_empty() {
            let heading = if prefix.is_empty() { String::new() } else { format!("{}\n", prefix.trim_end()) };
            let table = format!("{heading}{}", print::table(&checks, 0));
            if !args.dry_run {
                table.lines().for_each(output::note);
            } else if format == Format::Table {
                output::result(table)?;
            }
        }
        for note in self.reply.iter().flat_map(|reply| &reply.notes) {
            output::note(format!("note: {note}"));
        }
        for line in [self.ending_text(), self.cancel_text(args), self.loss_text(), self.next_step()]
            .into_iter()
            .flatten()
            .filter(|_| format == Format::Table)
        {
            output::result(prose::wrap(&format!("{prefix}{line}"), "", prose::terminal_width()))?;
        }
        Ok(())
    }

    fn ending_text(&self) -> Option<String> {
        let Selected { route, plan, .. } = &self.selected;
        let cluster = &route.target;
        let topics = if plan.is_whole() { String::new() } else { format!(" for {}", listed(&plan.topics)) };
        let what = match self.ending {
            Ending::Switched => "switched",
            Ending::SwitchedBefore => "switched before",
            Ending::Rolling => {
                let mut checks = self.reply.iter().flat_map(|reply| &reply.checks);
                let has_one_way = checks.any(|check| Code::parse(&check.code) == Some(Code::OneWayTopics));
                let exception = if has_one_way { ", except those of the one-way topics above" } else { "" };
                return Some(format!(
                    "rolling: routes {} and {} copy in both directions{topics}; producers can move to cluster {cluster} one \
                     by one{exception}",
                    route.name, plan.back
                ));
            }
            Ending::Detached => {
                let describe = command!("replisome route describe {}", route.name);
                if !plan.rolling && !route.rolling_with.is_empty() {
                    return Some(format!(
                        "switch started: the applications at cluster {cluster} can keep running; start those of one-way \
                         topics only when it is done; see {describe}"
                    ));
                }
                let state = if plan.rolling { "rolling" } else { "done" };
                return Some(format!(
                    "switch started: use cluster {cluster}{topics} only when it is {state}; see {describe}"
                ));
            }
            Ending::Ready | Ending::Failed(_) => return None,
        };
        let mut checks = self.reply.iter().flat_map(|reply| &reply.checks);
        let effect = match checks.find(|check| Code::parse(&check.code) == Some(Code::ReverseDenied)) {
            None => "copies new records to the other cluster",
            Some(check) if check.names.is_empty() => "may lack the permission to copy back",
            Some(_) => "cannot copy back until it gets the permission above",
        };
        Some(format!("{what}: use cluster {cluster}{topics} now; route {} {effect}", plan.back))
    }

    fn cancel_text(&self, args: &SwitchArgs) -> Option<String> {
        let topics = if args.topic.is_empty() { String::new() } else { format!(" for {}", listed(&args.topic)) };
        let is_cancelled = args.cancel && matches!(self.ending, Ending::Switched);
        is_cancelled.then(|| format!("the rolling switch of route {} is cancelled{topics}", self.selected.plan.back))
    }

    /// What follows the start or the planned end of a rolling switch.
    fn next_step(&self) -> Option<String> {
        let Selected { route, plan, .. } = &self.selected;
        match self.ending {
            Ending::Ready if plan.rolling => Some("ready: to start, repeat the command without --dry-run".to_owned()),
            Ending::Rolling => Some(format!(
                "to see what is left, and the next step: {}; when no producer writes to cluster {}, finish: {}",
                command!("replisome route describe {}", route.name),
                route.source,
                command!("replisome route switch {}", route.name).with("--topic", &plan.topics)
            )),
            Ending::Switched if !plan.now => Some(format!(
                "to compare the clusters: {}",
                command!("replisome verify --route {}", forward_route(route)?)
            )),
            _ => None,
        }
    }

    /// What a failover has left behind, or would.
    fn loss_text(&self) -> Option<String> {
        let Selected { route, plan, .. } = &self.selected;
        let reply = self.reply.as_ref().filter(|_| plan.now && self.failure().is_none())?;
        let as_of = self.source_seen_at().map(|time| format!(", as of {time}")).unwrap_or_default();
        let target = &route.target;
        let is_rolling = !route.rolling_with.is_empty();
        let bound = qualifier(lag_of(reply).records());
        let mut loss = match lag_of(reply) {
            Lag::UNKNOWN => format!("it is not known how many records are missing at cluster {target}"),
            lag if lag.records() == 0 => format!("no record is known to be missing at cluster {target}{as_of}"),
            lag if is_rolling => format!(
                "it is not known how many records are missing at cluster {target}: {}{as_of}",
                rolling_lag(lag.records())
            ),
            lag => format!(
                "{bound} {} missing at cluster {target}{as_of} (by offsets, so transaction markers count), {UNCOUNTED}",
                counted_with(grouped(lag.records()), "record", ["is", "are"])
            ),
        };
        if reply.checks.iter().any(|check| check.risk == Risk::LostRecords.name()) {
            loss.push_str(", not counting copies that it has deleted or lost");
        }
        let recover = command!("replisome route recover {}", route.name);
        Some(match self.ending {
            Ending::Switched => format!("{loss}; when cluster {} is back, list what it has: {recover}", route.source),
            _ => loss,
        })
    }

    fn source_seen_at(&self) -> Option<String> {
        self.reply.as_ref()?.source_seen_ms.map(units::time)
    }

    fn checks(&self) -> Vec<CheckRow> {
        let row = |check: Check| CheckRow {
            text: check.text(),
            check: check.check,
            code: units::given(check.code),
            result: check.result.name(),
            detail: check.detail,
            names: check.names,
        };
        self.reply.iter().flat_map(|reply| &reply.checks).cloned().map(Check::from).map(row).collect()
    }

    fn json(&self) -> Switched<'_> {
        let copied = |position: &SourcePosition| Copied {
            topic: position.topic.clone(),
            partition: position.partition,
            next_offset: position.next_offset,
            source_end_offset: position.end_offset,
        };
        Switched {
            route: &self.selected.route.name,
            result: match self.ending {
                Ending::Switched => "switched",
                Ending::SwitchedBefore => "switched-before",
                Ending::Rolling => "rolling",
                Ending::Detached => "started",
                Ending::Ready => "ready",
                Ending::Failed(_) => "failed",
            },
            cluster: &self.selected.route.target,
            back: self.selected.plan.back.as_str(),
            missing_records: self.reply.as_ref().map(lag_of).filter(|lag| *lag != Lag::UNKNOWN).map(Lag::records),
            source_seen_at: self.source_seen_at(),
            partitions: self.reply.iter().flat_map(|reply| &reply.partitions).map(copied).collect(),
            checks: self.checks(),
        }
    }
}

/// The result in JSON output.
#[derive(Serialize)]
struct Switched<'a> {
    route: &'a str,
    result: &'static str,
    cluster: &'a str,
    back: &'a str,
    /// As of `source_seen_at`. `None` if that is unknown, or an earlier command has switched.
    missing_records: Option<u64>,
    source_seen_at: Option<String>,
    /// Empty if an earlier command has switched.
    partitions: Vec<Copied>,
    checks: Vec<CheckRow>,
}

/// How far a partition was copied at least.
#[derive(Serialize)]
struct Copied {
    topic: String,
    partition: u32,
    next_offset: Option<i64>,
    source_end_offset: Option<i64>,
}

#[derive(Serialize)]
struct CheckRow {
    check: String,
    code: Option<String>,
    result: &'static str,
    detail: String,
    names: Vec<String>,
    #[serde(skip)]
    text: String,
}

impl Row for CheckRow {
    const COLUMNS: &'static [Column] = &[Column::text("CHECK"), Column::text("RESULT"), Column::prose("DETAIL")];

    fn cells(&self) -> Vec<String> {
        vec![self.check.clone(), self.result.to_owned(), self.text.clone()]
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use model::switch::request::Validity;
    use model::table::SwitchPlan;
    use proto::v1::Route;

    use super::*;

    #[test]
    fn a_detached_end_of_a_rolling_switch_stops_no_application_at_the_target() {
        let route = Route { target: "east".into(), rolling_with: "back".into(), ..Route::default() };
        let plan = SwitchPlan {
            topics: BTreeSet::new(),
            back: "back".parse().unwrap(),
            now: false,
            accepted: BTreeSet::new(),
            detached: true,
            rolling: false,
        };
        let selected = Selected { route, plan, has_reverse: true, validity: Ok(Validity::Open), has_warned: false };
        let text = Report::without_checks(selected, Ending::Detached).ending_text().unwrap();
        assert!(text.contains("at cluster east can keep running"), "{text}");
    }
}
