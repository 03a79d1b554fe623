//! Runs a cut against a model of Kafka, and judges it by what the model's producers have really read and written.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

/// The model's first logs are `__consumer_offsets`, so that new partitions keep their indexes.
const OFFSETS_LOGS: usize = 2;
const FIRST_LOGS: usize = 5;
const PRODUCERS: usize = 4;

/// Each number is taken modulo the choices.
#[derive(Clone, Copy, Debug)]
enum Step {
    WritePlain(usize),
    Write {
        producer: usize,
        log: usize,
    },
    /// Reads the next offsets of a log with `read_committed`, and commits them in the transaction.
    Consume {
        producer: usize,
        log: usize,
        count: i64,
    },
    /// Decides the transaction, or writes one of its markers.
    End {
        producer: usize,
        commits: bool,
        marker: usize,
    },
    Fetch {
        log: usize,
        count: usize,
    },
    /// Requests a barrier, or answers one part of it.
    Barrier(usize),
    /// The next ListOffsets request for the log fails.
    ChangeLeader(usize),
    AddPartition,
    /// The target lacks the last batches of the cut.
    Restart {
        lag: i64,
    },
    Publish,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let (producer, log) = (|| 0..PRODUCERS, || 0..64_usize);
    let step = prop_oneof![
        6 => log().prop_map(Step::WritePlain),
        20 => (producer(), log()).prop_map(|(producer, log)| Step::Write { producer, log }),
        12 => (producer(), log(), 1..9_i64).prop_map(|(producer, log, count)| Step::Consume { producer, log, count }),
        60 => (producer(), prop::bool::weighted(0.85), log())
            .prop_map(|(producer, commits, marker)| Step::End { producer, commits, marker }),
        90 => (log(), 1..12_usize).prop_map(|(log, count)| Step::Fetch { log, count }),
        90 => log().prop_map(Step::Barrier),
        2 => log().prop_map(Step::ChangeLeader),
        1 => prop_oneof![Just(Step::AddPartition), (0..4_i64).prop_map(|lag| Step::Restart { lag })],
        30 => Just(Step::Publish),
    ];
    prop::collection::vec(step, 0..1_500)
}

/// Takes one offset.
#[derive(Clone, Debug)]
enum Entry {
    Plain,
    Records(usize),
    Commit(usize, Commit),
    Marker(usize),
}

/// A log and an offset.
type Place = (usize, i64);

#[derive(Debug)]
struct Written {
    id: TransactionId,
    batches: Vec<Place>,
    commits: Vec<Commit>,
    /// The first offset in each log whose marker is still to come.
    open: BTreeMap<usize, i64>,
    /// When it was decided, and whether it commits.
    decision: Option<(i64, bool)>,
}

#[derive(Default)]
struct Kafka {
    now_ms: i64,
    logs: Vec<Vec<Entry>>,
    transactions: Vec<Written>,
    /// The latest transaction of each producer.
    latest: BTreeMap<usize, usize>,
    without_leader: BTreeSet<usize>,
}

impl Kafka {
    fn end(&self, log: usize) -> i64 {
        self.logs[log].len() as i64
    }

    fn last_stable(&self, log: usize) -> i64 {
        let open = self.latest.values().filter_map(|latest| self.transactions[*latest].open.get(&log));
        open.copied().min().unwrap_or(self.end(log))
    }

    fn data_log(&self, choice: usize) -> usize {
        OFFSETS_LOGS + choice % (self.logs.len() - OFFSETS_LOGS)
    }

    fn is_committed(&self, transaction: usize) -> bool {
        self.transactions[transaction].decision.is_some_and(|(_, commits)| commits)
    }

    /// The offsets that these transactions leave behind. Each producer has a group of its own.
    fn offsets(&self, counts: impl Fn(usize) -> bool) -> BTreeMap<(String, usize), Commit> {
        let counted = (0..self.transactions.len()).filter(|index| self.is_committed(*index) && counts(*index));
        let commits = counted.flat_map(|index| &self.transactions[index].commits);
        commits.map(|commit| ((commit.group.clone(), commit.log), commit.clone())).collect()
    }

    /// The producer's open transaction, or a new one. `None` while the previous one lacks markers.
    fn transaction(&mut self, producer: usize) -> Option<usize> {
        let epoch = match self.latest.get(&producer).map(|index| (*index, &self.transactions[*index])) {
            Some((index, Written { decision: None, .. })) => return Some(index),
            Some((_, previous)) if !previous.open.is_empty() => return None,
            Some((_, previous)) => previous.id.epoch + 1,
            None => 0,
        };
        let id = TransactionId { producer: producer as i64, epoch };
        let (batches, commits, open) = Default::default();
        self.transactions.push(Written { id, batches, commits, open, decision: None });
        self.latest.insert(producer, self.transactions.len() - 1);
        Some(self.transactions.len() - 1)
    }

