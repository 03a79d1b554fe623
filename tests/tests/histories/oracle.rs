//! Judges a history. It knows what applications have written and read, the mistakes of people, and what its caller has found in Kafka or
//! in the output of a command. It never looks into the product, and never touches a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use replisome_tests::difference::Difference;

use crate::known::KNOWN;
use crate::plan::Mistake;
use crate::report::Report;
use crate::verdict::{Readiness, Verdict};
use crate::violation::Kind;

/// Grows with each record of a history.
pub type RecordId = u32;

pub struct Oracle {
    report: Rc<Report>,
    /// What the producers of applications have written, without tests.
    written: BTreeMap<RecordId, Written>,
    /// When each group has first committed each record.
    read_ms: BTreeMap<&'static str, BTreeMap<RecordId, i64>>,
    /// Each with the records that it has touched.
    mistakes: BTreeMap<Mistake, BTreeSet<RecordId>>,
    comparisons: usize,
}

struct Written {
    topic: &'static str,
    acknowledged_ms: i64,
    /// Whether a cluster may lack it: it has expired, or a failover has left it behind.
    is_given_up: bool,
}

/// Which of its earlier records a group may get again after a move.
pub enum Repeats {
    None,
    ReadSince {
        time_ms: i64,
    },
    /// The fleet has promised nothing.
    Any,
    /// It has worked at the target during the outage, from offsets that no failover had corrected. Only that work must stay done.
    AllBut(Vec<RecordId>),
}

impl Oracle {
    pub fn new(report: Rc<Report>) -> Self {
        Self { report, written: BTreeMap::new(), read_ms: BTreeMap::new(), mistakes: BTreeMap::new(), comparisons: 0 }
    }

    pub fn on_written(&mut self, topic: &'static str, ids: &[RecordId], acknowledged_ms: i64) {
        self.written.extend(ids.iter().map(|id| (*id, Written { topic, acknowledged_ms, is_given_up: false })));
    }

    pub fn on_given_up(&mut self, ids: &[RecordId]) {
        self.written.iter_mut().filter(|(id, _)| ids.contains(id)).for_each(|(_, record)| record.is_given_up = true);
    }

    pub fn on_read(&mut self, group: &'static str, ids: &[RecordId], time_ms: i64) {
        for id in ids {
            self.read_ms.entry(group).or_default().entry(*id).or_insert(time_ms);
        }
    }

    /// A known fault excuses only harm to the records in `touched`.
    pub fn on_mistake(&mut self, mistake: Mistake, touched: &[RecordId]) {
        self.mistakes.entry(mistake).or_default().extend(touched);
    }

    pub fn has_mistake(&self, is_meant: impl Fn(Mistake) -> bool) -> bool {
        self.mistakes.keys().copied().any(is_meant)
    }

    pub fn touched_by(&self, mistake: Mistake) -> Vec<RecordId> {
        self.mistakes.get(&mistake).into_iter().flatten().copied().collect()
    }

    /// The records that a reader of this topic should find.
    pub fn expected(&self, topic: &str) -> Vec<RecordId> {
        let records = self.written.iter().filter(|(_, record)| record.topic == topic && !record.is_given_up);
        records.map(|(id, _)| *id).collect()
    }

    pub fn missing(&self, topic: &str, log: &[RecordId]) -> Vec<RecordId> {
        Difference::between(&self.expected(topic), log).missing
    }

    /// A log must have each record once. If the route may be behind, the caller judges the missing ones.
    pub fn check_log(&mut self, topic: &str, log: &[RecordId], must_be_complete: bool) {
        let Difference { missing, repeated, .. } = Difference::between(&self.expected(topic), log);
        self.check_records(Kind::Duplicated, topic, &repeated);
        if must_be_complete {
            self.check_records(Kind::Lost, topic, &missing);
        }
    }

    /// A planned switch must not make the records of a test part of production.
    pub fn check_origins(&mut self, topic: &str, log: &[RecordId]) {
        let foreign = Vec::from_iter(log.iter().copied().filter(|id| !self.written.contains_key(id)));
        self.check_records(Kind::ForeignRecords, topic, &foreign);
    }

