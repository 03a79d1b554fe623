//! Resolves listen addresses. Without TLS, only loopback addresses are allowed, unless `--insecure` is given.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use super::layers::{Key, Layers, key};
use crate::input::values::host_and_port;
use crate::output::failure::Failure;

/// What anyone can do who can connect without TLS.
pub const CONTROLS: &str = "anyone who can connect controls the fleet. Listen on 127.0.0.1, set tls, or";
const READS: &str = "anyone who can connect reads the metrics. Listen on 127.0.0.1, set http-insecure = true, or";

pub const HTTP_LISTEN: Key = key("http-listen");
pub const HTTP_INSECURE: Key = key("http-insecure");

/// The address for metrics and health checks. It has its own switch, because `--insecure` also allows a fleet without TLS.
pub fn http_address(layers: &Layers, insecure: bool) -> Result<Option<SocketAddr>, Failure> {
    address(layers, &HTTP_LISTEN, READS, layers.switch(&HTTP_INSECURE)? || insecure)
}

/// The resolved and permitted listen address of a key. `risk` is `CONTROLS` or `READS`. `is_open` permits every address.
pub fn address(layers: &Layers, key: &Key, risk: &str, is_open: bool) -> Result<Option<SocketAddr>, Failure> {
    let Some(text) = layers.parsed(key, host_and_port)? else { return Ok(None) };
    let addresses: Vec<SocketAddr> = text
        .to_socket_addrs()
        .map_err(|error| layers.wrong(key, format_args!("{text:?}: the host name cannot be resolved: {error}")))?
        .collect();
    let Some(first) = addresses.first() else {
        return Err(layers.wrong(key, format_args!("{text:?}: the host has no address")));
    };
    if !is_open && let Some(open) = addresses.iter().find(|address| !is_loopback(address.ip())) {
        return Err(layers.wrong(
            key,
            format_args!(
                "{text:?} resolves to {}, which other machines can reach, and its connections are neither encrypted nor \
                 authenticated: {risk} use --insecure (REPLISOME_INSECURE=true) on a private network",
                open.ip()
            ),
        ));
    }
    Ok(Some(*first))
}

fn is_loopback(ip: IpAddr) -> bool {
    ip.to_canonical().is_loopback()
}
