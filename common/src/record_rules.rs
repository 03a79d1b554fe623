//! Which records of a partition are copied, what happens to their schema ids, and from which source offset on.
//!
//! Exactly-once delivery and the translation of group offsets count records, so everybody must apply the same rules to
//! the same record. The rules of a partition therefore change only at an offset that was committed before:
//!
//! ```text
//!   source offset   0 ────────────── 5,000 ──────────────────── 9,200 ──────>
//!   rules             none             --drop-key 'test-.*'       none
//! ```
//!
//! Each offset commit has the whole history, so that its readers need no earlier settings of the route.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::shell;

/// The limit for an encoded history. With the other metadata, it fits the default `offset.metadata.max.bytes` of 4,096.
const HISTORY_BYTES_MAX: usize = 3_400;
/// The limit for the encoded rules of a route. A history must have room for the rules before and after a change.
pub const RULES_BYTES_MAX: usize = 1_600;

/// The rules that a partition has had, the oldest first. The default is that it never had any.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RuleHistory(Arc<[Period]>);

/// The rules for the source offsets from `from` up to the next period. That range can be empty.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Period {
    pub from: i64,
    pub rules: RecordRules,
}

/// The default copies all records, and does not look for schema ids.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RecordRules {
    #[serde(skip_serializing_if = "is_default")]
    pub filter: RecordFilter,
    #[serde(skip_serializing_if = "is_default")]
    pub schemas: SchemaRules,
}

/// The route options that select records, as the user wrote them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RecordFilter {
    #[serde(skip_serializing_if = "is_default")]
    pub keep_header: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub drop_header: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub keep_key: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub drop_key: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub drop_tombstones: bool,
}

/// What happens to the schema ids in keys and in values. With `None`, they are not looked for.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SchemaRules {
    #[serde(skip_serializing_if = "is_default")]
    pub keys: Option<IdMode>,
    #[serde(skip_serializing_if = "is_default")]
    pub values: Option<IdMode>,
    /// These numbers are not taken for schema ids.
    #[serde(skip_serializing_if = "is_default")]
    pub ignored_ids: Vec<i32>,
}

/// Which id a schema has at the target. In both modes, a record waits until the target's registry has its schema.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum IdMode {
    /// The same as at the source.
    Keep,
    /// The one that the target's registry assigns.
    Translate,
}

impl RuleHistory {
    /// The history of a partition that has always had these rules.
    pub fn constant(rules: RecordRules) -> Self {
        Self::of(vec![Period { from: 0, rules }])
    }

    /// The history of a partition whose rules before this offset are unknown.
    pub fn starting_at(from: i64, rules: RecordRules) -> Self {
        Self([Period { from, rules }].into())
    }

    /// Returns the history in which `rules` apply from this offset on. If it gets too long, it loses its oldest periods.
    pub fn changed_at(&self, from: i64, rules: RecordRules) -> Self {
        let mut periods = if self.is_empty() { vec![Period::default()] } else { self.0.to_vec() };
        periods.retain(|period| period.from <= from);
        if periods.last().is_none_or(|last| last.rules != rules) {
            periods.push(Period { from, rules });
        }
        while periods.len() > 1 && encode(&periods).len() > HISTORY_BYTES_MAX {
            periods.remove(0);
        }
        Self::of(periods)
    }

    /// Returns the offset of the last change, and the history before it.
    pub fn before_last_change(&self) -> Option<(i64, Self)> {
        let (last, earlier) = self.0.split_last()?;
        (!earlier.is_empty()).then(|| (last.from, Self::of(earlier.to_vec())))
    }

