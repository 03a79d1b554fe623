//! A fleet moves to TLS while it copies, and serves its members while other clients flood its port.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use replisome_tests::fleet::{Certificates, Fleet, TIMEOUT, run_cli};
use replisome_tests::process;
use replisome_tests::rolling::Rolling;
use replisome_tests::scratch::Scratch;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit, setrlimit};

const TLS: &str = "REPLISOME_TLS";
const MEMBERS: [&str; 6] = ["controller/1", "controller/2", "controller/3", "worker/w1", "worker/w2", "operator/anna"];

#[test]
fn a_fleet_moves_to_tls_and_renews_its_certificates_while_it_copies_timed() {
    let certificates = Certificates::create(&MEMBERS);
    let mut fleet = Fleet::prepare(3, 2);
    if let Some(previous) = process::previous_binary() {
        fleet.controllers.iter_mut().chain(&mut fleet.workers).for_each(|node| node.set_binary(&previous));
    }
    let mut rolling = Rolling::start(fleet, &["secure-0", "secure-1"], &[]);
    let (controllers, workers) = (["controller-1", "controller-2", "controller-3"], ["w1", "w2"]);
    for name in controllers {
        rolling.restart(name, |node| {
            node.set_binary(&process::binary());
            certificates.secure(node);
            node.set_environment("REPLISOME_TLS_UPGRADE", "true");
        });
    }
    for name in workers {
        rolling.restart(name, |node| {
            node.set_binary(&process::binary());
            certificates.secure(node);
        });
    }
    rolling.fleet.set_environment(TLS, &certificates.of("operator/anna").display().to_string());
    for name in controllers {
        rolling.restart(name, |node| node.set_environment("REPLISOME_TLS_UPGRADE", "false"));
    }
    rolling.disturb("the renewal", |fleet| {
        certificates.renew(&MEMBERS);
        let nodes = fleet.controllers.iter_mut().chain(&mut fleet.workers);
        nodes.for_each(|node| node.process().wait_for_output("the certificates were replaced", TIMEOUT));
    });
    rolling.judge();
}

#[test]
fn silent_and_oversized_clients_take_little_memory_and_others_are_served() {
    const SILENT: usize = 1_100;
    const STALLED: usize = 300;
    const OVERSIZED: usize = 50;
    const MEMORY_BYTES_MAX: u64 = 64 << 20;
    let certificates = Certificates::create(&MEMBERS);
    let mut fleet = certificates.secure_all(Fleet::prepare(1, 1));
    fleet.start_all();
    let address = fleet.controllers[0].address().to_owned();
    let before = fleet.controllers[0].process().rss_peak_bytes();
    let token = fleet.ok(&["token", "create", "ci", "--role", "viewer", "--ttl", "1h"]).stdout;
    let authority = Scratch::new("authority");
    fs::copy(certificates.of("operator/anna").join("ca.crt"), authority.path().join("ca.crt")).expect("copy ca.crt");
    let authority = authority.path().display().to_string();
    cap_memory(fleet.controllers[0].process().pid(), 4 * MEMORY_BYTES_MAX);
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("allow this test more open files");

    let (probe, began) = (fleet.controllers[0].probe(), Instant::now());
    let at_http: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(probe.address()).expect("connect")).collect();
    probe.get("/metrics").expect("metrics are served");
    let mut oldest = &at_http[0];
    oldest.set_read_timeout(Some(Duration::from_secs(5))).expect("a time limit");
    assert_eq!(oldest.read(&mut [0]).ok(), Some(0), "the oldest HTTP connection makes room");
    let connect = |_| TcpStream::connect(&address).expect("connect to the controller");
    let stalled: Vec<TcpStream> = (0..STALLED).map(connect).collect();
    stalled.iter().for_each(|mut stream| stream.write_all(b"P").expect("send the first byte of HTTP/2"));
    run_cli(&["status", "--controllers", &address], &[(TLS, &authority), ("REPLISOME_TOKEN", &token)]).expect(0, &[]);
    let silent: Vec<TcpStream> = (0..SILENT).map(connect).collect();
    fleet.ok(&["status"]);
    let mut oversized: Vec<TcpStream> = (0..OVERSIZED).map(connect).collect();
    for stream in &mut oversized {
        // HTTP/2 without TLS, with a frame of 16 MiB.
        let start = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &[0xFF, 0xFF, 0xFF, 0, 0, 0, 0, 0, 1]].concat();
        stream.write_all(&start).expect("send the start of a request");
        // The controller may have closed the connection already.
        let _ = stream.write_all(&vec![0; 1 << 20]);
    }
    fleet.ok(&["rebalance", "freeze"]);
    fleet.wait_for_worker("w1", "live");
    let more = fleet.controllers[0].process().rss_peak_bytes() - before;
    eprintln!(
        "{} KiB more memory with {SILENT} silent, {STALLED} stalled and {OVERSIZED} oversized clients",
        more >> 10
    );
    assert!(more <= MEMORY_BYTES_MAX, "{more} bytes");
    for mut stream in [at_http, stalled, silent, oversized].into_iter().flatten() {
        stream.set_read_timeout(Some(TIMEOUT)).expect("a time limit");
        let ended = stream.read_to_end(&mut Vec::new());
        let is_late = ended.is_err_and(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut));
        assert!(!is_late, "the controller does not close the connection");
    }
    let lines = fleet.controllers[0].output().matches("connections were refused").count() as u64;
    assert!((1..=1 + began.elapsed().as_secs() / 10).contains(&lines), "{lines} lines about refusals");
}

/// Makes allocations of a process fail once it has reserved this much more memory than now.
fn cap_memory(pid: u32, more_bytes: u64) {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
    let kibibytes = status.lines().find_map(|line| line.strip_prefix("VmData:")?.strip_suffix("kB"));
    let cap = Some(kibibytes.and_then(|text| text.trim().parse::<u64>().ok()).expect("a size") * 1024 + more_bytes);
    prlimit(Pid::from_raw(pid.cast_signed()), Resource::Data, Rlimit { current: cap, maximum: cap })
        .expect("set the cap");
}
