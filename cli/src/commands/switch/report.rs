//! Prints how switches have ended: first the verdict, then the checks that need attention, then the next command.

use common::command;
use common::failover::{UNCOUNTED, qualifier, rolling_lag};
use common::lag::Lag;
use common::plural::{counted, counted_with, listed};
use common::states::{CheckResult, ReadinessState};
use model::condition::Code;
use model::table::{Risk, SwitchKind};
use proto::v1::{AdvanceSwitchReply, Readiness, SourcePosition, SwitchCheck, SwitchOutcome};
use serde::Serialize;

use super::args::SwitchArgs;
use super::checks;
use super::select::Selected;
use crate::output::failure::Failure;
use crate::output::print::{self, Format};
use crate::output::readiness::{self, ReadinessFields};
use crate::output::sides::Sides;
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
    /// Nothing was changed.
    Refused {
        why: String,
        remedy: Option<String>,
        /// Whether its checks say all that `why` does.
        is_by_checks: bool,
    },
    Failed(Failure),
}

impl Ending {
    /// A refusal is in full here, for readers who do not get the checks.
    pub fn failure(&self) -> Option<Failure> {
        match self {
            Self::Refused { why, remedy, .. } => {
                Some(Failure::conflict(format!("{}; nothing was changed", followed_by(why, remedy.as_deref()))))
            }
            Self::Failed(failure) => Some(failure.clone()),
            _ => None,
        }
    }
}

pub fn followed_by(why: &str, remedy: Option<&str>) -> String {
    remedy.map_or_else(|| why.to_owned(), |remedy| format!("{why}; {remedy}"))
}

/// Prints all results, and returns the failures as one.
pub fn print(format: Format, args: &SwitchArgs, reports: Vec<Report>) -> Result<(), Failure> {
    match format {
        Format::Table => print_text(args, &reports),
        Format::Json => print_json(args, &reports),
    }
}

fn print_text(args: &SwitchArgs, reports: &[Report]) -> Result<(), Failure> {
    let failure = failure_of_all(args, reports, |report| report.short_failure(args)).map(Failure::report);
    let has_failure = failure.is_some();
    for report in reports {
        let prefix = report.prefix(args);
        let print_lines = |lines: &[Option<String>]| {
            let laid_out = |line: &String| prose::wrap(&format!("{prefix}{line}"), "", prose::terminal_width());
            lines.iter().flatten().try_for_each(|line| output::result(laid_out(line)))
        };
        print_lines(&[report.ending_text(), report.cancel_text(args), report.loss_text()])?;
        // The checks are the result of a dry run, and otherwise a note.
        let checks = report.checks_text(args, reports.len());
        if args.dry_run && !checks.is_empty() {
            output::result(checks)?;
        } else {
            checks.lines().for_each(output::note);
        }
        report.print_notes(args);
        report.hints().iter().for_each(|hint| output::note(format!("{prefix}{hint}")));
        // The applications must not stop for one route while another one would be refused.
        if !(has_failure && matches!(report.ending, Ending::Ready)) {
            print_lines(&[report.next_step()])?;
        }
    }
    failure.or_else(|| not_ready(reports)).map_or(Ok(()), Err)
}

/// Nothing stops the failover of a standby that is not ready, but its dry run fails, so that scripts notice.
fn not_ready(reports: &[Report]) -> Option<Failure> {
    let is_not_ready = |report: &&Report| report.standby_state() == Some(ReadinessState::NotReady);
    let routes = Vec::from_iter(reports.iter().filter(is_not_ready).map(|report| &report.selected.route.name));
    let subject = if routes.len() == 1 { "route" } else { "routes" };
    let text = format!(
        "a failover would pass, but would harm the applications of {subject} {}; nothing was changed",
        listed(&routes)
    );
    (!routes.is_empty()).then(|| Failure { label: "not ready", ..Failure::conflict(text) })
}

fn print_json(args: &SwitchArgs, reports: &[Report]) -> Result<(), Failure> {
    for report in reports {
        if !args.dry_run {
            report.checks_text(args, reports.len()).lines().for_each(output::note);
        }
        report.print_notes(args);
    }
    let has_result = |report: &&Report| !report.has_failed() || args.dry_run && report.reply.is_some();
    if args.name.is_none() {
        print::json(&Vec::from_iter(reports.iter().map(Report::json)))?;
    } else if let Some(report) = reports.iter().find(has_result) {
        print::json(&report.json())?;
    }
    failure_of_all(args, reports, |report| report.ending.failure()).or_else(|| not_ready(reports)).map_or(Ok(()), Err)
}

