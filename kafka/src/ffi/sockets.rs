//! The sockets of one client, with behaviour that librdkafka has no properties for.
//!
//! - **Keepalive.** A load balancer or a firewall forgets an idle connection and silently drops what is sent on it later.
//!   Frequent probes keep the connection known. Data that is not acknowledged ends it.
//! - **Silence.** A proxy may acknowledge data that it no longer forwards. A connection that waits for an answer while no
//!   data flows is shut down: librdkafka connects again and repeats the request. A slow link is no silence, so requests
//!   can be large and their own timeout long. Nor is a pause that a broker has announced because of a quota.
//! - **Pace.** If no broker is left, librdkafka starts again from `bootstrap.servers` and forgets its back-off
//!   (`rd_kafka_rebootstrap`). Without a pause here it would connect up to 90 times a second, or ask the name server as
//!   often for a host that does not exist.

use std::collections::BTreeMap;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::ptr;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use rdkafka_sys as sys;

use super::callbacks::Callbacks;
use crate::throttle;

/// How long a connection must last until it counts as working. A refused login or TLS handshake takes less.
const WORKS_AFTER: Duration = Duration::from_secs(1);

/// How often connections are checked.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// How many connections or lookups may end shortly one after the other before the next one waits. A client needs two to find its
/// first broker.
const ENDS_FREE: u32 = 4;

/// Those that end further apart than this have nothing to do with each other.
const ENDS_FORGOTTEN_AFTER: Duration = Duration::from_secs(10);

/// The first pause before the next one; each further one is twice as long, up to the last.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// The open sockets of a client.
#[derive(Debug, Default)]
pub(super) struct Sockets {
    state: Mutex<State>,
    closing: Condvar,
}

/// One that is open.
#[derive(Debug)]
struct Socket {
    since: Instant,
    /// The thread of its broker, which has no other socket.
    thread: ThreadId,
    /// How many requests wait for their answers, and since when no answer came.
    requests: usize,
    waits_since: Instant,
}

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<c_int, Socket>,
    /// Of connections.
    connecting: Pace,
    /// Of lookups of host names that failed.
    resolving: Pace,
    checked: Option<Instant>,
    /// The end of the pauses that brokers have announced. librdkafka does not say on which socket.
    throttled_until: Option<Instant>,
    /// The last host and port that was looked up, before a connection.
    tried: Option<(String, String)>,
    is_closing: bool,
}

/// How fast attempts follow each other.
#[derive(Debug, Default)]
struct Pace {
    /// How many ended shortly one after the other, and when the last one did.
    ends: u32,
    last_end: Option<Instant>,
}

impl Pace {
    /// How long to wait before the next attempt.
    fn pause(&self, now: Instant) -> Duration {
        let is_recent = self.last_end.is_some_and(|end| now.duration_since(end) < ENDS_FORGOTTEN_AFTER);
        let (first, longest) = PAUSES;
        match self.ends.checked_sub(ENDS_FREE) {
            Some(doublings) if is_recent => first.saturating_mul(1 << doublings.min(10)).min(longest),
            _ => Duration::ZERO,
        }
    }

    fn ended(&mut self, now: Instant) {
        let is_recent = self.last_end.is_some_and(|end| now.duration_since(end) < ENDS_FORGOTTEN_AFTER);
        self.ends = if is_recent { self.ends + 1 } else { 1 };
        self.last_end = Some(now);
    }
}

impl State {
    /// Whether a connection that is at least so old was answered.
    fn has_answered(&self, age_min: Duration, now: Instant) -> bool {
        let answered = |(number, socket): (&c_int, &Socket)| {
            now.duration_since(socket.since) >= age_min && system::is_answered(*number)
        };
        self.open.iter().any(answered)
    }
}

