//! Keeps each finished case in `OUTPUT/cases/SETUP/CASE.json`, so that a run continues after an interruption.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::report::Report;
use crate::setup::Setup;

/// The finished cases of one setup.
pub struct Store {
    folder: PathBuf,
}

impl Store {
    pub fn new(output: &Path, setup: &Setup) -> Self {
        Self { folder: output.join("cases").join(setup.id()) }
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn save(&self, case: &str, results: &Report) {
        let json = serde_json::to_string_pretty(results).expect("a report is plain");
        write_atomically(&self.path(case), &json);
    }

    /// Returns the results of the finished cases in the given order, and the names of the others.
    pub fn load<'a>(&self, cases: &[&'a str]) -> (Report, Vec<&'a str>) {
        let mut report = Report::default();
        let mut missing = Vec::new();
        for case in cases {
            match self.load_case(case) {
                Some(results) => report.append(results),
                None => missing.push(*case),
            }
        }
        (report, missing)
    }

    fn load_case(&self, case: &str) -> Option<Report> {
        let path = self.path(case);
        let json = fs::read(&path).ok()?;
        serde_json::from_slice(&json).inspect_err(|error| eprintln!("ignoring {}: {error}", path.display())).ok()
    }

    fn path(&self, case: &str) -> PathBuf {
        self.folder.join(format!("{case}.json"))
    }
}

/// After a crash, the file has its old content or the new one. Creates its folder.
pub fn write_atomically(path: &Path, text: &str) {
    let write = || -> io::Result<()> {
        fs::create_dir_all(path.parent().expect("a file is in a folder"))?;
        let temporary = path.with_extension("tmp");
        let mut file = File::create(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    write().unwrap_or_else(|error| panic!("write {}: {error}", path.display()));
}

#[cfg(test)]
mod tests {
    use replisome_tests::scratch::Scratch;

    use super::*;
    use crate::example;

    #[test]
    fn a_later_run_gets_the_results_of_each_kind_of_case_back() {
        let output = Scratch::new("output");
        let cases = crate::case_names();
        for case in &cases {
            Store::new(output.path(), &Setup::example()).save(case, &example::results(case));
        }
        let (report, missing) = Store::new(output.path(), &Setup::example()).load(&cases);
        assert!(missing.is_empty(), "{missing:?}");
        assert_eq!(format!("{report:?}"), format!("{:?}", example::report()));
    }

    #[test]
    fn results_of_another_setup_are_neither_used_nor_lost() {
        let output = Scratch::new("output");
        let mut other = Setup::example();
        other.relay_openssl = "OpenSSL 3.0";
        let first = Store::new(output.path(), &Setup::example());
        let second = Store::new(output.path(), &other);
        first.save("lz4", &example::results("lz4"));
        second.save("idle", &example::results("idle"));
        assert_eq!(first.load(&["lz4", "idle"]).1, ["idle"]);
        assert_eq!(second.load(&["lz4", "idle"]).1, ["lz4"]);
    }

    #[test]
    fn a_case_with_a_damaged_file_is_measured_again() {
        let output = Scratch::new("output");
        let store = Store::new(output.path(), &Setup::example());
        write_atomically(&store.path("lz4"), "{\"copies\": [");
        assert_eq!(store.load(&["lz4"]).1, ["lz4"]);
        store.save("lz4", &example::results("lz4"));
        assert!(store.load(&["lz4"]).1.is_empty());
    }
}