    fn append(&mut self, transaction: usize, log: usize, entry: Entry) {
        let offset = self.end(log);
        self.transactions[transaction].open.entry(log).or_insert(offset);
        if matches!(entry, Entry::Records(_)) {
            self.transactions[transaction].batches.push((log, offset));
        }
        self.logs[log].push(entry);
    }

    fn consume(&mut self, producer: usize, log: usize, count: i64) {
        let Some(index) = self.transaction(producer) else { return };
        let group = format!("group-{producer}");
        let earlier = self.offsets(|_| true).remove(&(group.clone(), log));
        let own = self.transactions[index].commits.iter().rfind(|commit| commit.log == log).cloned();
        let position = own.or(earlier).and_then(|commit| commit.offset).unwrap_or(0);
        let offsets_log = producer % OFFSETS_LOGS;
        let offset = Some(self.last_stable(log).min(position + count));
        let commit = Commit { group, log, offset, metadata: String::new(), written_at: self.end(offsets_log) };
        self.transactions[index].commits.push(commit.clone());
        self.append(index, offsets_log, Entry::Commit(index, commit));
    }

    fn end_transaction(&mut self, producer: usize, commits: bool, marker: usize) {
        let Some(&index) = self.latest.get(&producer) else { return };
        let written = &mut self.transactions[index];
        if written.decision.is_none() {
            written.decision = Some((self.now_ms, commits));
        } else if let Some(&log) = written.open.keys().nth(marker % written.open.len().max(1)) {
            written.open.remove(&log);
            self.logs[log].push(Entry::Marker(index));
        }
    }

    fn content(&self, (log, offset): Place) -> Content {
        let id = |index: &usize| self.transactions[*index].id;
        match &self.logs[log][offset as usize] {
            Entry::Plain => Content::Records(None),
            Entry::Marker(index) => Content::Marker(TransactionId { epoch: id(index).epoch + 1, ..id(index) }),
            Entry::Records(index) | Entry::Commit(index, _) if !self.is_committed(*index) => Content::Nothing,
            Entry::Records(index) => Content::Records(Some(id(index))),
            Entry::Commit(index, commit) => Content::Commits(Some(id(index)), vec![commit.clone()]),
        }
    }

    /// The batches that a consumer gets from a log before an offset.
    fn visible(&self, log: usize, end: i64) -> impl Iterator<Item = Place> {
        (0..end).map(move |offset| (log, offset)).filter(|place| matches!(self.content(*place), Content::Records(_)))
    }
}

struct Run {
    kafka: Kafka,
    cut: Cut,
    /// Where the cut has begun to read each of its logs.
    starts: Vec<i64>,
    /// The answers for a barrier so far: one for each log, and then whether the metadata shows no new partition.
    answers: Option<Vec<Option<i64>>>,
    /// The batches and the frontiers of the last published cut.
    published: BTreeSet<Place>,
    frontiers: Vec<i64>,
}

impl Run {
    fn new() -> Self {
        let starts = vec![0; FIRST_LOGS];
        Self {
            kafka: Kafka { logs: vec![Vec::new(); FIRST_LOGS], ..Kafka::default() },
            cut: Cut::new(&starts, Vec::new()),
            answers: None,
            published: BTreeSet::new(),
            frontiers: starts.clone(),
            starts,
        }
    }

    fn take(&mut self, step: Step) {
        let kafka = &mut self.kafka;
        kafka.now_ms += 1;
        match step {
            Step::WritePlain(log) => {
                let log = kafka.data_log(log);
                kafka.logs[log].push(Entry::Plain);
            }
            Step::Write { producer, log } => {
                if let Some(index) = kafka.transaction(producer) {
                    kafka.append(index, kafka.data_log(log), Entry::Records(index));
                }
            }
            Step::Consume { producer, log, count } => kafka.consume(producer, kafka.data_log(log), count),
            Step::End { producer, commits, marker } => kafka.end_transaction(producer, commits, marker),
            Step::Fetch { log, count } => self.fetch(log % self.starts.len(), count),
            Step::Barrier(part) => self.answer(part),
            Step::ChangeLeader(log) => _ = kafka.without_leader.insert(log % kafka.logs.len()),
            Step::AddPartition => kafka.logs.push(Vec::new()),
            Step::Restart { lag } => self.restart(lag),
            Step::Publish => self.publish(),
        }
    }

