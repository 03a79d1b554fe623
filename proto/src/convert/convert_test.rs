use std::sync::Arc;
use std::time::Duration;

use common::assignment::{
    Down, Grant, Heartbeat, Hello, Inventory, Phase, Progress, Refusal, RefusalKind, Renewal, Running, Snapshot,
    UncleanRelease, Up, Version,
};
use common::batch_filter::BatchFilter;
use common::config::{ClusterConfig, RouteConfig};
use common::id_ranges::IdRanges;
use common::ids::{
    ClusterName, ControllerEpoch, Epoch, FleetId, FleetIncarnation, Partition, PoolName, Revision, RouteName,
    RoutePartition, SessionId, TopicId, TopicName, WorkerId,
};
use common::known_clusters::{ClusterIdentity, KnownCluster, KnownClusters};
use common::offsets::{NextOffset, StartPosition};
use common::reason::{Reason, Side};
use common::route_options::{OnDelete, RouteOptions};
use common::schema_id::{Field, IdPair, SchemaId, WrittenIds};
use common::weight::Weight;

use crate::v1;

fn partition() -> RoutePartition {
    let (route, topic) = (RouteName::new("r").unwrap(), TopicName::new("t").unwrap());
    RoutePartition { route, topic, partition: Partition(7) }
}

fn version() -> Version {
    Version { incarnation: FleetIncarnation(1), controller_epoch: ControllerEpoch(2), revision: Revision(3) }
}

fn cluster(name: &str) -> ClusterConfig {
    let properties = [("bootstrap.servers", "h:1"), ("sasl.password", "${file:/p}")].into_iter().collect();
    ClusterConfig { name: ClusterName::new(name).unwrap(), properties }
}

#[test]
fn messages_of_a_worker_survive_the_round_trip() {
    let held = Phase::held(Reason::Denied { side: Side::Target });
    let phases = [Phase::Claiming, Phase::Copying, held, Phase::Draining];
    let running = phases.map(|phase| Running { partition: partition(), epoch: Epoch(9), phase });
    let mut offset_syncs = common::offset_syncs::OffsetSyncs::begin("t-0", 5, 3);
    offset_syncs.diverged = Some(common::offset_syncs::DivergedRange { from: 3, until: 6 });
    let progress = Progress {
        partition: partition(),
        epoch: Epoch(9),
        next_offset: Some(NextOffset(5)),
        stored_offset: None,
        source_end: Some(NextOffset(6)),
        source_high_watermark: Some(NextOffset(8)),
        source_silent: true,
        source_throttled: true,
        target_throttled: false,
        gaps_too_slow: true,
        transaction_since_ms: Some(1_700_000_000_000),
        lag_time: Duration::from_millis(1_234),
        records: 10,
        bytes: 11,
        copied_again: Some("the reason".into()),
        foreign: Some(common::assignment::Incident { records: 12, at_ms: 13 }),
        repeated: 0,
        dropped: None,
        lost: Some(common::assignment::Incident { records: 14, at_ms: 15 }),
        offset_syncs: Some(offset_syncs),
        offsets_to_fill: 16,
        offsets_event: Some("what happened".into()),
        schema_ids: Some(Box::new(WrittenIds {
            target_topic_id: TopicId(uuid::Uuid::from_u128(2)),
            until: [(IdPair { field: Field::Key, source: SchemaId::Number(1), target: SchemaId::Number(4) }, 17)]
                .into(),
            passed_keys: IdRanges::of(&[[2, 3], [9, 9]]),
        })),
    };
    let hello = Hello {
        worker: WorkerId::new("w1").unwrap(),
        session: SessionId::from_number(77),
        address: "host:1".into(),
        software: "0.1".into(),
        weight: Weight::try_from(3).unwrap(),
        rack: Some("/eu/1a".parse().unwrap()),
        pool: PoolName::new("near").unwrap(),
        fleet: Some(FleetId::new("f").unwrap()),
    };
    let demand = common::assignment::Demand { used: 7, live: 6, has_waited: true, has_live_waited: false };
    let unclean = vec![UncleanRelease { partition: partition(), epoch: Epoch(8) }];
    for up in [
        Up::Hello(hello),
        Up::Inventory(Inventory { applied: version(), running: running.to_vec(), unclean, is_preparing: true }),
        Up::Heartbeat(Heartbeat {
            number: 4,
            rss_bytes: 5,
            demands: [(partition().route, demand)].into(),
            complete_at_ms: [(partition().route, 6)].into(),
        }),
        Up::Progress(vec![progress]),
        Up::Draining,
    ] {
        assert_eq!(Up::try_from(v1::WorkerMessage::from(up.clone())), Ok(up));
    }
}