    pub fn check_recovery_point(&mut self, topic: &str, log: &[RecordId], point_ms: Option<i64>) {
        let Some(point_ms) = point_ms else { return };
        let mut missing = self.missing(topic, log);
        missing.retain(|id| self.written[id].acknowledged_ms < point_ms);
        self.check_records(Kind::FalseRecoveryPoint, topic, &missing);
    }

    pub fn check_recovered(&mut self, stranded: &[RecordId], recovered: &[RecordId]) {
        let Difference { missing, repeated, unexpected } = Difference::between(stranded, recovered);
        self.check_records(Kind::Unrecovered, "the recovered topics", &missing);
        self.check_records(Kind::Duplicated, "the recovered topics", &[repeated, unexpected].concat());
    }

    /// A group has moved to a cluster with this log, and has these records ahead of it. It cannot skip what the log lacks.
    pub fn check_group(&mut self, group: &str, topic: &str, log: &[RecordId], ahead: &[RecordId], repeats: &Repeats) {
        let read_ms = self.read_ms.get(group).cloned().unwrap_or_default();
        let Difference { mut missing, mut repeated, .. } =
            Difference::after_move(&self.expected(topic), read_ms.keys().copied(), ahead.iter().copied());
        missing.retain(|id| log.contains(id));
        self.check_records(Kind::GroupSkips, group, &missing);
        repeated.retain(|id| match repeats {
            Repeats::None => true,
            Repeats::ReadSince { time_ms } => read_ms[id] < *time_ms,
            Repeats::Any => false,
            Repeats::AllBut(done) => done.contains(id),
        });
        let kind = if matches!(repeats, Repeats::AllBut(_)) { Kind::OutageWorkRepeats } else { Kind::GroupRepeats };
        self.check_records(kind, group, &repeated);
    }

    /// The verdict of a standby that has had time to look at its clusters.
    pub fn check_verdict(&mut self, verdict: &Verdict, has_uncopied_topic: bool) {
        let text = format!("{verdict:?}");
        self.check(Kind::VerdictLost, verdict.is_standby, &text);
        self.check(Kind::VerdictUnknown, verdict.readiness != Readiness::Unknown, &text);
        if has_uncopied_topic {
            self.check(Kind::FalseReady, verdict.readiness != Readiness::Ready, &text);
        } else if !self.has_mistake(|mistake| !mistake.keeps_standby_ready()) {
            self.check(Kind::FalseNotReady, verdict.readiness != Readiness::NotReady, &text);
        }
    }

    /// For a rule that holds only as long as nobody has made a mistake.
    pub fn check_unless_mistaken(&mut self, kind: Kind, holds: bool, text: &str) {
        if self.mistakes.is_empty() {
            self.check(kind, holds, text);
        }
    }

    pub fn check(&mut self, kind: Kind, holds: bool, text: &str) {
        if !holds {
            self.report.violation(&kind.name(), text, false);
        }
    }

    /// The result of one comparison of records: `harmed` should be empty.
    pub fn check_records(&mut self, kind: Kind, subject: &str, harmed: &[RecordId]) {
        self.comparisons += 1;
        let is_known = |id: &RecordId| {
            let mut mistakes = KNOWN.iter().filter(|(known, _)| *known == kind);
            mistakes.any(|(_, mistake)| self.mistakes.get(mistake).is_some_and(|touched| touched.contains(id)))
        };
        let (known, new): (Vec<_>, Vec<_>) = harmed.iter().copied().partition(is_known);
        for (ids, is_known) in [(known, true), (new, false)] {
            if !ids.is_empty() {
                self.report.violation(&kind.name(), &format!("{subject}: the records {ids:?}"), is_known);
            }
        }
    }

    /// # Panics
    /// If the history has proved nothing.
    pub fn end(&self) {
        assert!(self.comparisons > 0 && !self.written.is_empty(), "the history has compared no records");
        self.report.end(self.comparisons);
    }
}
