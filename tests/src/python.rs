//! The scripts in `tests/python`, with the packages that they need.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::process::Command;

use crate::{child, jars};

/// A command that runs this script. Installs the requirements, such as `name==1.0`, into the cache the first time.
pub fn script(name: &str, requirements: &[&str]) -> Command {
    let mut hasher = DefaultHasher::new();
    requirements.hash(&mut hasher);
    let directory = jars::cache().join(format!("python-{:016x}", hasher.finish()));
    jars::make_once(&directory, |partial| {
        child::run(Command::new("python3").args(["-m", "venv"]).arg(partial));
        child::run(Command::new(partial.join("bin/pip")).arg("install").args(requirements));
    });
    let mut python = Command::new(directory.join("bin/python"));
    // -B leaves no bytecode in the tree.
    python.arg("-B").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("python").join(name));
    python
}
