//! Draws the history of a route as SVG. An unknown value is a gap in the line, never 0.

use maud::{Markup, html};
use proto::v1::Sample;

/// The size of the drawing. The style sheet stretches it.
const WIDTH: i64 = 600;
const HEIGHT: u64 = 100;
const MINUTE_MS: i64 = 60_000;

/// One value of the samples.
#[derive(Clone, Copy)]
pub struct Series<'a> {
    pub samples: &'a [Sample],
    pub value: fn(&Sample) -> Option<u64>,
    pub format: fn(Option<u64>) -> String,
}

impl Series<'_> {
    /// A small line for a table.
    pub fn spark(self) -> Markup {
        self.drawing("spark", 60)
    }

    /// A line with its scale.
    pub fn chart(self, title: &str) -> Markup {
        html! {
            figure {
                figcaption { strong { (title) } span { "peak " ((self.format)(self.peak())) } }
                (self.drawing("chart", 200))
                div .axis { span { (self.span_ms() / MINUTE_MS) " min ago" } span { "now" } }
            }
        }
    }

    fn drawing(self, class: &str, points: i64) -> Markup {
        let runs = self.runs(points);
        let line = |run: &[(i64, u64)]| run.iter().map(|(x, y)| format!("{x} {y}")).collect::<Vec<_>>().join("L");
        html! {
            svg .(class) viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" role="img"
                aria-label={ "peak " ((self.format)(self.peak())) } {
                path .area d={ @for run in &runs { "M" (run[0].0) " " (HEIGHT) "L" (line(run)) "V" (HEIGHT) "Z" } } {}
                path .line d={ @for run in &runs { "M" (line(run)) "h0" } } {}
            }
        }
    }

    fn peak(self) -> Option<u64> {
        self.samples.iter().filter_map(self.value).max()
    }

    /// The whole minutes that the samples cover.
    fn span_ms(self) -> i64 {
        let ends = self.samples.first().zip(self.samples.last());
        let covered = ends.map_or(0, |(first, last)| last.time_ms.saturating_sub(first.time_ms));
        (covered.saturating_add(MINUTE_MS - 1) / MINUTE_MS).max(1) * MINUTE_MS
    }

    /// The stretches without a gap, with about so many points in all. A point shows the greatest known value of its samples.
    fn runs(self, points: i64) -> Vec<Vec<(i64, u64)>> {
        let (now, span, peak) = (self.samples.last().map_or(0, |last| last.time_ms), self.span_ms(), self.peak());
        let x = |sample: &Sample| {
            (points - now.saturating_sub(sample.time_ms).clamp(0, span) * points / span) * WIDTH / points
        };
        // The highest point leaves a tenth free.
        let y = |value: u64| HEIGHT - (value as f64 / peak.unwrap_or(0).max(1) as f64 * 0.9 * HEIGHT as f64) as u64;
        let point = |samples: &[Sample]| Some((x(&samples[0]), y(samples.iter().filter_map(self.value).max()?)));
        let points: Vec<_> = self.samples.chunk_by(|one, other| x(one) == x(other)).map(point).collect();
        points
            .split(Option::is_none)
            .filter(|run| !run.is_empty())
            .map(|run| run.iter().flatten().copied().collect())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(lags: &[Option<u64>], points: i64) -> Vec<Vec<(i64, u64)>> {
        let samples: Vec<_> =
            (0..).zip(lags).map(|(at, lag)| Sample { time_ms: at * 10_000, lag: *lag, ..Sample::default() }).collect();
        Series { samples: &samples, value: |sample| sample.lag, format: |_| String::new() }.runs(points)
    }

    #[test]
    fn an_unknown_value_is_a_gap_and_zero_is_a_point() {
        assert_eq!(runs(&[Some(0), Some(10), None, Some(5)], 60), [vec![(300, 100), (400, 10)], vec![(600, 55)]]);
        assert!(runs(&[], 60).is_empty() && runs(&[None], 60).is_empty());
    }

    #[test]
    fn fewer_points_keep_a_peak() {
        let mut lags = [Some(0); 360];
        (lags[100], lags[101]) = (Some(u64::MAX), None);
        let run = runs(&lags, 60).remove(0);
        assert_eq!((run.len(), run.iter().map(|(_, y)| *y).min()), (60, Some(10)));
    }
}
