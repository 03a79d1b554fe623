//! Tokens of people and scripts. The table contains only their hashes.

use common::member::Role;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    pub role: Role,
    /// SHA-256 of the secret text.
    pub hash: Vec<u8>,
    /// Milliseconds since the Unix epoch, like `created_ms`.
    pub expires_ms: i64,
    pub created_ms: i64,
    pub created_by: String,
}