/// The failure of a dry run says whether it is enough to stop the applications.
fn failure_of_all(
    args: &SwitchArgs,
    reports: &[Report],
    failure_of: impl Fn(&Report) -> Option<Failure>,
) -> Option<Failure> {
    let failure = combined_failure(args, reports, failure_of)?;
    if !args.dry_run || args.rolling || reports.iter().all(|report| report.reply.is_none()) {
        return Some(failure);
    }
    if reports.iter().filter(|report| report.has_failed()).all(Report::waits_only_for_traffic) {
        let is_rolling = reports.iter().all(|report| !report.selected.route.rolling_with.is_empty());
        let verb = if is_rolling { "moved" } else { "stopped" };
        let text = format!(
            "only traffic is in the way, so the switch passes when the applications have {verb}; nothing was changed"
        );
        return Some(Failure { label: "would wait", ..Failure::new(failure.exit, text) });
    }
    Some(failure.with_lines(["more than traffic is in the way, so stopping the applications is not enough".to_owned()]))
}

fn combined_failure(
    args: &SwitchArgs,
    reports: &[Report],
    failure_of: impl Fn(&Report) -> Option<Failure>,
) -> Option<Failure> {
    let failures: Vec<_> =
        reports.iter().filter_map(|report| Some((&report.selected.route.name, failure_of(report)?))).collect();
    let (_, first) = failures.first()?;
    if args.name.is_some() {
        return Some(first.clone());
    }
    let verb = if args.dry_run { "would not switch" } else { "did not switch" };
    let lines = failures
        .iter()
        .flat_map(|(route, failure)| failure.text.lines().map(move |line| format!("route {route}: {}", line.trim())));
    Some(Failure::new(first.exit, format!("{} of {} routes {verb}:", failures.len(), reports.len())).with_lines(lines))
}

impl Report {
    pub fn without_checks(selected: Selected, ending: Ending) -> Self {
        Self { selected, reply: None, ending }
    }

    fn has_failed(&self) -> bool {
        self.ending.failure().is_some()
    }

    fn checks(&self) -> &[SwitchCheck] {
        self.reply.as_ref().map_or(&[], |reply| &reply.checks)
    }

    fn check(&self, code: Code) -> Option<&SwitchCheck> {
        self.checks().iter().find(|check| check.code == code.name())
    }

    fn waits_only_for_traffic(&self) -> bool {
        self.reply.as_ref().is_some_and(|reply| reply.outcome() == SwitchOutcome::WaitsForTraffic)
    }

    /// Only for the dry run of a failover of a whole route.
    fn readiness(&self) -> Option<&Readiness> {
        let Selected { route, plan, .. } = &self.selected;
        let applies = plan.is_failover() && plan.is_whole() && matches!(self.ending, Ending::Ready);
        if applies { route.readiness.as_ref() } else { None }
    }

    fn standby_state(&self) -> Option<ReadinessState> {
        self.readiness().filter(|readiness| readiness.is_standby()).map(Readiness::state)
    }

    /// For readers who get the checks next.
    fn short_failure(&self, args: &SwitchArgs) -> Option<Failure> {
        if !matches!(self.ending, Ending::Refused { is_by_checks: true, .. }) {
            let failure = self.ending.failure()?;
            return Some(Failure { text: Sides::of(&self.selected.route).name(&failure.text), ..failure });
        }
        Some(Failure::conflict(format!(
            "the {} to cluster {} {} refused, because {}; nothing was changed",
            self.noun(),
            self.selected.route.target,
            if args.dry_run { "would be" } else { "is" },
            checks::obstacles(self.checks())
        )))
    }

