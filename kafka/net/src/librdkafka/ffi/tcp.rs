//! Asks the kernel whether data flows on a connection.

use std::os::fd::BorrowedFd;
use std::time::Duration;

/// Whether all sent data is acknowledged, and nothing was received for this time.
#[cfg(target_os = "linux")]
pub fn is_idle(socket: BorrowedFd<'_>, idle_time: Duration) -> bool {
    use std::os::fd::AsRawFd;

    /// `TCP_ESTABLISHED` of `tcp_states.h`.
    const ESTABLISHED: u8 = 1;

    let mut size = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: the struct holds only integers, and the kernel writes at most `size` bytes. After a failure the state is
    // 0.
    let info = unsafe {
        let mut info: libc::tcp_info = std::mem::zeroed();
        libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &mut size);
        info
    };
    let since_received = Duration::from_millis(info.tcpi_last_data_recv.into());
    info.tcpi_state == ESTABLISHED && info.tcpi_unacked == 0 && since_received >= idle_time
}

/// On other systems, only the timeouts of requests end a silent connection.
#[cfg(not(target_os = "linux"))]
pub fn is_idle(_: BorrowedFd<'_>, _: Duration) -> bool {
    false
}