impl Sockets {
    /// Has the future client of a configuration that has [`Callbacks`] open and close its sockets here.
    pub(super) fn register(config: *mut sys::rd_kafka_conf_t) {
        if !system::IS_SUPPORTED {
            return;
        }
        // SAFETY: the configuration is alive; the callbacks have the declared types and are functions, so they live on.
        unsafe {
            sys::rd_kafka_conf_set_socket_cb(config, Some(open));
            sys::rd_kafka_conf_set_closesocket_cb(config, Some(close));
            rd_kafka_conf_set_resolve_cb(config, resolve);
        }
    }

    /// Has it counted which requests wait for answers, for `check`. `self` must outlive the client.
    pub(super) fn register_requests(&self, config: *mut sys::rd_kafka_conf_t) {
        let own = ptr::from_ref(self).cast_mut().cast::<c_void>();
        // SAFETY: as for `register`; the name is copied. `self` is boxed beside the client, which is destroyed first, and is
        // only read.
        unsafe {
            sys::rd_kafka_conf_interceptor_add_on_new(config, NAME.as_ptr(), Some(on_new), own);
            sys::rd_kafka_conf_set_throttle_cb(config, Some(throttled));
        }
    }

    /// At most once a second: ends connections that have waited for an answer for `silence_max`, unless data still flows.
    /// Returns whether a connection works, or `None` if it is too early for a check.
    pub(super) fn check(&self, silence_max: Duration) -> Option<bool> {
        let now = Instant::now();
        let mut state = self.state();
        if state.checked.is_some_and(|checked| now.duration_since(checked) < CHECK_EVERY) {
            return None;
        }
        state.checked = Some(now);
        let is_long_ago = |time: Instant| now.saturating_duration_since(time) >= silence_max;
        let expects_answers = state.throttled_until.is_none_or(is_long_ago);
        // Under the lock, so that no socket is closed meanwhile and its number given to another file.
        let waits = |socket: &Socket| expects_answers && socket.requests > 0 && is_long_ago(socket.waits_since);
        let waiting = state.open.iter().filter(|(_, socket)| waits(socket));
        waiting.for_each(|(number, _)| system::end_if_silent(*number, silence_max));
        Some(!system::IS_SUPPORTED || state.has_answered(WORKS_AFTER, now))
    }

    pub(super) fn throttled_until(&self) -> Option<Instant> {
        self.state().throttled_until
    }

    /// Ends all pauses: the client is about to be destroyed, which waits for its threads.
    pub(super) fn close(&self) {
        self.state().is_closing = true;
        self.closing.notify_all();
    }

