//! Waits until the batches that a partition leader has now are below the high watermark, although other producers keep
//! writing. It does no I/O.
//!
//! Clients cannot request the log end offset. But a fetch beyond it returns at once, while one below it returns when the
//! high watermark has reached its offset. So fetches at growing distances find an upper bound for the log end offset.
//! The wait is over when the high watermark reaches such a bound.

/// A steady stream of records needs about five fetches.
const FETCHES_MAX: u32 = 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct TailProbe {
    /// The high watermark before the in-flight fetch.
    high_watermark: i64,
    fetch_offset: i64,
    /// An upper bound for the log end offset at the start.
    log_end_max: Option<i64>,
    fetch_count: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ProbeStep {
    Fetch(i64),
    Replicated,
    Unknown,
}

impl TailProbe {
    /// The caller fetches the offset after this high watermark first.
    pub(super) fn new(high_watermark: i64) -> Self {
        Self { high_watermark, fetch_offset: high_watermark.saturating_add(1), log_end_max: None, fetch_count: 1 }
    }

    pub(super) fn on_fetched(&mut self, high_watermark: i64) -> ProbeStep {
        if high_watermark < self.fetch_offset {
            self.log_end_max = Some(self.fetch_offset - 1);
        }
        let distance = match self.log_end_max {
            Some(log_end_max) if high_watermark >= log_end_max => return ProbeStep::Replicated,
            _ if self.fetch_count == FETCHES_MAX => return ProbeStep::Unknown,
            Some(_) => 1,
            None => high_watermark.saturating_sub(self.high_watermark).saturating_mul(2),
        };
        self.high_watermark = high_watermark;
        self.fetch_offset = high_watermark.saturating_add(distance);
        self.fetch_count += 1;
        ProbeStep::Fetch(self.fetch_offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_ends_soon_but_not_before_the_unreplicated_records_are_visible() {
        for (unreplicated, per_fetch) in [(0, 0), (3, 0), (0, 1), (3, 1), (500, 1_000), (5_000, 1_000)] {
            let mut high_watermark: i64 = 100;
            let mut log_end = high_watermark + unreplicated;
            let mut probe = TailProbe::new(high_watermark);
            let mut step = ProbeStep::Fetch(high_watermark + 1);
            while let ProbeStep::Fetch(offset) = step {
                high_watermark += per_fetch;
                log_end += per_fetch;
                if offset <= log_end {
                    high_watermark = high_watermark.max(offset);
                }
                step = probe.on_fetched(high_watermark);
            }
            assert_eq!(step, ProbeStep::Replicated);
            assert!(high_watermark >= 100 + unreplicated && probe.fetch_count < 16, "{probe:?}");
        }
    }
}
