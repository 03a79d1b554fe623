//! The HTTP client of all tests. It sends exactly the given headers, also those that a client library would correct.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// One request on a connection of its own.
#[must_use]
pub struct Request<'a> {
    method: &'a str,
    address: &'a str,
    path: &'a str,
    headers: &'a [(&'a str, &'a str)],
    body: &'a str,
    timeout: Duration,
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub body: String,
    header_lines: Vec<String>,
}

/// Sends a plain GET request. Returns `None` without a complete response.
pub fn get(address: &str, path: &str) -> Option<Response> {
    Request::new("GET", address, path).send()
}

impl<'a> Request<'a> {
    pub fn new(method: &'a str, address: &'a str, path: &'a str) -> Self {
        Self { method, address, path, headers: &[], body: "", timeout: DEFAULT_TIMEOUT }
    }

    /// Sets the names and values of the headers. `Host` is the address unless it is among them.
    pub fn headers(self, headers: &'a [(&'a str, &'a str)]) -> Self {
        Self { headers, ..self }
    }

    pub fn body(self, body: &'a str) -> Self {
        Self { body, ..self }
    }

    /// Sets the timeout for connecting, and for each read.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Returns `None` without a complete response.
    pub fn send(self) -> Option<Response> {
        let Self { method, address, path, headers, body, timeout } = self;
        let mut text = format!("{method} {path} HTTP/1.1\r\n");
        if headers.iter().all(|(name, _)| *name != "Host") {
            text += &format!("Host: {address}\r\n");
        }
        for (name, value) in headers {
            text += &format!("{name}: {value}\r\n");
        }
        text += &format!("Content-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len());

        let mut candidates = address.to_socket_addrs().ok()?;
        let mut stream = candidates.find_map(|candidate| TcpStream::connect_timeout(&candidate, timeout).ok())?;
        stream.set_read_timeout(Some(timeout)).ok()?;
        stream.write_all(text.as_bytes()).ok()?;
        Response::read(&mut BufReader::new(stream))
    }
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.header_lines.iter().filter_map(|line| line.split_once(':'));
        headers.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    fn read(reader: &mut impl BufRead) -> Option<Self> {
        let status = read_line(reader)?.split(' ').nth(1)?.parse().ok()?;
        let mut response = Self { status, body: String::new(), header_lines: Vec::new() };
        loop {
            let line = read_line(reader)?;
            if line.is_empty() {
                break;
            }
            response.header_lines.push(line);
        }
        let mut body = Vec::new();
        if let Some(length) = response.header("Content-Length") {
            body = read_bytes(reader, length.parse().ok()?)?;
        } else if response.header("Transfer-Encoding") == Some("chunked") {
            body = read_chunks(reader)?;
        } else if status != 204 {
            reader.read_to_end(&mut body).ok()?;
        }
        response.body = String::from_utf8(body).ok()?;
        Some(response)
    }
}

fn read_chunks(reader: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let length = usize::from_str_radix(&read_line(reader)?, 16).ok()?;
        if length == 0 {
            return Some(body);
        }
        body.extend(read_bytes(reader, length)?);
        read_line(reader)?;
    }
}

fn read_bytes(reader: &mut impl BufRead, length: usize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; length];
    reader.read_exact(&mut bytes).ok()?;
    Some(bytes)
}

fn read_line(reader: &mut impl BufRead) -> Option<String> {
    let mut line = String::new();
    reader.read_line(&mut line).ok()?;
    line.strip_suffix("\r\n").map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body_of(headers_and_body: &str) -> Option<String> {
        let text = format!("HTTP/1.1 200 OK\r\n{headers_and_body}");
        Response::read(&mut text.as_bytes()).map(|response| response.body)
    }

    #[test]
    fn a_body_ends_with_its_length_its_last_chunk_or_the_connection() {
        assert_eq!(body_of("content-length:3\r\n\r\nabcdef").unwrap(), "abc");
        assert_eq!(body_of("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n2\r\nbc\r\n0\r\n\r\n").unwrap(), "abc");
        assert_eq!(body_of("\r\nabc").unwrap(), "abc");
    }

    #[test]
    fn a_truncated_response_is_none() {
        for text in ["Content-Le", "Content-Length: 3\r\n\r\nab", "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n"] {
            assert_eq!(body_of(text), None, "{text:?}");
        }
    }
}
