//! Prepares the user's second terminal: a file that sets its variables, and a folder with the programs for its PATH.

use std::ffi::OsStr;
use std::fs::{File, Permissions, TryLockError};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::{env, fs};

use replisome_tests::{kafka_tools, process};

use crate::Result;
use crate::sites::Sites;

pub const ENV_FILE: &str = "data/playground.env";
/// The variable that names the directory with the control socket and the configuration files.
pub const DIRECTORY_VARIABLE: &str = "PLAYGROUND";

/// Kafka's own tools, each with its Java class.
const KAFKA_TOOLS: [(&str, &str); 4] = [
    ("kafka-console-consumer", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
    ("kafka-console-producer", "org.apache.kafka.tools.ConsoleProducer"),
    ("kafka-consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
    ("kafka-topics", "org.apache.kafka.tools.TopicCommand"),
];

/// The lock on [`ENV_FILE`], which keeps a second playground from overwriting it. Dropping it deletes the file.
pub struct EnvFile {
    _lock: File,
}

impl EnvFile {
    pub fn lock() -> Result<Self> {
        let opened = fs::create_dir_all("data").and_then(|()| File::options().create(true).append(true).open(ENV_FILE));
        let file = opened.map_err(|error| format!("cannot create {ENV_FILE}: {error}"))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err("a playground already runs in this directory; stop it with Ctrl-C in its terminal".into());
            }
            Err(TryLockError::Error(error)) => return Err(format!("cannot lock {ENV_FILE}: {error}").into()),
        }
        fs::write(ENV_FILE, "echo 'the playground is not ready yet; try again when it is' >&2\nfalse\n")?;
        Ok(Self { _lock: file })
    }
}

impl Drop for EnvFile {
    fn drop(&mut self) {
        // The next playground overwrites a file that remains.
        let _ = fs::remove_file(ENV_FILE);
    }
}

/// Puts the programs and the configuration files into `directory`, and writes [`ENV_FILE`].
pub fn prepare(directory: &Path, sites: &Sites) -> Result<()> {
    let programs = directory.join("bin");
    fs::create_dir(&programs)?;
    symlink(process::binary(), programs.join("replisome"))?;
    symlink(env::current_exe()?, programs.join("playground"))?;
    for (name, class) in KAFKA_TOOLS {
        let arguments = Vec::from_iter(kafka_tools::command(class).get_args().map(quoted)).join(" ");
        let script = programs.join(name);
        fs::write(&script, format!("#!/bin/sh\nexec java {arguments} \"$@\"\n"))?;
        fs::set_permissions(&script, Permissions::from_mode(0o755))?;
    }
    for node in sites.fleet.controllers.iter().chain(&sites.fleet.workers) {
        symlink(node.config(), directory.join(format!("{}.toml", node.name())))?;
    }
    let lines = [
        format!("export {DIRECTORY_VARIABLE}={}", quoted(directory.as_os_str())),
        format!("export PATH=\"${DIRECTORY_VARIABLE}/bin:$PATH\""),
        format!("export WEST={}", sites.west.bootstrap()),
        format!("export EAST={}", sites.east.bootstrap()),
        format!("export REPLISOME_CONTROLLERS={}", sites.fleet.addresses().join(",")),
        "unset REPLISOME_TLS REPLISOME_TOKEN".to_owned(),
    ];
    Ok(fs::write(ENV_FILE, lines.join("\n") + "\n")?)
}

fn quoted(word: &OsStr) -> String {
    format!("'{}'", word.to_string_lossy().replace('\'', r"'\''"))
}
