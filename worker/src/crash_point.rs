//! Named points where a test can kill the process as if by a power failure: no destructors run, and nothing is flushed.
//!
//! Built only with the feature `crash-points`. `REPLISOME_CRASH_AT=after-produce:1000` kills the process when it
//! reaches `after-produce` for the thousandth time. The points, in the order in which a record passes them:
//!
//! | point | state |
//! | --- | --- |
//! | `after-claim` | the new owner has committed its start offset, but nothing was read yet |
//! | `after-poll` | a record was read, but not produced yet |
//! | `after-produce` | a record was produced, but its delivery is unknown |
//! | `before-checkpoint` | records were acknowledged, but their offset is not committed |
//! | `after-checkpoint` | the offset is committed, but the copy thread does not know it yet |
//! | `in-release` | a stopped partition has no in-flight records, but its last offset is not committed |

/// Kills the process at this point if `REPLISOME_CRASH_AT` selects it.
#[cfg(feature = "crash-points")]
pub fn pass(point: &str) {
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicI64, Ordering};

    static PLAN: OnceLock<Option<(String, AtomicI64)>> = OnceLock::new();
    let plan = PLAN.get_or_init(|| {
        let text = std::env::var("REPLISOME_CRASH_AT").ok()?;
        let (point, hits) = text.split_once(':').unwrap_or((&text, "1"));
        let hits = hits.parse().expect("REPLISOME_CRASH_AT is POINT:HITS");
        Some((point.to_owned(), AtomicI64::new(hits)))
    });
    if let Some((selected_point, hits_left)) = plan
        && selected_point == point
        && hits_left.fetch_sub(1, Ordering::Relaxed) == 1
    {
        std::process::abort();
    }
}

/// Does nothing: the feature `crash-points` is off.
#[cfg(not(feature = "crash-points"))]
#[inline(always)]
pub fn pass(_point: &str) {}
