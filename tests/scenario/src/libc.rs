//! Replaces the C library's clocks, sleep and random numbers for the threads of a scenario, so that `Instant`, `SystemTime`, hash maps
//! and ids follow the simulation. All other threads get the real functions.
//!
//! The test `simulated_runs_are_the_same` needs this.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_uint, c_void};
use std::mem::transmute_copy;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use libc::{CLOCK_REALTIME, CLOCK_REALTIME_COARSE, clockid_t, pthread_attr_t, pthread_t, timespec};
use parking_lot::Mutex;
use replisome_tests::random::Random;

use crate::turns;

/// 2027-01-01T00:00:00Z.
const WALL_CLOCK_START: Duration = Duration::from_secs(1_798_761_600);
const MONOTONIC_START: Duration = Duration::from_secs(1_000);

static ELAPSED_NANOS: AtomicU64 = AtomicU64::new(0);
static RANDOM: Mutex<Option<Random>> = Mutex::new(None);

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
    /// During `run_blocking`: how long the call has slept.
    static SLEPT: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// From now on, this thread has the simulated time and random numbers.
pub fn simulate_this_thread() {
    IS_SIMULATED.set(true);
}

/// Runs a blocking call of the product on the runtime's thread, where nothing else can run meanwhile. The call gets no further
/// threads, so it does their work in order. Its sleeps return at once, and only its own clock shows them.
pub fn run_blocking<T>(call: impl FnOnce() -> T) -> T {
    SLEPT.set(Some(Duration::ZERO));
    let result = call();
    SLEPT.set(None);
    result
}

pub fn set_elapsed(elapsed: Duration) {
    ELAPSED_NANOS.store(elapsed.as_nanos() as u64, Ordering::Relaxed);
}

/// The simulated time since the start.
pub fn elapsed() -> Duration {
    Duration::from_nanos(ELAPSED_NANOS.load(Ordering::Relaxed))
}

/// Sets or removes a variable of the environment.
pub fn set_variable(key: &str, value: Option<&str>) {
    // SAFETY: the other threads of the scenario wait for their turn, and none of them is in the C library's `getenv`.
    unsafe {
        match value {
            Some(value) => std::env::set_var(key, value),
            None => std::env::remove_var(key),
        }
    }
}

/// The function that this module hides.
///
/// # Safety
/// `F` must be the type of its pointer.
unsafe fn real<F>(name: &CStr) -> F {
    // SAFETY: the name ends with a zero, and the caller vouches for the type.
    unsafe {
        let address = libc::dlsym(libc::RTLD_NEXT, name.as_ptr());
        assert!(!address.is_null(), "the C library has no {name:?}");
        transmute_copy(&address)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    type Real = unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int;
    // SAFETY: that is the signature in <time.h>.
    static REAL: LazyLock<Real> = LazyLock::new(|| unsafe { real(c"clock_gettime") });
    if !IS_SIMULATED.get() {
        // SAFETY: the caller's arguments are passed on.
        return unsafe { REAL(clock, time) };
    }
    let start =
        if matches!(clock, CLOCK_REALTIME | CLOCK_REALTIME_COARSE) { WALL_CLOCK_START } else { MONOTONIC_START };
    let now = start + elapsed() + SLEPT.get().unwrap_or_default();
    // SAFETY: the caller provides room for the result.
    unsafe { time.write(timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() }) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(
    clock: clockid_t,
    flags: c_int,
    time: *const timespec,
    rest: *mut timespec,
) -> c_int {
    type Real = unsafe extern "C" fn(clockid_t, c_int, *const timespec, *mut timespec) -> c_int;
    // SAFETY: that is the signature in <time.h>.
    static REAL: LazyLock<Real> = LazyLock::new(|| unsafe { real(c"clock_nanosleep") });
    if !IS_SIMULATED.get() {
        // SAFETY: the caller's arguments are passed on.
        return unsafe { REAL(clock, flags, time, rest) };
    }
    assert_eq!(flags, 0, "only a sleep for a duration is simulated");
    // SAFETY: the caller provides a valid time.
    let time = unsafe { time.read() };
    let time = Duration::new(time.tv_sec as u64, time.tv_nsec as u32);
    match SLEPT.get() {
        Some(slept) => SLEPT.set(Some(slept + time)),
        None => turns::sleep(time),
    }
    0
}

type ThreadMain = extern "C" fn(*mut c_void) -> *mut c_void;

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    thread: *mut pthread_t,
    attributes: *const pthread_attr_t,
    main: ThreadMain,
    argument: *mut c_void,
) -> c_int {
    type Real = unsafe extern "C" fn(*mut pthread_t, *const pthread_attr_t, ThreadMain, *mut c_void) -> c_int;
    // SAFETY: that is the signature in <pthread.h>.
    static REAL: LazyLock<Real> = LazyLock::new(|| unsafe { real(c"pthread_create") });
    // SAFETY: the caller's arguments are passed on.
    if SLEPT.get().is_some() { libc::EAGAIN } else { unsafe { REAL(thread, attributes, main, argument) } }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    if !IS_SIMULATED.get() || length == 0 {
        // SAFETY: the caller's arguments are passed on.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) } as isize;
    }
    let bytes = RANDOM.lock().get_or_insert_with(|| Random::new(1)).bytes(length);
    // SAFETY: the caller provides room for `length` bytes.
    unsafe { buffer.cast::<u8>().copy_from(bytes.as_ptr(), length) };
    length as isize
}
