//! Controllers and workers of different releases in one fleet, while it is being upgraded.

use proto::v1;

use crate::state::stored::OLDEST;

/// The version of this controller.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The note on a command that is the first one to need a data format.
pub fn note_on_format(stored: u8, needed: u8) -> Option<String> {
    (needed > stored).then(|| {
        format!(
            "this command has moved the data directories from format {stored} to format {needed}, which earlier releases cannot \
             open; to return to a release with format {OLDEST}, restore the file format-7.backup of a data directory, which lacks \
             all changes since the fleet left that format"
        )
    })
}

/// The controllers that support fewer data formats than the others.
pub fn behind(controllers: &[v1::Controller]) -> impl Iterator<Item = &v1::Controller> {
    let newest = controllers.iter().map(|controller| controller.format).max().unwrap_or_default();
    controllers.iter().filter(move |controller| controller.format > 0 && controller.format < newest)
}

/// Whether a version such as `0.1.0` is older than this controller's.
pub fn is_older(version: &str) -> bool {
    let parts = |version: &str| version.split('.').map(str::parse).collect::<Result<Vec<u64>, _>>().ok();
    parts(version).zip(parts(VERSION)).is_some_and(|(version, own)| version < own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_of_an_older_release_are_found() {
        let controller = |id, format| v1::Controller { id, format, ..v1::Controller::default() };
        let all = [controller(1, 8), controller(2, 7), controller(3, 0)];
        assert_eq!(behind(&all).map(|controller| controller.id).collect::<Vec<_>>(), [2], "3 is unreachable");
        assert_eq!(behind(&all[1..]).count(), 0);
        assert!(is_older("0.1.0") && !is_older(VERSION) && !is_older("99.0.0") && !is_older(""));
    }
}