    fn fetch(&mut self, log: usize, count: usize) {
        for offset in (self.cut.position(log)..self.kafka.last_stable(log)).take(count) {
            assert_eq!(self.cut.read(log, offset, offset + 1, self.kafka.content((log, offset))), None);
        }
    }

    fn answer(&mut self, choice: usize) {
        let logs = self.starts.len();
        let Some(mut answers) = self.answers.take() else {
            self.cut.request_barrier(self.kafka.now_ms);
            self.answers = Some(vec![None; logs + 1]);
            return;
        };
        let missing = Vec::from_iter((0..=logs).filter(|part| answers[*part].is_none()));
        let part = missing[choice % missing.len()];
        if part == logs && self.kafka.logs.len() > logs {
            // The route gets the new partitions some time later.
            if choice.is_multiple_of(3) {
                self.restart(0);
            }
            return;
        }
        if part < logs && self.kafka.without_leader.remove(&part) {
            return;
        }
        answers[part] = Some(self.kafka.end(part.min(logs - 1)));
        match answers.iter().copied().collect::<Option<Vec<_>>>() {
            Some(ends) => self.cut.on_barrier(ends[..logs].to_vec()).unwrap(),
            None => self.answers = Some(answers),
        }
    }

    fn restart(&mut self, lag: i64) {
        let kafka = &self.kafka;
        let start = |log: usize| match log {
            0..OFFSETS_LOGS => kafka.last_stable(log),
            _ => self.frontiers.get(log).map_or(0, |frontier| (frontier - lag).max(0)),
        };
        self.starts = (0..kafka.logs.len()).map(start).collect();
        // A coordinator shows an offset once it has the marker.
        let has_marker = |index: usize| kafka.transactions[index].open.keys().all(|log| *log >= OFFSETS_LOGS);
        let offsets = kafka.offsets(has_marker).into_values().map(|commit| Commit { written_at: -1, ..commit });
        self.cut = Cut::new(&self.starts, offsets.collect());
        self.answers = None;
    }

    fn publish(&mut self) {
        self.cut.advance();
        let Some(point_ms) = self.cut.point_ms() else { return };
        let (kafka, cut) = (&self.kafka, &self.cut);
        let is_in_cut = |&(log, offset): &Place| {
            let Content::Records(transaction) = kafka.content((log, offset)) else { return false };
            offset < self.starts[log] || cut.contains(log, offset, transaction)
        };
        let read = (OFFSETS_LOGS..self.starts.len()).flat_map(|log| kafka.visible(log, cut.position(log)));
        let batches = BTreeSet::from_iter(read.filter(is_in_cut));
        assert!(batches.is_superset(&self.published), "the cut only grows");
        self.frontiers = (0..self.starts.len()).map(|log| cut.frontier(log)).collect();
        for (log, frontier) in self.frontiers.iter().enumerate() {
            assert!(kafka.visible(log, *frontier).all(|place| batches.contains(&place)), "the copy stays in the cut");
        }
        let offsets = cut.offsets().map(|Committed { commit, .. }| ((commit.group.clone(), commit.log), commit.offset));
        judge(kafka, &batches, &offsets.collect(), point_ms);
        self.published = batches;
    }

    /// Ends all transactions, and lets the cut catch up.
    fn finish(mut self) {
        for producer in (0..PRODUCERS).cycle().take(PRODUCERS * (self.kafka.logs.len() + 1)) {
            self.take(Step::End { producer, commits: true, marker: 0 });
        }
        self.kafka.without_leader.clear();
        if self.kafka.logs.len() > self.starts.len() {
            self.restart(0);
        }
        let logs = self.starts.len();
        (0..logs).for_each(|log| self.fetch(log, usize::MAX));
        self.answers = None;
        (0..logs + 2).for_each(|_| self.take(Step::Barrier(0)));
        self.publish();
        let all = (OFFSETS_LOGS..logs).flat_map(|log| self.kafka.visible(log, self.kafka.end(log)));
        assert_eq!(self.published, all.collect(), "one barrier completes the cut");
        assert!(!self.cut.needs_barrier());
    }
}