    fn noun(&self) -> &'static str {
        match self.selected.plan.kind {
            SwitchKind::Planned => "switch",
            SwitchKind::Failover => "failover",
            SwitchKind::RollingStart => "rolling switch",
        }
    }

    /// With `--from`, each line names its route.
    fn prefix(&self, args: &SwitchArgs) -> String {
        if args.name.is_none() { format!("route {}: ", self.selected.route.name) } else { String::new() }
    }

    fn checks_text(&self, args: &SwitchArgs, route_count: usize) -> String {
        let route = &self.selected.route;
        let text = checks::text(self.checks(), Sides::of(route), args.all);
        if route_count > 1 && !text.is_empty() { format!("route {}:\n{text}", route.name) } else { text }
    }

    fn print_notes(&self, args: &SwitchArgs) {
        for note in self.reply.iter().flat_map(|reply| &reply.notes) {
            output::note(format!("note: {}{note}", self.prefix(args)));
        }
    }

    /// What to read or to try after the checks. Accepting a risk is the last resort.
    fn hints(&self) -> Vec<String> {
        let checks = self.checks();
        let mut hints = Vec::from_iter(checks::explanation(checks));
        let has_check =
            |code: &&String| checks.iter().any(|check| check.code == **code && checks::needs_attention(check));
        if let Some(code) = self.readiness().iter().flat_map(|it| &it.failed).find(|code| !has_check(code)) {
            hints.push(format!("for the details of {code}: {}", command!("replisome status")));
        }
        if let Ending::Refused { remedy, is_by_checks: true, .. } = &self.ending {
            hints.extend(remedy.clone());
            let verdict = self.reply.as_ref().and_then(|reply| reply.verdict.as_ref());
            hints.extend(verdict.and_then(|verdict| units::given(verdict.advice.clone())));
        }
        hints
    }

    fn ending_text(&self) -> Option<String> {
        let Selected { route, plan, .. } = &self.selected;
        let cluster = &route.target;
        let topics = if plan.is_whole() { String::new() } else { format!(" for {}", listed(&plan.topics)) };
        let what = match self.ending {
            Ending::Switched => "switched",
            Ending::SwitchedBefore => "switched before",
            Ending::Rolling => {
                let has_one_way = self.check(Code::OneWayTopics).is_some();
                let exception = if has_one_way { ", except those of the one-way topics below" } else { "" };
                return Some(format!(
                    "rolling: routes {} and {} copy in both directions{topics}; producers can move to cluster {cluster} one \
                     by one{exception}",
                    route.name, plan.reverse_route
                ));
            }
            Ending::Detached => {
                let describe = command!("replisome route describe {}", route.name);
                if !plan.starts_rolling() && !route.rolling_with.is_empty() {
                    return Some(format!(
                        "switch started: the applications at cluster {cluster} can keep running; start those of one-way \
                         topics only when it is done; see {describe}"
                    ));
                }
                let state = if plan.starts_rolling() { "rolling" } else { "done" };
                return Some(format!(
                    "switch started: use cluster {cluster}{topics} only when it is {state}; see {describe}"
                ));
            }
            Ending::Ready => {
                let findings = self.checks().iter().filter(|check| check.result() != CheckResult::Ok).count();
                let exception = if findings > 0 {
                    format!(", but read the {} below", counted(findings, "finding"))
                } else {
                    String::new()
                };
                let verdict = self
                    .readiness()
                    .filter(|_| !route.is_feed())
                    .map_or_else(|| "ready".to_owned(), readiness::verdict);
                return Some(format!(
                    "{verdict}: nothing stops the {} to cluster {cluster}{topics}{exception}",
                    self.noun()
                ));
            }
            Ending::Refused { .. } | Ending::Failed(_) => return None,
        };
        let effect = match self.check(Code::ReverseDenied) {
            None => "copies new records to the other cluster",
            Some(check) if check.names.is_empty() => "may lack the permission to copy back",
            Some(_) => "cannot copy back until it gets the permission below",
        };
        Some(format!("{what}: use cluster {cluster}{topics} now; route {} {effect}", plan.reverse_route))
    }

    fn cancel_text(&self, args: &SwitchArgs) -> Option<String> {
        let topics = if args.topic.is_empty() { String::new() } else { format!(" for {}", listed(&args.topic)) };
        let is_cancelled = args.cancel && matches!(self.ending, Ending::Switched);
        is_cancelled
            .then(|| format!("the rolling switch of route {} is cancelled{topics}", self.selected.plan.reverse_route))
    }

    fn next_step(&self) -> Option<String> {
        let Selected { route, plan, .. } = &self.selected;
        let of_topics = if plan.is_whole() { String::new() } else { format!(" of {}", listed(&plan.topics)) };
        match self.ending {
            Ending::Ready if plan.starts_rolling() || plan.is_failover() => {
                Some("to start, repeat the command without --dry-run".to_owned())
            }
            Ending::Ready if route.rolling_with.is_empty() => Some(format!(
                "to switch, stop the applications{of_topics} at cluster {}, and repeat the command without --dry-run",
                route.source
            )),
            Ending::Ready => Some("to continue, repeat the command without --dry-run".to_owned()),
            Ending::Rolling => Some(format!(
                "to see what is left, and the next step: {}; when no producer writes to cluster {}, finish: {}",
                command!("replisome route describe {}", route.name),
                route.source,
                command!("replisome route switch {}", route.name).with("--topic", &plan.topics)
            )),
            Ending::Switched if plan.is_failover() => Some(format!(
                "start the applications{of_topics} at cluster {}; when cluster {} is back, list what it has: {}",
                route.target,
                route.source,
                command!("replisome route recover {}", route.name)
            )),
            Ending::Switched => Some(match route.forward_route() {
                Some(forward) => format!("to compare the clusters: {}", command!("replisome verify {}", forward)),
                None => format!(
                    "start the applications{of_topics} at cluster {}; to see the reverse route: {}",
                    route.target,
                    command!("replisome route describe {}", plan.reverse_route)
                ),
            }),
            _ => None,
        }
    }

    /// What a failover has left behind, or would.
    fn loss_text(&self) -> Option<String> {
        let Selected { route, plan, .. } = &self.selected;
        let reply = self.reply.as_ref().filter(|_| plan.is_failover() && !self.has_failed())?;
        let as_of = self.source_seen_at().map(|time| format!(", as of {time}")).unwrap_or_default();
        let target = &route.target;
        let is_rolling = !route.rolling_with.is_empty();
        let bound = qualifier(reply.lag().records());
        let mut loss = match reply.lag() {
            Lag::UNKNOWN => format!("it is not known how many records are missing at cluster {target}"),
            lag if lag.records() == 0 => format!(
                "no record is known to be missing at cluster {target}{as_of}, but the latest ones may be uncounted"
            ),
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
        } else if let Some(at_ms) = route.recovery_point_ms {
            loss.push_str(&format!("; all writes up to {} are copied", units::time(at_ms)));
        }
        Some(loss)
    }

    fn source_seen_at(&self) -> Option<String> {
        self.reply.as_ref()?.source_seen_ms.map(units::time)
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
                Ending::Ready => self.standby_state().unwrap_or(ReadinessState::Ready).name(),
                Ending::Refused { .. } | Ending::Failed(_) => "failed",
            },
            readiness: self.readiness().map(ReadinessFields::from),
            cluster: &self.selected.route.target,
            back: self.selected.plan.reverse_route.as_str(),
            missing_records: self
                .reply
                .as_ref()
                .map(AdvanceSwitchReply::lag)
                .filter(|lag| *lag != Lag::UNKNOWN)
                .map(Lag::records),
            source_seen_at: self.source_seen_at(),
            recovery_point: self.selected.route.recovery_point_ms.map(units::time),
            partitions: self.reply.iter().flat_map(|reply| &reply.partitions).map(copied).collect(),
            checks: self.checks().iter().cloned().map(CheckFields::from).collect(),
        }
    }
}

