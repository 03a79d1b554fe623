//! `replisome controller run`.

use std::path::PathBuf;
use std::sync::Arc;

use controller::node::{self, ActiveClusters, ControllerConfig};
use kafka_net::clients::KafkaClients;
use tls::TlsMode;
use tokio_util::sync::CancellationToken;

use crate::config_file::ControllerFile;
use crate::daemon::{self, ProcessArgs, http, systemd};
use crate::output::failure::Failure;

/// The flags of `controller run`.
#[derive(clap::Args, Clone, Debug)]
#[command(after_help = "The smallest file, for a fleet with one controller:\n  node-id = 1\n  \
data-dir = \"/var/lib/replisome\"\n  listen = \"127.0.0.1:7401\"\n  \
initial-members = { \"1\" = \"127.0.0.1:7401\" }\n\n\
Environment variables override the keys of the file: REPLISOME_NODE_ID for node-id, \
REPLISOME_TIMING_LEASE for timing.lease. On SIGTERM or Ctrl-C the controller gives up the leadership and stops; a \
second signal stops it at once.\n\nExit codes:\n  0  stopped by a signal\n  \
1  failed: a port, the disk or the data directory\n  \
2  wrong command line or file")]
pub struct RunArgs {
    /// Configuration file, such as controller.toml; optional if environment variables set all required keys
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    process: ProcessArgs,
}

/// Runs a controller until a signal.
pub fn run(args: &RunArgs) -> Result<(), Failure> {
    let file = ControllerFile::load(args.config.as_deref(), args.process.insecure)?;
    daemon::create_private_files();
    daemon::run(&args.process, &file.notes.clone(), async |stop| serve(file, stop).await)
}

async fn serve(file: ControllerFile, stop: CancellationToken) -> Result<(), Failure> {
    if let TlsMode::Guarded { credentials, .. } = &file.tls_mode {
        tokio::spawn(credentials.clone().keep_current());
    }
    let config = ControllerConfig {
        raft: file.raft_settings(),
        listen: file.listen.to_string(),
        leader: file.leader_config(),
        tls_mode: file.tls_mode,
    };
    let active = file.http_listen.map(|_| ActiveClusters::default());
    let (readiness, _until_the_end) = http::open(file.http_listen, active.clone()).await?;
    // The readiness first changes when the port and the data directory are open.
    systemd::started_on_change(&readiness);
    node::run(config, Arc::new(KafkaClients), &readiness, active, stop).await.map_err(Failure::failed)
}
