//! Accepts HTTP connections, with limits on their number, their silence and the size of their headers.

use std::collections::VecDeque;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

/// With more connections, the oldest one is closed. They must not use up the file descriptors of the process.
const CONNECTIONS_MAX: usize = 64;
/// How long a client may take for its next request, and how large that may be.
const SILENCE_MAX: Duration = Duration::from_secs(10);
const REQUEST_BYTES_MAX: usize = 16 << 10;
/// The pause after an error of the listener, such as too many open files.
const PAUSE: Duration = Duration::from_millis(100);

/// Starts a task for each connection with `serve`. Dropping the future ends them all.
pub async fn accept_all<T>(
    listener: TcpListener,
    serve: impl Fn(&http1::Builder, TokioIo<TcpStream>) -> JoinHandle<T>,
) {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(SILENCE_MAX).max_buf_size(REQUEST_BYTES_MAX);
    let (mut open, refusals) = (VecDeque::<AbortOnDropHandle<T>>::new(), tls::Refusals::default());
    loop {
        let accepted = listener.accept().await.inspect_err(|error| refusals.add("HTTP connections", None, error));
        let Ok((stream, _)) = accepted else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        open.retain(|connection| !connection.is_finished());
        if open.len() >= CONNECTIONS_MAX {
            open.pop_front();
        }
        open.push_back(AbortOnDropHandle::new(serve(&http, TokioIo::new(stream))));
    }
}
