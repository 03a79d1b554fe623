//! The home of a consumer group is the cluster where its consumers run. A route's row has only the groups whose home is
//! not its source.

/// Of one route. With usual names, that is about half a megabyte in each snapshot.
pub const GROUPS_AT_TARGET_MAX: usize = 10_000;

/// Why the home of a group is the target of a route.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HomeCause {
    /// An operator has moved it there.
    Moved,
    /// It had members there when a switch made that cluster the target.
    Stayed,
}
