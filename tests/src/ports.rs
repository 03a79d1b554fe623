//! Free ports. No two test processes of this machine get the same port. Ports never come from the ephemeral range,
//! where a client's socket could occupy the port when a broker restarts.

use std::fs::File;
use std::net::TcpListener;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU16, Ordering};
use std::{env, fs, process};

use crate::random::Random;
use crate::simulated;

/// Below Linux's default ephemeral range (32768 and up), and above the ports of common services.
const FIRST: u64 = 15_000;
const COUNT: u64 = 17_000;

/// A port without a listener, reserved for this process until it ends.
pub fn free() -> u16 {
    static HELD: Mutex<Vec<File>> = Mutex::new(Vec::new());
    static SIMULATED: AtomicU16 = AtomicU16::new(FIRST as u16);
    if simulated::current().is_some() {
        return SIMULATED.fetch_add(1, Ordering::Relaxed);
    }
    let directory = env::temp_dir().join("replisome-ports");
    fs::create_dir_all(&directory).expect("create the directory of port locks");
    let mut held = HELD.lock().expect("port locks");
    let mut random = Random::new(u64::from(process::id()) << 20 | held.len() as u64);
    for _ in 0..1_000 {
        let port = (FIRST + random.below(COUNT)) as u16;
        let Ok(lock) = File::create(directory.join(port.to_string())) else { continue };
        if lock.try_lock().is_ok() && TcpListener::bind(("127.0.0.1", port)).is_ok() {
            held.push(lock);
            return port;
        }
    }
    panic!("no free port after 1,000 attempts");
}
