//! What a client needs to verify a broker and to authenticate: certificates, key stores and tokens.

pub mod oauth;
pub mod tls;
