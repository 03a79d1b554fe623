//! What a client needs to verify a broker and to authenticate: certificates, key stores, tokens and tickets.

pub mod http;
pub mod kerberos;
pub mod oauth;
pub mod tls;
