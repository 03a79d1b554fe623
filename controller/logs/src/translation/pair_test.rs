//! Compares the translation with a model that knows which records a group has read.

use common::batch_filter::BatchFilter;
use common::config::{ClientProperties, ClusterConfig};
use common::ids::{ClusterName, Partition, TopicName};
use common::offset_syncs::{OffsetSync, OffsetSyncs, computed_producer_id};
use common::offsets::{NextOffset, OptionalOffset};
use common::origin_tag::OriginTag;
use common::record_rules::{RecordFilter, RecordRules, RuleHistory};
use kafka_core::client::Clients;
use kafka_core::client::reader::ReadClusters;
use kafka_core::fake::{FakeClients, FakeCluster, Numbered, StoredRecord};
use model::table::Checkpoint;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::*;
use crate::translation::flows::{OtherRoutes, TopicFlow, TopicFlows};
use crate::translation::group_offset::SkipReason;
use crate::translation::offset::HomeOffset;
use crate::translation::translate::CopyProgress;

const WEST: Side = Side::Source;
const EAST: Side = Side::Target;
const NAMES: BySide<&str> = BySide { source: "west", target: "east" };
/// The key of the records that a filter drops.
const DROPPED: &str = "dropped";

fn partition() -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), Partition(0))
}

/// Two clusters, their workers, and a leader. A record's timestamp is its identity.
struct World {
    clusters: BySide<FakeCluster>,
    flows: Flows,
    copied: BySide<Option<CopyProgress>>,
    committed: BySide<Progress>,
    open_since: BySide<Option<i64>>,
    rules: RuleHistory,
    clock: i64,
    /// The records that a flow has copied or dropped.
    passed: BTreeSet<Option<i64>>,
    pair: Pair,
}

impl World {
    /// A route from west to east. The two logs begin at different offsets.
    fn new(rules: RuleHistory) -> Self {
        let clusters = NAMES.map(FakeCluster::new);
        for side in Side::BOTH {
            clusters[side].create_topic("t", 1);
        }
        clusters[WEST].skip_to("t", 0, 1_000);
        clusters[WEST].delete_records("t", 0, 1_000);
        let topic = TopicFlows {
            target: partition().topic,
            own: TopicFlow::default(),
            opposite: None,
            is_two_way: false,
            other_routes: OtherRoutes::None,
        };
        let mut world = Self {
            clusters,
            flows: Flows { topics: [(partition().topic, topic)].into(), ..Flows::default() },
            copied: BySide::default(),
            committed: Default::default(),
            open_since: BySide::default(),
            rules,
            clock: 0,
            passed: BTreeSet::new(),
            pair: Pair::default(),
        };
        world.begin(WEST, 1_000);
        world
    }

    fn cluster(&self, side: Side) -> &FakeCluster {
        &self.clusters[side]
    }

    fn start(&self, side: Side) -> i64 {
        self.cluster(side).start("t", 0).0
    }

    fn end(&self, side: Side) -> i64 {
        self.cluster(side).end("t", 0).0
    }

    fn stable_end(&self, side: Side) -> i64 {
        self.open_since[side].unwrap_or(self.end(side))
    }

    fn topic(&mut self) -> &mut TopicFlows {
        self.flows.topics.get_mut(&partition().topic).unwrap()
    }

    fn flow(&mut self, origin: Side) -> &mut TopicFlow {
        let topic = self.topic();
        match origin {
            Side::Source => &mut topic.own,
            Side::Target => {
                topic.opposite.get_or_insert_with(|| TopicFlow { leads_back: true, ..TopicFlow::default() })
            }
        }
    }

    fn is_running(&self, origin: Side) -> bool {
        self.flows.topic(&partition()).flow(origin).is_some_and(|flow| !flow.has_ended)
    }

    fn syncs(&self, origin: Side) -> OffsetSyncs {
        self.copied[origin].as_ref().unwrap().offset_syncs
    }

    fn tag(&self, side: Side) -> OriginTag {
        OriginTag::of(self.cluster(side).topic_id("t").unwrap())
    }

