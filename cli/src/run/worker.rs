//! `replisome worker run`: runs one worker.
//!
//! ```text
//! config_file -> port for metrics -> worker::run -- signal --> complete in-flight records, store offsets, end
//! ```
//!
//! This command only loads the configuration. The `worker` crate does the work.

use std::path::PathBuf;
use std::sync::Arc;

use tls::Secure;
use tokio_util::sync::CancellationToken;
use worker::RunError;
use worker::dial::Controllers;

use crate::client::host;
use crate::config_file::WorkerFile;
use crate::daemon::{self, ProcessArgs, http, systemd};
use crate::output::failure::Failure;

/// The flags of `worker run`.
#[derive(clap::Args, Clone, Debug)]
#[command(after_help = "\
The smallest file:\n  id = \"w1\"\n  controllers = [\"127.0.0.1:7401\"]\n\n\
Environment variables override the keys of the file: REPLISOME_ID for id, REPLISOME_HTTP_LISTEN for http-listen. On \
SIGTERM or Ctrl-C the worker finishes the in-flight records, commits the offsets and releases its partitions; a second \
signal stops it at once.\n\nExit codes:\n  0  stopped by a signal\n  1  failed\n  2  wrong command line or file\n  \
4  another process uses this worker's id")]
pub struct RunArgs {
    /// Configuration file, such as worker.toml; optional if environment variables set all required keys
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The worker's zone, as brokers name it in broker.rack; overrides the key rack
    #[arg(long, value_name = "RACK")]
    rack: Option<String>,
    #[command(flatten)]
    process: ProcessArgs,
}

/// Runs a worker until a signal.
pub fn run(args: &RunArgs) -> Result<(), Failure> {
    let mut file = WorkerFile::load(args.config.as_deref(), args.process.insecure)?;
    if let Some(text) = &args.rack {
        file.rack =
            WorkerFile::parse_rack(text).map_err(|remedy| Failure::usage(format!("--rack {text:?}: {remedy}")))?;
    }
    daemon::run(&args.process, &file.notes.clone(), async |stop| serve(file, stop).await)
}

async fn serve(file: WorkerFile, stop: CancellationToken) -> Result<(), Failure> {
    let (readiness, _until_the_end) = http::open(file.http_listen, None).await?;
    systemd::started(&readiness);
    let config = file.worker_config(format!("{}, process {}", host(), std::process::id()));
    let dial = match file.credentials {
        Some(credentials) => {
            tokio::spawn(credentials.clone().keep_current());
            Controllers::over(Arc::new(Secure::new(credentials, false)), file.controllers)
        }
        None => Controllers::new(file.controllers),
    };
    worker_net::run(config, Box::new(dial), &readiness, stop).await.map_err(|error| match error {
        RunError::InUse(text) => Failure::conflict(text),
        error => Failure::failed(error),
    })
}
