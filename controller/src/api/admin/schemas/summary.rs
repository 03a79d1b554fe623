//! Groups the findings of a pass by their kind, with a remedy for each. Pure.

use std::collections::BTreeSet;

use common::ids::TopicName;
use common::plural::{and_more, counted_with};
use common::route_options::Schemas;
use kafka::registry::{FindingKind, Report};

/// How many findings one line names. A plan lists more.
const NAMED_MAX: usize = 5;

pub struct Summary<'a> {
    pub kind: FindingKind,
    pub headline: String,
    pub findings: Vec<&'a str>,
    pub remedy: &'static str,
}

impl Summary<'_> {
    /// The headline with the first findings.
    pub fn line(&self) -> String {
        let (named, others) = self.findings.split_at(self.findings.len().min(NAMED_MAX));
        let more = and_more(others.len()).map(|more| format!("; {more}")).unwrap_or_default();
        format!("{}: {}{more}", self.headline, named.join("; "))
    }
}

/// The most severe first. `topics` is empty for the whole route. What is unknown is in `Report::doubt`.
pub fn summaries<'a>(report: &'a Report, mode: Schemas, topics: &BTreeSet<TopicName>) -> Vec<Summary<'a>> {
    let for_conflict = match mode {
        Schemas::Translate => "correct the cause, or add --ignore-schema-id for a version that no record uses",
        _ => "use --schemas translate, or --schemas copy with a new --schema-context",
    };
    let kinds = [
        (FindingKind::Conflict, "schema", "in conflict with the target's registry", for_conflict),
        (
            FindingKind::Missing,
            "schema",
            "not in the target's registry",
            "import them, or use --schemas copy or translate",
        ),
        (FindingKind::Pending, "schema", "not copied yet", "the route copies them while it runs, and at a switch"),
        (
            FindingKind::KeyId,
            "key schema",
            "not translated, so consumers at the target cannot decode these keys",
            "add --translate-keys on, unless a key must stay in the partition to which it hashes",
        ),
        (FindingKind::Setting, "schema setting", "different at the target", "unless that is intended, change it there"),
    ];
    let summary = |(kind, noun, state, remedy)| {
        let findings = report.findings(kind, topics);
        let headline = format!("{} {state}", counted_with(findings.len(), noun, ["is", "are"]));
        (!findings.is_empty()).then_some(Summary { kind, headline, findings, remedy })
    };
    kinds.into_iter().filter_map(summary).collect()
}
