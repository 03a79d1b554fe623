//! The version of this build, and the order of versions.
//!
//! The binary passes its commit in at run time. As a constant of this crate, each commit would rebuild all crates.

use std::sync::OnceLock;

/// The version without the commit, such as `0.3.0`.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The oldest release whose members can run in a fleet with this one.
pub const PREVIOUS: &str = "0.6.0";

/// The remedy for a fleet with members from before [`PREVIOUS`].
pub const HOW_TO_UPGRADE: &str = "stop all controllers and workers, and then start this release on the same data \
    directories; see docs/upgrading.md";

static FULL: OnceLock<String> = OnceLock::new();

/// Sets the commit of this build. Only the first call has an effect. An empty commit is unknown.
pub fn set_commit(commit: &str) {
    if !commit.is_empty() {
        FULL.get_or_init(|| format!("{RELEASE}+{commit}"));
    }
}

/// The version with the commit, if it is known, as SemVer's build metadata: `0.3.0+1a2b3c4`. Members send it to each
/// other.
pub fn full() -> &'static str {
    FULL.get().map_or(RELEASE, String::as_str)
}

/// The commit of this build, if it is known.
pub fn commit() -> Option<&'static str> {
    full().split_once('+').map(|(_, commit)| commit)
}

/// Whether `version` belongs to an earlier release than `other`. Commits and malformed versions have no order.
pub fn is_older(version: &str, other: &str) -> bool {
    numbers(version).zip(numbers(other)).is_some_and(|(version, other)| version < other)
}

fn numbers(version: &str) -> Option<Vec<u64>> {
    let release = version.split_once('+').map_or(version, |(release, _)| release);
    release.split('.').map(|number| number.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_ordered_by_their_numbers() {
        for (older, newer) in [("0.2.0", "0.3.0+1a2b3c4"), ("0.9.0+fffffff-dirty", "0.10.0"), ("0.3.9", "1.0.0")] {
            assert!(is_older(older, newer), "{older} {newer}");
            assert!(!is_older(newer, older), "{older} {newer}");
        }
    }

    #[test]
    fn commits_and_malformed_versions_have_no_order() {
        for other in ["0.3.0", "0.3.0+1111111", "", "unknown"] {
            assert!(!is_older(other, "0.3.0+2222222"), "{other}");
            assert!(!is_older("0.3.0+2222222", other), "{other}");
        }
    }
}
