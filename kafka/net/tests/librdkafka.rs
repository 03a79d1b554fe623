//! The real client on librdkafka's mock brokers: what needs no true broker, in seconds. The rest is judged on real
//! Kafka (`tests/tests/faults/kafka_clients`).
use std::net::TcpListener;
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::ids::{ClusterName, Partition, TopicName, TopicPartition};
use common::offsets::{LeaderEpoch, NextOffset, Position};
use kafka_core::client::Clients;
use kafka_core::client::offsets::{GroupOffset, GroupStore};
use kafka_core::client::record::{Header, PartitionIndex, Record};
use kafka_core::client::sink::{Delivery, Sink, SinkBounds};
use kafka_core::client::source::{Polled, Source, SourceBounds};
use kafka_core::error::{Error, ErrorKind};
use rdkafka::mocking::{MockCluster, MockCoordinator};
use rdkafka::producer::DefaultProducerContext;
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use replisome_kafka_net::clients::KafkaClients;
use replisome_kafka_net::librdkafka::{LibrdkafkaSink, LibrdkafkaSource};

const DEADLINE: Duration = Duration::from_secs(30);

fn brokers(count: i32) -> MockCluster<'static, DefaultProducerContext> {
    let brokers = MockCluster::new(count).expect("start mock brokers");
    brokers.create_topic("t", 4, count).expect("create a topic");
    brokers
}

fn cluster(bootstrap: &str) -> ClusterConfig {
    let properties = [("bootstrap.servers", bootstrap)].into_iter().collect();
    ClusterConfig { name: ClusterName::new("mock").expect("a name"), properties }
}

fn source(bootstrap: &str) -> LibrdkafkaSource {
    KafkaClients.source(&cluster(bootstrap), SourceBounds { queued_bytes: 1 << 20 }).expect("make a source")
}

fn sink(bootstrap: &str) -> LibrdkafkaSink {
    let bounds = SinkBounds { queued_bytes: 1 << 20, batch_bytes: 1 << 20 };
    KafkaClients.sink(&cluster(bootstrap), bounds).expect("make a sink")
}

fn offsets(bootstrap: &str) -> GroupStore {
    KafkaClients.offsets(&cluster(bootstrap), "group").expect("make an offset store")
}

/// A cluster over TLS, with further properties.
fn over_tls(properties: &[(&str, &str)]) -> ClusterConfig {
    let all = [("bootstrap.servers", "127.0.0.1:1"), ("security.protocol", "SSL")];
    let properties = all.iter().chain(properties).copied().collect();
    ClusterConfig { name: ClusterName::new("tls").expect("a name"), properties }
}

fn place(partition: u32) -> TopicPartition {
    TopicPartition::new(TopicName::new("t").expect("a topic"), Partition(partition))
}

fn record(offset: i64) -> Record<'static> {
    Record { offset, leader_epoch: None, timestamp_ms: Some(0), key: None, value: Some(b"v"), headers: &[] }
}

fn drain(sink: &mut LibrdkafkaSink) -> Vec<Delivery> {
    let started = Instant::now();
    let mut deliveries = Vec::new();
    while sink.outstanding() > 0 {
        assert!(started.elapsed() < DEADLINE, "{} outstanding", sink.outstanding());
        std::thread::sleep(Duration::from_millis(1));
        sink.serve(&mut deliveries);
    }
    deliveries
}