    fn of(periods: Vec<Period>) -> Self {
        if periods == [Period::default()] { Self::default() } else { Self(periods.into()) }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn periods(&self) -> &[Period] {
        &self.0
    }

    /// The first source offset whose rules are known. It is above 0 after many changes, or if somebody else has set the
    /// offset.
    pub fn known_from(&self) -> i64 {
        self.0.first().map_or(0, |period| period.from)
    }

    /// Returns the history in which all records before `known_from` were copied.
    pub fn without_earlier_rules(&self) -> Self {
        let earlier = (self.known_from() > 0).then(Period::default);
        Self(earlier.into_iter().chain(self.0.iter().cloned()).collect())
    }

    /// Returns the history in which all records from this offset on are copied.
    pub fn without_filter_from(&self, offset: i64) -> Self {
        self.changed_at(offset, RecordRules { filter: RecordFilter::default(), ..self.current() })
    }

    /// The rules for future records.
    pub fn current(&self) -> RecordRules {
        self.0.last().map(|last| last.rules.clone()).unwrap_or_default()
    }

    pub fn to_text(&self) -> String {
        encode(&self.periods())
    }

    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > HISTORY_BYTES_MAX {
            return None;
        }
        let periods: Vec<Period> = serde_json::from_str(text).ok()?;
        periods.is_sorted_by(|earlier, later| earlier.from <= later.from).then(|| Self(periods.into()))
    }
}

impl RecordRules {
    /// The size in the metadata of an offset commit.
    pub fn encoded_bytes(&self) -> usize {
        encode(self).len()
    }
}

impl RecordFilter {
    /// Whether it keeps all records.
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }
}

impl fmt::Display for RecordFilter {
    /// As flags for a shell.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut flags = Vec::new();
        for (flag, values) in [
            ("--keep-header", &self.keep_header),
            ("--drop-header", &self.drop_header),
            ("--keep-key", &self.keep_key),
            ("--drop-key", &self.drop_key),
        ] {
            flags.extend(values.iter().map(|value| format!("{flag} {}", shell::word(value))));
        }
        if self.drop_tombstones {
            flags.push("--drop-tombstones".to_owned());
        }
        f.write_str(&flags.join(" "))
    }
}

fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("rules consist of texts and numbers")
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dropping(key: &str) -> RecordRules {
        RecordRules {
            filter: RecordFilter { drop_key: vec![key.to_owned()], ..Default::default() },
            ..Default::default()
        }
    }

    #[test]
    fn the_stored_form_stays_the_same() {
        let schemas = SchemaRules { keys: Some(IdMode::Keep), values: Some(IdMode::Translate), ignored_ids: vec![7] };
        let history = RuleHistory::default().changed_at(5, RecordRules { schemas, ..dropping("a b") });
        let text = r#"[{"from":0,"rules":{}},{"from":5,"rules":{"filter":{"drop_key":["a b"]},"schemas":{"keys":"keep","values":"translate","ignored_ids":[7]}}}]"#;
        assert_eq!(history.to_text(), text);
        assert_eq!(RuleHistory::parse(text), Some(history));
        assert_eq!(RuleHistory::parse(&text.replace("drop_key", "drop_value")), None);
        assert_eq!(RuleHistory::parse(&text.replace('5', "-1")), None);
    }

    #[test]
    fn a_change_can_be_undone_and_replaces_later_ones() {
        let changed = RuleHistory::default().changed_at(5, dropping("a"));
        assert_eq!(changed.before_last_change(), Some((5, RuleHistory::default())));
        assert_eq!(changed.changed_at(5, dropping("b")).before_last_change(), Some((5, changed.clone())));
        assert_eq!(changed.changed_at(9, dropping("b")).changed_at(7, dropping("a")), changed);
    }

    #[test]
    fn a_full_history_keeps_the_rules_before_and_after_the_last_change() {
        let largest = |letter: &str| dropping(&letter.repeat(RULES_BYTES_MAX - dropping("").encoded_bytes()));
        let history = RuleHistory::constant(largest("a")).changed_at(i64::MAX - 1, largest("b"));
        let history = history.changed_at(i64::MAX, largest("c"));
        assert_eq!(Vec::from_iter(history.periods().iter().map(|period| period.from)), [i64::MAX - 1, i64::MAX]);
        assert!(RuleHistory::parse(&history.to_text()).is_some());
    }
}
