//! The consumers of a migration. A group has a member at a site from its first read there until it is stopped.

use std::time::Duration;

use replisome_tests::random::Random;
use replisome_tests::wait;

use super::Applications;
use crate::migrations::choices::Choice;
use crate::migrations::model::Consumer::{self, External, Group, Mover, Newcomer};
use crate::migrations::model::{Harm, Offsets, Record, RecordId};
use crate::migrations::site::Site::{East, North, West};
use crate::migrations::site::{Route, Site};

pub(super) const SYNC_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const SYNC_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many records of each partition a reset replays.
const REPLAYED: usize = 2;

/// How far a consumer reads in each partition.
#[derive(Clone, Copy)]
pub enum Until<'a> {
    Random,
    End,
    /// It reads nothing in other partitions.
    Offsets(&'a Offsets),
}

impl Until<'_> {
    /// Advances the offsets in a log with these start offsets. Returns the records that they pass.
    pub(super) fn advance(
        self,
        offsets: &mut Offsets,
        starts: Offsets,
        log: &[Record],
        random: &mut Random,
    ) -> Vec<RecordId> {
        let mut ids = Vec::new();
        for (partition, start) in starts {
            let next = offsets.entry(partition).or_default();
            *next = start.max(*next);
            let unread =
                Vec::from_iter(log.iter().filter(|record| record.partition == partition && record.offset >= *next));
            let after = |records: &[&Record]| records.last().map(|record| record.offset + 1);
            let end = match self {
                Self::Random => after(&unread[..random.below(unread.len() as u64 + 1) as usize]),
                Self::End => after(&unread),
                Self::Offsets(ends) => ends.get(&partition).copied(),
            };
            *next = end.unwrap_or(0).max(*next);
            ids.extend(unread.iter().filter(|record| record.offset < *next).map(|record| record.id));
        }
        ids
    }
}

