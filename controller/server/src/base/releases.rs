//! Controllers and workers of different releases in one fleet, while it is being upgraded.

use common::version;
use proto::v1;

/// The note on a command that is the first one to need a data format.
pub fn note_on_format(stored: u8, needed: u8) -> Option<String> {
    (needed > stored).then(|| {
        format!(
            "this command has moved the data directories from format {stored} to format {needed}, which earlier releases cannot \
             open; to return to a release with format {stored}, restore the file format-{stored}.backup of a data directory, \
             which lacks this change and all later ones"
        )
    })
}

/// The controllers that have an older version than another one, or support fewer data formats. Two releases have the
/// version 0.2.0, and differ in their formats.
pub fn behind(controllers: &[v1::Controller]) -> impl Iterator<Item = &v1::Controller> {
    let reachable = controllers.iter().filter(|controller| controller.format > 0);
    reachable.filter(|one| {
        controllers.iter().any(|other| one.format < other.format || version::is_older(&one.version, &other.version))
    })
}

/// Whether a version such as `0.1.0` is older than this controller's.
pub fn is_older(version: &str) -> bool {
    version::is_older(version, version::RELEASE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_note_names_the_backup_of_the_format_that_the_fleet_leaves() {
        assert!(note_on_format(10, 11).unwrap().contains("format-10.backup"));
        assert_eq!(note_on_format(11, 11), None);
    }

    #[test]
    fn members_of_an_older_release_are_found() {
        let controller = |id, format| v1::Controller { id, format, ..v1::Controller::default() };
        let all = [controller(1, 8), controller(2, 7), controller(3, 0)];
        assert_eq!(behind(&all).map(|controller| controller.id).collect::<Vec<_>>(), [2], "3 is unreachable");
        assert_eq!(behind(&all[1..]).count(), 0);
        assert!(is_older("0.2.0") && !is_older(version::RELEASE) && !is_older("99.0.0") && !is_older(""));
    }

    #[test]
    fn a_controller_with_the_same_format_is_behind_by_its_version_and_not_by_its_commit() {
        let controller =
            |id, version: &str| v1::Controller { id, version: version.into(), format: 11, ..v1::Controller::default() };
        let all = [controller(1, "0.3.0+1111111"), controller(2, "0.2.0"), controller(3, "0.3.0+2222222")];
        assert_eq!(behind(&all).map(|controller| controller.id).collect::<Vec<_>>(), [2]);
    }
}
