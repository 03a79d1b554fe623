//! TCP keepalive for the sockets of both clients. A load balancer or a firewall forgets an idle connection, and
//! silently drops what is sent on it later. Hosted services do so after one to ten minutes, but Linux sends its first
//! probe after two hours.

use std::os::fd::BorrowedFd;
use std::time::Duration;

use rustix::net::sockopt;

/// Sets the times of the probes, without switching them on. An option that the kernel refuses keeps its default.
pub fn set_times(socket: BorrowedFd<'_>) {
    let _ = sockopt::set_tcp_keepidle(socket, Duration::from_secs(10));
    let _ = sockopt::set_tcp_keepintvl(socket, Duration::from_secs(3));
    let _ = sockopt::set_tcp_keepcnt(socket, 3);
}
