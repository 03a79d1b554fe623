//! Keeps the last translated offsets of groups in the table, for a failover without the source or this leader. Pure.
//!
//! Old offsets only make a group repeat more records after `hand_over`, so progress is written within a budget of log
//! bytes. Whatever could make it skip records is written at once. Idle groups are not written.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use common::reason::Side;
use model::table::stored::Item;
use model::table::{Route, SyncChange, Translations};
use tokio::time::Instant;

use crate::routes::groups::status::{GroupStatus, Position, Standing, SyncResult};

/// The budget of all routes: a quarter of that for checkpoints.
const BYTES_PER_SECOND: u32 = 5_000;
/// What a command counts for besides its content. Each one makes all routes read the table again.
const COMMAND_BYTES: usize = 2_500;
/// The shortest time between two writes of a route's progress.
const INTERVAL_MIN: Duration = Duration::from_secs(10);

pub(crate) type ByGroup = BTreeMap<String, Translations>;

/// Those that this leader has read, after a further sync.
pub(crate) fn after_sync(route: &Route, before: &ByGroup, sync: &SyncResult) -> ByGroup {
    let mut after = if sync.is_complete() { ByGroup::new() } else { before.clone() };
    for group in sync.groups.iter() {
        let name = &group.name;
        let last = before.get(name).or(route.synced.translations.get(name));
        if !group.has_translations() {
            after.remove(name);
        } else if group.failure().is_none() && !group.positions.is_empty() {
            after.insert(name.clone(), translations_of(group, last));
        } else if let Some(read) = before.get(name) {
            after.insert(name.clone(), read.clone());
        }
    }
    after
}

fn translations_of(group: &GroupStatus, last: Option<&Translations>) -> Translations {
    let has_members = group.has_members_at(Side::Target);
    let is_in_use = group.is_left_alone || group.has_other_commits || has_members;
    let mut translations = Translations { is_in_use, ..Translations::default() };
    for position @ Position { target, committed_at_target, next_at_target, .. } in &group.positions {
        let last = last.and_then(|last| last.offset(target));
        let offset = match position.standing {
            Standing::Follows | Standing::Presumed { .. } if !has_members => committed_at_target.or(*next_at_target),
            Standing::Unknown => last.or(*committed_at_target),
            // A comparison that has reached its limit can be far too early.
            _ => position.translated_until.and(*next_at_target).or(last).or(*next_at_target),
        };
        translations.set(target, offset.unwrap_or(0));
    }
    if is_in_use && !has_members {
        let known = group.positions.iter().map(|one| (&one.target, one.committed_at_target.unwrap_or(0)));
        for (partition, offset) in
            known.chain(group.standby_only.iter().map(|(partition, offset)| (partition, *offset)))
        {
            translations.set_at_target(partition, offset);
        }
    }
    translations
}

/// When a route may write the progress of its groups.
#[derive(Default)]
pub(crate) struct Pace {
    next_write: Option<Instant>,
}

impl Pace {
    /// What to write now. All routes share `budget_until`, the time up to which the budget is used.
    pub fn changes(
        &mut self,
        stored: &ByGroup,
        sync: &SyncResult,
        has_newest_format: bool,
        budget_until: &mut Option<Instant>,
        now: Instant,
    ) -> Vec<SyncChange> {
        let is_due = self.next_write.is_none_or(|at| at <= now);
        let mut changes = Vec::new();
        for (group, translations) in sync.translations.iter() {
            let stored = stored.get(group);
            let mut translations = Cow::Borrowed(translations);
            if !has_newest_format && !translations.at_target.is_empty() {
                translations.to_mut().at_target.clear();
            }
            // Only the last commit of a test must be stored at once.
            let runs_at_target = || sync.group(group).is_some_and(|group| group.running.target.is_some());
            let can_wait = |it: &Translations| {
                is_progress(it, &translations) && (it.at_target == translations.at_target || runs_at_target())
            };
            if stored != Some(&translations) && (is_due || !stored.is_some_and(can_wait)) {
                changes.push(SyncChange::SetTranslations {
                    group: group.clone(),
                    translations: translations.into_owned(),
                });
            }
        }
        let is_gone = |name: &&String| sync.group(name).map_or(sync.is_complete(), |group| !group.has_translations());
        changes.extend(stored.keys().filter(is_gone).cloned().map(SyncChange::ForgetTranslations));
        if is_due && !changes.is_empty() {
            let bytes = COMMAND_BYTES + changes.iter().map(Item::stored_len).sum::<usize>();
            let until =
                budget_until.map_or(now, |until| until.max(now)) + Duration::from_secs(bytes as u64) / BYTES_PER_SECOND;
            *budget_until = Some(until);
            self.next_write = Some(until.max(now + INTERVAL_MIN));
        }
        changes
    }
}

/// Whether the group has only read on.
fn is_progress(before: &Translations, after: &Translations) -> bool {
    let has_advanced = |(before, after): (&Vec<i64>, &Vec<i64>)| {
        before.len() <= after.len() && before.iter().zip(after).all(|(before, after)| before <= after)
    };
    before.is_in_use == after.is_in_use
        && before.offsets.keys().eq(after.offsets.keys())
        && before.offsets.values().zip(after.offsets.values()).all(has_advanced)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64, is_in_use: bool) -> ByGroup {
        let mut translations = Translations { is_in_use, ..Translations::default() };
        translations.set(&Position::translated(0, 0).target, offset);
        [("g".to_owned(), translations)].into()
    }

    #[test]
    fn only_progress_waits_for_the_budget() {
        let now = Instant::now();
        let mut pace = Pace::default();
        let mut writes = |read: ByGroup, now| {
            let sync = SyncResult { translations: read.into(), ..SyncResult::default() };
            !pace.changes(&at(30, false), &sync, true, &mut None, now).is_empty()
        };
        assert!(!writes(at(30, false), now), "an idle group");
        assert!(writes(at(40, false), now));
        assert!(!writes(at(50, false), now));
        assert!(writes(at(20, false), now), "a reset");
        assert!(writes(at(30, true), now), "a test at the target");
        assert!(writes(at(50, false), now + INTERVAL_MIN));
        assert!(!writes(ByGroup::new(), now + INTERVAL_MIN * 2), "a new leader without the source");
    }
}
