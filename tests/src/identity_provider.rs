//! An identity provider for SASL/OAUTHBEARER on a local port. Its tokens are not signed: the brokers of the tests accept them so.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::UNIX_EPOCH;

use openssl::base64::encode_block;

/// A provider that knows one client. It runs until the test process ends.
#[derive(Debug)]
pub struct IdentityProvider {
    port: u16,
    requests: Arc<AtomicUsize>,
}

impl IdentityProvider {
    pub fn start(client: &str, secret: &str) -> Self {
        Self::issuing(client, secret, token)
    }

    /// A provider whose tokens come from this function.
    pub fn issuing(client: &str, secret: &str, token: fn() -> String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("listen on a free port");
        let port = listener.local_addr().expect("a bound port").port();
        let requests = Arc::new(AtomicUsize::new(0));
        let (expected, counted) = (encode_block(format!("{client}:{secret}").as_bytes()), requests.clone());
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let Ok(mut stream) = stream else { continue };
                let mut request = [0; 4_096];
                let length = stream.read(&mut request).unwrap_or(0);
                counted.fetch_add(1, Ordering::Relaxed);
                let is_known = String::from_utf8_lossy(&request[..length]).contains(&format!("Basic {expected}\r\n"));
                let (status, body) = match is_known {
                    true => ("200 OK", format!("{{\"access_token\": \"{}\", \"expires_in\": 3600}}", token())),
                    false => ("401 Unauthorized", "{\"error\": \"invalid_client\"}".to_owned()),
                };
                let answer = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                // The client may have gone.
                let _ = stream.write_all(answer.as_bytes());
            }
        });
        Self { port, requests }
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}/token", self.port)
    }

    /// How many requests it has received.
    pub fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }
}

/// An unsigned JSON Web Token (RFC 7519, section 6).
fn token() -> String {
    let now = UNIX_EPOCH.elapsed().expect("it is after 1970").as_secs();
    let encode = |text: &str| encode_block(text.as_bytes()).replace('+', "-").replace('/', "_").replace('=', "");
    let claims = format!("{{\"sub\": \"replisome\", \"iat\": {now}, \"exp\": {}}}", now + 3_600);
    format!("{}.{}.", encode("{\"alg\": \"none\"}"), encode(&claims))
}
