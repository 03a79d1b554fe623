//! `replisome console`: web pages about a fleet, served by the CLI with the caller's own certificate or token.
//!
//! ```text
//! browser ─> server ─> guard: secret, Host, Origin ─> site ─┬─ GET:  reads ── gRPC ─> controllers
//!                                                           │          └─> pages: replies in, HTML out
//!                                                           └─ POST: action ─ gRPC ─> leader
//! ```
//!
//! The pages show the replies that the other commands print. The console decides nothing: the fleet checks roles and records changes.

mod guard;
mod pages;
mod reads;
mod request;
mod server;
mod site;

use std::rc::Rc;

use serde::Serialize;
use tokio::net::TcpListener;
use tokio::task::LocalSet;

use crate::client::{Fleet, FleetArgs, host};
use crate::daemon::signals::Signals;
use crate::input::values::host_and_port;
use crate::output;
use crate::output::failure::Failure;
use crate::output::print;
use guard::Guard;
use reads::Reads;
use site::Site;

/// The environment variable with a secret that stays the same at each start. It has no flag, because other users can see command lines.
const SECRET_VARIABLE: &str = "REPLISOME_CONSOLE_SECRET";

/// Show the fleet in a browser: problems, lag, throughput, and a map of the partitions
#[derive(clap::Args)]
#[command(
    after_help = "Prints a URL and runs until Ctrl-C. The URL contains a secret: whoever has it acts with your certificate or \
    token. The secret is new at each start, unless REPLISOME_CONSOLE_SECRET sets it."
)]
pub struct ConsoleCommand {
    /// Address to listen on. Other than a loopback address, it needs --read-only. Port 0 is any free port
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:0", value_parser = host_and_port)]
    listen: String,
    /// Offer no changes, whatever your role allows
    #[arg(long)]
    read_only: bool,
    /// Another host name under which browsers reach the console, such as that of a proxy
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = guard::host_name)]
    allow_host: Vec<String>,
    #[command(flatten)]
    fleet: FleetArgs,
}

/// The address in JSON output.
#[derive(Serialize)]
struct Served {
    url: String,
}

impl ConsoleCommand {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.fleet.run(async |fleet| LocalSet::new().run_until(self.serve(fleet)).await)
    }

    async fn serve(&self, fleet: Fleet) -> Result<(), Failure> {
        let (secret, mut signals) = (secret()?, Signals::listen()?);
        let listener = self.bind().await?;
        let address = listener.local_addr().map_err(|error| self.cannot_listen(&error))?;
        let (format, mut reads) = (fleet.format, Reads::new(fleet));
        // A wrong address or certificate is reported here, and not only in the browser.
        let status = reads.status().await?;
        reads.fleet.client.learn(&status.controllers);

        let given = self.listen.rsplit_once(':').map_or("", |(name, _)| name);
        let name = if address.ip().is_unspecified() { host() } else { given.to_owned() };
        let url = format!("http://{name}:{}/{secret}/", address.port());
        let guard = Guard::new(&secret, self.allow_host.iter().cloned().chain([name]));
        print::object(format, &Served { url: url.clone() }, || url)?;
        output::note("open this URL in a browser; Ctrl-C ends the console");
        tokio::select! {
            () = server::run(listener, guard, Rc::new(Site::new(reads, self.read_only))) => {}
            _ = signals.next() => {}
        }
        Ok(())
    }

    async fn bind(&self) -> Result<TcpListener, Failure> {
        let addresses: Vec<_> =
            tokio::net::lookup_host(&self.listen).await.map_err(|error| self.cannot_listen(&error))?.collect();
        if !self.read_only && addresses.iter().any(|address| !address.ip().is_loopback()) {
            return Err(Failure::usage(format!(
                "--listen {}: other machines would make changes in your name; add --read-only, or listen on 127.0.0.1",
                self.listen
            )));
        }
        TcpListener::bind(&addresses[..]).await.map_err(|error| self.cannot_listen(&error))
    }

    fn cannot_listen(&self, error: &std::io::Error) -> Failure {
        Failure::failed(format!(
            "--listen {}: cannot listen on this address: {error}; choose a free address and port",
            self.listen
        ))
    }
}

fn secret() -> Result<String, Failure> {
    match std::env::var_os(SECRET_VARIABLE).filter(|secret| !secret.is_empty()) {
        None => Ok(tls::token::secret::<16>()),
        Some(secret) => secret.into_string().ok().filter(|secret| guard::is_secret(secret)).ok_or_else(|| {
            Failure::usage(format!(
                "{SECRET_VARIABLE}: give 20 to 200 letters, digits, - or _, such as the output of openssl rand -hex 16"
            ))
        }),
    }
}
