//! Finds the host name of the broker that an alias has led to (KIP-235). The standard library has no reverse lookup.
//!
//! The test that needs this: `librdkafkas_properties_reach_a_broker_under_an_alias_through_the_second_kdc`.

#![allow(unsafe_code)]

use std::ffi::CStr;
use std::net::{SocketAddr, ToSocketAddrs};
use std::ptr::null_mut;

use rustix::net::SocketAddrAny;

/// `NI_MAXHOST` of netdb.h.
const NAME_BYTES_MAX: usize = 1_025;

/// Blocks. As in Java, a name counts only if it resolves to the same IP address again.
pub(super) fn of(peer: SocketAddr) -> Option<String> {
    let name = reverse_lookup(peer)?;
    let mut addresses = (name.as_str(), peer.port()).to_socket_addrs().ok()?;
    addresses.any(|address| address.ip() == peer.ip()).then_some(name)
}

fn reverse_lookup(peer: SocketAddr) -> Option<String> {
    let address = SocketAddrAny::from(peer);
    let mut name = [0_u8; NAME_BYTES_MAX];
    // SAFETY: both buffers outlive the call and have the given lengths. The one for the service is optional.
    let code = unsafe {
        libc::getnameinfo(
            address.as_ptr().cast(),
            address.addr_len(),
            name.as_mut_ptr().cast(),
            NAME_BYTES_MAX as libc::socklen_t,
            null_mut(),
            0,
            libc::NI_NAMEREQD,
        )
    };
    if code != 0 {
        return None;
    }
    Some(CStr::from_bytes_until_nul(&name).ok()?.to_str().ok()?.to_owned())
}