#[test]
fn messages_of_a_leader_survive_the_round_trip() {
    let starts =
        [StartPosition::Earliest, StartPosition::Latest, StartPosition::Offset(NextOffset(3)), StartPosition::Time(-1)];
    let grants = starts.map(|start| Grant {
        partition: partition(),
        epoch: Epoch(2),
        target_topic: TopicName::new("east.t").unwrap(),
        source_topic_id: TopicId(uuid::Uuid::from_u128(1)),
        target_topic_id: TopicId(uuid::Uuid::from_u128(2)),
        start,
        noted_offset: Some(NextOffset(9)),
        accept_foreign_offset: true,
        filter: Some(Box::new(BatchFilter {
            producers: vec![1 << 62],
            from_offset: 3,
            end_offset: Some(9),
            origin: Some(7.into()),
            copied_ahead: vec![common::batch_filter::CopiedAhead { producer: 4, until: 8 }],
        })),
        is_rolling: true,
    });
    let route = RouteConfig {
        name: RouteName::new("r").unwrap(),
        fleet: FleetId::new("f").unwrap(),
        incarnation: Revision(4),
        offsets_since: Revision(2),
        source: cluster("a"),
        target: cluster("b"),
        group: "replisome.f.r".into(),
        options: RouteOptions { on_delete: OnDelete::Keep, acls: true, ..RouteOptions::default() },
        engine: common::config::Engine::Records,
        accept_foreign_offsets: true,
        commit_interval: Duration::from_secs(1),
        left_out: None,
        tags_copies: true,
        recovers: Some("switched".parse().unwrap()),
        last_switch: Some(Revision(1)),
        consistency: Some(common::config::Consistency {
            topics: [("orders".parse().unwrap(), 3)].into(),
            groups: common::config::NameFilter { include: vec!["shop.*".into()], exclude: vec!["shop-test".into()] },
            last_switch: Revision(8),
        }),
    };
    let named = |name| ClusterName::new(name).unwrap();
    let snapshot = Snapshot {
        session: SessionId::from_number(77),
        fleet: FleetId::new("f").unwrap(),
        version: version(),
        routes: vec![route],
        grants: grants.to_vec(),
        known_clusters: KnownClusters(
            [
                (
                    named("west"),
                    KnownCluster::Identified(ClusterIdentity { id: "w".into(), brokers: ["w:1".into()].into() }),
                ),
                (named("east"), KnownCluster::New { other_ends: [named("west")].into() }),
            ]
            .into(),
        ),
        expected: vec![common::assignment::ExpectedPartition {
            partition: partition(),
            target_topic: "copy".parse().unwrap(),
        }],
    };
    let controllers = vec!["127.0.0.1:7401".to_owned(), "[::1]:7402".to_owned()];
    let renewal = Renewal {
        heartbeat: 3,
        every: Duration::from_millis(200),
        progress_every: Duration::from_secs(2),
        lease: Duration::from_secs(1),
        controllers,
        shares: [(partition().route, 9)].into(),
        sent_ms: 8,
    };
    let refusal = |kind| Down::Refused(Refusal { kind, lease: Duration::from_secs(5), text: "why".into() });
    for down in [
        Down::Snapshot(Arc::new(snapshot)),
        Down::Renewed(renewal),
        refusal(RefusalKind::InUse),
        refusal(RefusalKind::SessionEnded),
        refusal(RefusalKind::Fatal),
        refusal(RefusalKind::OtherFleet),
    ] {
        assert_eq!(Down::try_from(v1::LeaderMessage::from(down.clone())), Ok(down));
    }
}

#[test]
fn a_reason_of_a_newer_version_keeps_its_text() {
    let reason = v1::Reason { kind: "new".into(), text: "do this".into(), heals: true, json: r#"{"new":{}}"#.into() };
    assert_eq!(Reason::from(reason), Reason::Waiting { text: "do this".into() });
}

#[test]
fn an_error_names_the_invalid_field() {
    let hello = v1::Hello { worker: "no good".into(), ..v1::Hello::default() };
    let message = v1::WorkerMessage { message: Some(v1::worker_message::Message::Hello(hello)) };
    let error = Up::try_from(message).unwrap_err().to_string();
    assert!(error.starts_with("worker: ") && error.contains("no good"), "{error}");
    let (worker, session) = ("w1".into(), SessionId::from_number(77).to_string());
    let hello = v1::Hello { worker, session, weight: 1_001, ..v1::Hello::default() };
    let message = |hello| v1::WorkerMessage { message: Some(v1::worker_message::Message::Hello(hello)) };
    let error = Up::try_from(message(hello.clone())).unwrap_err().to_string();
    assert_eq!(error, "weight: a weight is a whole number from 1 to 1000, not 1001");
    let unset = Up::try_from(message(v1::Hello { weight: 0, ..hello }));
    assert!(matches!(unset, Ok(Up::Hello(Hello { weight, pool, .. }))
        if weight == Weight::default() && pool == PoolName::default()));
    assert_eq!(Up::try_from(v1::WorkerMessage { message: None }).unwrap_err().to_string(), "message: is missing");
    for every_ms in [0, u64::MAX] {
        let renewed =
            v1::Renewed { heartbeat: 1, every_ms, progress_every_ms: 500, lease_ms: 5_000, ..Default::default() };
        let message = v1::LeaderMessage { message: Some(v1::leader_message::Message::Renewed(renewed)) };
        let error = Down::try_from(message).unwrap_err().to_string();
        assert!(error.starts_with(&format!("every_ms: {every_ms} ms")), "{error}");
    }
}
