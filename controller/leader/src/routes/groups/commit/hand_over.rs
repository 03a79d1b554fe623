//! Gives the groups of a switch or failover their last translations, where the syncs have left the commits of others alone.
//!
//! Kafka does not tell when an offset was committed. One that differs from what the last sync has seen is later than the
//! loss of the source, so it stays. A group with members or with its home at the target keeps all its offsets.

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::ids::{Partition, RouteName, TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::plural::listed;
use kafka_core::client::admin::{ClusterAdmin, GroupOffsets, OffsetQuery};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};
use model::table::{Command, Switch, SyncChange, Translations};
use tracing::info;

use crate::base::errors::RequestError;
use crate::base::lookup;
use crate::clusters::probes::TIMEOUT;
use crate::routes::groups::status::Position;
use crate::{Checker, LeaderHandle};

/// Call it when the table has the cutovers, and before the routes change. Returns notes. The inner error says why a planned
/// switch must wait; nothing at the target stops a failover. A planned switch changes only the groups that it has `checked`.
pub async fn hand_over(
    checker: &Checker,
    route: &RouteName,
    switch: &Switch,
    checked: BTreeSet<String>,
) -> Result<Result<Vec<String>, String>, RequestError> {
    let handle = &checker.handle;
    let (name, cutovers) = (route.clone(), switch.clone());
    let candidates = checker.read_table(move |handle| Candidates::of(handle, &name, &cutovers, &checked)).await;
    let Some(candidates) = candidates.filter(|candidates| !candidates.groups.is_empty()) else {
        return Ok(Ok(Vec::new()));
    };
    let incarnation = lookup::route(&handle.state(), route)?.incarnation;
    let settings = lookup::route(&handle.state(), route)?.settings.clone();
    let target = lookup::cluster(&handle.state(), &settings.target)?;
    let cluster = &settings.target;
    let names = Vec::from_iter(candidates.groups.keys().cloned());
    let outcomes = checker.probes.send(target, TIMEOUT, move |admin| candidates.commit(admin)).await;
    let outcomes = outcomes.unwrap_or_else(|error| names.into_iter().map(|name| (name, Err(error.clone()))).collect());
    let mut groups = BTreeMap::<String, Vec<String>>::new();
    let mut changes = Vec::new();
    for (group, outcome) in outcomes {
        let text = match outcome {
            Ok(Outcome::Replaced) => {
                info!(%route, %group, %cluster, "offsets of a group replaced");
                changes.extend(settings.has_unnamed_groups().then(|| SyncChange::FollowGroup(group.clone())));
                format!(
                    "a test or another tool had committed for these groups at cluster {cluster}, so they are set to their last translated offsets"
                )
            }
            _ if switch.plan.is_planned() => {
                let why =
                    outcome.err().map_or_else(|| "somebody else uses it there".to_owned(), |error| error.to_string());
                return Ok(Err(format!("group {group} has not got its offsets at cluster {cluster}: {why}")));
            }
            Ok(Outcome::Stale(why, offsets)) => format!(
                "these groups {why} at cluster {cluster} and keep their offsets, which are stale unless they belong there; \
                 if that is a test, stop it, and reset the group with kafka-consumer-groups to {offsets}"
            ),
            Err(error) => format!(
                "if somebody else has committed for these groups at cluster {cluster}, their offsets are stale ({error}); check with {}",
                command!("kafka-consumer-groups --bootstrap-server TARGET --describe --group GROUP")
            ),
        };
        groups.entry(text).or_default().push(group);
    }
    if !changes.is_empty() {
        // The reverse route may then advance what these groups have left at the source.
        handle
            .propose(&switch.started_by, Command::UpdateSynced { route: route.clone(), incarnation, changes })
            .await?;
    }
    Ok(Ok(groups.into_iter().map(|(text, groups)| format!("{text}: {}", listed(groups))).collect()))
}

