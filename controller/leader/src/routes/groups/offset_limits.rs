//! Decides the offset of a group in a target partition that several routes write. It does no I/O.
//!
//! A *route* replicates topics from a source cluster to a target cluster. Its *copies* are the records that it has
//! written. Its *limit* is the target offset up to which a group can advance without skipping an unread copy.
//!
//! ```text
//!   target:  w w n n W n W N N      lowercase: the group has read this record at its source
//!                    ^     ^
//!                    │     └ the limit of route north
//!                    └ the limit of route west, and the offset of the group
//! ```
//!
//! Copies are only appended. So a limit stays safe while its source does not respond, and when another route joins.

use common::ids::RouteName;

/// How far the copies of one route let a group advance. All offsets are those of the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Limit {
    /// No unread copy is before this offset.
    pub offset: i64,
    /// Whether an unread copy is at `offset`. If not, `offset` is only a lower bound, and a greater committed offset is
    /// kept.
    pub is_unread: bool,
    /// The copies that the group has read are before this offset.
    pub read_until: i64,
}

impl Limit {
    /// Keeps the group before the record of an application at this offset, unless it has passed that record already.
    pub fn before_foreign(self, offset: i64) -> Self {
        if offset < self.offset { Self { offset, is_unread: false, ..self } } else { self }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CombinedLimit<'a> {
    pub offset: i64,
    /// The route whose limit keeps the group before records that it may have read.
    pub limiting_route: Option<&'a RouteName>,
}

/// Combines the limits of all routes into one offset. `current` is the group's committed offset at the target.
pub(super) fn combine<'a>(limits: &[(&'a RouteName, Limit)], current: Option<i64>) -> Option<CombinedLimit<'a>> {
    let (route, lowest) = *limits.iter().min_by_key(|(_, limit)| limit.offset)?;
    // The records after the last copy are from producers at the target, so the group must not skip them.
    let read_until = limits.iter().map(|(_, limit)| limit.read_until).max()?;
    let skips_unread = |current: &i64| limits.iter().any(|(_, limit)| limit.is_unread && limit.offset < *current);
    let safe_current = current.filter(|current| !skips_unread(current)).unwrap_or(0);
    let offset = lowest.offset.min(read_until).max(safe_current);
    Some(CombinedLimit { offset, limiting_route: (offset < read_until).then_some(route) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unread(offset: i64) -> Limit {
        Limit { offset, is_unread: true, read_until: offset }
    }

    fn read(read_until: i64, offset: i64) -> Limit {
        Limit { offset, is_unread: false, read_until }
    }

    #[test]
    fn a_group_gets_the_first_unread_copy_of_any_route() {
        let [west, north]: [RouteName; 2] = ["west", "north"].map(|name| name.parse().unwrap());
        for (case, west_limit, north_limit, current, offset, limiting_route) in [
            ("both have unread copies", unread(20), unread(190), None, 20, Some(&west)),
            ("the current offset skips some", unread(20), unread(190), Some(190), 20, Some(&west)),
            ("one source is read", read(100, 200), unread(190), Some(20), 190, None),
            ("both are read", read(100, 200), read(200, 200), Some(190), 200, None),
            ("a producer has written to the target", read(100, 230), read(200, 230), None, 200, None),
            ("and between the copies", read(100, 230).before_foreign(150), read(230, 230), None, 150, Some(&west)),
            ("a copy is in flight", read(100, 100), read(200, 200), Some(200), 200, None),
            ("a source has stopped responding", read(100, 200), read(300, 300), Some(200), 200, Some(&west)),
        ] {
            let mut limits = [(&west, west_limit), (&north, north_limit)];
            assert_eq!(combine(&limits, current), Some(CombinedLimit { offset, limiting_route }), "{case}");
            limits.reverse();
            assert_eq!(combine(&limits, current), Some(CombinedLimit { offset, limiting_route }), "{case}");
        }
    }
}
