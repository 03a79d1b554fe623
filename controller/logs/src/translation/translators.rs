//! The translators of a route: one for each flow and direction, with the offsets that it must search. Pure.

use std::collections::BTreeSet;

use common::by_side::BySide;
use common::reason::Side;

use super::flows::{Flows, Progress};
use super::log_index::Unknown;
use super::offset::TargetOffset;
use super::partition_pair::PartitionPair;
use super::translate::{Translation, TranslationRequest, Translator};

/// By the cluster that the flow reads, and by the cluster whose offsets are translated.
pub(crate) struct Translators(BySide<BySide<Queue>>);

#[derive(Default)]
pub(crate) struct Queue {
    pub translator: Translator,
    /// All of this round, because the translator drops the results of any others.
    pub requests: BTreeSet<TranslationRequest>,
    /// Whether the translator has not searched in this round, or has got a new request without a result since.
    pub is_due: bool,
}

impl Default for Translators {
    fn default() -> Self {
        let queue = |origin: Side, from: Side| {
            let translator = if origin == from { Translator::default() } else { Translator::reversed() };
            Queue { translator, ..Queue::default() }
        };
        Self(BySide::from_fn(|origin| BySide::from_fn(|from| queue(origin, from))))
    }
}

impl Translators {
    /// Begins a round. The forward translator follows all partitions, and the others only these.
    pub fn update(&mut self, flows: &Flows, progress: &BySide<Progress>, partitions: &[&PartitionPair]) {
        for origin in Side::BOTH {
            let progress = &progress[origin];
            for from in Side::BOTH {
                let queue = self.get_mut(origin, from);
                queue.requests.clear();
                queue.is_due = true;
                if origin == Side::Source && from == Side::Source {
                    queue.translator.update(progress);
                } else {
                    let selected = partitions.iter().filter_map(|partition| {
                        Some((partition.name(from).clone(), progress.get(partition.name(Side::Source))?.clone()))
                    });
                    queue.translator.update(&selected.collect());
                }
                for partition in partitions {
                    if let Some(offset_map) = queue.translator.offset_map_mut(partition.name(from)) {
                        let source = partition.name(Side::Source);
                        offset_map.lacks_filter = flows.topic(source).lacks_filter(origin);
                        let stranded_from = flows.topic(source).stranded_from(from.other(), source.partition);
                        offset_map.stranded_from = stranded_from.map(TargetOffset::new);
                    }
                }
            }
        }
    }

    /// For the route's own flow, from its source to its target.
    pub fn forward(&self) -> &Queue {
        &self.0.source.source
    }

    pub fn forward_mut(&mut self) -> &mut Queue {
        self.get_mut(Side::Source, Side::Source)
    }

    pub fn get_mut(&mut self, origin: Side, from: Side) -> &mut Queue {
        &mut self.0[origin][from]
    }
}

impl Queue {
    /// Also notes the request for the next search.
    pub fn get(&mut self, request: TranslationRequest) -> Result<Translation, Unknown> {
        let found = self.translator.get(&request);
        let is_new = self.requests.insert(request);
        self.is_due |= is_new && !matches!(found, Ok(Some(_)));
        found.map_err(Unknown::Failed)?.ok_or(Unknown::Pending)
    }
}
