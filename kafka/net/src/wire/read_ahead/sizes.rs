//! Estimates how many offsets a Fetch request of some size returns. Pure.
//!
//! A request names its first offset and a size, but no last offset. If it returns more than its range, those bytes are
//! fetched twice. If it returns less, the gap costs another round trip and little else. So the estimates assume the
//! smallest records of the recent responses.

use std::collections::VecDeque;

/// How many responses the estimates rest on.
const SAMPLES_MAX: usize = 8;
/// A broker cuts off the last batch of a response, and those bytes are lost. If a range has fewer batches than this,
/// they are requested one by one, which cuts nothing off.
const BATCHES_MIN: f64 = 4.0;
/// Batches of the same records differ by a few bytes. A request has this part of a batch to spare for that.
const SPARE_BATCHES: f64 = 1.0 / 16.0;
/// With this limit, a broker returns exactly one batch (KIP-74).
const ONE_BATCH: usize = 1;

/// The whole batches of a response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub offsets: i64,
    pub bytes: usize,
    pub batches: usize,
}

/// A Fetch request, and what it should return.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Estimate {
    pub offsets: i64,
    pub bytes: usize,
    /// The limit in the request.
    pub bytes_max: usize,
}

/// The recent responses of a partition. There is at least one.
#[derive(Debug)]
pub(super) struct Sizes(VecDeque<Sample>);

impl Sizes {
    pub(super) fn new(first: Sample) -> Self {
        Self(VecDeque::from([first]))
    }

    pub(super) fn add(&mut self, sample: Sample) {
        self.0.truncate(SAMPLES_MAX - 1);
        self.0.push_front(sample);
    }

    /// A request of about this size. It is for a whole number of batches, so that the ranges of equal batches adjoin.
    pub(super) fn range(&self, bytes: usize) -> Estimate {
        let batches = (bytes as f64 / self.batch_bytes()).floor();
        if batches < BATCHES_MIN {
            let offsets = self.max_of(|sample| sample.offsets as f64 / sample.batches as f64);
            return self.one_batch((offsets.round() as i64).max(1));
        }
        let bytes = batches * self.batch_bytes();
        self.several_batches(((bytes * self.offsets_per_byte()).round() as i64).max(1), bytes)
    }

    /// A request for these offsets and no more.
    pub(super) fn gap(&self, offsets: i64) -> Estimate {
        let bytes = offsets as f64 / self.offsets_per_byte();
        if bytes < 2.0 * self.batch_bytes() { self.one_batch(offsets) } else { self.several_batches(offsets, bytes) }
    }

    fn one_batch(&self, offsets: i64) -> Estimate {
        Estimate { offsets, bytes: self.batch_bytes() as usize, bytes_max: ONE_BATCH }
    }

    fn several_batches(&self, offsets: i64, bytes: f64) -> Estimate {
        let bytes = (bytes + SPARE_BATCHES * self.batch_bytes()) as usize;
        Estimate { offsets, bytes, bytes_max: bytes }
    }

    fn batch_bytes(&self) -> f64 {
        let bytes: usize = self.0.iter().map(|sample| sample.bytes).sum();
        let batches: usize = self.0.iter().map(|sample| sample.batches).sum();
        bytes as f64 / batches as f64
    }

    fn offsets_per_byte(&self) -> f64 {
        self.max_of(|sample| sample.offsets as f64 / sample.bytes as f64)
    }

    fn max_of(&self, measure: impl Fn(&Sample) -> f64) -> f64 {
        self.0.iter().map(measure).fold(0.0, f64::max)
    }
}