    /// Starts a flow at this offset, with a new producer id.
    fn begin(&mut self, origin: Side, source: i64) {
        self.clock += 1;
        let mut producer = computed_producer_id(&self.clock.to_string());
        if self.topic().is_two_way {
            producer = self.tag(origin).apply(producer);
        }
        let target = self.end(origin.other());
        let offset_syncs = OffsetSyncs::at(producer, OffsetSync { source, sequence: 0, target });
        self.copied[origin] = Some(CopyProgress { next_offset: source, offset_syncs, rules: self.rules.clone() });
        let had_ended = std::mem::take(&mut self.flow(origin).has_ended);
        if had_ended {
            self.flow(origin).first_copies_since_switch.clear();
        }
        self.flow(origin).first_copies_since_switch.entry(Partition(0)).or_insert(TargetOffset::new(target));
        self.flow(origin).first_copies.entry(Partition(0)).or_insert(TargetOffset::new(target));
        self.commit(origin);
    }

    fn write(&mut self, side: Side, key: &str, records: usize) {
        for _ in 0..records {
            self.clock += 1;
            self.cluster(side).append_text("t", 0, key, &self.clock.to_string(), self.clock);
        }
    }

    fn copy(&mut self, origin: Side, records_max: usize) {
        if !self.is_running(origin) {
            return;
        }
        let mut progress = self.copied[origin].take().unwrap();
        let end = self.stable_end(origin);
        let mut records = self.cluster(origin).records_from("t", 0, progress.next_offset);
        records.retain(|record| record.offset < end && record.number.is_none());
        progress.next_offset = records.get(records_max).map_or(end, |record| record.offset).max(progress.next_offset);
        for record in records.iter().take(records_max) {
            self.passed.insert(record.timestamp_ms);
            if record.key.as_deref() == Some(DROPPED.as_bytes()) {
                continue;
            }
            let syncs = &mut progress.offset_syncs;
            let sequence = syncs.newest().sequence;
            let number = Numbered { producer: syncs.producer, sequence: sequence as i32, has_append_time: false };
            let target = self.cluster(origin.other()).append_copy("t", 0, record, number);
            syncs.advance_to(OffsetSync { source: record.offset + 1, sequence: sequence + 1, target: target + 1 });
            syncs.rotate();
        }
        self.copied[origin] = Some(progress);
    }

    fn commit(&mut self, origin: Side) {
        let progress = self.copied[origin].clone();
        self.committed[origin].extend(progress.map(|progress| (partition(), progress)));
    }

    fn end_transaction(&mut self, side: Side) {
        if self.open_since[side].is_some() {
            self.open_since[side] = None;
            self.cluster(side).end_transaction("t", 0, true);
        }
    }

    fn catch_up(&mut self) {
        for side in Side::BOTH {
            self.end_transaction(side);
            self.copy(side, usize::MAX);
            self.commit(side);
        }
    }

    fn write_and_copy(&mut self, side: Side, records: usize) {
        self.write(side, "key", records);
        self.catch_up();
    }

    /// Starts the opposite flow of the one that reads `origin`, which continues.
    fn roll(&mut self, origin: Side) {
        self.commit(origin);
        self.topic().is_two_way = true;
        for side in Side::BOTH {
            let tag = self.tag(side.other());
            let filter = BatchFilter { origin: Some(tag), ..BatchFilter::default() };
            self.flows.filters[side].entry(partition()).or_insert(filter);
        }
        let source = self.syncs(origin).newest().source;
        let target = self.end(origin.other());
        self.flow(origin).copied_back.entry(Partition(0)).or_insert(TargetOffset::range(target..target));
        self.flow(origin.other()).copied_back.entry(Partition(0)).or_insert(TargetOffset::range(source..source));
        let producer = self.syncs(origin).producer;
        self.flows.filters[origin.other()].get_mut(&partition()).unwrap().producers.push(producer);
        self.begin(origin.other(), self.end(origin.other()));
    }

    /// Ends the flow that reads `origin`.
    fn switch(&mut self, origin: Side) {
        self.flow(origin).has_ended = true;
        if !self.is_running(origin.other()) {
            self.begin(origin.other(), self.end(origin.other()));
        }
    }

