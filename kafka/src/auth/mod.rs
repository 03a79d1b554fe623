//! What a client needs to trust a broker and to log in: certificates, key stores and tokens.

pub mod oauth;
pub mod tls;
