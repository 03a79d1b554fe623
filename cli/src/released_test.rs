//! Pins what scripts of the previous release use: commands, flags, metric names and configuration keys. A line may leave
//! these files only with an upgrade step in `docs/upgrading.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::config_file::{ControllerFile, WorkerFile};

/// The file with this name that the previous release has left.
fn released(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/commands/released/7066d6c").join(name)
}

fn lines(name: &str) -> Vec<String> {
    fs::read_to_string(released(name)).expect("a file of the release").lines().map(str::to_owned).collect()
}

/// Everything that may follow a command: subcommands and flags, with their aliases.
fn words(command: &clap::Command) -> BTreeSet<String> {
    let mut words = BTreeSet::new();
    for verb in command.get_subcommands() {
        words.extend([verb.get_name()].into_iter().chain(verb.get_all_aliases()).map(str::to_owned));
    }
    for flag in command.get_arguments() {
        words.extend(
            flag.get_long()
                .into_iter()
                .chain(flag.get_all_aliases().unwrap_or_default())
                .map(|long| format!("--{long}")),
        );
        words.extend(flag.get_short_and_visible_aliases().into_iter().flatten().map(|short| format!("-{short}")));
    }
    words
}

#[test]
fn no_command_and_no_flag_of_the_previous_release_disappears() {
    let mut root = crate::command();
    root.build();
    // One line for each command: its flags, subcommands and their aliases.
    for line in lines("flags.txt") {
        let (path, released) = line.split_once(": ").expect("a command and its words");
        let names = path.split(' ').filter(|name| *name != "replisome");
        let command = names.fold(&root, |command, name| {
            command.find_subcommand(name).unwrap_or_else(|| panic!("the command `{path}` disappeared"))
        });
        let words = words(command);
        let missing: Vec<_> = released.split(' ').filter(|word| !words.contains(*word)).collect();
        assert!(missing.is_empty(), "`{path}` no longer accepts {missing:?}");
    }
}

#[test]
fn no_metric_of_the_previous_release_disappears() {
    let families = crate::reference_test::metric_sections().into_iter().flat_map(|section| section.families);
    let names = BTreeSet::from_iter(families.map(|family| family.name.to_owned()));
    let missing: Vec<_> = lines("metrics.txt").into_iter().filter(|name| !names.contains(name)).collect();
    assert!(missing.is_empty(), "{missing:?} disappeared");
}

#[test]
fn configuration_files_of_the_previous_release_are_accepted() {
    // These files set every key except `tls`, which needs certificates. The tests of a fleet with TLS set that one.
    let controller = ControllerFile::load(Some(&released("controller.toml")), false);
    assert_eq!(controller.err().map(|failure| failure.to_string()), None);
    let worker = WorkerFile::load(Some(&released("worker.toml")), false);
    assert_eq!(worker.err().map(|failure| failure.to_string()), None);
}