enum Outcome {
    Replaced,
    /// What the group has done, and the offsets that it should have.
    Stale(&'static str, String),
}

/// By group.
type Outcomes = BTreeMap<String, Result<Outcome, Error>>;

struct Candidates {
    groups: BTreeMap<String, Candidate>,
    /// The target partitions of the switch.
    partitions: BTreeSet<TopicPartition>,
    /// Whether each commit of the route has metadata.
    signs_commits: bool,
    is_planned: bool,
}

#[derive(Default)]
struct Candidate {
    translations: Translations,
    /// Those of this leader's last sync, which have the metadata.
    positions: Vec<Position>,
    /// Whether the translations may come from a backup, which is no evidence of what happened before the loss.
    is_dated: bool,
}

impl Candidates {
    fn of(handle: &LeaderHandle, name: &RouteName, switch: &Switch, checked: &BTreeSet<String>) -> Option<Self> {
        let sync = handle.groups_of(name).unwrap_or_default();
        let state = handle.state();
        let route = state.routes().get(name)?;
        let mut partitions = BTreeSet::new();
        for id in switch.pause.as_ref()?.start_offsets.keys() {
            let topic = state.topics().get(&(name.clone(), id.topic.clone()))?;
            partitions.insert(TopicPartition::new(topic.target.clone(), id.partition));
        }
        let mut all = BTreeMap::from_iter(&route.synced.translations);
        all.extend(sync.translations.iter());
        all.retain(|group, _| {
            (checked.contains(*group) || switch.plan.is_failover())
                && !route.groups_at_target.contains_key(*group)
                && route.selects_group(group)
        });
        let candidate = |(group, translations): (&String, &Translations)| {
            let positions = sync.group(group).filter(|_| translations.is_in_use).map(|status| status.positions.clone());
            let is_dated = state.lacks_source_since_restore(route) && !sync.translations.contains_key(group);
            (
                group.clone(),
                Candidate { translations: translations.clone(), positions: positions.unwrap_or_default(), is_dated },
            )
        };
        let signs_commits = route.settings.has_unnamed_groups() && !route.settings.options.rewind_groups;
        Some(Self {
            groups: all.into_iter().map(candidate).collect(),
            partitions,
            signs_commits,
            is_planned: switch.plan.is_planned(),
        })
    }

    /// Returns the groups that are worth a note. Blocks.
    fn commit(&self, admin: &dyn ClusterAdmin) -> Result<Outcomes, Error> {
        let names = Vec::from_iter(self.groups.keys().cloned());
        let mut outcomes = Outcomes::new();
        let mut commits = Vec::new();
        for ((name, group), current) in self.groups.iter().zip(admin.offsets_of_groups(&names)?) {
            match current.map(|current| self.decide(group, &current)) {
                Ok((offsets, stale)) => {
                    if !stale.is_empty() {
                        outcomes.insert(name.clone(), Ok(Outcome::Stale("have just committed", describe(&stale))));
                    }
                    commits.extend((!offsets.is_empty()).then(|| (name.clone(), offsets)));
                }
                Err(error) => _ = outcomes.insert(name.clone(), Err(error)),
            }
        }
        if commits.is_empty() {
            return Ok(outcomes);
        }
        // A consumer whose offset has expired would start at the end.
        let partitions = commits.iter().flat_map(|(_, offsets)| offsets).map(|(partition, _)| partition.clone());
        let partitions = Vec::from_iter(BTreeSet::from_iter(partitions));
        let starts =
            BTreeMap::from_iter(partitions.iter().zip(admin.partition_offsets(&partitions, OffsetQuery::Earliest)?));
        for (partition, offset) in commits.iter_mut().flat_map(|(_, offsets)| offsets) {
            offset.next_offset = offset.next_offset.max(starts[&*partition].clone()?);
        }
        // The broker refuses a group that has members.
        let results = admin.set_offsets_of_groups(&commits)?;
        for ((name, offsets), result) in commits.into_iter().zip(results) {
            match result {
                Ok(()) => _ = outcomes.entry(name).or_insert(Ok(Outcome::Replaced)),
                Err(error) if error.kind == ErrorKind::GroupHasMembers => {
                    outcomes.insert(name, Ok(Outcome::Stale("have members", describe(&offsets))));
                }
                Err(error) => _ = outcomes.insert(name, Err(error)),
            }
        }
        Ok(outcomes)
    }

