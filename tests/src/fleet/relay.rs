//! A relay to a controller that can cut off single processes, like a firewall that drops packets. Owns the connections
//! through it; never reads their contents.
//!
//! Data that a process sends while it is cut off arrives when the connection is restored, as TCP delivers it after an
//! outage. The relay can also be a slow [`Link`].

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError, Weak, mpsc};
use std::thread;
use std::time::Instant;

use super::link::{Direction, Link};
use crate::{sockets, wait};

const PACKET_BYTES_MAX: usize = 16 * 1024;
/// How many packets of a connection can be on their way in each direction, like TCP's window.
const PACKETS_MAX: usize = 64;

/// A port that forwards to another port.
#[derive(Debug)]
pub struct Relay {
    address: String,
    way: Arc<Way>,
}

/// The processes that are cut off, and the open connections.
#[derive(Debug, Default)]
struct Way {
    cut: Mutex<BTreeSet<u32>>,
    mended: Condvar,
    open: Mutex<Vec<Weak<Carried>>>,
    inbound: Direction,
    outbound: Direction,
}

/// A forwarded connection.
#[derive(Debug)]
struct Carried {
    from: SocketAddr,
    /// The relay's end of the connection. `from` alone does not identify a connection: the kernel may reuse that port
    /// for connections to other addresses.
    to: SocketAddr,
    /// The process at the other end. Looked up only while a process is cut off, because the search is slow on a busy
    /// machine.
    process: OnceLock<u32>,
}

impl Relay {
    /// A relay to `address`. Its threads end with the test process.
    pub fn to(address: &str) -> Self {
        crate::simulated::refuse("a relay");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let own = listener.local_addr().expect("bound").to_string();
        let (way, target) = (Arc::new(Way::default()), address.to_owned());
        thread::spawn({
            let way = Arc::clone(&way);
            move || {
                for incoming in listener.incoming() {
                    let (way, target) = (Arc::clone(&way), target.clone());
                    // A client whose connection fails connects again.
                    thread::spawn(move || incoming.and_then(|incoming| carry(&way, &incoming, &target)));
                }
            }
        });
        Self { address: own, way }
    }

    /// The address that clients connect to.
    pub fn address(&self) -> &str {
        &self.address
    }

    pub fn set_link(&self, link: Link) {
        self.way.inbound.set_link(link);
        self.way.outbound.set_link(link);
    }

    /// Holds back all data from and to this process, on existing and on new connections.
    pub fn cut_off(&self, pid: u32) {
        self.way.cut().insert(pid);
        // Look up the processes now: if one dies while it is cut off, the relay does not see its connection end.
        for carried in self.way.open().iter().filter_map(Weak::upgrade) {
            let _ = carried.process();
        }
    }

    /// Lets all data through again, starting with the data held back.
    pub fn mend(&self) {
        self.way.cut().clear();
        self.way.mended.notify_all();
    }
}

impl Way {
    /// Waits while the process of this connection is cut off. Fails if the process is unknown, because it could not be
    /// cut off.
    fn wait_for(&self, carried: &Carried) -> io::Result<()> {
        if self.cut().is_empty() {
            return Ok(());
        }
        let pid = carried.process()?;
        drop(self.mended.wait_while(self.cut(), |cut| cut.contains(&pid)));
        Ok(())
    }

    fn cut(&self) -> MutexGuard<'_, BTreeSet<u32>> {
        self.cut.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn open(&self) -> MutexGuard<'_, Vec<Weak<Carried>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Carried {
    fn process(&self) -> io::Result<u32> {
        match self.process.get() {
            Some(pid) => Ok(*pid),
            None => process_at((self.from, self.to)).map(|found| *self.process.get_or_init(|| found)),
        }
    }
}

/// Forwards one connection until it ends.
fn carry(way: &Way, incoming: &TcpStream, target: &str) -> io::Result<()> {
    let carried =
        Arc::new(Carried { from: incoming.peer_addr()?, to: incoming.local_addr()?, process: OnceLock::new() });
    {
        let mut open = way.open();
        open.retain(|carried| carried.strong_count() > 0);
        open.push(Arc::downgrade(&carried));
    }
    way.wait_for(&carried)?;
    // TCP's handshake.
    wait::pass(way.inbound.round_trip());
    let outgoing = TcpStream::connect(target)?;
    incoming.set_nodelay(true)?;
    outgoing.set_nodelay(true)?;
    thread::scope(|scope| {
        scope.spawn(|| pass(way, &carried, &way.inbound, incoming, &outgoing));
        pass(way, &carried, &way.outbound, &outgoing, incoming);
    });
    Ok(())
}

/// Copies data in one direction until it ends, then closes the other side.
fn pass(way: &Way, carried: &Carried, direction: &Direction, mut from: &TcpStream, to: &TcpStream) {
    let (sender, packets) = mpsc::sync_channel(PACKETS_MAX);
    thread::scope(move |scope| {
        scope.spawn(move || deliver(way, carried, packets, to));
        let mut buffer = vec![0; PACKET_BYTES_MAX];
        while let Ok(len @ 1..) = from.read(&mut buffer) {
            if sender.send((direction.enqueue(len), buffer[..len].to_vec())).is_err() {
                break;
            }
        }
        drop(sender);
    });
}

/// Writes each packet at its time of arrival.
fn deliver(way: &Way, carried: &Carried, packets: mpsc::Receiver<(Instant, Vec<u8>)>, mut to: &TcpStream) {
    for (arrival, packet) in packets {
        wait::pass(arrival.saturating_duration_since(Instant::now()));
        if way.wait_for(carried).and_then(|()| to.write_all(&packet)).is_err() {
            break;
        }
    }
    // The end of a connection is held back, too. If its process is gone, nobody waits for it.
    let _ = way.wait_for(carried);
    let _ = to.shutdown(Shutdown::Both);
}

/// The process at the other end of a connection. Fails if none is found, because an unknown process could not be cut
/// off.
fn process_at(connection: (SocketAddr, SocketAddr)) -> io::Result<u32> {
    let entries = fs::read_dir("/proc")?.flatten();
    let pids = Vec::from_iter(entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()));
    let found = sockets::owner(connection, &pids);
    found.ok_or_else(|| io::Error::other(format!("no process holds {}", connection.0)))
}
