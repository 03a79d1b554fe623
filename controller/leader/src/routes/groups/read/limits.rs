//! Computes the limits of one route in the target partitions that other routes write, too. Blocks.

use std::collections::BTreeMap;

use common::by_side::BySide;
use common::ids::TopicPartition;
use kafka_core::error::Error;
use logs::translation::offset::{SourceOffset, TargetOffset};
use logs::translation::pair::{Pair, SharedPartitions};
use logs::translation::translate::{TranslationRequest, Translator};

use crate::clusters::Cluster;
use crate::routes::groups::shared::{Limit, Limits};
use crate::routes::groups::status::GroupStatus;
use crate::routes::groups::view::GroupsView;

/// The shared partitions of a route whose offsets could be read, by source partition.
pub(crate) struct SharedLogs(BTreeMap<TopicPartition, SharedLog>);

struct SharedLog {
    /// The request to translate the log start offset of the source.
    start_request: TranslationRequest,
    source_end: SourceOffset,
    target_end: TargetOffset,
}

impl SharedLogs {
    pub fn read(view: &GroupsView, BySide { source, target }: BySide<&Cluster>) -> Result<Self, Error> {
        let sources = view.shared_sources();
        let targets: Vec<_> = sources.iter().map(|source| view.at_target(source)).collect();
        // The target is read first, so each copy before its end offset is of a record before the source's end offset.
        let at_target = target.starts(&targets)?.into_iter().zip(target.ends(&targets)?);
        let at_source = source.starts(&sources)?.into_iter().zip(source.fresh().ends(&sources)?);
        let mut logs = BTreeMap::new();
        for ((source, target), offsets) in sources.into_iter().zip(targets).zip(at_source.zip(at_target)) {
            let ((Ok(source_start), Ok(source_end)), (Ok(target_start), Ok(target_end))) = offsets else { continue };
            let start_request = TranslationRequest {
                source,
                source_offset: SourceOffset::new(source_start.0),
                target,
                target_start: TargetOffset::new(target_start.0),
                is_shared: true,
            };
            logs.insert(
                start_request.source.clone(),
                SharedLog {
                    start_request,
                    source_end: SourceOffset::new(source_end.0),
                    target_end: TargetOffset::new(target_end.0),
                },
            );
        }
        Ok(Self(logs))
    }

    /// What the translation must do for `limits`.
    pub fn partitions(&self, translator: &Translator) -> SharedPartitions {
        let mut requests = Vec::new();
        for log in self.0.values() {
            requests.push(log.request(log.first_offset(translator)));
            requests.extend(translator.first_sync(&log.start_request.source).map(|first| log.request(first.source)));
        }
        let target_ends = self.0.iter().map(|(source, log)| (source.clone(), log.target_end)).collect();
        SharedPartitions { target_ends, requests }
    }

    /// Returns the limits by target partition. `has_all_groups` is false if ListGroups has failed at the source.
    pub fn limits(
        &self,
        view: &GroupsView,
        pair: &Pair,
        groups: &[GroupStatus],
        has_all_groups: bool,
    ) -> BTreeMap<TopicPartition, Limits> {
        let translator = pair.translator();
        let unreadable_groups = groups.iter().filter(|group| group.positions.is_empty() && group.failure().is_some());
        let unknown_limits: BTreeMap<_, _> = unreadable_groups.map(|group| (group.name.clone(), None)).collect();
        let mut limits_by_partition = BTreeMap::new();
        for log in self.0.values() {
            let first = log.limit(view, translator, log.first_offset(translator));
            let other_groups = if has_all_groups { first.map(|limit| Limit { read_until: 0, ..limit }) } else { None };
            limits_by_partition
                .insert(log.start_request.target.clone(), Limits { groups: unknown_limits.clone(), other_groups });
        }
        for group in groups {
            for position in &group.positions {
                let Some((log, limits)) =
                    self.0.get(&position.source).zip(limits_by_partition.get_mut(&position.target))
                else {
                    continue;
                };
                let first_unread = SourceOffset::new(position.next_at_source).max(log.start_request.source_offset);
                let mut limit = log.limit(view, translator, first_unread);
                if translator.first_sync(&position.source).is_some() {
                    let foreign = pair.foreign_limit(&group.name, &position.source);
                    limit = limit.zip(foreign).map(|(limit, foreign)| limit.before_foreign(foreign.get()));
                }
                limits.groups.insert(group.name.clone(), limit);
            }
        }
        limits_by_partition
    }
}

impl SharedLog {
    fn request(&self, source_offset: SourceOffset) -> TranslationRequest {
        TranslationRequest { source_offset, ..self.start_request.clone() }
    }

    /// The source offset of a group that has read nothing. The target can have records that the source has deleted.
    fn first_offset(&self, translator: &Translator) -> SourceOffset {
        translator
            .first_sync(&self.start_request.source)
            .map_or(SourceOffset::ZERO, |first| first.source.min(self.start_request.source_offset))
    }

    /// The limit for a group with this source offset.
    fn limit(&self, view: &GroupsView, translator: &Translator, source_offset: SourceOffset) -> Option<Limit> {
        let source = &self.start_request.source;
        let has_read_source = source_offset >= self.source_end;
        let Some((first, newest)) = translator.first_sync(source).zip(translator.newest_sync(source)) else {
            if has_read_source {
                return Some(Limit { offset: self.target_end.get(), ..Limit::default() });
            }
            return (!view.has_offset_syncs).then(Limit::default);
        };
        let translate = |source_offset| Some(translator.get(&self.request(source_offset)).ok()??.offset);
        let mut translated = translate(source_offset)?;
        if source_offset < first.source && translated == first.target {
            // Records of other routes can be between the first offset sync and the first copy.
            translated = translate(first.source)?;
        }
        let translated = translated.max(self.start_request.target_start);
        let is_unread = translated < newest.target;
        let has_read_all = !is_unread && (has_read_source || translator.has_copied(source, self.source_end));
        let offset = if has_read_all { translated.max(self.target_end) } else { translated };
        Some(Limit { offset: offset.get(), is_unread, read_until: translated.get() })
    }
}
