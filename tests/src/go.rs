//! The programs in `tests/go`: Kafka clients and brokers that share no code with Apache Kafka or librdkafka.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::jars;

/// Builds the program in this folder of `tests/go` into the cache, and returns its path.
///
/// # Panics
/// If Go is missing or fails; the message contains its output.
pub fn program(name: &str) -> PathBuf {
    let path = jars::cache().join("go").join(name);
    let mut build = Command::new("go");
    build.args(["build", "-buildvcs=false", "-o"]).arg(&path).arg(format!("./{name}"));
    build.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("go")).stdin(Stdio::null());
    let output = build.output().expect("run go (is Go installed?)");
    assert!(output.status.success(), "go build failed:\n{}", String::from_utf8_lossy(&output.stderr));
    path
}
