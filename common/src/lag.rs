//! How far a target is behind its source. Logs, metrics and commands use one definition: **records at the source that
//! are not at the target, whatever the reason**. The lag is a difference of offsets, so it includes control records and
//! gaps from compaction.

use std::fmt;
use std::iter::Sum;
use std::ops::Add;

/// The number of source records that are not at the target, and its certainty.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lag {
    records: u64,
    basis: Basis,
}

/// The certainty of a lag, in descending order. A sum is as certain as its least certain part.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Basis {
    /// The positions on both clusters are known and current.
    Current,
    /// The source does not respond. This is the last known lag.
    LastKnown,
    /// A part is unknown, so the lag can be greater.
    Partial,
}

impl Lag {
    /// No lag.
    pub const ZERO: Self = Self::new(0, Basis::Current);
    /// The lag if no position is known.
    pub const UNKNOWN: Self = Self::new(0, Basis::Partial);

    pub const fn new(records: u64, basis: Basis) -> Self {
        Self { records, basis }
    }

    /// The same lag without offsets that need no copy.
    #[must_use]
    pub fn without(self, offsets: u64) -> Self {
        Self { records: self.records.saturating_sub(offsets), ..self }
    }

    /// The lag for scripts and metrics. It is 0 only if the target certainly has all records; an uncertain 0 is `None`.
    pub fn certain(self) -> Option<u64> {
        (self.records > 0 || self.basis == Basis::Current).then_some(self.records)
    }

    /// The number of records, if it is neither old nor incomplete.
    pub fn current(self) -> Option<u64> {
        (self.basis == Basis::Current).then_some(self.records)
    }

    /// The number of records that are known to be missing at the target, or were missing when the source last responded.
    pub fn records(self) -> u64 {
        self.records
    }

    /// A stable name of the certainty, for scripts.
    pub fn state(self) -> &'static str {
        match self.basis {
            Basis::Current => "current",
            Basis::LastKnown => "last-known",
            Basis::Partial if self.records == 0 => "unknown",
            Basis::Partial => "at-least",
        }
    }

    /// The lag with this number of records and this `state`; `None` if the state is unknown.
    pub fn read(records: u64, state: &str) -> Option<Self> {
        let bases = [Basis::Current, Basis::LastKnown, Basis::Partial];
        bases.map(|basis| Self::new(records, basis)).into_iter().find(|lag| lag.state() == state)
    }

    /// The lag for display. `write` formats the number.
    pub fn text(self, write: impl Fn(u64) -> String) -> String {
        match self.basis {
            Basis::Current => write(self.records),
            Basis::LastKnown => format!("{} (last known)", write(self.records)),
            Basis::Partial if self.records == 0 => "unknown".to_owned(),
            Basis::Partial => format!("{}+", write(self.records)),
        }
    }

    /// The value for a gauge: NaN if `certain` returns `None`.
    pub fn gauge(self) -> f64 {
        self.certain().map_or(f64::NAN, |records| records as f64)
    }
}

impl Add for Lag {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { records: self.records.saturating_add(other.records), basis: self.basis.max(other.basis) }
    }
}

impl Sum for Lag {
    fn sum<I: Iterator<Item = Self>>(lags: I) -> Self {
        lags.fold(Self::ZERO, Add::add)
    }
}

impl fmt::Display for Lag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(|records| records.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_is_reported_only_if_it_is_certain() {
        let lag = Lag::new;
        for (lag, certain, state, text) in [
            (lag(0, Basis::Current), Some(0), "current", "0"),
            (lag(7, Basis::Current), Some(7), "current", "7"),
            (lag(0, Basis::LastKnown), None, "last-known", "0 (last known)"),
            (lag(7, Basis::LastKnown), Some(7), "last-known", "7 (last known)"),
            (lag(0, Basis::Partial), None, "unknown", "unknown"),
            (lag(7, Basis::Partial), Some(7), "at-least", "7+"),
        ] {
            assert_eq!((lag.certain(), lag.state(), lag.to_string()), (certain, state, text.to_owned()), "{lag:?}");
            assert_eq!(lag.gauge().is_nan(), certain.is_none());
            assert_eq!(Lag::read(lag.records(), state), Some(lag));
        }
    }

    #[test]
    fn a_sum_is_as_certain_as_its_least_certain_part() {
        let sum = |lags: &[Lag]| lags.iter().copied().sum::<Lag>();
        assert_eq!(sum(&[]), Lag::ZERO);
        assert_eq!(sum(&[Lag::ZERO, Lag::UNKNOWN]).certain(), None);
        assert_eq!(sum(&[Lag::new(5, Basis::Current), Lag::new(2, Basis::LastKnown)]), Lag::new(7, Basis::LastKnown));
        assert_eq!(sum(&[Lag::new(5, Basis::LastKnown), Lag::UNKNOWN]), Lag::new(5, Basis::Partial));
    }
}
