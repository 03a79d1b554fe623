//! A real Apicurio Registry, which keeps its schemas in memory. Installs itself into the cache.

use std::ops::Deref;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::Client;
use crate::child::{self, Child};
use crate::scratch::Scratch;
use crate::{jars, ports, wait};

/// Maven has a runnable archive of this version.
const VERSION: &str = "2.3.1.Final";
/// A start takes five seconds on idle cores.
const START_DEADLINE: Duration = Duration::from_secs(180);

/// A registry without IMPORT mode, contexts and soft deletes. Killed when dropped.
#[derive(Debug)]
pub struct Apicurio {
    client: Client,
    process: Child,
    _files: Scratch,
}

impl Apicurio {
    /// Starts an empty registry, and waits until it responds.
    #[track_caller]
    pub fn start() -> Self {
        let files = Scratch::new("apicurio");
        let port = ports::free();
        let mut java = Command::new("java");
        java.args(["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dquarkus.http.host=127.0.0.1"]);
        java.arg(format!("-Dquarkus.http.port={port}")).arg("-jar").arg(install());
        java.current_dir(files.path()).stdin(Stdio::null());
        java.stdout(files.log("stdout.log")).stderr(files.log("stderr.log"));
        let mut process = child::spawn(java).expect("run java (is a JDK installed?)");
        let client = Client::at(&format!("http://127.0.0.1:{port}/apis/ccompat/v6"));
        wait::until_true("Apicurio responds", START_DEADLINE, || {
            assert_eq!(process.try_wait(), None, "Apicurio has ended");
            client.is_ready()
        });
        Self { client, process, _files: files }
    }

    /// Kills the registry. Its schemas are lost.
    pub fn kill(&mut self) {
        self.process.kill();
    }
}

impl Deref for Apicurio {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

/// Returns the path of the main jar.
fn install() -> PathBuf {
    let name = format!("apicurio-registry-app-{VERSION}");
    let directory = jars::cache().join(&name);
    jars::make_once(&directory, |partial| {
        eprintln!("fetching Apicurio into {}", directory.display());
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:copy"]);
        maven.arg(format!("-Dartifact=io.apicurio:apicurio-registry-app:{VERSION}:tar.gz:all"));
        maven.arg(format!("-DoutputDirectory={}", partial.display()));
        child::run(&mut maven);
        let archive = partial.join(format!("{name}-all.tar.gz"));
        child::run(Command::new("tar").arg("-xzf").arg(&archive).arg("-C").arg(partial));
        std::fs::remove_file(archive).expect("remove the archive");
    });
    directory.join(format!("{name}-runner.jar"))
}
