//! Errors for clusters that do not answer or do not meet the requirements.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::ports;
use replisome_tests::produce::{NewRecord, Producer};
use tokio::net::TcpSocket;

use super::{CANARY, CONFLICT, FAILED, assert_refused, mirror};

/// Tests an unreachable source and an unreachable target at the same time.
#[track_caller]
fn assert_unreachable(address: &str, texts: &[&str]) {
    let (source, target) = shared();
    let started = [
        ("source", "consumer.properties", Mirror::new(address, target.bootstrap(), "unreachable", ".*")),
        ("target", "producer.properties", Mirror::new(source.bootstrap(), address, "unreachable", ".*")),
    ]
    .map(|(side, file, mirror)| (side, file, mirror.consumer("client.id", CANARY).start()));
    for (side, file, replisome) in started {
        assert_refused(replisome, FAILED, &[&[side, address, file, "bootstrap.servers"], texts].concat());
    }
}

#[test]
fn a_closed_port_is_reported_with_its_side_and_file() {
    assert_unreachable(&format!("127.0.0.1:{}", ports::free()), &["Connection refused"]);
}

#[test]
fn an_unresolvable_host_is_reported_with_its_side_and_file() {
    assert_unreachable("no-such-host.invalid:9092", &["resolve"]);
}

#[test]
fn a_server_that_never_answers_causes_a_timeout() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    assert_unreachable(&silent.local_addr().expect("bound").to_string(), &[]);
}

#[test]
fn a_wrong_security_protocol_is_reported_with_the_setting() {
    let (source, _) = shared();
    let encrypted = mirror("protocol", ".*").consumer("security.protocol", "SSL");
    let texts = ["source", source.bootstrap(), "does not use TLS", "security.protocol=PLAINTEXT"];
    assert_refused(encrypted.start(), FAILED, &texts);
}

/// Starts a relay to a broker that changes the advertised port in the broker's answers. Returns the relay's address.
fn advertising(bootstrap: &'static str, port: u16) -> String {
    let broker: SocketAddr = bootstrap.parse().expect("an IP address");
    let address = |port: u16| [broker.ip().to_string().as_bytes(), &u32::from(port).to_be_bytes()].concat();
    let (real, shown) = (address(broker.port()), address(port));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let relay = listener.local_addr().expect("bound").to_string();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(broker) else { continue };
            let (mut requests, mut to_server) =
                (client.try_clone().expect("a socket"), server.try_clone().expect("a socket"));
            thread::spawn(move || io::copy(&mut requests, &mut to_server));
            let (mut answers, mut to_client, real, shown) = (server, client, real.clone(), shown.clone());
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 20];
                while let Ok(length @ 1..) = answers.read(&mut buffer) {
                    let answer = &mut buffer[..length];
                    while let Some(at) = answer.windows(real.len()).position(|bytes| bytes == real) {
                        answer[at..at + shown.len()].copy_from_slice(&shown);
                    }
                    if to_client.write_all(answer).is_err() {
                        break;
                    }
                }
            });
        }
    });
    relay
}

#[test]
fn an_unreachable_advertised_address_is_reported() {
    let (source, target) = shared();
    let port = ports::free();
    let (to_source, to_target) = (advertising(source.bootstrap(), port), advertising(target.bootstrap(), port));
    let reading = Mirror::new(&to_source, target.bootstrap(), "advertised", ".*").start();
    let writing = Mirror::new(source.bootstrap(), &to_target, "advertised", ".*").flags(["--until-end"]).start();
    let advertised = format!("127.0.0.1:{port}");
    for (address, started) in [(&to_source, reading), (&to_target, writing)] {
        assert_refused(started, FAILED, &[address, &advertised, "Connection refused", "advertised.listeners"]);
    }
}

/// A port that answers no connection attempt, as behind a firewall, until the sockets are dropped.
fn silent_port() -> (u16, (TcpListener, Vec<TcpStream>)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime");
    let _entered = runtime.enter();
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
    let listener = socket.listen(0).expect("listen").into_std().expect("a socket");
    let address = listener.local_addr().expect("bound");
    // The system answers until the queue of new connections is full.
    let connect = || TcpStream::connect_timeout(&address, Duration::from_millis(200)).ok();
    let queued: Vec<TcpStream> = std::iter::from_fn(connect).take(100).collect();
    (address.port(), (listener, queued))
}

#[test]
fn a_fleet_names_an_advertised_address_that_does_not_answer() {
    let (source, _) = shared();
    let (port, _sockets) = silent_port();
    let fleet = Fleet::start(1, 0);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", &advertising(source.bootstrap(), port)]);
    let listed = fleet.json(&["cluster", "list"]);
    let error = listed[0]["error"].as_str().unwrap_or_default();
    assert!(error.contains(&format!("127.0.0.1:{port}")) && error.contains("advertised.listeners"), "{listed}");
}

#[test]
fn one_cluster_as_source_and_target_is_a_conflict_under_any_address() {
    let (source, _) = shared();
    let other_name = source.bootstrap().replace("127.0.0.1", "localhost");
    for address in [source.bootstrap(), &other_name] {
        let mirror = Mirror::new(source.bootstrap(), address, "round", ".*");
        let texts = ["same cluster", source.bootstrap(), address, "bootstrap.servers", "producer.properties"];
        assert_refused(mirror.start(), CONFLICT, &texts);
    }
}

#[test]
fn until_end_fails_if_the_whitelist_matches_no_topic() {
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic("my-test-2", 1, &[]);
    let whole = mirror("nothing", "test").flags(["--until-end"]);
    assert_refused(whole.start(), FAILED, &["no topic matches", "\"test\"", "whole name", "the source has"]);
    let internal = mirror("nothing", "__consumer_offsets").flags(["--until-end"]);
    assert_refused(internal.start(), FAILED, &["no topic matches", "\"__consumer_offsets\""]);
    assert_eq!(Admin::new(target.bootstrap()).partitions("my-test-2"), 0);
}

#[test]
fn a_group_without_offsets_and_without_a_reset_policy_is_refused() {
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic("no-place", 1, &[]);
    Producer::new(source.bootstrap()).send_all("no-place", &[NewRecord::new(0, "k", "v")]);
    let mirror = mirror("no-place", "no-place").consumer("auto.offset.reset", "none");
    let texts = ["group no-place", "auto.offset.reset", "earliest", "consumer.properties"];
    assert_refused(mirror.start(), FAILED, &texts);
    assert_eq!(Admin::new(target.bootstrap()).partitions("no-place"), 0, "nothing is copied");
}