/// Offsets and timestamps up to the end of slot 0, which is returned.
fn read_to_end(source: &mut LibrdkafkaSource) -> (Vec<(i64, Option<i64>)>, NextOffset) {
    let started = Instant::now();
    let mut read = Vec::new();
    loop {
        assert!(started.elapsed() < DEADLINE, "still reading: {read:?}");
        match source.poll(Duration::from_millis(100)) {
            Some(Polled::Record { slot: PartitionIndex(0), record }) => read.push((record.offset, record.timestamp_ms)),
            Some(Polled::End { slot: PartitionIndex(0), position }) => return (read, position),
            Some(Polled::Failed { slot: None, .. }) | None => {}
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn what_is_written_through_errors_that_pass_is_read_once_and_in_order() {
    let brokers = brokers(1);
    let mut sink = sink(&brokers.bootstrap_servers());
    sink.open(PartitionIndex(7), &place(2)).unwrap();
    let passing = [
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION,
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT,
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS,
    ];
    brokers.request_errors(RDKafkaApiKey::Produce, &passing);
    for offset in 0..100 {
        sink.produce(PartitionIndex(7), &record(offset)).unwrap();
    }
    let delivered = |offset| Delivery { slot: PartitionIndex(7), offset, target_offset: Some(offset), outcome: Ok(()) };
    assert_eq!(drain(&mut sink), (0..100).map(delivered).collect::<Vec<_>>());
    let mut source = source(&brokers.bootstrap_servers());
    source.assign(&[(PartitionIndex(0), place(2), Position::at(NextOffset(0)))]).unwrap();
    let (read, end) = read_to_end(&mut source);
    assert_eq!((read, end), ((0..100).map(|offset| (offset, Some(0))).collect(), NextOffset(100)));
}

#[test]
fn a_record_that_fails_for_good_ends_the_sink_with_its_own_kind() {
    let brokers = brokers(1);
    for (code, kind) in [
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE, ErrorKind::RecordTooLarge),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP, ErrorKind::InvalidTimestamp),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_INVALID_RECORD, ErrorKind::InvalidRecord),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_POLICY_VIOLATION, ErrorKind::PolicyViolation),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, ErrorKind::TopicDenied),
    ] {
        let mut sink = sink(&brokers.bootstrap_servers());
        sink.open(PartitionIndex(0), &place(0)).unwrap();
        brokers.request_errors(RDKafkaApiKey::Produce, &[code]);
        sink.produce(PartitionIndex(0), &record(5)).unwrap();
        assert_eq!(
            drain(&mut sink),
            [Delivery { slot: PartitionIndex(0), offset: 5, target_offset: None, outcome: Err(kind) }],
            "{code:?}"
        );
        assert_eq!(sink.produce(PartitionIndex(0), &record(6)).unwrap_err().kind, ErrorKind::ProducerFatal, "{code:?}");
    }
}

#[test]
fn brokers_that_come_back_are_read_on_and_offsets_survive_the_client() {
    let brokers = brokers(1);
    let bootstrap = brokers.bootstrap_servers();
    let mut sink = sink(&bootstrap);
    sink.open(PartitionIndex(0), &place(0)).unwrap();
    let mut source = source(&bootstrap);
    source.assign(&[(PartitionIndex(0), place(0), Position::at(NextOffset(0)))]).unwrap();
    assert_eq!(read_to_end(&mut source), (Vec::new(), NextOffset(0)));
    brokers.broker_down(-1).expect("stop the brokers");
    sink.produce(PartitionIndex(0), &record(0)).unwrap();
    let trouble = wait_for_failure(&mut source);
    assert_eq!(trouble.kind, ErrorKind::Unreachable);
    brokers.broker_up(-1).expect("start the brokers");
    assert_eq!(drain(&mut sink).len(), 1);
    assert_eq!(read_to_end(&mut source), (vec![(0, Some(0))], NextOffset(1)));

    brokers.coordinator(MockCoordinator::Group("group".to_owned()), 1).expect("set a coordinator");
    let stored =
        GroupOffset { next_offset: NextOffset(1), leader_epoch: Some(LeaderEpoch(0)), metadata: "m".to_owned() };
    assert_eq!(offsets(&bootstrap).commit(&[(place(0), stored.clone())]).unwrap(), [Ok(())]);
    let read = offsets(&bootstrap).read(&[place(1), place(0)]).unwrap();
    let [None, Some(read)] = &read[..] else { panic!("{read:?}") };
    assert_eq!((read.next_offset, &read.metadata), (stored.next_offset, &stored.metadata));
    let all = offsets(&bootstrap).read_all().unwrap();
    assert_eq!(all.iter().map(|(place, _)| place.clone()).collect::<Vec<_>>(), [place(0)]);
}

#[test]
fn the_offsets_of_a_group_are_listed_once_its_coordinator_has_started() {
    let brokers = brokers(1);
    let starting = [RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_COORDINATOR; 4];
    brokers.request_errors(RDKafkaApiKey::OffsetFetch, &starting);
    assert_eq!(offsets(&brokers.bootstrap_servers()).read_all().unwrap(), []);
}

fn wait_for_failure(source: &mut LibrdkafkaSource) -> Error {
    let started = Instant::now();
    loop {
        assert!(started.elapsed() < DEADLINE, "no failure");
        if let Some(Polled::Failed { slot: None, error }) = source.poll(Duration::from_millis(100)) {
            return error;
        }
    }
}

