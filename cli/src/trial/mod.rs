//! What `replisome demo` and `replisome drill` share: a load, what arrives of it, and the verdict on its records.
//!
//! ```text
//! producer ─> source ── the fleet ──> target ─> arrivals: progress, latency, pauses
//!                └──────> audit <────────┘
//!                           └─> claims
//! ```
//!
//! Its clients are librdkafka's, so they share no code with the engine that copies batches.

pub mod arrivals;
pub mod audit;
pub mod background;
pub mod claims;
pub mod producer;
pub mod reader;

use crate::output::failure::Failure;

impl From<kafka_core::error::Error> for Failure {
    fn from(error: kafka_core::error::Error) -> Self {
        Self::failed(error)
    }
}
