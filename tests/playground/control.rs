//! Passes a command such as `playground kill w1` to the running playground, over a Unix socket in its directory.
//!
//! The request is the list of arguments, and the response is the output or an error. Both are JSON.

use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::Duration;
use std::{env, iter};

use clap::Parser;

use crate::Result;
use crate::shell::{DIRECTORY_VARIABLE, ENV_FILE};
use crate::sites::Action;

const SOCKET: &str = "control.sock";
/// Commands run one at a time, so a suspended client must not block the others for long.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

type Response = std::result::Result<String, String>;

/// Sends a command, waits until it is done, and returns its output.
pub fn send(arguments: &[String]) -> Result<String> {
    let remedy = format!("start one with `make playground`, then run `. {ENV_FILE}` in this shell");
    let directory = env::var_os(DIRECTORY_VARIABLE).ok_or_else(|| format!("this shell has no playground; {remedy}"))?;
    let stream = UnixStream::connect(Path::new(&directory).join(SOCKET))
        .map_err(|error| format!("cannot reach the playground: {error}; {remedy}"))?;
    serde_json::to_writer(&stream, arguments)?;
    stream.shutdown(Shutdown::Write)?;
    let response: Response =
        serde_json::from_reader(&stream).map_err(|_| "the playground has not responded; see its terminal")?;
    Ok(response?)
}

pub fn listen(directory: &Path) -> Result<UnixListener> {
    let path = directory.join(SOCKET);
    UnixListener::bind(&path).map_err(|error| format!("cannot listen on {}: {error}", path.display()).into())
}

/// Applies commands until the socket fails.
pub fn serve(listener: &UnixListener, mut apply: impl FnMut(Action) -> Result<String>) -> Result<()> {
    loop {
        let (stream, _) = listener.accept()?;
        let response: Response = read_action(&stream).and_then(&mut apply).map_err(|error| error.to_string());
        // The user may have interrupted the client.
        let _ = serde_json::to_writer(&stream, &response);
    }
}

fn read_action(stream: &UnixStream) -> Result<Action> {
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    let arguments: Vec<String> = serde_json::from_reader(stream)?;
    Ok(Action::try_parse_from(iter::once("playground".to_owned()).chain(arguments))?)
}
