//! Estimates the share done, the rate and the time left of a job from how much of it is left. Pure: the clock is a parameter.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::fit::{Part, Rank};
use super::grouped;

/// The rate covers this time. A lag is measured in steps of a second or two, and a quota pauses for several seconds.
const WINDOW: Duration = Duration::from_secs(20);
/// A rate over a shorter time is not shown.
const WINDOW_MIN: Duration = Duration::from_secs(1);
/// The least time between two samples that are kept. It limits their number.
const SPACING: Duration = Duration::from_millis(200);
const BAR_COLUMNS: usize = 10;

/// The course of a job. The whole job is the greatest amount that was ever left.
#[derive(Clone, Debug, Default)]
pub struct Estimate {
    total: u64,
    /// What was left at which time, oldest first. Empty while that is unknown.
    samples: VecDeque<(Instant, u64)>,
}

impl Estimate {
    /// For a job whose size is known in advance.
    pub fn of(total: u64) -> Self {
        Self { total, samples: VecDeque::new() }
    }

    /// Notes how much is left. While that is unknown, nothing is estimated.
    pub fn observe(&mut self, left: Option<u64>, now: Instant) {
        let Some(left) = left else { return self.samples.clear() };
        if left >= self.total {
            // The time before the job begins to shrink says nothing about its rate.
            *self = Self::of(left);
        }
        if self.samples.iter().nth_back(1).is_some_and(|(then, _)| now - *then < SPACING) {
            self.samples.pop_back();
        }
        self.samples.push_back((now, left));
        while self.samples.get(1).is_some_and(|(then, _)| now - *then >= WINDOW) {
            self.samples.pop_front();
        }
    }

    /// The share done. It is 100 only if nothing is left.
    pub fn percent(&self) -> Option<u64> {
        let done = self.total - self.samples.back()?.1;
        u64::try_from((u128::from(done) * 100).checked_div(self.total.into())?).ok()
    }

    /// By how much the job shrinks per second; 0 if it grows.
    pub fn rate(&self) -> Option<f64> {
        let (&(from, before), &(to, left)) = (self.samples.front()?, self.samples.back()?);
        (to - from >= WINDOW_MIN).then(|| before.saturating_sub(left) as f64 / (to - from).as_secs_f64())
    }

    /// `None` if the job does not shrink, or has ended.
    pub fn seconds_left(&self) -> Option<u64> {
        let (left, rate) = (self.samples.back()?.1, self.rate()?);
        (left > 0 && rate > 0.0).then(|| (left as f64 / rate).ceil() as u64)
    }

    /// The rate for a line of progress, if the job consists of records.
    pub fn rate_part(&self) -> Option<Part> {
        self.rate().map(|rate| Part::new(Rank::Important, format!("{} records/s", grouped(rate.round() as u64))))
    }

    /// A line of progress: the share done, these parts, and the time left, as far as they are known.
    pub fn around(&self, parts: impl IntoIterator<Item = Part>) -> Vec<Part> {
        let share = self.percent().into_iter().flat_map(|percent| {
            let bar = "#".repeat(percent as usize * BAR_COLUMNS / 100);
            [
                Part::new(Rank::Decoration, format!("[{bar:-<BAR_COLUMNS$}]")),
                Part::new(Rank::Essential, format!("{percent}%")),
            ]
        });
        let left = self.seconds_left().map(|seconds| Part::new(Rank::Essential, format!("{} left", brief(seconds))));
        share.chain(parts).chain(left).collect()
    }
}

/// A duration in one or two units.
fn brief(seconds: u64) -> String {
    match (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60) {
        (0, 0, 0, seconds) => format!("{seconds} s"),
        (0, 0, minutes, seconds) => format!("{minutes} min {seconds} s"),
        (0, hours, minutes, _) => format!("{hours} h {minutes} min"),
        (days, hours, ..) => format!("{days} d {hours} h"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::fit;
    use super::*;

    /// The estimate after one sample per second.
    fn after(lefts: impl IntoIterator<Item = Option<u64>>) -> Estimate {
        let (mut estimate, start) = (Estimate::default(), Instant::now());
        for (second, left) in (0..).zip(lefts) {
            estimate.observe(left, start + Duration::from_secs(second));
        }
        estimate
    }

    fn figures(estimate: &Estimate) -> (Option<u64>, Option<f64>, Option<u64>) {
        (estimate.percent(), estimate.rate(), estimate.seconds_left())
    }

    #[test]
    fn the_rate_counts_from_the_greatest_amount() {
        let estimate = after([0, 400, 1_000, 1_000, 900, 800].map(Some));
        assert_eq!(figures(&estimate), (Some(20), Some(100.0), Some(8)));
        assert_eq!(fit::line(&estimate.around(estimate.rate_part()), 80), "[##--------]  20%  100 records/s  8 s left");
    }

    #[test]
    fn nothing_is_estimated_from_an_unknown_amount() {
        assert_eq!(figures(&after([Some(1_000), Some(900), None])), (None, None, None));
        assert_eq!(figures(&after([Some(1_000), Some(900), None, Some(500)])), (Some(50), None, None));
        assert_eq!(figures(&after([Some(0)])), (None, None, None));
    }

    #[test]
    fn a_job_that_stands_still_has_no_time_left_and_is_not_done() {
        let lefts = std::iter::once(u64::MAX).chain([1; 21]);
        assert_eq!(figures(&after(lefts.map(Some))), (Some(99), Some(0.0), None));
    }

    #[test]
    fn frequent_samples_take_little_memory() {
        let (mut estimate, start) = (Estimate::default(), Instant::now());
        for ms in 0..60_000 {
            estimate.observe(Some(100_000 - ms), start + Duration::from_millis(ms));
        }
        assert!(estimate.samples.len() < 200, "{}", estimate.samples.len());
        assert_eq!(estimate.seconds_left(), Some(41));
    }

    #[test]
    fn a_duration_has_two_units_at_most() {
        assert_eq!([59, 504, 3_725, 180_000].map(brief), ["59 s", "8 min 24 s", "1 h 2 min", "2 d 2 h"]);
    }
}
