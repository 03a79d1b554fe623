//! One HTTP request with exactly the given headers, also those that a client library would correct.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const ANSWER_DEADLINE: Duration = Duration::from_secs(60);

/// The status and the body of the answer, which must state its length; `None` without an answer. `Host` is the address unless it is given.
pub fn request(address: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(ANSWER_DEADLINE)).ok()?;
    let host = headers.iter().all(|(name, _)| *name != "Host").then_some(("Host", address));
    let headers: String = headers.iter().chain(&host).map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let request = format!(
        "{method} {path} HTTP/1.1\r\n{headers}Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).ok()?;

    let mut answer = BufReader::new(stream);
    let head: Vec<String> = answer.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let status = head.first()?.split(' ').nth(1)?.parse().ok()?;
    let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length:")?.trim().parse().ok());
    let length = length.or((status == 204).then_some(0))?;
    let mut body = vec![0; length];
    answer.read_exact(&mut body).ok()?;
    Some((status, String::from_utf8(body).ok()?))
}
