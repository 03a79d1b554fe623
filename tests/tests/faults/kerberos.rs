//! Kerberos with real KDCs and brokers: the forms of a login, its mistakes, and a KDC that is silent.

use std::net::UdpSocket;
use std::sync::LazyLock;
use std::time::Duration;
use std::{fs, thread};

use replisome_tests::admin::Admin;
use replisome_tests::certificates::{Certificate, VALID};
use replisome_tests::child::Signal;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, Output, TIMEOUT, run_cli};
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::kdc::{Kdc, cache_login, keytab_login, krb5_conf};
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::network::shell;
use replisome_tests::proxy::{ApiKey, Proxy};
use replisome_tests::scratch::Scratch;
use replisome_tests::{contents, wait};

const JAAS: &str = "sasl.jaas.config";

/// All tests share this site, and none disturbs it.
static WEST: LazyLock<Site> = LazyLock::new(|| Site::start("WEST.TEST", "reader", "SASL_PLAINTEXT"));

/// A realm with one broker and one user.
struct Site {
    kdc: Kdc,
    kafka: KafkaCluster,
    /// The properties of the user's clients.
    properties: Vec<(&'static str, String)>,
    files: Scratch,
}

impl Site {
    fn start(realm: &str, user: &str, protocol: &str) -> Self {
        let kdc = Kdc::start(realm, Duration::from_secs(36_000));
        kdc.add_principal(user);
        let files = Scratch::new("kerberos-site");
        let root = Certificate::authority("Test Root");
        let keys = files.write("broker.pem", &root.issue("broker", &["127.0.0.1"], VALID).identity());
        let tls = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", keys.to_str().expect("a path"))];
        let (kafka, bootstrap) = kdc.start_broker(protocol, user, &tls);
        let mut properties =
            vec![("bootstrap.servers", bootstrap), ("security.protocol", protocol.to_owned()), (JAAS, kdc.login(user))];
        if protocol == "SASL_SSL" {
            properties.push(("ssl.ca.location", files.write("root.pem", &root.pem()).display().to_string()));
        }
        Self { kdc, kafka, properties, files }
    }

    /// The lines of a properties file, with these changes, and a prefix before each key.
    fn lines(&self, prefix: &str, changes: &[(&str, &str)]) -> String {
        let own = self.properties.iter().map(|(key, value)| (*key, value.as_str()));
        let unchanged = own.filter(|(key, _)| changes.iter().all(|(changed, _)| changed != key));
        unchanged.chain(changes.iter().copied()).map(|(key, value)| format!("{prefix}{key}={value}\n")).collect()
    }

    fn write(&self, name: &str, text: &str) -> String {
        self.files.write(name, text).display().to_string()
    }

