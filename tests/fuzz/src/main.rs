//! The fuzz targets: each decoder of outside data belongs to one of them. `REPLISOME_FUZZ` selects the target. `make fuzz` builds
//! this program with coverage counters and runs it.

// `cargo test --bins` would start the fuzzer.
#![cfg(not(test))]
#![no_main]

use std::sync::LazyLock;

use common::assignment::{Down, Up};
use common::identity::CommittedOffset;
use common::offsets::NextOffset;
use prost::Message;
use proto::v1::{AddRouteRequest, LeaderMessage, WorkerMessage};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| TARGET(bytes));

type Decoder = fn(&[u8]);

static TARGET: LazyLock<Decoder> =
    LazyLock::new(|| match std::env::var("REPLISOME_FUZZ").unwrap_or_default().as_str() {
        "batches" => {
            |bytes| one_of(&[batches, kafka_core::batch::fuzz::changed_batch, kafka_core::transform::fuzz::body], bytes)
        }
        "certificates" => certificates,
        "files" => replisome::fuzz::file,
        "messages" => |bytes| one_of(&[of_worker, of_leader, of_operator, committed_offset], bytes),
        "responses" => |bytes| one_of(kafka_net::wire::fuzz::DECODERS, bytes),
        "tables" => raft::fuzz::stored,
        other => panic!("REPLISOME_FUZZ={other:?} is no target: run make fuzz"),
    });

/// The first byte selects the decoder.
fn one_of(decoders: &[Decoder], bytes: &[u8]) {
    if let Some((first, rest)) = bytes.split_first() {
        decoders[usize::from(*first) % decoders.len()](rest);
    }
}

fn batches(bytes: &[u8]) {
    kafka_core::batch::fuzz::response(bytes.to_vec().into());
}

fn certificates(bytes: &[u8]) {
    kafka_net::fuzz_store(bytes);
    tls::fuzz(bytes);
}

fn of_worker(bytes: &[u8]) {
    let _ = WorkerMessage::decode(bytes).map(Up::try_from);
}

fn of_leader(bytes: &[u8]) {
    let _ = LeaderMessage::decode(bytes).map(Down::try_from);
}

fn of_operator(bytes: &[u8]) {
    let _ = AddRouteRequest::decode(bytes).map(controller::operations::check_new_route);
}

/// Any Kafka client can write the metadata of a committed offset.
fn committed_offset(bytes: &[u8]) {
    let parsed = CommittedOffset::parse(NextOffset(5), None, &String::from_utf8_lossy(bytes));
    if parsed.owner().is_some() {
        let again = CommittedOffset::parse(NextOffset(5), None, &parsed.metadata());
        // Repeated offset syncs are written once.
        let meaning = |offset: CommittedOffset| {
            let mut entries =
                offset.offset_syncs.map(|offset_syncs| offset_syncs.entries().to_vec()).unwrap_or_default();
            entries.dedup();
            (
                offset.position,
                offset.committed_by,
                offset.rules,
                offset.offset_syncs.map(|offset_syncs| offset_syncs.producer),
                entries,
            )
        };
        assert_eq!(meaning(again), meaning(parsed), "the metadata changes when it is written again");
    }
}