    /// Runs one sync.
    fn sync(&mut self, requests: &[Request]) -> Vec<Translated> {
        let configs = NAMES.map(|name| ClusterConfig {
            name: ClusterName::new(name).unwrap(),
            properties: ClientProperties::default(),
        });
        let clients = FakeClients::new(Side::BOTH.map(|side| (configs[side].name.clone(), self.cluster(side).clone())));
        let admins = configs.as_ref().map(|config| clients.admin(config).unwrap());
        let connect = |side: Side, level| {
            Reader::open(&clients, ReadClusters::Both(&configs[side], &configs[side.other()], level))
        };
        let connections = Connections {
            admins: BySide { source: &*admins.source, target: &*admins.target },
            connect: &connect,
            read_timeout: Duration::from_secs(1),
            cancellation: &Cancellation::default(),
        };
        self.pair.update(&self.flows, &self.committed, requests);
        for side in Side::BOTH {
            let bounds = LogBounds { start: self.start(side), end: Some(self.end(side)) };
            self.pair.set_bounds(&partition(), side, Ok(bounds));
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        let outcomes = self.pair.search(&self.flows, requests, &connections, deadline).unwrap();
        outcomes.into_iter().map(|outcome| outcome.unwrap().expect("one sync is enough")).collect()
    }

    fn translate(&mut self, home: Side, offset: i64) -> Translated {
        self.sync(&[request(home, offset)])[0]
    }

    fn fetches(&self) -> u64 {
        Side::BOTH.into_iter().map(|side| self.cluster(side).waiting_polls()).sum()
    }

    /// Checks groups at both homes. `step` is the distance between their offsets.
    fn check(&mut self, step: usize, is_caught_up: bool) {
        let mut requests = Vec::new();
        for home in Side::BOTH {
            let offsets = (self.start(home)..=self.stable_end(home)).rev().step_by(step);
            requests.extend(offsets.map(|offset| Request { is_thorough: is_caught_up, ..request(home, offset) }));
        }
        let logs = BySide::from_fn(|side| self.cluster(side).records("t", 0));
        for (request, found) in requests.iter().zip(self.sync(&requests)) {
            let at_home = logs[request.home].iter().map(|record| (record.timestamp_ms, record.offset));
            let at_home = BTreeMap::from_iter(at_home);
            // A record that the home has lost, or was not meant to get, is neither read nor unread.
            let is_read =
                |record: &StoredRecord| at_home.get(&record.timestamp_ms).is_some_and(|at| *at < request.offset.get());
            let is_unread = |record: &StoredRecord| match at_home.get(&record.timestamp_ms) {
                Some(offset) => *offset >= request.offset.get(),
                None => !self.passed.contains(&record.timestamp_ms),
            };
            let other = &logs[request.home.other()];
            let end = self.end(request.home.other());
            let best = other.iter().find(|record| is_unread(record)).map_or(end, |record| record.offset);
            let repeated_from =
                |offset: i64| other.iter().filter(|record| record.offset >= offset && is_read(record)).count();
            let repeated = repeated_from(found.offset.get());
            assert!(found.offset.get() <= best, "skips offset {best}: {request:?} {found:?}");
            assert!(!found.is_exact || repeated == 0, "repeats {repeated}: {request:?} {found:?}");
            if is_caught_up {
                assert!(!found.may_improve, "{request:?} {found:?}");
                assert_eq!(repeated, repeated_from(best), "too early: {request:?} {found:?}");
                assert!(repeated as u64 <= found.repeated_max, "repeats {repeated}: {request:?} {found:?}");
            }
        }
    }

    fn apply(&mut self, scenario: Scenario, (action, is_east, size): (u8, bool, usize)) {
        let side = if is_east { EAST } else { WEST };
        let running = if self.is_running(side) { side } else { side.other() };
        let writer = if scenario == Scenario::ForeignWriter { side } else { running };
        let is_one_way = !self.is_running(running.other());
        let has_no_transaction = self.open_since[writer].is_none();
        match (action, scenario) {
            (0..=3, _) => self.write(writer, "key", size),
            (4..=6, _) => self.copy(running, size * 2),
            (7..=8, _) => self.commit(running),
            (9, _) if has_no_transaction => {
                self.open_since[writer] = Some(self.end(writer));
                self.cluster(writer).open_transaction("t", 0);
                self.write(writer, "key", size);
            }
            (10, _) if has_no_transaction => {
                self.cluster(writer).open_transaction("t", 0);
                self.write(writer, "key", size);
                self.cluster(writer).end_transaction("t", 0, false);
            }
            (9..=10, _) => self.end_transaction(writer),
            (11, _) => self.pair = Pair::default(),
            (12..=13, _) => self.check(size, false),
            (14, Scenario::Switches | Scenario::Rolling | Scenario::Deletions) => {
                self.begin(running, self.syncs(running).newest().source);
            }
            (15..=16, Scenario::Rolling) if is_one_way => self.roll(running),
            (15, Scenario::Switches | Scenario::Rolling) => {
                self.catch_up();
                self.switch(running);
            }
            (14..=16, Scenario::Filter) => self.write(WEST, DROPPED, size),
            (15, Scenario::Deletions) => {
                self.catch_up();
                for record in self.cluster(side).records("t", 0).iter().step_by(size + 1) {
                    self.cluster(side).compact_away("t", 0, record.offset);
                }
            }
            (16, Scenario::Deletions) => {
                self.catch_up();
                self.cluster(side).delete_records("t", 0, self.end(side).min(self.start(side) + size as i64));
            }
            _ => {}
        }
    }
}

fn request(home: Side, offset: i64) -> Request {
    Request {
        group: "g".to_owned(),
        source: partition(),
        home,
        offset: HomeOffset::new(offset),
        other_offset: None,
        passes_foreign_records: false,
        is_shared: false,
        is_thorough: false,
    }
}

/// What happens besides transactions, late commits and elections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Scenario {
    ForeignWriter,
    Filter,
    Deletions,
    Switches,
    Rolling,
}

