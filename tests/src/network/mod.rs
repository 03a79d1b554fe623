//! A network of hosts on one machine, whose links can lose and delay packets. All TCP connections are real.
//!
//! ```text
//!   this process, brokers ── TUN ──┬── links: pass, delay or drop ──┬── TUN ── a host: a network namespace
//!   (OWN, SOURCE, TARGET)          └───────── FAR leads back ───────┘
//! ```
//!
//! It exists only in the namespaces that [`isolate`] creates. Nothing in them can reach another network, or be reached from one.

mod links;
mod tun;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use std::{env, thread};

use crate::child::{self, Child};
use crate::wait;
use links::Links;
pub use links::{Effect, Rule};

/// The address from which this process connects to hosts.
pub const OWN: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
/// Further addresses of this process, so that rules can tell two clusters apart.
pub const SOURCE: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 2);
pub const TARGET: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 3);
/// A connection to this address arrives at [`OWN`], by way of the links.
pub const FAR: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 4);

const IS_ISOLATED: &str = "REPLISOME_ISOLATED";
/// The size of packets within the networks of cloud providers.
const PACKET_BYTES_MAX: usize = 9_000;
/// How many packets may wait at one place. Further ones are lost.
const QUEUE_MAX: usize = 30_000;

/// Replaces this process by the same program in user, mount and network namespaces of its own, and returns there. Download
/// everything first.
pub fn isolate() {
    if is_isolated() {
        return shell("ip link set lo up");
    }
    let error = isolated_command().args(env::args_os().skip(1)).exec();
    panic!("run unshare (is util-linux installed?): {error}");
}

/// Whether [`isolated_command`] has started this process.
pub fn is_isolated() -> bool {
    env::var_os(IS_ISOLATED).is_some()
}

/// A command that runs this program in user, mount and network namespaces of its own.
pub fn isolated_command() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "--net"]).arg(env::current_exe().expect("the path of this program"));
    command.env(IS_ISOLATED, "1");
    command
}

/// Runs shell commands that must succeed.
#[track_caller]
pub fn shell(script: &str) {
    let status = Command::new("sh").args(["-ec", &format!("PATH=$PATH:/usr/sbin:/sbin; {script}")]).status();
    assert!(status.expect("run sh").success(), "{script}");
}

/// The one network of this process. Its threads end with the process.
pub struct Network {
    devices: Mutex<BTreeMap<Ipv4Addr, Arc<File>>>,
    links: Mutex<Links>,
    delayed: SyncSender<(Instant, Vec<u8>)>,
}

/// A network namespace with an address.
#[derive(Debug)]
pub struct Host {
    pub address: Ipv4Addr,
    /// The namespace lives as long as this process.
    holder: Child,
}

/// A rule that applies until this is dropped.
#[must_use]
pub struct Applied(u64);

impl Network {
    /// # Panics
    /// Outside of [`isolate`].
    pub fn get() -> &'static Self {
        static NETWORK: OnceLock<&Network> = OnceLock::new();
        NETWORK.get_or_init(|| {
            assert!(is_isolated(), "the network exists only in namespaces of its own");
            let (delayed, waiting) = sync_channel(QUEUE_MAX);
            let network: &Self =
                Box::leak(Box::new(Self { devices: Mutex::default(), links: Mutex::default(), delayed }));
            thread::spawn(move || network.deliver_when_due(&waiting));
            shell(&network.plug_in("own", &[OWN, SOURCE, TARGET]));
            network
        })
    }

    /// Adds a host with the next free address.
    pub fn add_host(&'static self) -> Host {
        let mut holder = Command::new("unshare");
        holder.args(["--net", "sleep", "infinity"]);
        let holder = child::spawn(holder).expect("run unshare");
        let (pid, number) = (holder.pid(), lock(&self.devices).len());
        wait::until_true("the host has a namespace", Duration::from_secs(30), || {
            fs::read_link(format!("/proc/{pid}/ns/net")).ok() != fs::read_link("/proc/self/ns/net").ok()
        });
        let (name, address) = (format!("host{number}"), Ipv4Addr::new(10, 77, 1, number as u8));
        let configure = self.plug_in(&name, &[address]);
        shell(&format!("ip link set {name} netns {pid}; nsenter -n -t {pid} sh -ec 'ip link set lo up; {configure}'"));
        Host { address, holder }
    }

    pub fn apply(&self, rule: Rule) -> Applied {
        Applied(lock(&self.links).add(rule))
    }

    /// Creates a device for these addresses. Returns the commands that configure it.
    fn plug_in(&'static self, name: &str, addresses: &[Ipv4Addr]) -> String {
        let device = Arc::new(tun::create(name).expect("create a TUN device (may this user open /dev/net/tun?)"));
        lock(&self.devices).extend(addresses.iter().map(|address| (*address, device.clone())));
        thread::spawn(move || {
            let mut buffer = [0; PACKET_BYTES_MAX];
            while let Ok(size) = (&*device).read(&mut buffer) {
                self.forward(&mut buffer[..size]);
            }
        });
        let addresses: String =
            addresses.iter().map(|address| format!("ip addr add {address}/16 dev {name}; ")).collect();
        format!("{addresses}ip link set {name} mtu {PACKET_BYTES_MAX} txqueuelen {QUEUE_MAX} up")
    }

    fn forward(&self, packet: &mut [u8]) {
        let now = Instant::now();
        let Some(due) = lock(&self.links).arrival(packet, now) else { return };
        if links::destination(packet) == Some(FAR) {
            links::turn_around(packet);
        }
        match due > now {
            true => drop(self.delayed.try_send((due, packet.to_vec()))),
            false => self.deliver(packet),
        }
    }

    fn deliver(&self, packet: &[u8]) {
        let device = links::destination(packet).and_then(|address| lock(&self.devices).get(&address).cloned());
        // TCP repeats a packet that a device has refused.
        let _ = device.map(|device| (&*device).write(packet));
    }

    fn deliver_when_due(&self, incoming: &Receiver<(Instant, Vec<u8>)>) {
        let mut waiting: BTreeMap<(Instant, u64), Vec<u8>> = BTreeMap::new();
        for number in 0.. {
            while let Some(first) = waiting.first_entry().filter(|first| first.key().0 <= Instant::now()) {
                self.deliver(&first.remove());
            }
            let next = waiting.keys().next().map(|(due, _)| due.saturating_duration_since(Instant::now()));
            match incoming.recv_timeout(next.unwrap_or(Duration::MAX)) {
                Ok((due, packet)) if waiting.len() < QUEUE_MAX => drop(waiting.insert((due, number), packet)),
                Ok(_) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }
}

impl Host {
    /// A command that runs on this host.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &self.holder.pid().to_string()]).arg(program);
        command
    }

    /// A shell script that runs a program on this host, with the script's arguments.
    pub fn script(&self, program: &Path) -> String {
        format!("#!/bin/sh\nexec nsenter --net --target {} '{}' \"$@\"\n", self.holder.pid(), program.display())
    }
}

impl Applied {
    /// How many packets the rule has dropped or delayed.
    pub fn packets(&self) -> u64 {
        lock(&Network::get().links).affected(self.0)
    }
}

impl Drop for Applied {
    fn drop(&mut self) {
        lock(&Network::get().links).remove(self.0);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
