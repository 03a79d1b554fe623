//! Tests how `make release-check` continues after an interruption, with `tools/sections.sh` in a repository of its own.

use std::process::Command;

use replisome_tests::scratch::Scratch;

const SECTIONS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/sections.sh");
/// Each section prints its name. The title of the second is a part of that of the first.
const SCRIPT: &str = r#"
    source "$0"
    second() { echo ran second; eval "$1"; }
    resume_sections passed
    build_section build echo ran build
    section "chaos with records" echo ran first
    section chaos second "$1"
    section packages echo ran third
    print_times
"#;

struct Repository(Scratch);

struct Run {
    has_passed: bool,
    stdout: String,
}

#[test]
fn a_run_builds_again_and_continues_at_the_section_that_did_not_pass() {
    for interruption in ["false", "kill -KILL $$"] {
        let repository = Repository::new();
        let interrupted = repository.shell(SCRIPT, interruption);
        assert!(!interrupted.has_passed);
        assert_eq!(interrupted.sections(), ["build", "first", "second"]);

        let resumed = repository.shell(SCRIPT, "true");
        assert!(resumed.has_passed);
        assert_eq!(resumed.sections(), ["build", "second", "third"]);
        let titles = Vec::from_iter(resumed.stdout.lines().filter_map(|line| line.split(" s  ").nth(1)));
        assert_eq!(titles, ["build", "chaos with records", "chaos", "packages", "in total"]);
    }
}

#[test]
fn a_new_commit_starts_from_the_beginning() {
    let repository = Repository::new();
    assert!(repository.shell(SCRIPT, "true").has_passed);
    repository.commit();
    assert_eq!(repository.shell(SCRIPT, "true").sections(), ["build", "first", "second", "third"]);
}

#[test]
fn no_section_passes_with_uncommitted_changes() {
    let repository = Repository::new();
    assert!(!repository.shell(SCRIPT, "echo change >>file").has_passed);
    let refused = repository.shell(SCRIPT, "true");
    assert!(!refused.has_passed && refused.sections().is_empty());
    assert!(repository.shell("git checkout -q file", "").has_passed);
    assert_eq!(repository.shell(SCRIPT, "true").sections(), ["build", "second", "third"]);
}

impl Repository {
    fn new() -> Self {
        let repository = Self(Scratch::new("sections"));
        assert!(repository.shell("git init -q", "").has_passed);
        repository.commit();
        repository
    }

    fn commit(&self) {
        let script = "echo line >>file; git add file; git -c user.name=test -c user.email=test commit -qm test";
        assert!(self.shell(script, "").has_passed);
    }

    fn shell(&self, script: &str, argument: &str) -> Run {
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", script, SECTIONS, argument]).current_dir(self.0.path());
        // Git must see neither the user's configuration nor the variables that it sets for a hook.
        bash.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        let output = bash.output().expect("run bash");
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        Run { has_passed: output.status.success(), stdout: String::from_utf8_lossy(&output.stdout).into_owned() }
    }
}

impl Run {
    fn sections(&self) -> Vec<&str> {
        self.stdout.lines().filter_map(|line| line.strip_prefix("ran ")).collect()
    }
}
