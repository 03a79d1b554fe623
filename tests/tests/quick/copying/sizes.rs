//! Targets that accept smaller batches than the source has, and batches that are large after decompression.

use replisome_tests::admin::Admin;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::numbered;
use replisome_tests::produce::{NewRecord, Producer};

use super::{COPY_DEADLINE, assert_copied, mirror};

#[test]
fn batches_of_a_megabyte_are_split_for_a_target_with_a_small_limit() {
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic("split", 1, &[]);
    Admin::new(target.bootstrap()).create_topic("split", 1, &[("max.message.bytes", "4000")]);
    let records: Vec<_> = (0..4_000).map(|_| numbered(0, 500)).collect();
    for codec in ["none", "lz4"] {
        let properties = [("compression.type", codec), ("linger.ms", "500"), ("batch.size", "1000000")];
        Producer::with(source.bootstrap(), &properties).send_all("split", &records);
    }
    mirror("split", "split").flags(["--engine", "batches"]).run_until_end(COPY_DEADLINE);
    assert_copied("split", "split");
}

#[test]
fn records_that_compress_well_stay_readable_for_a_default_consumer() {
    let (source, _) = shared();
    Admin::new(source.bootstrap()).create_topic("zeros", 1, &[]);
    // Together they exceed the 100 MB that librdkafka decompresses at most.
    let record = NewRecord::new(0, "key", vec![0; 900_000]);
    Producer::with(source.bootstrap(), &[("compression.type", "zstd")]).send_all("zeros", [&record; 130]);
    mirror("zeros", "zeros").flags(["--engine", "batches"]).run_until_end(COPY_DEADLINE);
    assert_copied("zeros", "zeros");
}