    /// Runs `cluster check` with changed properties.
    fn check(&self, changes: &[(&str, &str)], environment: &[(&str, &str)]) -> Output {
        let files = Scratch::new("kerberos-check");
        let file = files.write("client.properties", &self.lines("", changes)).display().to_string();
        let config = self.kdc.config();
        let defaults = [("KRB5_CONFIG", config.as_str()), ("KRB5CCNAME", "MEMORY:")];
        let output = run_cli(&["cluster", "check", "--properties", &file], &[&defaults, environment].concat());
        eprintln!("{}: {}", output.code, output.stderr.lines().last().unwrap_or_default());
        output
    }
}

fn start_fleet(workers: usize, krb5_conf: &str) -> Fleet {
    let mut fleet = Fleet::prepare(1, workers).with_kerberos(krb5_conf);
    fleet.start_all();
    fleet
}

#[test]
fn each_mistake_is_named_with_a_remedy() {
    let kdc = &WEST.kdc;
    let keytab = kdc.keytab("reader");
    kdc.add_principal("rotated");
    let outdated = WEST.write("outdated.keytab", "");
    fs::copy(kdc.keytab("rotated"), &outdated).unwrap();
    kdc.rotate_key("rotated");
    for (principal, keytab, code, texts) in [
        ("reader", "/no/such.keytab", 2, ["checked: the keytab /no/such.keytab cannot be read", "check the path"]),
        ("reader", "/dev/zero", 2, ["more than 16 MiB", "check the path"]),
        ("reader", &WEST.write("base64.keytab", "BQIAAAA="), 2, ["has another format", "ktadd"]),
        ("rotated", &keytab, 1, ["no key for this principal", "klist -k"]),
        ("reader@OTHER.TEST", &keytab, 1, ["reader@OTHER.TEST", "name and realm"]),
        ("rotated", &outdated, 1, ["wrong or outdated", "export the keytab again"]),
    ] {
        WEST.check(&[(JAAS, &keytab_login(principal, keytab))], &[]).expect(code, &texts);
    }
    WEST.check(&[(JAAS, ""), ("sasl.mechanism", "GSSAPI")], &[]).expect(1, &["default ticket cache", "kinit"]);
    WEST.check(&[("sasl.kerberos.kinit.cmd", "kinit -kt a.keytab a")], &[]).expect(2, &["renewed without kinit"]);

    let service = [("sasl.kerberos.service.name", "other")];
    WEST.check(&service, &[]).expect(1, &["other/127.0.0.1@WEST.TEST not found", "sasl.kerberos.service.name"]);
    kdc.add_principal("other/127.0.0.1");
    WEST.check(&service, &[]).expect(1, &["the broker refuses", "its keytab"]);

    let config = WEST.write("other-realm.conf", &krb5_conf(&[kdc], "").replace("WEST", "OTHER"));
    WEST.check(&[], &[("KRB5_CONFIG", &config)]).expect(1, &["realm \"WEST.TEST\"", "check the realm"]);

    // An empty file hides the system's library.
    WEST.write("libgssapi_krb5.so.2", "");
    let libraries = [("LD_LIBRARY_PATH", WEST.files.path().to_str().unwrap())];
    WEST.check(&[], &libraries).expect(2, &["libgssapi_krb5.so.2", "install the package"]);
}

#[test]
fn a_wrong_clock_is_named_unless_the_library_may_correct_it() {
    let source = WEST.write("clock.c", include_str!("../../c/clock.c"));
    let library = format!("{source}.so");
    shell(&format!("cc -std=c23 -Wall -Wextra -Werror -DSHIFT_ALL -shared -fPIC -o '{library}' '{source}' -ldl"));
    let shift = WEST.write("clock", "");
    fs::write(&shift, [900_i64, 0].map(i64::to_ne_bytes).concat()).unwrap();
    let check = |defaults| {
        let config = WEST.write("clock.conf", &krb5_conf(&[&WEST.kdc], defaults));
        WEST.check(&[], &[("KRB5_CONFIG", &config), ("LD_PRELOAD", &library), ("CLOCK_SHIFT_FILE", &shift)])
    };
    check("kdc_timesync = 0").expect(1, &["Clock skew", "synchronize the clocks"]);
    check("").expect(0, &[]);
}

#[test]
fn librdkafkas_properties_reach_a_broker_under_an_alias_through_the_second_kdc() {
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let kdcs = format!("{{\nkdc = {}", silent.local_addr().unwrap());
    let config = WEST.write("two-kdcs.conf", &krb5_conf(&[&WEST.kdc], "").replace('{', &kdcs));
    let alias = WEST.properties[0].1.replace("127.0.0.1", "localhost");
    let keytab = WEST.kdc.keytab("reader");
    let mut changes = vec![
        ("bootstrap.servers", alias.as_str()),
        (JAAS, ""),
        ("sasl.kerberos.principal", "reader"),
        ("sasl.kerberos.keytab", &keytab),
    ];
    WEST.check(&changes, &[]).expect(1, &["kafka/localhost@WEST.TEST not found", "sasl.kerberos.domain.name"]);
    // The broker's principal has its IP address, so the error shows that the canonical name was requested instead.
    let canonical = [("client.dns.lookup", "resolve_canonical_bootstrap_servers_only")];
    WEST.check(&canonical, &[]).expect(1, &["kafka/localhost", "not found"]);
    changes.push(("sasl.kerberos.domain.name", "127.0.0.1"));
    WEST.check(&changes, &[("KRB5_CONFIG", &config)]).expect(0, &[]);
}

#[test]
fn an_expired_ticket_cache_is_named_and_used_again_after_kinit() {
    let kdc = &WEST.kdc;
    let cache = kdc.kinit("reader", "cache", "2s");
    let fleet = start_fleet(0, &kdc.config());
    wait::until_true("the ticket expires", TIMEOUT, || !kdc.has_valid_ticket(&cache));
    let file = WEST.write("cache.properties", &WEST.lines("", &[(JAAS, &cache_login(&cache))]));
    fleet
        .cli(&["cluster", "add", "west", "--properties", &file])
        .expect(0, &["expired", "get a new ticket with kinit"]);
    kdc.kinit("reader", "cache", "1h");
    wait::until_true("the login works", TIMEOUT, || fleet.cli(&["cluster", "check", "west"]).code == 0);
}

#[test]
fn a_new_keytab_ends_the_backoff_after_a_wrong_key() {
    let kdc = &WEST.kdc;
    kdc.add_principal("renewed");
    let keytab = WEST.write("renewed.keytab", "");
    fs::copy(kdc.keytab("renewed"), &keytab).unwrap();
    kdc.rotate_key("renewed");
    let fleet = start_fleet(0, &kdc.config());
    let file = WEST.write("renewed.properties", &WEST.lines("", &[(JAAS, &keytab_login("renewed", &keytab))]));
    fleet.cli(&["cluster", "add", "west", "--properties", &file]).expect(0, &["wrong or outdated"]);
    fs::copy(kdc.keytab("renewed"), &keytab).unwrap();
    fleet.ok(&["cluster", "update", "west", "--properties", &file]);
    wait::until_true("the new keytab is used", Duration::from_secs(5), || kdc.service_tickets("renewed") == 1);
}

#[test]
fn a_fleet_never_uses_the_engine_records_with_kerberos() {
    let fleet = start_fleet(0, &WEST.kdc.config());
    let file = WEST.write("engines.properties", &WEST.lines("", &[]));
    fleet.ok(&["cluster", "add", "west", "--properties", &file]);
    fleet.ok(&["cluster", "add", "plain", "--bootstrap", WEST.kafka.bootstrap()]);
    let old = Proxy::to(shared().1.bootstrap());
    old.limit_versions(&[(ApiKey::Produce, 6)]);
    fleet.ok(&["cluster", "add", "old", "--bootstrap", old.bootstrap()]);
    let add = |source, engine| {
        let route = ["route", "add", "r", "--target", "old", "--include", "none"];
        fleet.cli(&[&route[..], &["--source", source, "--engine", engine]].concat())
    };
    add("west", "records").expect(4, &["cluster west: the engine records does not support Kerberos"]);
    add("west", "auto").expect(4, &["GSSAPI needs whole batches", "the request Produce is needed"]);
    add("plain", "records").expect(0, &[]);
    fleet.cli(&["cluster", "update", "plain", "--properties", &file]).expect(4, &["--engine batches for route r"]);
}

#[test]
fn two_realms_are_connected_and_a_silent_kdc_stalls_only_its_cluster() {
    let starting = thread::spawn(|| Site::start("EAST.TEST", "writer", "SASL_SSL"));
    let source = WEST.kafka.bootstrap();
    let east = starting.join().unwrap();
    let target = east.kafka.bootstrap();
    let config = east.write("both.conf", &krb5_conf(&[&WEST.kdc, &east.kdc], ""));
    let environment = [("KRB5_CONFIG", config.as_str())];
    for topic in ["mirrored", "stalled", "flowing"] {
        Admin::new(source).create_topic(topic, 1, &[]);
        fill(source, topic, 1, 10, 0);
    }

    let mut mirror = Mirror::new(source, target, "mirrored", "mirrored").flags(["--until-end"]);
    for (key, value) in &WEST.properties {
        mirror = mirror.consumer(key, value);
    }
    for (key, value) in &east.properties {
        mirror = mirror.producer(key, value);
    }
    mirror.start_with(&environment).wait_for_code(0, TIMEOUT);
    assert_equal(&contents::read(source, "mirrored"), &contents::read(target, "mirrored"));
    assert_eq!(east.kdc.service_tickets("writer"), 1, "all connections share one ticket");
    let mut refused = mirror.flags(["--engine", "records"]).start_with(&environment);
    refused.wait_for_output("GSSAPI needs whole batches", TIMEOUT);

    let flow = "clusters=west,east\nwest->east.enabled=true\ntopics=stalled\nsasl.kerberos.service.name=kafka\n";
    let mm2 = east.write("mm2.properties", &[flow, &WEST.lines("west.", &[]), &east.lines("east.", &[])].concat());
    let imported = run_cli(&["import", "mm2", &mm2], &environment);
    imported.expect(0, &["has stored no positions"]);
    let mut fleet = start_fleet(1, &config);
    fleet.ok(&["apply", "-f", &east.write("fleet.toml", &imported.stdout)]);
    fleet.ok(&["cluster", "add", "plain", "--bootstrap", target]);
    fleet.ok(&["route", "add", "flowing", "--source", "west", "--target", "plain", "--include", "flowing"]);
    fleet.wait_until_caught_up(source, &["stalled", "flowing"]);

    // After its restart, the worker needs both KDCs.
    east.kdc.signal(Signal::Stop);
    fleet.worker("w1").stop(TIMEOUT);
    fleet.worker("w1").start();
    fill(source, "stalled", 1, 10, 0);
    east.check(&[], &[]).expect(1, &["the KDC does not respond", "check that the KDC runs"]);
    fill(source, "flowing", 1, 10, 0);
    let copied = |topic| Admin::new(target).offsets(topic, 0, false).1;
    // The library waits longer than this for a silent KDC.
    wait::until_true("the other route copies", Duration::from_secs(15), || copied("flowing") == 20);
    assert_eq!(copied("west.stalled"), 10);
    assert_eq!(kerberos_threads(fleet.worker("w1").process().pid()), 2, "one for each cluster");
    east.kdc.signal(Signal::Continue);
    wait::until_true("the stalled route continues", TIMEOUT, || copied("west.stalled") == 20);
}

fn kerberos_threads(pid: u32) -> usize {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).expect("list the threads").flatten();
    let names = threads.filter_map(|thread| fs::read_to_string(thread.path().join("comm")).ok());
    names.filter(|name| name.trim() == "kerberos").count()
}