    /// Waits until the next attempt may begin. While a broker answers on another connection, this is at once: it has just named
    /// the broker to connect to.
    fn wait_for_turn(&self, pace: impl Fn(&State) -> &Pace) {
        let (state, now) = (self.state(), Instant::now());
        if !state.has_answered(Duration::ZERO, now) {
            let pause = pace(&state).pause(now);
            drop(self.closing.wait_timeout_while(state, pause, |state| !state.is_closing));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Gives the socket of another client the same times for keepalive probes.
pub fn keep_alive(socket: BorrowedFd<'_>) {
    system::keep_alive(socket.as_raw_fd());
}

/// Called by the thread of a broker, which has nothing else to do before it is connected.
unsafe extern "C" fn open(domain: c_int, kind: c_int, protocol: c_int, opaque: *mut c_void) -> c_int {
    // SAFETY: the pointer of a living client.
    let own = &unsafe { Callbacks::of(opaque) }.sockets;
    own.wait_for_turn(|state| &state.connecting);
    let socket = system::open(domain, kind, protocol);
    if socket >= 0 {
        let (now, thread) = (Instant::now(), thread::current().id());
        own.state().open.insert(socket, Socket { since: now, thread, requests: 0, waits_since: now });
    }
    socket
}

unsafe extern "C" fn close(socket: c_int, opaque: *mut c_void) -> c_int {
    // SAFETY: as in `open`.
    let mut state = unsafe { Callbacks::of(opaque) }.sockets.state();
    state.open.remove(&socket);
    state.connecting.ended(Instant::now());
    drop(state);
    // SAFETY: librdkafka hands over the socket and does not use it again.
    unsafe { libc::close(socket) }
}

/// Called while the client is polled.
unsafe extern "C" fn throttled(_: *mut sys::rd_kafka_t, _: *const c_char, _: i32, time_ms: c_int, opaque: *mut c_void) {
    // SAFETY: as in `open`.
    let mut state = unsafe { Callbacks::of(opaque) }.sockets.state();
    state.throttled_until = state.throttled_until.max(throttle::pause(time_ms).map(|pause| Instant::now() + pause));
}

/// Looks up a host name as `getaddrinfo` does, or frees what was found if `node` is null. Called by the thread of a broker.
unsafe extern "C" fn resolve(
    node: *const c_char,
    service: *const c_char,
    hints: *const libc::addrinfo,
    found: *mut *mut libc::addrinfo,
    opaque: *mut c_void,
) -> c_int {
    if node.is_null() {
        // SAFETY: librdkafka gives back what `getaddrinfo` made, once.
        unsafe { libc::freeaddrinfo(*found) };
        return 0;
    }
    // SAFETY: as in `open`.
    let own = &unsafe { Callbacks::of(opaque) }.sockets;
    if !service.is_null() {
        // SAFETY: librdkafka passes NUL-terminated strings that live until the callback returns.
        let [host, port] = unsafe { [CStr::from_ptr(node), CStr::from_ptr(service)] };
        own.state().tried = Some((host.to_string_lossy().into_owned(), port.to_string_lossy().into_owned()));
    }
    own.wait_for_turn(|state| &state.resolving);
    if own.state().is_closing {
        // A name server that does not answer would delay the end of the client.
        return libc::EAI_AGAIN;
    }
    // SAFETY: the texts are NUL-terminated, and all pointers are valid for this call.
    let outcome = unsafe { libc::getaddrinfo(node, service, hints, found) };
    let resolving = &mut own.state().resolving;
    match outcome {
        0 => *resolving = Pace::default(),
        _ => resolving.ended(Instant::now()),
    }
    outcome
}

// Missing in `rdkafka_sys`.
unsafe extern "C" {
    fn rd_kafka_conf_set_resolve_cb(
        config: *mut sys::rd_kafka_conf_t,
        resolve: unsafe extern "C" fn(
            *const c_char,
            *const c_char,
            *const libc::addrinfo,
            *mut *mut libc::addrinfo,
            *mut c_void,
        ) -> c_int,
    );
}

const NAME: &CStr = c"requests";

unsafe extern "C" fn on_new(
    client: *mut sys::rd_kafka_t,
    _config: *const sys::rd_kafka_conf_t,
    own: *mut c_void,
    _reason: *mut c_char,
    _reason_bytes: usize,
) -> sys::rd_kafka_resp_err_t {
    // SAFETY: called while the client is made, which is when interceptors are added.
    unsafe {
        sys::rd_kafka_interceptor_add_on_request_sent(client, NAME.as_ptr(), Some(on_request), own);
        sys::rd_kafka_interceptor_add_on_response_received(client, NAME.as_ptr(), Some(on_response), own)
    }
}

unsafe extern "C" fn on_request(
    _client: *mut sys::rd_kafka_t,
    socket: c_int,
    _broker: *const c_char,
    _broker_id: i32,
    _api_key: i16,
    _api_version: i16,
    _correlation: i32,
    _bytes: usize,
    own: *mut c_void,
) -> sys::rd_kafka_resp_err_t {
    // SAFETY: `own` is what `register_requests` passed, still alive since its client is.
    if let Some(socket) = unsafe { &*own.cast::<Sockets>() }.state().open.get_mut(&socket) {
        if socket.requests == 0 {
            socket.waits_since = Instant::now();
        }
        socket.requests += 1;
    }
    sys::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR
}

/// Called by the broker's thread. The socket is not named (-1), and a request that failed without an answer has no bytes.
unsafe extern "C" fn on_response(
    _client: *mut sys::rd_kafka_t,
    _socket: c_int,
    _broker: *const c_char,
    _broker_id: i32,
    _api_key: i16,
    _api_version: i16,
    _correlation: i32,
    bytes: usize,
    _rtt_us: i64,
    _error: sys::rd_kafka_resp_err_t,
    own: *mut c_void,
) -> sys::rd_kafka_resp_err_t {
    if bytes > 0 {
        let thread = thread::current().id();
        // SAFETY: as in `on_request`.
        let mut state = unsafe { &*own.cast::<Sockets>() }.state();
        if let Some(socket) = state.open.values_mut().find(|socket| socket.thread == thread) {
            socket.requests = socket.requests.saturating_sub(1);
            socket.waits_since = Instant::now();
        }
    }
    sys::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR
}

#[cfg(target_os = "linux")]
mod system {
    //! What the kernel knows of a socket.

    use std::ffi::c_int;
    use std::mem;
    use std::time::Duration;

    pub(super) const IS_SUPPORTED: bool = true;

    /// Idle time before the first keepalive probe, the time between probes, and how many may stay without an answer.
    /// Load balancers of hosted services forget a connection after one to ten minutes.
    const KEEPALIVE: [(c_int, c_int); 3] = [(libc::TCP_KEEPIDLE, 10), (libc::TCP_KEEPINTVL, 3), (libc::TCP_KEEPCNT, 3)];

    /// How long sent data may stay without an acknowledgement, in milliseconds.
    const UNACKNOWLEDGED_MAX_MS: c_int = 5_000;

    /// `TCP_ESTABLISHED` of `tcp_states.h`.
    const ESTABLISHED: u8 = 1;

    /// A new socket, or -1 with `errno`. Options that the kernel refuses are left at its defaults.
    pub(super) fn open(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        // SAFETY: no precondition.
        let socket = unsafe { libc::socket(domain, kind | libc::SOCK_CLOEXEC, protocol) };
        if socket >= 0 {
            keep_alive(socket);
            set(socket, (libc::TCP_USER_TIMEOUT, UNACKNOWLEDGED_MAX_MS));
        }
        socket
    }

    pub(super) fn keep_alive(socket: c_int) {
        KEEPALIVE.into_iter().for_each(|option| set(socket, option));
    }

    fn set(socket: c_int, (name, value): (c_int, c_int)) {
        let size = mem::size_of::<c_int>() as libc::socklen_t;
        // SAFETY: the socket is open; the value is an `int` of the size given, and only read.
        unsafe { libc::setsockopt(socket, libc::IPPROTO_TCP, name, (&raw const value).cast(), size) };
    }

    /// Whether a socket is connected and has received something.
    pub(super) fn is_answered(socket: c_int) -> bool {
        info(socket).is_some_and(|info| info.tcpi_state == ESTABLISHED && info.tcpi_bytes_received > 0)
    }

    /// Shuts a connection down if all data was acknowledged and none was received for `silence_max`.
    pub(super) fn end_if_silent(socket: c_int, silence_max: Duration) {
        let is_silent = info(socket).is_some_and(|info| {
            let received = Duration::from_millis(u64::from(info.tcpi_last_data_recv));
            info.tcpi_state == ESTABLISHED && info.tcpi_unacked == 0 && received >= silence_max
        });
        if is_silent {
            // SAFETY: the socket is open, as the caller holds the lock under which it is closed.
            unsafe { libc::shutdown(socket, libc::SHUT_RDWR) };
        }
    }

    fn info(socket: c_int) -> Option<libc::tcp_info> {
        // SAFETY: plain numbers, for which zeros are valid.
        let mut info: libc::tcp_info = unsafe { mem::zeroed() };
        let mut size = mem::size_of::<libc::tcp_info>() as libc::socklen_t;
        // SAFETY: the kernel writes at most `size` bytes, which is the true size.
        let outcome = unsafe {
            libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut size)
        };
        (outcome == 0).then_some(info)
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    //! Elsewhere librdkafka's own sockets are used, and the timeouts of its requests have to do.

    use std::ffi::c_int;
    use std::time::Duration;

    pub(super) const IS_SUPPORTED: bool = false;

    pub(super) fn open(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        // SAFETY: no precondition.
        unsafe { libc::socket(domain, kind, protocol) }
    }

    pub(super) fn keep_alive(_: c_int) {}

    pub(super) fn is_answered(_: c_int) -> bool {
        true
    }

    pub(super) fn end_if_silent(_: c_int, _: Duration) {}
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn attempts_that_end_in_quick_succession_make_the_next_one_wait_up_to_a_second() {
        let (mut pace, start) = (Pace::default(), Instant::now());
        let mut pauses = Vec::new();
        for _ in 0..12 {
            pauses.push(pace.pause(start).as_millis());
            pace.ended(start);
        }
        assert_eq!(pauses, [0, 0, 0, 0, 50, 100, 200, 400, 800, 1000, 1000, 1000]);
        assert_eq!(pace.pause(start + ENDS_FORGOTTEN_AFTER), Duration::ZERO);
        pace.ended(start + ENDS_FORGOTTEN_AFTER);
        assert_eq!(pace.pause(start + ENDS_FORGOTTEN_AFTER), Duration::ZERO);
    }

    #[test]
    fn lookups_that_fail_count_until_one_succeeds() {
        let callbacks =
            Callbacks { sockets: Sockets::default(), handshakes: None, provider: None, ended: Default::default() };
        // SAFETY: plain numbers and null pointers, for which zeros are valid.
        let mut hints: libc::addrinfo = unsafe { std::mem::zeroed() };
        hints.ai_flags = libc::AI_NUMERICHOST; // no name server is asked
        let mut found = ptr::null_mut();
        let mut look_up = |node: *const c_char| {
            let opaque = ptr::from_ref(&callbacks).cast_mut().cast();
            // SAFETY: the text is null or NUL-terminated, and `found` is only given back once it is set.
            let outcome = unsafe { resolve(node, ptr::null(), &raw const hints, &raw mut found, opaque) };
            (outcome, callbacks.sockets.state().resolving.ends)
        };
        assert_eq!([c"a", c"b"].map(|name| look_up(name.as_ptr())), [(libc::EAI_NONAME, 1), (libc::EAI_NONAME, 2)]);
        assert_eq!(look_up(c"127.0.0.1".as_ptr()), (0, 0));
        assert_eq!(look_up(ptr::null()), (0, 0));
        callbacks.sockets.close();
        assert_eq!(look_up(c"127.0.0.1".as_ptr()), (libc::EAI_AGAIN, 0));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_connection_counts_as_answered_once_the_broker_has_sent_something() {
        let (mut state, now) = (State::default(), Instant::now());
        let broker = TcpListener::bind("127.0.0.1:0").unwrap();
        let connection = TcpStream::connect(broker.local_addr().unwrap()).unwrap();
        let socket = Socket { since: now, thread: thread::current().id(), requests: 0, waits_since: now };
        state.open.insert(connection.as_raw_fd(), socket);
        assert!(!state.has_answered(Duration::ZERO, now));
        let (mut answering, _) = broker.accept().unwrap();
        answering.write_all(b"an answer").unwrap();
        connection.peek(&mut [0]).unwrap(); // waits for it
        assert!(state.has_answered(Duration::ZERO, now));
        assert!(!state.has_answered(WORKS_AFTER, now), "a refused login is answered, too");
    }
}
