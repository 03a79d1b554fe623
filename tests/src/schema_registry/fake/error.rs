//! The errors of Confluent's REST API.

use std::borrow::Cow;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub status: u16,
    pub code: u16,
    pub message: Cow<'static, str>,
}

pub const NO_PATH: Error = Error::new(404, "HTTP 404 Not Found");
pub const NO_SUBJECT: Error = Error::new(40401, "Subject not found");
pub const NO_VERSION: Error = Error::new(40402, "Version not found");
pub const NO_SCHEMA: Error = Error::new(40403, "Schema not found");

impl Error {
    /// The code begins with the HTTP status.
    pub const fn new(code: u16, message: &'static str) -> Self {
        Self { status: if code < 1_000 { code } else { code / 100 }, code, message: Cow::Borrowed(message) }
    }

    /// As in Confluent's messages, the reason follows the whole schema.
    pub fn invalid_schema(text: &str, reason: &str) -> Self {
        Self {
            status: 422,
            code: 42201,
            message: format!("Invalid schema {{schema={text}}}, details: {reason}").into(),
        }
    }
}
