//! Handles the signals that stop a process.

use std::future::Future;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::output::failure::Failure;

/// Receives SIGINT and SIGTERM.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Starts to receive the signals. From now on they no longer end the process by themselves.
    pub fn listen() -> Result<Self, Failure> {
        Ok(Self { interrupt: listen(SignalKind::interrupt())?, terminate: listen(SignalKind::terminate())? })
    }

    /// Waits for the next signal and returns its name. Cancel-safe.
    pub async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
        }
    }
}

/// Runs `work` until it completes. If a signal arrives first, returns its name as an error.
pub async fn unless_signal<T>(work: impl Future<Output = T>, signals: &mut Signals) -> Result<T, &'static str> {
    tokio::select! {
        done = work => Ok(done),
        name = signals.next() => Err(name),
    }
}

/// From now on SIGHUP no longer ends the process. Operators send it to reload a service or to rotate its logs.
pub fn ignore_hangup() -> Result<(), Failure> {
    let mut hangup = listen(SignalKind::hangup())?;
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            tracing::info!("ignoring SIGHUP; a changed configuration takes effect after a restart");
        }
    });
    Ok(())
}

fn listen(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| Failure::failed(format!("cannot listen for signals: {error}")))
}
