//! Tells systemd the state of the process, with the protocol of sd_notify(3). Does nothing without `NOTIFY_SOCKET`.
//!
//! `READY=1` means that the process has started, and not that `/readyz` answers 200. A start that waited for a quorum
//! or for Kafka would time out during an outage, and would block an operator who starts three controllers one after the
//! other. `STATUS=` contains the response of `/readyz`, which `systemctl status` shows.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{self, SocketAddr};
use std::time::Duration;
use std::{env, io};

use common::printable;
use tokio::net::UnixDatagram;
use tokio::sync::watch;
use tokio::time::timeout;

use super::http::Readiness;

const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
/// How long the queue of the socket may be full. During a boot, many services write to it.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for the notice of a stop, which delays the stop.
const STOP_TIMEOUT: Duration = Duration::from_millis(100);
/// systemd ignores messages of more than 4,096 bytes, and a character has up to four.
const STATUS_CHARS_MAX: usize = 1000;

/// Reports that the process has started, and from now on each change of its readiness.
pub fn started(readiness: &Readiness) {
    let mut changes = readiness.subscribe();
    changes.mark_changed();
    tokio::spawn(report(changes));
}

/// Like [`started`], but waits for the first change of the readiness. For a process whose start can still fail.
pub fn started_on_change(readiness: &Readiness) {
    tokio::spawn(report(readiness.subscribe()));
}

/// Reports that the process has begun to stop.
pub async fn stopping() {
    notify("STOPPING=1\n", STOP_TIMEOUT).await;
}

async fn report(mut changes: watch::Receiver<Option<String>>) {
    let mut reported = None;
    while changes.changed().await.is_ok() {
        let missing = changes.borrow_and_update().clone();
        if reported.as_ref() != Some(&missing) {
            let ready = if reported.is_none() { "READY=1\n" } else { "" };
            notify(&format!("{ready}STATUS={}\n", status(missing.as_deref())), START_TIMEOUT).await;
            reported = Some(missing);
        }
    }
}

/// One line, because each line of a message is an instruction to systemd.
fn status(missing: Option<&str>) -> String {
    let Some(reason) = missing else { return "ready".to_owned() };
    format!("not ready: {}", printable::line(reason)).chars().take(STATUS_CHARS_MAX).collect()
}

async fn notify(message: &str, max_wait: Duration) {
    let Some(socket) = env::var_os(SOCKET_VARIABLE).filter(|socket| !socket.is_empty()) else { return };
    let sent = timeout(max_wait, send(&socket, message)).await;
    if let Err(error) = sent.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        tracing::warn!(%error, "cannot notify systemd at {SOCKET_VARIABLE}={}", socket.display());
    }
}

async fn send(name: &OsStr, message: &str) -> io::Result<()> {
    let address = match name.as_bytes() {
        #[cfg(target_os = "linux")]
        [b'@', name @ ..] => <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name)?,
        path => SocketAddr::from_pathname(OsStr::from_bytes(path))?,
    };
    let socket = net::UnixDatagram::unbound()?;
    socket.connect_addr(&address)?;
    socket.set_nonblocking(true)?;
    UnixDatagram::from_std(socket)?.send(message.as_bytes()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_one_short_line() {
        let status = status(Some(&format!("a\nMAINPID=1\n{}", "𝄞".repeat(5000))));
        assert!(status.starts_with("not ready: a") && !status.contains('\n') && status.len() < 4050, "{status}");
    }
}
