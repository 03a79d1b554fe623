//! What systemd needs of a controller, a worker and a mirror. Each runs alone: without a quorum, a controller or Kafka.

use std::fs;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use rustix::process::{Pid, Signal, kill_process};

use super::*;

/// A process with a socket for its notifications.
struct Service {
    process: Process,
    socket: UnixDatagram,
    log: TempDir,
}

impl Service {
    /// A name that starts with `@` is in the abstract namespace.
    fn start(command: &mut Command, socket_name: &str) -> Self {
        let address = match socket_name.strip_prefix('@') {
            Some(name) => SocketAddr::from_abstract_name(name),
            None => SocketAddr::from_pathname(socket_name),
        };
        let socket = UnixDatagram::bind_addr(&address.expect("an address")).expect("bound");
        socket.set_read_timeout(Some(TIMEOUT)).expect("set");
        let log = tempfile::tempdir().expect("a directory");
        command.stderr(File::create(log.path().join("stderr")).expect("created")).env_remove("RUST_LOG");
        Self { process: Process(command.env("NOTIFY_SOCKET", socket_name).spawn().expect("runs")), socket, log }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.log.path().join("stderr")).expect("text")
    }

    fn message(&self) -> String {
        let mut bytes = [0; 4096];
        let length = self.socket.recv(&mut bytes).unwrap_or_else(|error| panic!("{error}\n{}", self.log()));
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    }

    fn wait_for_message(&self, expected: &str) {
        while !self.message().ends_with(expected) {}
    }

    fn exit_code(&mut self) -> Option<i32> {
        wait_for("its end", || self.process.has_ended());
        self.process.0.wait().expect("ended").code()
    }

    #[track_caller]
    fn starts_and_survives_sighup(&mut self) {
        let first = self.message();
        assert!(first.starts_with("READY=1\nSTATUS=not ready: "), "{first}");
        let pid = Pid::from_child(&self.process.0);
        kill_process(pid, Signal::HUP).expect("sent");
        wait_for("a reaction to SIGHUP", || self.process.has_ended() || self.log().contains("ignoring SIGHUP"));
        kill_process(pid, Signal::TERM).expect("SIGHUP has not ended it");
        assert_eq!(self.exit_code(), Some(0), "{}", self.log());
    }
}

fn socket_in(directory: &TempDir) -> String {
    directory.path().join("notify").display().to_string()
}

fn controller(directory: &TempDir, address: &str, peers: &str) -> Service {
    let mut run = configured(&["controller", "run"], 1, address, directory);
    Service::start(run.env("REPLISOME_INITIAL_MEMBERS", format!("1={address}{peers}")), &socket_in(directory))
}

#[test]
fn a_controller_starts_without_a_quorum_and_survives_sighup() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut service = controller(&directory, &free_address(), ",2=127.0.0.1:1,3=127.0.0.1:2");
    service.starts_and_survives_sighup();
    service.wait_for_message("STOPPING=1\n");
}

#[test]
fn the_status_of_a_controller_follows_its_readiness() {
    let directory = tempfile::tempdir().expect("a directory");
    controller(&directory, &free_address(), "").wait_for_message("STATUS=ready\n");
}

#[test]
fn a_controller_whose_port_is_taken_reports_no_start() {
    let directory = tempfile::tempdir().expect("a directory");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut service = controller(&directory, &taken.local_addr().expect("bound").to_string(), "");
    assert_eq!(service.exit_code(), Some(1), "{}", service.log());
    service.socket.set_nonblocking(true).expect("set");
    assert_eq!(service.socket.recv(&mut [0; 64]).map_err(|error| error.kind()), Err(std::io::ErrorKind::WouldBlock));
}

#[test]
fn a_worker_starts_without_a_controller_and_survives_sighup() {
    let mut run = command(&["worker", "run"]);
    run.envs([("REPLISOME_ID", "w1"), ("REPLISOME_CONTROLLERS", "127.0.0.1:1")]);
    let mut service = Service::start(&mut run, &format!("@replisome-test-{}", free_address()));
    service.starts_and_survives_sighup();
    service.wait_for_message("STOPPING=1\n");
}

#[test]
fn a_mirror_starts_without_kafka_and_survives_sighup() {
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("source"), "bootstrap.servers=127.0.0.1:1\ngroup.id=g").expect("written");
    fs::write(directory.path().join("target"), "bootstrap.servers=127.0.0.1:2").expect("written");
    let mut run = command(&["mirror", "--consumer.config", "source", "--producer.config", "target", "--include", "a"]);
    Service::start(run.current_dir(directory.path()), &socket_in(&directory)).starts_and_survives_sighup();
}