/// The result in JSON output.
#[derive(Serialize)]
struct Switched<'a> {
    route: &'a str,
    result: &'static str,
    readiness: Option<ReadinessFields>,
    cluster: &'a str,
    back: &'a str,
    /// As of `source_seen_at`. `None` if that is unknown, or an earlier command has switched.
    missing_records: Option<u64>,
    source_seen_at: Option<String>,
    /// As of the start of the command.
    recovery_point: Option<String>,
    /// Empty if an earlier command has switched.
    partitions: Vec<Copied>,
    checks: Vec<CheckFields>,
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
struct CheckFields {
    check: String,
    code: Option<String>,
    result: String,
    detail: String,
    names: Vec<String>,
}

impl From<SwitchCheck> for CheckFields {
    fn from(SwitchCheck { check, code, result, detail, names, .. }: SwitchCheck) -> Self {
        Self { check, code: units::given(code), result, detail, names }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use model::table::SwitchPlan;
    use proto::v1::Route;

    use super::*;

    fn report(route: Route, topics: &[&str], ending: Ending) -> Report {
        let plan = SwitchPlan {
            topics: topics.iter().map(|topic| topic.parse().unwrap()).collect(),
            reverse_route: "back".parse().unwrap(),
            kind: SwitchKind::Planned,
            accepted: BTreeSet::new(),
            accepted_codes: [].into(),
            detached: true,
        };
        let selected = Selected::new(&SwitchArgs::default(), route, plan);
        Report::without_checks(selected, ending)
    }

    #[test]
    fn the_next_step_of_a_partial_switch_concerns_only_its_topics() {
        for ending in [Ending::Ready, Ending::Switched] {
            let step = report(Route::default(), &["orders"], ending).next_step().unwrap();
            assert!(step.contains("the applications of orders at cluster"), "{step}");
        }
    }

    #[test]
    fn a_detached_end_of_a_rolling_switch_stops_no_application_at_the_target() {
        let route = Route { target: "east".into(), rolling_with: "back".into(), ..Route::default() };
        let text = report(route, &[], Ending::Detached).ending_text().unwrap();
        assert!(text.contains("at cluster east can keep running"), "{text}");
    }
}
