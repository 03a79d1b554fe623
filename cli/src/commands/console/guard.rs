//! Decides whether a request comes from a page of the console. Pure.
//!
//! - The secret is the first part of the path, so that no other server on the same host gets it, as it would get a cookie.
//! - `Host` must be an IP address or a known name. Otherwise another site could point its own name at this address (DNS rebinding).
//! - `Origin` must be the console itself. Browsers send it with each POST request, and with each request of another site's script.

use std::net::IpAddr;

use hyper::header::{HOST, ORIGIN};
use hyper::http::uri::Authority;
use hyper::{Method, Request};

pub struct Guard {
    /// Hashes are compared, so the time of a comparison tells nothing about the secret.
    secret_hash: Vec<u8>,
    hosts: Vec<String>,
}

impl Guard {
    pub fn new(secret: &str, hosts: impl IntoIterator<Item = String>) -> Self {
        Self {
            secret_hash: tls::token::hash(secret),
            hosts: hosts.into_iter().chain(["localhost".to_owned()]).collect(),
        }
    }

    /// The path after the secret, or why the request is refused.
    pub fn check<'a, B>(&self, request: &'a Request<B>) -> Result<&'a str, &'static str> {
        let host = request.headers().get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        if !self.knows(host) {
            return Err(
                "the console is not known under this host name; use its IP address, or start it with --allow-host NAME",
            );
        }
        let is_own =
            |origin: &[u8]| ["http", "https"].iter().any(|scheme| origin == format!("{scheme}://{host}").as_bytes());
        if !request.headers().get(ORIGIN).map_or(request.method() != Method::POST, |origin| is_own(origin.as_bytes())) {
            return Err("the request does not come from a page of the console");
        }
        let path = request.uri().path().strip_prefix('/').unwrap_or_default();
        let (secret, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
        if tls::token::hash(secret) != self.secret_hash {
            return Err("the secret in the URL is missing or wrong; open the URL that replisome console has printed");
        }
        Ok(rest)
    }

    /// Any port is accepted, because a tunnel can change it.
    fn knows(&self, host: &str) -> bool {
        host.parse::<Authority>().is_ok_and(|authority| {
            let name = authority.host();
            name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
                || self.hosts.iter().any(|known| known.eq_ignore_ascii_case(name))
        })
    }
}

/// Whether a text is long enough for a secret, and can be a part of a path.
pub fn is_secret(text: &str) -> bool {
    (20..=200).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
}

/// A value of `--allow-host`.
pub fn host_name(text: &str) -> Result<String, String> {
    match text.parse::<Authority>() {
        Ok(authority) if authority.host() == text => Ok(text.to_owned()),
        _ => Err("give a host name without a port, such as replisome.example.com".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(method: Method, path: &str, host: &str, origin: Option<&str>) -> Result<String, &'static str> {
        let request = Request::builder().method(method).uri(path).header(HOST, host);
        let request =
            origin.into_iter().fold(request, |request, origin| request.header(ORIGIN, origin)).body(()).unwrap();
        Guard::new("secret", ["team.example".to_owned()]).check(&request).map(str::to_owned)
    }

    #[test]
    fn only_the_whole_secret_opens_a_page() {
        let rest = |path| check(Method::GET, path, "127.0.0.1:80", None).ok();
        assert_eq!(
            ["/secret", "/secret/", "/secret/route?x=1"].map(rest),
            ["", "/", "/route"].map(|rest| Some(rest.to_owned()))
        );
        for path in ["/", "*", "/route", "/secre/", "/secrets/", "//secret/", "/x/secret/", "/?secret"] {
            assert_eq!(rest(path), None, "{path}");
        }
    }

    #[test]
    fn other_host_names_are_refused() {
        let is_known = |host| check(Method::GET, "/secret/", host, None).is_ok();
        assert_eq!(["localhost:1", "[::1]:2", "10.0.0.1", "TEAM.example:443"].map(is_known), [true; 4]);
        assert_eq!(
            ["", "other.example", "localhost.other.example", "127.0.0.1.other.example:1"].map(is_known),
            [false; 4]
        );
    }

    #[test]
    fn a_change_needs_the_origin_of_the_console_and_a_read_no_other() {
        let passes =
            |origin| [Method::GET, Method::POST].map(|method| check(method, "/secret/", "localhost:1", origin).is_ok());
        assert_eq!(passes(Some("http://localhost:1")), [true, true]);
        assert_eq!(passes(None), [true, false]);
        for origin in ["null", "http://localhost:2", "http://localhost:12", "http://other.example"] {
            assert_eq!(passes(Some(origin)), [false, false], "{origin}");
        }
    }
}
