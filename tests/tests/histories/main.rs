//! `make histories`: searches ordinary histories of a standby for harm. A seed chooses what people do, and an oracle compares the
//! contents of Kafka with what the commands have printed.
//!
//! ```text
//! search ── one process for each seed ──> history ── plan: the steps of a seed
//!    │                                       ├─ steps, endings: what people do ── applications, acls, operator
//!    │                                       └─ oracle: what they may meet ── verdict, violation, known
//!    └────────────── report <────────────────────┘
//! ```
//!
//! To add something that people do, add a `Step` to `plan.rs`, and carry it out in `steps.rs`.
//!
//! Transactions, compaction, schemas, rolling switches and most route options are left to the generated migrations.

mod acls;
mod applications;
mod endings;
mod history;
mod known;
mod operator;
mod oracle;
mod plan;
mod report;
mod search;
mod steps;
mod verdict;
mod violation;

use std::env;

#[test]
fn histories_in_simulated_time() {
    search::in_simulated_time(seeds(200));
}

/// Keeps the clusters in memory honest.
#[test]
fn histories_on_kafka() {
    search::on_kafka(seeds(4));
}

fn seeds(default_count: u64) -> std::ops::Range<u64> {
    let number = |name: &str| {
        let text = env::var(name).ok().filter(|text| !text.is_empty())?;
        Some(text.parse().unwrap_or_else(|_| panic!("{name}={text}: give a whole number")))
    };
    let first = number("REPLISOME_FIRST_HISTORY").unwrap_or(0);
    first..first + number("REPLISOME_HISTORIES").unwrap_or(default_count)
}