#[test]
fn a_property_that_no_client_can_be_made_with_is_an_error_of_each_kind_of_client() {
    let missing = "/no/such/file";
    let broken = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let cases: &[(&[(&str, &str)], &str)] = &[
        (
            &[("ssl.ca.location", missing)],
            "property ssl.ca.location=/no/such/file: the file cannot be read: No such file",
        ),
        (&[("ssl.ca.location", broken)], broken),
        (&[("ssl.certificate.location", missing)], "ssl.certificate.location=/no/such/file: the file cannot be read"),
        (&[("ssl.certificate.location", broken)], broken),
        (&[("ssl.key.location", missing)], "ssl.key.location=/no/such/file: the file cannot be read"),
        (&[("ssl.key.location", broken)], broken),
        (&[("ssl.keystore.location", missing), ("ssl.keystore.password", "secret")], "No such file"),
        (&[("ssl.keystore.location", broken), ("ssl.keystore.password", "secret")], broken),
        (&[("ssl.crl.location", missing)], "ssl.crl.location=/no/such/file: the file cannot be read"),
        (&[("ssl.cipher.suites", "NONE-SUCH")], "ssl.cipher.suites"),
        (&[("ssl.curves.list", "NONE-SUCH")], "ssl.curves.list"),
        (&[("ssl.sigalgs.list", "NONE-SUCH")], "ssl.sigalgs.list"),
        (&[("ssl.ca.pem", "no certificate")], "ssl.ca.pem"),
        (&[("ssl.certificate.pem", "no certificate")], "ssl.certificate.pem"),
        (&[("ssl.key.pem", "secret")], "ssl.key.pem"),
    ];
    for (properties, expected) in cases {
        let cluster = over_tls(properties);
        let errors = [
            KafkaClients.source(&cluster, SourceBounds { queued_bytes: 1 << 20 }).err(),
            KafkaClients.sink(&cluster, SinkBounds { queued_bytes: 1 << 20, batch_bytes: 1 << 20 }).err(),
            KafkaClients.admin(&cluster).err(),
            KafkaClients.offsets(&cluster, "group").err(),
        ];
        for error in errors {
            let error = error.unwrap_or_else(|| panic!("{properties:?}: a client was made"));
            assert_eq!(error.kind, ErrorKind::Config, "{error}");
            assert!(error.text.starts_with("cluster tls: ") && error.text.contains(expected), "{error}");
            assert!(!error.text.contains("secret"), "{error}");
        }
    }
}

#[test]
fn a_connection_that_gives_no_answer_is_replaced_within_seconds_timed() {
    let brokers = brokers(1);
    let mut sink = sink(&brokers.bootstrap_servers());
    sink.open(PartitionIndex(0), &place(0)).unwrap();
    sink.produce(PartitionIndex(0), &record(0)).unwrap();
    assert_eq!(drain(&mut sink).len(), 1);
    brokers.broker_round_trip_time(1, Duration::from_secs(600)).expect("delay the broker");
    sink.produce(PartitionIndex(0), &record(1)).unwrap();
    let begin = Instant::now();
    // librdkafka's own timeout is longer than the deadline.
    while sink.last_error().is_none() {
        assert!(begin.elapsed() < DEADLINE, "the connection is still open");
        std::thread::sleep(Duration::from_millis(10));
        sink.serve(&mut Vec::new());
    }
    brokers.broker_round_trip_time(1, Duration::ZERO).expect("no more delay");
    assert!(matches!(drain(&mut sink)[..], [Delivery { slot: PartitionIndex(0), offset: 1, outcome: Ok(()), .. }]));
    time_limit::check("replacing a silent connection", begin.elapsed(), Duration::from_secs(15));
}

#[test]
fn a_broker_that_ends_every_connection_is_not_flooded() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("bound").to_string();
    let _sink = sink(&address);
    let begin = Instant::now();
    for _ in 0..12 {
        drop(listener.accept().expect("a connection"));
    }
    assert!(begin.elapsed() > Duration::from_secs(2), "12 connections within {:?}", begin.elapsed());
}

