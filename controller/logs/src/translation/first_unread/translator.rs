//! Translates an offset of one log to the other with a single flow. Pure: an unknown result is noted for a search.
//!
//! A `Translator` calls the cluster whose offset it gets its source. So this is where the offsets of a group's home and
//! of the other cluster become source and target offsets, and back.

use common::reason::Side;
use common::streams::is_purged;

use super::log::Log;
use crate::translation::log_index::Unknown;
use crate::translation::offset::{Offset, Role, SourceOffset, TargetOffset, TypedSync};
use crate::translation::offset_map::Mapping;
use crate::translation::translate::{Translation, TranslationRequest};
use crate::translation::translators::Translators;

pub(super) struct FlowTranslator<'a> {
    pub translators: &'a mut Translators,
    /// See `Request::is_shared`.
    pub is_shared: bool,
    /// See `TopicFlows::is_two_way`.
    pub is_two_way: bool,
    /// Whether both an outgoing and an incoming flow take part in the decision.
    pub has_both_flows: bool,
}

impl FlowTranslator<'_> {
    /// Uses the flow that reads `origin`, which can be the side of either log.
    pub fn translate<S: Role, T: Role>(
        &mut self,
        origin: Side,
        from: &Log<'_, S>,
        to: &Log<'_, T>,
        offset: Offset<S>,
    ) -> Result<Translation<T>, Unknown> {
        let is_forward = origin == from.side;
        // Offsets that Kafka Streams has purged between two originals must not count as missing records.
        let needs_next_original = !self.is_two_way || is_purged(to.name.topic.as_str());
        let request = TranslationRequest {
            source: from.name.clone(),
            source_offset: SourceOffset::new(offset.get()),
            target: to.name.clone(),
            target_start: TargetOffset::new(to.start.get()),
            is_shared: if is_forward { self.is_shared } else { needs_next_original },
        };
        let tells_flows_apart = if is_forward { self.is_interleaved() } else { self.has_both_flows };
        let queue = self.translators.get_mut(origin, from.side);
        if let Some(offset_map) = queue.translator.offset_map_mut(&request.source) {
            offset_map.copies = tells_flows_apart.then(|| from.copy_matcher().clone());
            if self.is_two_way
                && !offset_map.hides_sequences
                && let Mapping::Between(before, after) = request.locate(offset_map)
            {
                offset_map.add(skip_idle_time(origin, from, to, before, after));
            }
        }
        let Translation { offset, is_exact, missing } = queue.get(request)?;
        Ok(Translation { offset: Offset::new(offset.get()), is_exact, missing })
    }

    /// Whether the home can have the records of both flows in another order than the other cluster.
    pub fn is_interleaved(&self) -> bool {
        self.is_two_way && self.has_both_flows
    }
}

/// Moves `before` up to the next record of its flow. While a flow was idle, the other one can have filled both logs for
/// weeks, and a count should begin after that.
fn skip_idle_time<S: Role, T: Role>(
    origin: Side,
    from: &Log<'_, S>,
    to: &Log<'_, T>,
    before: TypedSync,
    after: TypedSync,
) -> TypedSync {
    let before = TypedSync::<S, T>::new(before.get());
    let after = TypedSync::<S, T>::new(after.get());
    let source = from.skip_to_flow(origin, before.source..after.source);
    let target = to.skip_to_flow(origin, before.target..after.target);
    TypedSync::new(TypedSync { source, target, ..before }.get())
}
