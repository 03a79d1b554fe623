//! A process that only moves bytes from one socket to another. It knows nothing of Kafka, so no replicator can need less.
//!
//! ```text
//!   the topic's files ── a thread sends them ──> relay ──> a thread compares them with the files
//! ```

use std::env;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use openssl::ssl::{SslAcceptor, SslConnector, SslFiletype, SslMethod};
use replisome_tests::child;
use replisome_tests::network::{FAR, OWN};
use serde::{Deserialize, Serialize};

use crate::backlog::Cost;
use crate::brokers::Brokers;
use crate::cases::{Filled, Link};

/// Large enough for few system calls, and small enough for the processor's cache.
const BUFFER_BYTES: usize = 256 << 10;
const DEADLINE: Duration = Duration::from_secs(600);

trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

/// The argument of the relay's process.
#[derive(Serialize, Deserialize)]
struct Job {
    /// The source and the target of each connection.
    connections: Vec<[SocketAddr; 2]>,
    /// Set for TLS.
    authority: Option<PathBuf>,
}

/// A socket beneath TLS, which would otherwise make system calls for each record of 16 KiB.
#[derive(Debug)]
struct Buffered(BufReader<TcpStream>, BufWriter<TcpStream>);

/// Sends the topic's files through a relay. Over a far link, it has as many connections as MirrorMaker 2 has tasks.
pub fn measure(filled: &Filled, brokers: &Brokers, link: Link) -> Cost {
    let listen = |is_far: bool| {
        let (own, reached) = if is_far { (OWN, FAR) } else { (Ipv4Addr::LOCALHOST, Ipv4Addr::LOCALHOST) };
        let listener = TcpListener::bind((own, 0)).expect("a port");
        (SocketAddr::from((reached, listener.local_addr().expect("bound").port())), listener)
    };
    let shares = filled.segments.chunks(if link.round_trip().is_some() { 1 } else { usize::MAX });
    let sides = [matches!(link, Link::FarSource(_)), matches!(link, Link::FarTarget(_))];
    let shares: Vec<_> = shares.map(|files| (files, sides.map(listen))).collect();
    let job = Job {
        connections: shares.iter().map(|(_, [source, target])| [source.0, target.0]).collect(),
        authority: (link == Link::Tls).then(|| brokers.authority.clone()),
    };
    let accept = &|listener: &TcpListener| -> Box<dyn Stream> {
        let (socket, _) = listener.accept().expect("the relay connects");
        if link != Link::Tls {
            return Box::new(socket);
        }
        let mut tls = SslAcceptor::mozilla_intermediate_v5(SslMethod::tls_server()).expect("prepare TLS");
        tls.set_private_key_file(&brokers.identity, SslFiletype::PEM).expect("read the key");
        tls.set_certificate_chain_file(&brokers.identity).expect("read the certificate");
        // The relay does not read from its target. Unread tickets would reset the connection at its end.
        tls.set_num_tickets(0).expect("send no tickets");
        Box::new(tls.build().accept(Buffered::new(socket)).expect("a TLS handshake"))
    };
    let mut command = Command::new(env::current_exe().expect("the path of this program"));
    command.arg("--relay").arg(serde_json::to_string(&job).expect("a job is plain"));
    let started = Instant::now();
    let mut relay = child::spawn(command).expect("start the relay");
    let exit = thread::scope(|scope| {
        for (files, [(_, source), (_, target)]) in &shares {
            scope.spawn(move || send(files, &mut *accept(source)).expect("send to the relay"));
            scope.spawn(move || compare(files, &mut *accept(target)).expect("receive from the relay"));
        }
        relay.wait(DEADLINE).expect("the relay ends")
    });
    assert_eq!(exit.code, Some(0), "the relay has failed");
    Cost {
        cpu: exit.cpu,
        start: Duration::ZERO,
        wall: started.elapsed(),
        rss_peak_bytes: exit.rss_peak_bytes,
        usage: None,
    }
}

/// The relay's process.
pub fn run(job: &str) {
    let Job { connections, authority } = serde_json::from_str(job).expect("a job of `measure`");
    let connect = &|address: SocketAddr| -> Box<dyn Stream> {
        let socket = TcpStream::connect(address).expect("connect");
        let Some(authority) = &authority else { return Box::new(socket) };
        let mut tls = SslConnector::builder(SslMethod::tls_client()).expect("prepare TLS");
        tls.set_ca_file(authority).expect("read the authority");
        tls.set_options(openssl::ssl::SslOptions::IGNORE_UNEXPECTED_EOF);
        Box::new(tls.build().connect("127.0.0.1", Buffered::new(socket)).expect("a TLS handshake"))
    };
    thread::scope(|scope| {
        for [source, target] in connections {
            scope.spawn(move || {
                let (mut source, mut target) = (connect(source), connect(target));
                each_chunk(&mut *source, |chunk| target.write_all(chunk)).and_then(|()| target.flush()).expect("relay");
            });
        }
    });
}

fn send(files: &[PathBuf], to: &mut dyn Stream) -> io::Result<()> {
    files.iter().try_for_each(|file| each_chunk(&mut File::open(file)?, |chunk| to.write_all(chunk)))?;
    to.flush()
}

fn compare(files: &[PathBuf], from: &mut dyn Stream) -> io::Result<()> {
    let mut received = vec![0; BUFFER_BYTES];
    files.iter().try_for_each(|file| {
        each_chunk(&mut File::open(file)?, |chunk| {
            from.read_exact(&mut received[..chunk.len()])?;
            if received.starts_with(chunk) { Ok(()) } else { Err(io::Error::other("the bytes differ")) }
        })
    })
}

fn each_chunk(from: &mut dyn Read, mut take: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            size => take(&buffer[..size])?,
        }
    }
}

impl Buffered {
    fn new(socket: TcpStream) -> Self {
        let clone = socket.try_clone().expect("duplicate a socket");
        Self(BufReader::with_capacity(BUFFER_BYTES, socket), BufWriter::with_capacity(BUFFER_BYTES, clone))
    }
}

impl Read for Buffered {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Buffered {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush()
    }
}