const NOT_UTF8: [Header<'static>; 2] =
    [Header { name: b"\xff\0\xfe", value: Some(b"") }, Header { name: b"\xc3", value: None }];

fn write(bootstrap: &str, record: &Record<'_>) {
    let mut sink = sink(bootstrap);
    sink.open(PartitionIndex(0), &place(0)).expect("open a partition");
    sink.produce(PartitionIndex(0), record).expect("queue a record");
    assert!(matches!(drain(&mut sink)[..], [Delivery { outcome: Ok(()), .. }]));
}

#[test]
fn a_header_name_may_be_any_bytes() {
    let brokers = brokers(1);
    write(&brokers.bootstrap_servers(), &Record { headers: &NOT_UTF8, ..record(0) });
    let mut source = source(&brokers.bootstrap_servers());
    source.assign(&[(PartitionIndex(0), place(0), Position::at(NextOffset(0)))]).unwrap();
    let started = Instant::now();
    loop {
        assert!(started.elapsed() < DEADLINE, "no record");
        if let Some(Polled::Record { record, .. }) = source.poll(Duration::from_millis(100)) {
            return assert_eq!(record.headers, NOT_UTF8);
        }
    }
}

/// When a new version of `rdkafka` fails this test, `librdkafka/ffi` can get smaller.
#[test]
fn the_safe_api_loses_timestamp_0_header_names_and_the_position_of_an_end() {
    use rdkafka::consumer::{BaseConsumer, Consumer};
    use rdkafka::error::KafkaError;
    use rdkafka::message::{Headers, Message};
    use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
    use rdkafka::{ClientConfig, Offset};

    let brokers = brokers(1);
    write(&brokers.bootstrap_servers(), &Record { headers: &NOT_UTF8, ..record(0) });
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", brokers.bootstrap_servers());
    let producer: BaseProducer = config.create().unwrap();
    producer.send(BaseRecord::<(), ()>::to("t").partition(0).timestamp(0)).unwrap();
    producer.flush(DEADLINE).unwrap();
    let consumer: BaseConsumer = config.set("group.id", "g").set("enable.partition.eof", "true").create().unwrap();
    consumer.assign(&[("t".to_owned(), 0, Offset::Offset(0))].into_iter().collect()).unwrap();
    let next = || consumer.poll(DEADLINE).expect("an event");

    let with_headers = next().unwrap();
    let headers = with_headers.headers().unwrap();
    assert!(std::panic::catch_unwind(|| headers.get(0)).is_err());
    assert!(next().unwrap().timestamp().to_millis() > Some(0));
    assert_eq!(next().unwrap_err(), KafkaError::PartitionEOF(0));
}

#[test]
fn a_silent_identity_provider_blocks_neither_poll_nor_drop_timed() {
    let provider = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/token", provider.local_addr().unwrap());
    let properties = [
        ("bootstrap.servers", "127.0.0.1:1"),
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "OAUTHBEARER"),
        ("sasl.oauthbearer.token.endpoint.url", &url),
        ("sasl.oauthbearer.client.id", "id"),
        ("sasl.oauthbearer.client.secret", "secret"),
    ];
    let cluster = ClusterConfig { properties: properties.into_iter().collect(), ..cluster("") };
    let mut source = KafkaClients.source(&cluster, SourceBounds { queued_bytes: 1 << 20 }).unwrap();
    let _unanswered = provider.accept().unwrap();
    let started = Instant::now();
    source.poll(Duration::ZERO);
    drop(source);
    // Five times this limit must stay below the 10 s after which the request for the token times out.
    time_limit::check("polling and dropping without a token", started.elapsed(), Duration::from_millis(1_500));
}

#[test]
fn a_rejected_certificate_is_explained() {
    use openssl::pkcs12::Pkcs12;
    use openssl::ssl::{SslAcceptor, SslMethod};

    let identity = Pkcs12::from_der(include_bytes!("stores/keys.p12")).unwrap().parse2("store-secret").unwrap();
    let mut acceptor = SslAcceptor::mozilla_intermediate_v5(SslMethod::tls_server()).unwrap();
    acceptor.set_certificate(&identity.cert.unwrap()).unwrap();
    acceptor.set_private_key(&identity.pkey.unwrap()).unwrap();
    let broker = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = broker.local_addr().unwrap().to_string();
    let properties = [("bootstrap.servers", &*address), ("security.protocol", "SSL")];
    let cluster = ClusterConfig { properties: properties.into_iter().collect(), ..cluster("") };
    let mut source = KafkaClients.source(&cluster, SourceBounds { queued_bytes: 1 << 20 }).unwrap();
    source.assign(&[(PartitionIndex(0), place(0), Position::at(NextOffset(0)))]).unwrap();
    assert!(acceptor.build().accept(broker.accept().unwrap().0).is_err());
    let error = wait_for_failure(&mut source);
    assert_eq!(error.kind, ErrorKind::Protocol);
    assert!(error.text.contains("is not in the trust store of this system: set ssl.truststore.location"), "{error}");
}
