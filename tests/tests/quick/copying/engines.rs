//! Both engines copy the same random topics. Their copies must not differ.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;

use super::{CODECS, COPY_DEADLINE, mirror};

const PARTITIONS: i32 = 3;

/// Writes some random records, as one of several kinds of producers.
fn write_some(topic: &str, random: &mut Random) {
    let bootstrap = shared().0.bootstrap();
    let codec = CODECS[random.below(5) as usize];
    let batch = (1 << random.below(18)).to_string();
    let properties = [("compression.codec", codec), ("batch.size", &batch), ("linger.ms", "5")];
    let records: Vec<NewRecord> = (0..1 + random.below(200))
        .map(|_| {
            let partition = random.below(PARTITIONS as u64) as i32;
            let value_len_max = if random.one_in(20) { 100_000 } else { 300 };
            NewRecord::random(random, partition, value_len_max)
        })
        .collect();
    if random.one_in(2) {
        return Producer::with(bootstrap, &properties).send_all(topic, &records);
    }
    let producer = Producer::transactional(bootstrap, topic);
    producer.begin();
    producer.send_all(topic, &records);
    if random.one_in(2) { producer.commit() } else { producer.abort() }
}

#[test]
fn both_engines_copy_random_topics_in_the_same_way() {
    let mut random = Random::for_test();
    let (source, target) = shared();
    let topics: Vec<String> = (0..4).map(|number| format!("engines-{number}")).collect();
    for topic in &topics {
        let time = if random.one_in(3) { "LogAppendTime" } else { "CreateTime" };
        Admin::new(source.bootstrap()).create_topic(topic, PARTITIONS, &[("message.timestamp.type", time)]);
        (0..8).for_each(|_| write_some(topic, &mut random));
        if random.one_in(2) {
            Admin::new(source.bootstrap()).delete_records(topic, 0, 10);
        }
    }
    let copies = ["batches", "records"].map(|engine| {
        let group = format!("engines-{engine}");
        mirror(&group, "engines-.*").flags(["--engine", engine]).run_until_end(COPY_DEADLINE);
        let copies: Vec<_> = topics.iter().map(|topic| contents::read(target.bootstrap(), topic)).collect();
        let admin = Admin::new(target.bootstrap());
        topics.iter().for_each(|topic| admin.delete_topic(topic));
        copies
    });
    for (number, topic) in topics.iter().enumerate() {
        let expected = contents::read(source.bootstrap(), topic);
        copies.iter().for_each(|copies| assert_equal(&expected, &copies[number]));
    }
}
