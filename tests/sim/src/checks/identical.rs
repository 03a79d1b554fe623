//! Checks identical offsets when everything is copied (D7): offsets differ only for a known cause, and the stored offset says so.

use common::identity::CommittedOffset;
use model::table::State;

use super::offsets::stored;
use crate::site::Site;
use crate::world::lock;

pub fn check(site: &Site, table: &State) {
    let (copies, target) = (lock(&site.brokers.copies), &site.brokers.target);
    for (place, copied) in copies.all() {
        let (topic, partition) = (place.topic.as_str(), place.partition.0);
        let offset = table.partitions().keys().find(|id| id.source() == *place).and_then(|id| stored(site, table, id));
        let offset_syncs =
            offset.and_then(|it| CommittedOffset::parse(it.next_offset, it.leader_epoch, &it.metadata).offset_syncs);
        let reported = offset_syncs.and_then(|offset_syncs| offset_syncs.diverged);
        let violated = |rule| {
            let found = format!("{place}: {:?} are at other offsets, and {reported:?} is reported", copied.displaced);
            site.world.violated("D7", rule, found);
        };
        let Some(reported) = reported else { return violated("each partition says whether its offsets are identical") };
        if copied.displaced.is_some_and(|(first, last)| first < reported.from || last >= reported.until) {
            violated("each record at another offset is reported");
        }
        if !reported.is_empty() && !copied.has_surplus() && !target.has_late_marker(topic, partition) {
            violated("offsets differ only after a foreign record, a duplicate or a late marker");
        }
        if reported.is_empty() && target.records(topic, partition).iter().any(|record| record.value.is_none()) {
            violated("no filler remains");
        }
        site.world.bit(if reported.is_empty() { "offsets-identical" } else { "offsets-differ" });
    }
}