/// The seed is fixed, and a failure prints the shortest history that has it.
fn check_random_histories(scenario: Scenario) {
    let config = Config { cases: 48, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let histories = proptest::collection::vec((0..17_u8, any::<bool>(), 1..6_usize), 0..70);
    let result = runner.run(&histories, |history| {
        let filter = RecordFilter { drop_key: vec![DROPPED.to_owned()], ..RecordFilter::default() };
        let mut world = World::new(match scenario {
            Scenario::Filter => RuleHistory::constant(RecordRules { filter, ..RecordRules::default() }),
            _ => RuleHistory::default(),
        });
        for step in history {
            world.apply(scenario, step);
        }
        world.catch_up();
        world.check(1, true);
        world.pair = Pair::default();
        world.check(3, true);
        Ok(())
    });
    result.unwrap();
}

#[test]
fn groups_get_their_first_unread_record_beside_another_producer() {
    check_random_histories(Scenario::ForeignWriter);
}

#[test]
fn groups_get_their_first_unread_record_with_a_filter() {
    check_random_histories(Scenario::Filter);
}

#[test]
fn groups_get_their_first_unread_record_after_compaction_and_retention() {
    check_random_histories(Scenario::Deletions);
}

#[test]
fn groups_get_their_first_unread_record_after_several_switches() {
    check_random_histories(Scenario::Switches);
}

#[test]
fn groups_get_their_first_unread_record_during_and_after_rolling_switches() {
    check_random_histories(Scenario::Rolling);
}

#[test]
fn one_writer_at_a_time_is_exact_in_both_directions_without_a_fetch() {
    let mut world = World::new(RuleHistory::default());
    for phase in 0..3 {
        if phase == 1 {
            world.roll(WEST);
        }
        world.write_and_copy(if phase == 2 { EAST } else { WEST }, 20);
        // The second sync sees no new commits.
        world.translate(WEST, 1_000);
        for offset in 0..=world.end(EAST) {
            let found = [world.translate(WEST, 1_000 + offset), world.translate(EAST, offset)];
            assert_eq!(
                found.map(|found| (found.offset.get(), found.is_exact)),
                [(offset, true), (1_000 + offset, true)]
            );
        }
    }
    assert_eq!(world.fetches(), 0);
}

#[test]
fn only_a_group_between_records_that_have_crossed_repeats_some() {
    let mut world = World::new(RuleHistory::default());
    world.roll(WEST);
    world.write(WEST, "key", 3);
    world.write_and_copy(EAST, 2);
    world.write_and_copy(EAST, 10);
    let found = [1_003, 1_005, 1_010].map(|offset| world.translate(WEST, offset));
    let found = found.map(|found| (found.offset.get(), found.repeated_max, found.is_exact, found.is_held));
    assert_eq!(found, [(0, 3, false, false), (5, 0, true, false), (10, 0, true, false)]);
}

#[test]
fn a_group_is_held_before_records_of_another_producer_until_it_may_pass_them() {
    let mut world = World::new(RuleHistory::default());
    for side in [WEST, EAST, WEST] {
        world.write_and_copy(side, 10);
    }
    let at_end = request(WEST, 1_020);
    let requests = [
        request(WEST, 1_010),
        at_end.clone(),
        Request { other_offset: Some(OtherOffset::new(20)), ..at_end.clone() },
        Request { passes_foreign_records: true, ..at_end.clone() },
    ];
    let found = Vec::from_iter(
        world.sync(&requests).iter().map(|found| (found.offset.get(), found.is_held, found.repeated_max)),
    );
    assert_eq!(found, [(10, false, 0), (10, true, 10), (30, false, 0), (30, false, 0)]);
    assert_eq!(world.translate(EAST, 5).missing, 10, "west lacks them");
    world.begin(WEST, 1_020);
    assert!(
        world.sync(&[Request { other_offset: Some(OtherOffset::new(10)), ..at_end }])[0].is_held,
        "with a new producer id"
    );
    assert!(world.translate(WEST, 1_020).is_held, "and without an offset at the target");
}

#[test]
fn a_group_that_stays_after_a_switch_follows_the_reverse_route() {
    let mut world = World::new(RuleHistory::default());
    world.write_and_copy(WEST, 100);
    world.switch(WEST);
    world.write(EAST, "key", 50);
    world.copy(EAST, 50);
    assert!(world.translate(WEST, 1_150).may_improve);
    world.commit(EAST);
    let found = world.translate(WEST, 1_150);
    assert_eq!((found.offset.get(), found.is_exact), (150, true));
}

#[test]
fn a_group_returns_to_its_own_record_among_equal_ones_after_purges_in_both_clusters() {
    for purged_at_east in [0, 5] {
        let mut world = World::new(RuleHistory::default());
        for _ in 0..10 {
            world.cluster(WEST).append_text("t", 0, "key", "equal", 7);
            world.cluster(WEST).append_control("t", 0);
        }
        world.catch_up();
        let syncs = world.syncs(WEST);
        world.copied[WEST].as_mut().unwrap().offset_syncs =
            OffsetSyncs::between(syncs.producer, syncs.first(), syncs.newest(), None);
        world.commit(WEST);
        world.cluster(WEST).delete_records("t", 0, 1_008);
        world.cluster(EAST).delete_records("t", 0, purged_at_east);
        let translated = world.translate(EAST, 7);
        assert_eq!((translated.offset.get(), translated.missing), (1_014, 0), "{purged_at_east}");
    }
}

#[test]
fn a_group_learns_how_far_it_must_read_to_pass_settled_records() {
    let mut world = World::new(RuleHistory::default());
    world.write_and_copy(WEST, 100);
    world.switch(WEST);
    world.write_and_copy(EAST, 10);
    world.write(WEST, "forgotten", 25);
    world.flow(WEST).stranded.entry(Partition(0)).or_default().settled_until = 1_135;
    let found = [40, 105, 110].map(|offset| world.translate(EAST, offset));
    let found = found.map(|found| (found.offset.get(), found.settled_until.map(HomeOffset::get)));
    assert_eq!(found, [(1_040, Some(110)), (1_105, Some(110)), (1_135, None)]);
}

#[test]
fn copies_after_the_last_commit_of_a_failover_are_not_skipped() {
    let mut world = World::new(RuleHistory::default());
    world.write_and_copy(WEST, 10);
    world.write(WEST, "key", 5);
    world.copy(WEST, 3);
    world.switch(WEST);
    world.flow(WEST).stranded.entry(Partition(0)).or_default().untracked_until = 1_015;
    assert_eq!(world.translate(WEST, 1_011).offset.get(), 10);
    assert_eq!(world.translate(EAST, 11).offset.get(), 1_010);
    assert_eq!(world.translate(WEST, 1_015).offset.get(), 13);
    let between = [world.translate(WEST, 1_011), world.translate(EAST, 11)];
    assert_eq!(between.map(|found| (found.is_exact, found.repeated_max)), [(false, 1); 2]);
}

#[test]
fn identical_offsets_stay_identical_at_markers_without_a_fetch() {
    let mut world = World::new(RuleHistory::default());
    world.cluster(EAST).skip_to("t", 0, 1_000);
    world.cluster(EAST).delete_records("t", 0, 1_000);
    world.begin(WEST, 1_000);
    let progress = world.copied[WEST].as_mut().unwrap();
    progress.offset_syncs = progress.offset_syncs.with_identical_offsets(true);
    for _ in 0..3 {
        for side in Side::BOTH {
            world.cluster(side).append_control("t", 0);
        }
        world.write_and_copy(WEST, 2);
    }
    for offset in 1_000..=1_009 {
        assert_eq!(Side::BOTH.map(|home| world.translate(home, offset).offset.get()), [offset; 2]);
    }
    assert_eq!(world.fetches(), 0);
}

#[test]
fn a_group_that_stays_after_a_failback_skips_nothing_near_late_copies() {
    let mut world = World::new(RuleHistory::default());
    world.write_and_copy(WEST, 10);
    world.write(WEST, "late", 3);
    world.begin(EAST, 10);
    world.write(EAST, "key", 2);
    world.copy(WEST, 3);
    world.switch(WEST);
    world.write_and_copy(EAST, 4);
    world.switch(EAST);
    // East has the late copies at 12..15, and west has their originals at 1010..1013.
    assert_eq!([11, 13, 16].map(|offset| world.translate(EAST, offset).offset.get()), [1_010, 1_011, 1_016]);
}

#[test]
fn a_group_fails_back_to_the_originals_of_unread_late_copies() {
    // The route is the reverse one, so east has failed.
    let mut world = World::new(RuleHistory::default());
    world.switch(WEST);
    world.write_and_copy(EAST, 10);
    let syncs = world.syncs(EAST);
    world.write(EAST, "late", 3);
    world.begin(WEST, 1_010);
    world.write(WEST, "key", 2);
    world.copy(EAST, 3);
    world.switch(EAST);
    let filter = BatchFilter { producers: vec![syncs.producer], from_offset: 1_010, ..BatchFilter::default() };
    world.flows.filters[WEST].insert(partition(), filter);
    let checkpoint = Checkpoint {
        next_offset: NextOffset(10),
        source_end: OptionalOffset::NONE,
        offset_syncs: Some(syncs.into()),
        records_beyond: 0,
    };
    world.flow(EAST).checkpoints.insert(Partition(0), checkpoint);
    world.flow(EAST).stranded.entry(Partition(0)).or_default().untracked_until = 13;
    world.write_and_copy(WEST, 4);
    world.committed[EAST].clear();
    let found = [1_011, 1_014, 1_016].map(|offset| world.translate(WEST, offset));
    assert_eq!(found.map(|found| (found.offset.get(), found.is_exact)), [(10, false), (10, false), (16, true)]);
}

#[test]
fn a_mirror_holds_a_group_unless_it_can_be_another_route() {
    let mut world = World::new(RuleHistory::default());
    world.write_and_copy(WEST, 5);
    world.begin(WEST, 1_005);
    let record = world.cluster(WEST).records("t", 0).remove(0);
    let mirror = Numbered { producer: computed_producer_id("mirror"), sequence: 0, has_append_time: false };
    world.cluster(EAST).append_copy("t", 0, &record, mirror);
    world.write(EAST, "key", 1);
    world.write_and_copy(WEST, 5);
    assert_eq!(world.translate(WEST, 1_010).offset.get(), 5);
    world.topic().other_routes = OtherRoutes::Batches;
    assert_eq!(world.translate(WEST, 1_010).offset.get(), 6, "the application still holds it");
}

#[test]
fn records_that_a_removed_route_has_copied_hold_only_a_group_that_may_need_them() {
    let mut world = World::new(RuleHistory::default());
    world.roll(WEST);
    world.write(WEST, "key", 3);
    world.write_and_copy(EAST, 2);
    world.write_and_copy(WEST, 5);
    world.topic().opposite = None;
    world.topic().is_two_way = false;
    world.topic().own.copied_back.insert(Partition(0), TargetOffset::range(0..10));
    world.copied[EAST] = None;
    world.committed[EAST].clear();
    world.write(EAST, "forgotten", 1);
    world.write_and_copy(WEST, 5);
    let found = [1_003, 1_008, 1_015].map(|offset| world.translate(WEST, offset));
    assert_eq!(found.map(|found| (found.offset.get(), found.is_held)), [(0, true), (8, false), (10, true)]);
}

#[test]
fn the_last_copies_of_a_rolling_failover_count_while_the_reverse_route_is_behind_them() {
    let mut world = World::new(RuleHistory::default());
    world.roll(WEST);
    world.write(EAST, "key", 10);
    world.write(WEST, "key", 3);
    world.copy(WEST, 3);
    world.switch(WEST);
    world.flow(WEST).stranded.entry(Partition(0)).or_default().untracked_until = 1_003;
    world.copy(EAST, 5);
    world.commit(EAST);
    assert_eq!(world.translate(EAST, 4).offset.get(), 1_000);
}

#[test]
fn records_from_before_the_route_are_counted_unless_they_are_deleted_or_expected() {
    let mut world = World::new(RuleHistory::default());
    world.write(EAST, "key", 7);
    *world.flow(WEST) = TopicFlow::default();
    world.begin(WEST, 1_000);
    world.write_and_copy(WEST, 10);
    let found = world.translate(WEST, 1_005);
    assert_eq!((found.offset.get(), found.preexisting_offsets, found.skip_reason), (12, 7, None));
    world.cluster(EAST).delete_records("t", 0, 4);
    assert_eq!(world.translate(WEST, 1_005).preexisting_offsets, 3);
    world.flow(WEST).is_takeover = true;
    assert_eq!(world.translate(WEST, 1_005).preexisting_offsets, 0);
}

#[test]
fn a_new_copy_with_the_producer_id_of_a_lost_one_does_not_use_its_offset_syncs() {
    let mut world = World::new(RuleHistory::default());
    world.flow(WEST).copy_epoch = Some(Epoch(1));
    let start = world.copied[WEST].clone();
    world.write_and_copy(WEST, 10);
    assert_eq!(world.translate(WEST, 1_010).offset.get(), 10);

    world.cluster(WEST).compact_away("t", 0, 1_003);
    world.cluster(EAST).delete_topic("t");
    world.cluster(EAST).create_topic("t", 1);
    world.copied[WEST] = start;
    world.flow(WEST).copy_epoch = Some(Epoch(2));
    world.write_and_copy(WEST, 20);
    // Both offset syncs of the commit are consistent with the end of the lost copy.
    let syncs = world.syncs(WEST);
    world.copied[WEST].as_mut().unwrap().offset_syncs =
        OffsetSyncs::between(syncs.producer, syncs.first(), syncs.newest(), None);
    world.commit(WEST);
    assert_eq!(world.translate(WEST, 1_010).offset.get(), 9);
}

#[test]
fn a_move_learns_why_foreign_records_can_have_been_passed() {
    let mut world = World::new(RuleHistory::default());
    world.write_and_copy(WEST, 10);
    world.write(EAST, "key", 3);
    world.write_and_copy(WEST, 10);
    world.cluster(EAST).set_denied("t", true, false);
    let moving = [Request { other_offset: Some(OtherOffset::new(23)), is_thorough: true, ..request(WEST, 1_020) }];
    assert_eq!(world.sync(&moving)[0].skip_reason, Some(SkipReason::ReadDenied));
    world.topic().other_routes = OtherRoutes::Records;
    assert_eq!(world.sync(&moving)[0].skip_reason, Some(SkipReason::SeveralRoutes));
    world.begin(WEST, 1_020);
    assert_eq!(world.sync(&moving)[0].skip_reason, Some(SkipReason::NewProducerId));
}

#[test]
fn an_offset_sync_that_passes_left_out_batches_causes_no_fetch() {
    let mut world = World::new(RuleHistory::default());
    world.roll(WEST);
    world.write_and_copy(WEST, 20);
    world.translate(WEST, 1_000);
    world.write_and_copy(EAST, 20);
    let progress = world.copied[WEST].as_mut().unwrap();
    progress.next_offset = 1_040;
    progress.offset_syncs.advance_to(OffsetSync { source: 1_040, sequence: 20, target: 20 });
    progress.offset_syncs.set_next_copy_from(40);
    world.commit(WEST);
    assert_eq!([1_019, 1_030].map(|offset| world.translate(WEST, offset).offset.get()), [19, 30]);
    assert_eq!(world.fetches(), 0);
}
