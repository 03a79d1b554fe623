//! Everything that results depend on: the binaries, the machine and the options. Results of two setups are never mixed.
//! The harnesses, this program and `replisome-scale`, are no part of it: `make bench` builds them again each time.

use std::path::Path;
use std::{fmt, fs, thread};

use replisome_tests::fleet::run_cli;
use replisome_tests::process;
use serde::Serialize;
use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Setup {
    /// The output of `replisome --version`.
    version: String,
    binary_sha256: String,
    previous_sha256: Option<String>,
    machine: String,
    /// Tells two machines of one model apart.
    host_sha256: String,
    pub relay_openssl: &'static str,
    options: Value,
}

impl Setup {
    pub fn read(options: Value) -> Self {
        let host = read_or_empty("/etc/machine-id") + &read_or_empty("/proc/sys/kernel/hostname");
        Self {
            version: run_cli(&["--version"], &[]).stdout.trim().to_owned(),
            binary_sha256: file_sha256(&process::binary()),
            previous_sha256: process::previous_binary().as_deref().map(file_sha256),
            machine: machine(),
            host_sha256: sha256(host.as_bytes()),
            relay_openssl: openssl::version::version(),
            options,
        }
    }

    /// A name that is different for each setup.
    pub fn id(&self) -> String {
        let json = serde_json::to_vec(self).expect("a setup is plain");
        sha256(&json)[..16].to_owned()
    }

    #[cfg(test)]
    pub fn example() -> Self {
        Self {
            version: "replisome 1.2.3".to_owned(),
            binary_sha256: sha256(b"binary"),
            previous_sha256: None,
            machine: "2 cores of a model, Linux 7.0".to_owned(),
            host_sha256: sha256(b"host"),
            relay_openssl: "OpenSSL 3.6",
            options: serde_json::json!({ "runs": 3 }),
        }
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` (SHA-256 `{:.12}…`) on {}", self.version, self.binary_sha256, self.machine)
    }
}

fn machine() -> String {
    let processors = read_or_empty("/proc/cpuinfo");
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or("an unknown processor", |(_, name)| name);
    let cores = thread::available_parallelism().map_or(0, usize::from);
    format!("{cores} cores of {model}, Linux {}", read_or_empty("/proc/sys/kernel/osrelease").trim())
}

fn read_or_empty(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

fn file_sha256(path: &Path) -> String {
    sha256(&fs::read(path).unwrap_or_else(|error| panic!("read {}: {error}", path.display())))
}

fn sha256(bytes: &[u8]) -> String {
    openssl::sha::sha256(bytes).map(|byte| format!("{byte:02x}")).concat()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use replisome_tests::scratch::Scratch;

    use super::*;

    #[test]
    fn another_binary_machine_or_option_gives_another_id() {
        let others = [
            Setup { binary_sha256: sha256(b"other"), ..Setup::example() },
            Setup { previous_sha256: Some(sha256(b"other")), ..Setup::example() },
            Setup { machine: "4 cores of a model, Linux 7.0".to_owned(), ..Setup::example() },
            Setup { host_sha256: sha256(b"other"), ..Setup::example() },
            Setup { options: serde_json::json!({ "runs": 1 }), ..Setup::example() },
        ];
        let ids = BTreeSet::from_iter(others.iter().map(Setup::id));
        assert_eq!(ids.len(), others.len());
        assert!(!ids.contains(&Setup::example().id()));
    }

    #[test]
    fn a_binary_is_known_by_its_content_and_not_by_its_path() {
        let folder = Scratch::new("binaries");
        let first = file_sha256(&folder.write("a", "one"));
        assert_eq!(file_sha256(&folder.write("b", "one")), first);
        assert_ne!(file_sha256(&folder.write("a", "two")), first);
    }
}
