//! Prints the progress: one line on a terminal, otherwise a log line every ten seconds.

use std::time::Duration;

use common::plural::counted;
use tokio::time::Instant;

use super::totals::{Amount, Status};
use crate::output::estimate::Estimate;
use crate::output::fit::{Part, Rank};
use crate::output::grouped;
use crate::output::live::LiveLine;

/// The interval between updates on a terminal.
const LIVE_INTERVAL: Duration = Duration::from_millis(500);

/// The interval between log lines.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Prints the progress.
pub struct MirrorProgress {
    live: Option<LiveLine>,
    until_end: bool,
    backlog: Estimate,
    told: (Instant, Amount),
    /// Records and bytes per second, smoothed.
    rate: Option<(f64, f64)>,
}

impl MirrorProgress {
    /// Starts at `now`, with a backlog of so many records.
    pub fn new(until_end: bool, backlog: u64, now: Instant) -> Self {
        let (live, backlog) = (LiveLine::on_terminal(), Estimate::of(backlog));
        Self { live, until_end, backlog, told: (now, Amount::default()), rate: None }
    }

    /// Prints the progress if the interval has passed. `to_end` is what `--until-end` still waits for.
    pub fn show(&mut self, status: &Status, to_end: Option<u64>, now: Instant) {
        match if self.until_end { to_end } else { status.lag.current() } {
            // A mirror that keeps up is behind by up to a second. That is no backlog.
            Some(lag) if !self.until_end && lag as f64 <= self.rate.unwrap_or_default().0 => {
                self.backlog = Estimate::default();
            }
            left => self.backlog.observe(left, now.into_std()),
        }
        let interval = if self.live.is_some() { LIVE_INTERVAL } else { LOG_INTERVAL };
        let elapsed = now - self.told.0;
        if elapsed < interval {
            return;
        }
        let per_second = |now: u64, before: u64| now.saturating_sub(before) as f64 / elapsed.as_secs_f64();
        let latest = (
            per_second(status.amount.records, self.told.1.records),
            per_second(status.amount.bytes, self.told.1.bytes),
        );
        self.told = (now, status.amount);
        // Values on a terminal change every half second and need smoothing. A log line covers ten seconds.
        let rate = match self.rate {
            Some((records, bytes)) if self.live.is_some() => (blend(records, latest.0), blend(bytes, latest.1)),
            _ => latest,
        };
        self.rate = Some(rate);
        // Without an end, only a lag that shrinks is a backlog.
        let backlog = Some(&self.backlog).filter(|backlog| self.until_end || backlog.seconds_left().is_some());
        match &self.live {
            Some(line) => line.show(&parts(status, rate, backlog)),
            None => log(status, rate, backlog),
        }
    }
}

fn blend(before: f64, latest: f64) -> f64 {
    0.7 * before + 0.3 * latest
}

fn parts(status: &Status, (records, bytes): (f64, f64), backlog: Option<&Estimate>) -> Vec<Part> {
    let figures = [
        Part::new(Rank::Detail, counted(status.partitions, "partition")),
        Part::new(Rank::Detail, counted(grouped(status.amount.records), "record")),
        Part::new(Rank::Important, format!("{} records/s", grouped(records as u64))),
        Part::new(Rank::Detail, format!("{:.1} MB/s", bytes / 1e6)),
        Part::new(Rank::Important, format!("lag {}", status.lag.text(grouped))),
    ];
    let dropped = dropped(status).map(|count| Part::new(Rank::Important, format!("{} dropped", grouped(count))));
    let held = status.held.iter().map(|(reason, count)| Part::new(Rank::Essential, format!("{count} held: {reason}")));
    backlog.unwrap_or(&Estimate::default()).around(figures.into_iter().chain(dropped).chain(held))
}

fn dropped(status: &Status) -> Option<u64> {
    Some(status.amount.dropped).filter(|count| *count > 0)
}

fn log(status: &Status, (records, bytes): (f64, f64), backlog: Option<&Estimate>) {
    let held: usize = status.held.values().sum();
    let reasons: Vec<_> = status.held.keys().copied().collect();
    tracing::info!(
        partitions = status.partitions,
        records = status.amount.records,
        dropped = dropped(status),
        records_per_second = records as u64,
        mb_per_second = %format_args!("{:.1}", bytes / 1e6),
        lag = %status.lag,
        held,
        reasons = %reasons.join(","),
        percent_done = backlog.and_then(Estimate::percent),
        seconds_left = backlog.and_then(Estimate::seconds_left),
        "mirroring"
    );
}

#[cfg(test)]
mod tests {
    use common::lag::{Basis, Lag};

    use super::*;
    use crate::output::fit;

    #[test]
    fn the_line_names_what_is_held_and_when_it_will_be_over() {
        let status = Status {
            partitions: 4,
            amount: Amount { records: 1_500_000, bytes: 150_000_000, dropped: 0 },
            lag: Lag::new(1_200_000, Basis::Current),
            held: [("record-too-large", 1)].into(),
        };
        let (mut backlog, start) = (Estimate::default(), std::time::Instant::now());
        backlog.observe(Some(1_400_000), start);
        backlog.observe(Some(1_200_000), start + Duration::from_secs(20));
        let line = |backlog, columns| fit::line(&parts(&status, (10_000.0, 1e6), backlog), columns);
        assert_eq!(
            line(None, 120),
            "4 partitions  1,500,000 records  10,000 records/s  1.0 MB/s  lag 1,200,000  1 held: record-too-large"
        );
        assert_eq!(
            line(Some(&backlog), 79),
            "14%  10,000 records/s  lag 1,200,000  1 held: record-too-large  2 min 0 s left"
        );
    }
}
