//! Compares the result of a switch with what has arrived at the target (W4, W6).

use common::config::Engine;
use common::ids::TopicName;
use proto::v1::AdvanceSwitchReply;

use crate::brokers::Direction;
use crate::site::Site;
use crate::world::lock;

/// The number of source records of these topics that the target lacks.
pub fn missing_records(site: &Site, direction: Direction, topics: &[TopicName]) -> usize {
    let copies = site.brokers.copies_of(direction);
    let partitions = copies.all().filter(|(partition, _)| topics.contains(&partition.topic));
    partitions.map(|(_, copied)| copied.written() - copied.arrived()).sum()
}

pub fn check_complete(site: &Site, direction: Direction, topics: &[TopicName]) {
    let missing = missing_records(site, direction, topics);
    if missing > 0 {
        let found = format!("the target lacks {missing} records");
        site.world.violated("W4", "a planned switch copies all records from before its pause", found);
    }
}

/// Checks the last response of a switch.
pub fn check_report(site: &Site, topics: &[TopicName], engine: Engine, response: &AdvanceSwitchReply) {
    let copies = lock(&site.brokers.copies);
    let mut lost_offsets = 0;
    let mut unconfirmed_offsets = 0;
    for (id, copied) in copies.all().filter(|(id, _)| topics.contains(&id.topic)) {
        let topic = id.topic.as_str();
        let log_start = site.brokers.source.start(topic, id.partition.0).0;
        let copied_until = copies.latest(id).map_or(log_start, |offset| offset + 1);
        lost_offsets += copied.end() - copied_until;
        site.world.note("check", format_args!("{id} is copied until {copied_until} of {}", copied.end()));

        let position = response.partitions.iter().find(|at| at.topic == topic && at.partition == id.partition.0);
        let reported = position.and_then(|position| position.next_offset);
        unconfirmed_offsets += copied.end() - reported.unwrap_or(log_start);
        if let Some(reported) = reported
            && reported > copied.first_missing()
        {
            let found = format!("{id}: {reported} is reported, but {} has not arrived", copied.first_missing());
            site.world.violated("W6", "a reported position never passes a record that has not arrived", found);
        }
    }
    if response.lag_records > 0 {
        site.world.bit("loss-reported");
    }
    let (limit, rule) = if engine == Engine::Batches {
        (lost_offsets, "the reported loss is never above the true one in offsets")
    } else {
        (unconfirmed_offsets, "an estimate of the loss counts only offsets behind the reported positions")
    };
    if response.lag_records.cast_signed() > limit {
        site.world.violated("W6", rule, format!("{} are reported, and the limit is {limit}", response.lag_records));
    }
}