impl Applications<'_> {
    pub(super) fn consume_all(&mut self) -> String {
        let mut positions = Vec::new();
        for ((consumer, site), offsets) in self.consumers.clone() {
            // Nobody may move a group that is ahead of its paused route.
            let is_route_paused = site == North && self.choices.has(Choice::PauseOther) && !offsets.is_empty();
            if is_route_paused || (consumer, site) == (Group, West) && self.is_group_resting {
                continue;
            }
            self.consume(consumer, site, Until::Random);
            positions.push(self.position(consumer, site));
        }
        format!("consume: {}", positions.join(", "))
    }

    /// Reads and commits. A new consumer starts at the first record. Returns the number of records.
    pub fn consume(&mut self, consumer: Consumer, site: Site, until: Until<'_>) -> usize {
        let log = self.read(site);
        let topic = self.choices.topic(site);
        let side_topics = self.side_topics_of(consumer).into_iter().map(|topic| self.choices.side_topic(topic, site));
        let subscription = Vec::from_iter(side_topics.chain([topic.clone()]));
        let client = &self.clients[site as usize];
        let offsets = self.consumers.entry((consumer, site)).or_default();
        let ids = until.advance(offsets, client.start_offsets(&topic), &log, &mut self.random);
        for id in &ids {
            self.model.on_consumed(consumer, *id);
        }
        if consumer != External {
            let group = self.choices.group(consumer);
            let member = self.members.entry((consumer, site)).or_insert_with(|| client.join_all(&group, &subscription));
            client.commit_in(&group, Some(&*member), &topic, offsets);
        }
        if !matches!(until, Until::Offsets(_)) {
            self.consume_side_topics(consumer, site, until);
        }
        ids.len()
    }

    pub fn position(&self, consumer: Consumer, site: Site) -> String {
        format!("{consumer:?} at {site} at {:?}", self.consumers[&(consumer, site)])
    }

    /// The offsets of the consumer that keeps them outside Kafka, if it runs at this site.
    pub fn external_offsets(&self, site: Site) -> Option<Offsets> {
        self.consumers.get(&(External, site)).cloned()
    }

    pub fn is_running(&self, group: Consumer, site: Site) -> bool {
        self.members.contains_key(&(group, site))
    }

    pub fn stop(&mut self, consumer: Consumer) {
        for site in Site::ALL {
            if let Some(member) = self.members.remove(&(consumer, site)) {
                self.client(site).leave(&self.choices.group(consumer), member);
            }
        }
    }

    /// The groups that a switch of this route takes along.
    pub fn leaving_groups(&self, route: Route) -> Vec<Consumer> {
        let mut groups = if self.is_mover_staying { vec![Group, Newcomer] } else { vec![Group, Mover, Newcomer] };
        groups.retain(|group| self.consumers.contains_key(&(*group, route.source)));
        groups
    }

    /// Lets a group continue at the offsets that another site has for it.
    pub fn move_group(&mut self, group: Consumer, site: Site) -> String {
        self.stop(group);
        if group == Mover {
            self.is_mover_staying = false;
        } else if group == Group {
            self.is_group_resting = false;
        }
        self.move_consumer(group, site, self.committed(group, site))
    }

    pub(super) fn move_consumer(&mut self, consumer: Consumer, site: Site, mut offsets: Offsets) -> String {
        let (client, topic) = self.at(site);
        let ends = client.end_offsets(&topic);
        let text = format!("{consumer:?} continues at {site} at {offsets:?} of {ends:?}");
        // An offset that is out of range is reset.
        offsets.retain(|partition, offset| ends.get(partition).is_some_and(|end| *offset <= *end));
        self.consumers.retain(|(other, _), _| *other != consumer);
        self.consumers.insert((consumer, site), offsets);
        text
    }

    pub fn check_consumers(&mut self) {
        for (consumer, site) in self.consumers.clone().into_keys() {
            self.check_consumer(consumer, site);
        }
    }

    /// Checks what a consumer gets from its offsets on. Returns the new harms.
    pub fn check_consumer(&mut self, consumer: Consumer, site: Site) -> Vec<(Harm, RecordId)> {
        let origins = self.choices.origins();
        let origins = if consumer == Group { origins } else { &origins[..1] };
        let log = self.read(site);
        let mut harms = self.model.check_consumer(consumer, origins, site, &self.consumers[&(consumer, site)], &log);
        harms.extend(self.check_side_consumer(consumer, site));
        harms
    }

    pub(super) fn rest_mover(&mut self) -> String {
        self.stop(Mover);
        self.is_mover_staying = true;
        "let Mover rest during the switch".to_owned()
    }

    /// Whatever was synced meanwhile, it must continue where it has stopped at this site.
    pub(super) fn restart_mover(&mut self, site: Site) -> String {
        let done = self.move_group(Mover, site);
        let harms = self.check_consumer(Mover, site);
        assert!(harms.is_empty(), "the switch has changed the offsets of a resting group: {done}: {harms:?}");
        done
    }

    /// The group must have read all records.
    pub(super) fn reset_mover(&mut self) -> String {
        self.stop(Mover);
        let log = self.read(West);
        let offsets = self.consumers.get_mut(&(Mover, West)).expect("an earlier step has started it");
        for partition in log.chunk_by(|one, next| one.partition == next.partition) {
            for record in partition.iter().rev().take(REPLAYED) {
                offsets.insert(record.partition, record.offset);
                self.model.on_reset(Mover, record.id);
            }
        }
        self.clients[West as usize].commit_in(&self.choices.group(Mover), None, &self.choices.topic(West), offsets);
        format!("reset: {}", self.position(Mover, West))
    }

    pub(super) fn delete_mover(&mut self) -> String {
        self.stop(Mover);
        self.consumers.remove(&(Mover, West));
        let group = self.choices.group(Mover);
        self.client(West).delete_group(&group);
        format!("delete group {group} at west")
    }

    /// What the tester reads does not count as processed.
    pub(super) fn drill(&self) -> String {
        let group = self.choices.group(Mover);
        let (client, topic) = self.at(East);
        let member = client.join(&group, &topic);
        let ends = client.end_offsets(&topic);
        client.commit_in(&group, Some(&member), &topic, &ends);
        client.leave(&group, member);
        format!("a tester reads at east with group {group} up to {ends:?}")
    }

    pub(super) fn await_standby(&self) -> String {
        let at_home = self.consumers.get(&(Mover, West)).cloned().unwrap_or_default();
        let log = self.read(East);
        let at_standby = wait::until("east follows the offsets that the group has at west", SYNC_TIMEOUT, || {
            wait::pass(SYNC_POLL_INTERVAL);
            let offsets = self.committed(Mover, East);
            let follows = offsets.keys().eq(at_home.keys()) && self.model.are_exact(Mover, &offsets, &log);
            follows.then_some(offsets)
        });
        assert_eq!(self.committed(Mover, West), at_home, "somebody else has changed the offsets at the group's home");
        format!("wait until east follows: {at_standby:?}")
    }

    fn committed(&self, group: Consumer, site: Site) -> Offsets {
        let (client, topic) = self.at(site);
        client.committed_in(&self.choices.group(group), &topic)
    }
}