    /// The commits for a group, and those that it lacks because it keeps an offset that does not continue its translation.
    fn decide(&self, group: &Candidate, current: &GroupOffsets) -> (GroupOffsets, GroupOffsets) {
        let Candidate { translations, positions, is_dated } = group;
        let current = BTreeMap::from_iter(current.iter().map(|(partition, offset)| (partition, offset)));
        let exact = BTreeMap::from_iter(positions.iter().filter(|one| one.is_exact).map(|one| (&one.target, one)));
        let (mut commits, mut stale) = (GroupOffsets::new(), GroupOffsets::new());
        for partition in translations.offsets.keys().flat_map(|topic| self.partitions_of(topic)) {
            let translated = translations.offset(partition).unwrap_or(0);
            let seen = translations.offset_at_target(partition);
            let offsets = match current.get(partition) {
                None if translated > 0 || exact.contains_key(partition) => &mut commits,
                Some(GroupOffset { next_offset: NextOffset(next), leader_epoch, metadata }) if *next != translated => {
                    // Consumers commit a leader epoch, and routes do not.
                    let is_of_consumer = leader_epoch.is_some() || self.signs_commits && metadata.is_empty();
                    if seen.is_none_or(|seen| seen == *next) || *is_dated && is_of_consumer {
                        &mut commits
                    } else if self.is_planned || seen > Some(translated) || *next < translated {
                        &mut stale
                    } else {
                        continue;
                    }
                }
                _ => continue,
            };
            let position = exact.get(partition).filter(|one| one.next_at_target == Some(translated));
            let metadata = position.map(|one| one.metadata.clone()).unwrap_or_default();
            offsets.push((
                partition.clone(),
                GroupOffset { next_offset: NextOffset(translated), leader_epoch: None, metadata },
            ));
        }
        (commits, stale)
    }

    fn partitions_of(&self, topic: &TopicName) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.range(
            TopicPartition::new(topic.clone(), Partition(0))..=TopicPartition::new(topic.clone(), Partition(u32::MAX)),
        )
    }
}

fn describe(offsets: &GroupOffsets) -> String {
    listed(offsets.iter().map(|(partition, offset)| format!("offset {} of {partition}", offset.next_offset.0)))
}

#[cfg(test)]
mod tests {
    use common::offsets::LeaderEpoch;

    use super::*;

    #[test]
    fn only_commits_from_before_the_loss_of_the_source_are_replaced() {
        let partition = Position::translated(0, 0).target;
        let candidates = Candidates {
            groups: BTreeMap::new(),
            partitions: [partition.clone()].into(),
            signs_commits: false,
            is_planned: false,
        };
        for (case, seen, next, leader_epoch, is_dated, is_replaced, is_stale) in [
            ("a test that has read on", Some(100), 100, None, false, true, false),
            ("a test that production has overtaken", Some(20), 20, Some(0), false, true, false),
            ("consumers after the loss", None, 100, Some(0), false, false, false),
            ("the same, after a test", Some(90), 100, Some(0), false, false, true),
            ("a test after the backup", None, 100, Some(0), true, true, false),
            ("the route, after the backup", None, 100, None, true, false, false),
        ] {
            let mut translations = Translations { is_in_use: seen.is_some(), ..Translations::default() };
            translations.set(&partition, 30);
            seen.into_iter().for_each(|seen| translations.set_at_target(&partition, seen));
            let leader_epoch = leader_epoch.map(LeaderEpoch);
            let offset = GroupOffset { next_offset: NextOffset(next), leader_epoch, metadata: String::new() };
            let group = Candidate { translations, is_dated, ..Candidate::default() };
            let (commits, stale) = candidates.decide(&group, &vec![(partition.clone(), offset)]);
            assert_eq!(
                (commits.first().map(|(_, offset)| offset.next_offset.0), !stale.is_empty()),
                (is_replaced.then_some(30), is_stale),
                "{case}"
            );
        }
    }
}