fn judge(kafka: &Kafka, batches: &BTreeSet<Place>, offsets: &BTreeMap<(String, usize), Option<i64>>, point_ms: i64) {
    let has = |place: &Place| batches.contains(place);
    for ((group, log), offset) in offsets {
        assert!(kafka.visible(*log, offset.unwrap()).all(|place| has(&place)), "{group} has read outside the cut");
    }
    // The producers that have a transaction outside the cut, and their offsets before it.
    let mut behind = BTreeMap::new();
    for (index, written) in kafka.transactions.iter().enumerate().filter(|(index, _)| kafka.is_committed(*index)) {
        let Written { id, decision, .. } = written;
        let has_offset = |commit: &Commit| offsets.get(&(commit.group.clone(), commit.log)) >= Some(&commit.offset);
        if written.batches.iter().all(has) && written.commits.iter().all(has_offset) {
            let follows_excluded = behind.contains_key(&id.producer) && !written.batches.is_empty();
            assert!(!follows_excluded, "{id:?} follows a transaction outside the cut");
            continue;
        }
        assert!(!written.batches.iter().any(has), "{id:?} is torn");
        assert!(decision.is_some_and(|(at, _)| at > point_ms), "{id:?} was committed before the point");
        behind.entry(id.producer).or_insert_with(|| kafka.offsets(|earlier| earlier < index));
        // Whoever has seen it there may have written because of it, also without a group.
        for (log, _) in &written.batches {
            let marker = kafka.logs[*log].iter().position(|entry| matches!(entry, Entry::Marker(of) if *of == index));
            let mut later = marker.into_iter().flat_map(|marker| marker as i64..kafka.end(*log));
            assert!(!later.any(|offset| has(&(*log, offset))), "the cut has a batch behind the marker of {id:?}");
        }
    }
    let all = kafka.offsets(|_| true);
    for (key, offset) in offsets {
        let of_producer = behind.iter().find(|(producer, _)| key.0 == format!("group-{producer}"));
        let expected = of_producer.map_or(&all, |(_, offsets)| offsets).get(key).map(|commit| commit.offset);
        assert_eq!(Some(*offset), expected, "{key:?} has the offset of its last transaction in the cut");
    }
}

proptest! {
    #![proptest_config(seeded::cases(600))]

    #[test]
    fn each_published_cut_is_whole_and_closed_under_reads(steps in steps()) {
        let mut run = Run::new();
        steps.into_iter().for_each(|step| run.take(step));
        run.finish();
    }
}

fn pass_barrier(cut: &mut Cut, now_ms: i64, ends: &[i64]) {
    cut.request_barrier(now_ms);
    cut.on_barrier(ends.to_vec()).unwrap();
    cut.advance();
}

#[test]
fn a_plain_commit_waits_for_all_that_was_written_before_it() {
    let mut cut = Cut::new(&[5, 0, 0], Vec::new());
    let commit = Commit { group: "shop".into(), log: 0, offset: Some(5), metadata: String::new(), written_at: 0 };
    cut.read(2, 0, 1, Content::Commits(None, vec![commit]));
    // The group has written its output to the second log.
    pass_barrier(&mut cut, 10, &[5, 1, 1]);
    assert_eq!((cut.offsets().count(), cut.point_ms()), (0, None));
    cut.read(1, 0, 1, Content::Records(None));
    cut.advance();
    assert_eq!((cut.offsets().count(), cut.point_ms()), (1, Some(10)));
}

#[test]
fn a_transaction_of_version_1_is_reported_and_holds_nothing_back() {
    let mut cut = Cut::new(&[0], Vec::new());
    let id = TransactionId { producer: 7, epoch: 0 };
    cut.read(0, 0, 1, Content::Records(Some(id)));
    assert_eq!(cut.read(0, 1, 2, Content::Marker(id)), Some(OldTransaction));
    cut.advance();
    assert_eq!(cut.frontier(0), 2);
}

#[test]
fn after_compaction_the_cut_is_unreliable_until_a_later_barrier() {
    let mut cut = Cut::new(&[0], Vec::new());
    pass_barrier(&mut cut, 10, &[0]);
    cut.request_barrier(20);
    cut.read(0, 3, 4, Content::Records(None));
    cut.on_compacted();
    cut.on_barrier(vec![4]).unwrap();
    cut.advance();
    assert_eq!(cut.point_ms(), None);
    pass_barrier(&mut cut, 30, &[4]);
    assert_eq!(cut.point_ms(), Some(30));
}

#[test]
fn a_log_that_has_become_shorter_is_reported() {
    let mut cut = Cut::new(&[0, 9], Vec::new());
    cut.request_barrier(10);
    assert_eq!(cut.on_barrier(vec![0, 8]), Err(1));
}

#[test]
fn barriers_are_bounded_and_a_slow_reader_still_reaches_them() {
    let logs = 10_000;
    let mut cut = Cut::new(&vec![0; logs], Vec::new());
    (1..200).for_each(|time| pass_barrier(&mut cut, time, &vec![time; logs]));
    assert!(cut.barriers.len() <= BARRIER_OFFSETS_MAX / logs + 1, "{}", cut.barriers.len());
    (0..logs).for_each(|log| _ = cut.read(log, 0, 1, Content::Records(None)));
    cut.advance();
    assert_eq!(cut.point_ms(), Some(1));
}
