//! Recognises the stranded records that an operator has recovered or dismissed. Only one cluster has them in the live topic.

use common::origin_tag::OriginTag;
use common::reason::Side;
use proto::v1::SettledRange;

/// Those of one partition.
#[derive(Clone, Copy)]
pub struct Stranded<'a>(pub &'a [SettledRange]);

impl Stranded<'_> {
    pub fn contains(self, side: Side, producer: i64, offset: i64) -> bool {
        self.0.iter().any(|range| {
            range.at_target == (side == Side::Target)
                && (range.start_offset..range.end_offset).contains(&offset)
                && !range.copy_producers.contains(&producer)
                && !range.copy_tag.is_some_and(|tag| OriginTag::from(tag).is_on(producer))
        })
    }
}
