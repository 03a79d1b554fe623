//! Decodes the responses of a registry, and classifies its errors. Pure.

use common::printable;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::client::schemas::Response;
use crate::error::{Error, ErrorKind};
use crate::properties::registry::RATE;

/// How much of each end of a registry's message is shown. The reason can come before or after a whole schema.
const MESSAGE_END_CHARS_MAX: usize = 200;

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    error_code: i64,
    message: String,
}

impl Response {
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Whether the registry says that it lacks something. A wrong path or a proxy gives 404 without such a code.
    pub fn is_absence(&self) -> bool {
        self.status == 404 && (40_401..40_500).contains(&self.error_code())
    }

    pub fn error_code(&self) -> i64 {
        self.error_body().error_code
    }

    /// Whether the registry refuses the content of a request.
    pub fn is_refusal(&self) -> bool {
        matches!(self.status, 400 | 409 | 413 | 422) || self.is_absence()
    }

    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, Error> {
        if !self.is_success() {
            return Err(self.error());
        }
        serde_json::from_slice(&self.body).map_err(|_| {
            Error::new(ErrorKind::Other, "its response is not valid in Confluent's API; check schema.registry.url")
        })
    }

    pub fn error(&self) -> Error {
        let (kind, detail) = match self.status {
            300..=399 => (ErrorKind::Config, ", a redirect; set schema.registry.url to the final address".to_owned()),
            401 => (ErrorKind::Authentication, " Unauthorized; check basic.auth.user.info or bearer.auth.*".to_owned()),
            403 => (ErrorKind::ClusterDenied, " Forbidden; check the permissions of its user".to_owned()),
            404 | 405 | 501 => (ErrorKind::Unsupported, self.message()),
            429 => (ErrorKind::Unreachable, format!("{}; if that lasts, lower {RATE}", self.message())),
            502..=504 => (ErrorKind::Unreachable, self.message()),
            _ if self.is_refusal() => (ErrorKind::InvalidConfig, self.message()),
            _ => (ErrorKind::Other, self.message()),
        };
        Error::new(kind, format_args!("it responds with HTTP {}{detail}", self.status))
    }

    fn message(&self) -> String {
        let ErrorBody { error_code, message } = self.error_body();
        let line = shortened(&message);
        match (error_code, printable::line(&line)) {
            (0, line) if line.is_empty() => String::new(),
            (0, line) => format!(" ({line})"),
            (code, line) => format!(" ({code}: {line})"),
        }
    }

    fn error_body(&self) -> ErrorBody {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

/// One line without Java's stack trace, and without the middle if it is long.
fn shortened(message: &str) -> String {
    let lines = message.lines().take_while(|line| !line.starts_with("\tat "));
    let mut chars = Vec::from_iter(Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ").chars());
    if chars.len() > 2 * MESSAGE_END_CHARS_MAX {
        let middle = MESSAGE_END_CHARS_MAX..chars.len() - MESSAGE_END_CHARS_MAX;
        chars.splice(middle, ['…']);
    }
    String::from_iter(chars)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_code_of_the_registry_proves_an_absence() {
        let is_absence = |body: &'static str| Response { status: 404, body: body.into() }.is_absence();
        assert!(is_absence(r#"{"error_code":40403}"#));
        assert_eq!([r#"{"error_code":404}"#, r#"{"error_code":0}"#, "<html>", ""].map(is_absence), [false; 4]);
    }

    #[test]
    fn a_message_is_short_and_printable() {
        let body = format!(r#"{{"error_code":42201,"message":"\u001b{}"}}"#, "ü".repeat(9_000));
        let text = Response { status: 422, body: body.into() }.error().text;
        assert!(text.starts_with(r"it responds with HTTP 422 (42201: \u{1b}ü") && text.chars().count() < 500, "{text}");
    }

    #[test]
    fn a_long_message_keeps_the_reason_at_its_end() {
        let message = format!("Invalid schema {}, details: wrong default\n\tat a.B", "string a = 1;\n".repeat(99));
        let body = serde_json::json!({"error_code": 42201, "message": message}).to_string();
        let text = Response { status: 422, body: body.into() }.error().text;
        assert!(text.contains("Invalid schema string") && text.ends_with("details: wrong default)"), "{text}");
    }
}
