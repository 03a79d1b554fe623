//! Compares the records of a partition with those of its copy. Pure: batches in, differences out.
//!
//! ```text
//! both at the start of a batch ── same bytes ──> next batch
//!        │ otherwise
//!        v
//! record by record ── equal ──> next record
//!        │ otherwise
//!        v
//! read ahead until both sides continue alike; describe what is in between
//! ```

mod by_offset;
mod past;
mod shared;

use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::Range;

use common::by_side::BySide;
use common::offset_syncs::is_computed;
use common::reason::Side;
use kafka_core::batch::{Batch, Damaged, HEADER_BYTES};
use kafka_core::error::{Error, ErrorKind};
use logs::compare::keys::KeyDifference;
use logs::translation::offset::{SourceOffset, TargetOffset};
use serde::{Deserialize, Serialize};
use similar::{Algorithm, DiffOp};

use past::Past;

pub use by_offset::compare_by_offset;
pub use shared::compare_shared;

/// How many differences are described for each partition.
pub const DIFFERENCES_MAX: usize = 1_000;
/// How far to read ahead after a difference, in records: first, and at most.
const AHEAD: usize = 1 << 10;
const AHEAD_MAX: usize = 1 << 20;
/// How many equal records in a row show that both sides continue alike.
const ALIKE: usize = 4;

/// Reads both sides.
pub trait Feed {
    /// The next batch that consumers see. `None` at the end.
    async fn next(&mut self, side: Side) -> Result<Option<Batch>, Error>;

    /// Visits the batches of the target with these offsets a second time.
    async fn reread(&self, offsets: Range<i64>, visit: impl FnMut(&Batch) -> Result<(), Error>) -> Result<(), Error>;

    /// Declares how much memory the comparison holds now.
    fn hold(&mut self, _bytes: usize) {}

    /// Whether records were removed before they could be read, since the last call.
    fn take_gap(&mut self) -> bool;

    /// Whether the comparison should stop before the next batch of the source, so that a later one continues.
    fn should_pause(&mut self) -> Result<bool, Error> {
        Ok(false)
    }

    /// Whether a switch has stranded this record, so that the other side may lack it.
    fn is_stranded(&self, _side: Side, _producer: i64, _offset: i64) -> bool {
        false
    }
}

/// A record, as far as it is compared. The same code handles both sides, so its offset has no type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Item {
    offset: i64,
    producer: i64,
    /// A hash of key, value and headers.
    body: u64,
    /// `None` if the broker has set it.
    time: Option<i64>,
}

impl Item {
    fn matches(&self, other: &Self) -> bool {
        self.body == other.body && (self.time.is_none() || other.time.is_none() || self.time == other.time)
    }
}

/// What is wrong with records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Only at the source.
    Missing,
    /// Only at the target.
    Extra,
    /// More often at the target than at the source.
    Duplicate,
    /// Different key, value, headers or timestamp.
    Changed,
    /// At another place among the other records.
    Moved,
    /// Equal, but at another offset, although the route keeps offsets identical.
    OtherOffset,
    /// Nothing is alike from these offsets on.
    Unrelated,
}

/// Successive records that differ in the same way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Difference {
    pub kind: Kind,
    pub source_offset: Option<i64>,
    pub target_offset: Option<i64>,
    pub records: u64,
}

impl From<&KeyDifference> for Difference {
    fn from(&KeyDifference { source_offset, target_offset, .. }: &KeyDifference) -> Self {
        let kind = match (source_offset, target_offset) {
            (None, _) => Kind::Extra,
            (_, None) => Kind::Missing,
            _ => Kind::Changed,
        };
        Self { kind, source_offset, target_offset, records: 1 }
    }
}

/// The result for a partition.
#[derive(Default, Debug)]
pub struct Compared {
    /// How many records are equal.
    pub equal: u64,
    pub differences: Vec<Difference>,
    /// Whether the comparison stopped early because there are too many differences.
    pub is_cut: bool,
    /// How many records of the source were left out, because the target may lack them.
    pub skipped: u64,
    /// How many records of a compacted topic only one side has.
    pub unpaired: u64,
    /// How many records of a shared target are not from this source.
    pub foreign: u64,
    /// How many stranded records only one side has.
    pub stranded: u64,
    /// The first source offset that is not copied yet, if there is one.
    pub uncopied_from: Option<i64>,
    /// How many records were read from there on.
    pub uncopied_records: u64,
    /// Where a later comparison can continue.
    pub position: AlignedPosition,
    /// Whether it has stopped there although further records are copied.
    pub is_paused: bool,
    /// Those of the last record that differs.
    last_offsets: Offsets,
}

/// Offsets from which both sides have the same records, apart from those that one `may_lack`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AlignedPosition {
    pub source: SourceOffset,
    pub target: TargetOffset,
    pub may_lack: MayLack,
}

impl AlignedPosition {
    /// As the opposite route sees it.
    pub fn reversed(self) -> Self {
        Self {
            source: SourceOffset::new(self.target.get()),
            target: TargetOffset::new(self.source.get()),
            may_lack: MayLack { source: self.may_lack.target, target: self.may_lack.source },
        }
    }
}

/// At the source and at the target.
type Offsets = (Option<i64>, Option<i64>);

/// What is known about a partition.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Records of the source from this offset on may not be copied yet.
    pub copied_until: SourceOffset,
    /// The first offsets to compare. A batch can begin with deleted records.
    pub source_start: SourceOffset,
    pub target_start: TargetOffset,
    /// The offsets at which the feed ends.
    pub source_end: SourceOffset,
    pub target_end: TargetOffset,
    pub may_lack: MayLack,
    /// An earlier comparison has passed the target from this offset up to the start. Duplicates can repeat its records.
    pub passed_from: Option<TargetOffset>,
    /// Whether an opposite route can have repeated records at the source. The target has those once.
    pub has_source_duplicates: bool,
    /// Whether equal records must have the same offset.
    pub keeps_offsets: bool,
    /// Whether an open transaction at the source hides records that the target has.
    pub is_source_hidden: bool,
    /// Whether copies can be told from other records by their producer ids.
    pub has_computed_copies: bool,
}

/// Whether a side may lack the first records of the other one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct MayLack {
    pub source: bool,
    pub target: bool,
}

/// Compares a partition.
pub async fn compare(feed: &mut impl Feed, bounds: Bounds) -> Result<Compared, Error> {
    let starts = BySide { source: bounds.source_start.get(), target: bounds.target_start.get() };
    let mut comparer = Comparer {
        feed,
        source: Queue { passed_until: starts.source, ..Queue::default() },
        target: Queue { passed_until: starts.target, ..Queue::default() },
        past: Past::after(bounds.passed_from.map_or(0..0, |from| from.get()..starts.target)),
        compared: Compared::default(),
        copied_until: bounds.copied_until.get(),
        starts,
        may_lack: bounds.may_lack,
        keeps_offsets: bounds.keeps_offsets,
        is_source_hidden: bounds.is_source_hidden,
        has_computed_copies: bounds.has_computed_copies,
        expects_duplicates: BySide { source: bounds.has_source_duplicates, target: bounds.passed_from.is_some() },
    };
    while comparer.step().await? {
        if comparer.source.items.is_empty() && comparer.feed.should_pause()? {
            comparer.compared.is_paused = true;
            break;
        }
    }
    // The rules for records that are not copied yet can still change, so those that a filter has hidden are not passed.
    let source = SourceOffset::new(comparer.source.next_offset(bounds.source_end.get()));
    let source = source.min(bounds.copied_until).max(SourceOffset::new(comparer.source.passed_until));
    let target = TargetOffset::new(comparer.target.next_offset(bounds.target_end.get()));
    comparer.compared.position = AlignedPosition { source, target, may_lack: comparer.may_lack };
    Ok(comparer.compared)
}

/// Records that are read but not compared yet.
#[derive(Default)]
struct Queue {
    items: VecDeque<Item>,
    has_ended: bool,
    /// The offset after the last compared record.
    passed_until: i64,
}

impl Queue {
    fn pop(&mut self) {
        if let Some(item) = self.items.pop_front() {
            self.passed_until = item.offset + 1;
        }
    }

    fn pop_many(&mut self, count: usize) -> Vec<Item> {
        let items = Vec::from_iter(self.items.drain(..count));
        self.passed_until = items.last().map_or(self.passed_until, |last| last.offset + 1);
        items
    }

    /// No record before this offset is left to compare.
    fn next_offset(&self, end: i64) -> i64 {
        match self.items.front() {
            Some(item) => item.offset,
            None if self.has_ended => self.passed_until.max(end),
            None => self.passed_until,
        }
    }
}

struct Comparer<'a, F> {
    feed: &'a mut F,
    source: Queue,
    target: Queue,
    past: Past,
    compared: Compared,
    copied_until: i64,
    starts: BySide<i64>,
    /// Applies to the next difference.
    may_lack: MayLack,
    keeps_offsets: bool,
    is_source_hidden: bool,
    has_computed_copies: bool,
    expects_duplicates: BySide<bool>,
}

impl<F: Feed> Comparer<'_, F> {
    /// Compares the next records. Returns whether there are more.
    async fn step(&mut self) -> Result<bool, Error> {
        if self.source.items.is_empty() && self.target.items.is_empty() && self.step_by_batch().await? {
            return Ok(true);
        }
        self.read_ahead(1).await?;
        match (self.source.items.front(), self.target.items.front()) {
            (None, None) => Ok(false),
            (None, Some(_)) if self.is_source_hidden => Ok(false),
            (Some(here), Some(there))
                if here.matches(there)
                    && !self.is_redone((here.producer, here.offset), (there.producer, there.offset)) =>
            {
                self.past.push(*there);
                self.count((here.offset, there.offset), 1);
                self.source.pop();
                self.target.pop();
                Ok(true)
            }
            (Some(here), _) if self.is_stranded(Side::Source, here) => {
                self.compared.stranded += 1;
                self.source.pop();
                Ok(true)
            }
            (_, Some(there)) if self.is_stranded(Side::Target, there) => {
                self.compared.stranded += 1;
                self.past.interrupt();
                self.target.pop();
                Ok(true)
            }
            (Some(here), None) if here.offset >= self.copied_until => {
                self.compared.uncopied_from = Some(here.offset);
                self.compared.uncopied_records = self.source.items.len() as u64;
                Ok(false)
            }
            _ => {
                for side in [Side::Target, Side::Source] {
                    if self.expects_duplicates[side] && self.pass_duplicates(side).await? {
                        self.compared.is_cut = self.compared.differences.len() >= DIFFERENCES_MAX;
                        return Ok(!self.compared.is_cut);
                    }
                }
                self.differ().await
            }
        }
    }

    /// Passes the next records of a side that repeat compared ones, and returns whether there are any. Two owners can
    /// write in turns, so that too few records in a row are alike for `differ`. But the first copies are in order.
    async fn pass_duplicates(&mut self, side: Side) -> Result<bool, Error> {
        let (own, other) = match side {
            Side::Source => (&mut self.source, &self.target),
            Side::Target => (&mut self.target, &self.source),
        };
        let Some(first) = own.items.front().copied() else { return Ok(false) };
        if self.past.find(&[first], &mut *self.feed).await?.is_empty() {
            return Ok(false);
        }
        let repeated = self.past.find_in_memory(own.items.make_contiguous());
        let is_expected = |item: &Item| other.items.front().is_some_and(|next| next.matches(item));
        while let Some(item) = own.items.front().filter(|item| repeated.contains(&item.offset) && !is_expected(item)) {
            if side == Side::Target {
                let target_offset = Some(item.offset);
                let found = Difference { kind: Kind::Duplicate, source_offset: None, target_offset, records: 1 };
                self.compared.add(found, (None, Some(own.passed_until - 1)));
                self.past.interrupt();
            }
            own.pop();
        }
        Ok(true)
    }

    fn is_stranded(&self, side: Side, item: &Item) -> bool {
        self.feed.is_stranded(side, item.producer, item.offset)
    }

    /// Whether one of two equal records is stranded, and an application has written the other one after the failover.
    /// That one has a copy of its own. Each is given by its producer id and its offset.
    fn is_redone(&self, here: (i64, i64), there: (i64, i64)) -> bool {
        let is_original = |(producer, _)| self.has_computed_copies && producer >= 0 && !is_computed(producer);
        let is_stranded = |side, (producer, offset)| self.feed.is_stranded(side, producer, offset);
        is_stranded(Side::Source, here) && is_original(there) || is_stranded(Side::Target, there) && is_original(here)
    }

    /// Compares whole batches. Returns whether they are the same.
    async fn step_by_batch(&mut self) -> Result<bool, Error> {
        let batches = BySide { source: self.take(Side::Source).await?, target: self.take(Side::Target).await? };
        // Checksums need no check here: two sides are not damaged in the same way.
        if let BySide { source: Some(here), target: Some(there) } = &batches
            && here.header.base_offset >= self.starts.source
            && there.header.base_offset >= self.starts.target
            && are_same(here, there)
            && let [one, other] = [here, there].map(|batch| (batch.header.producer, batch.header.base_offset))
            && !self.is_redone(one, other)
        {
            self.count((here.header.base_offset, there.header.base_offset), here.header.records.unsigned_abs().into());
            self.past.push_batch(there)?;
            self.source.passed_until = here.header.next_offset();
            self.target.passed_until = there.header.next_offset();
            return Ok(true);
        }
        self.queue(Side::Source, batches.source)?;
        self.queue(Side::Target, batches.target)?;
        Ok(false)
    }

    /// Counts equal records that begin at these offsets.
    fn count(&mut self, (here, there): (i64, i64), records: u64) {
        self.may_lack = MayLack::default();
        if !self.keeps_offsets || here == there {
            self.compared.equal += records;
            return;
        }
        // One line for all, because the distance changes with each gap.
        let kind = Kind::OtherOffset;
        match self.compared.differences.iter_mut().find(|known| known.kind == kind) {
            Some(known) => known.records += records,
            None => self.compared.differences.push(Difference {
                kind,
                source_offset: Some(here),
                target_offset: Some(there),
                records,
            }),
        }
    }

    fn queue(&mut self, side: Side, batch: Option<Batch>) -> Result<(), Error> {
        let (queue, start) = match side {
            Side::Source => (&mut self.source, self.starts.source),
            Side::Target => (&mut self.target, self.starts.target),
        };
        if let Some(batch) = batch {
            queue.items.extend(items(&batch)?.into_iter().filter(|item| item.offset >= start));
        }
        Ok(())
    }

    async fn take(&mut self, side: Side) -> Result<Option<Batch>, Error> {
        let items = self.source.items.capacity() + self.target.items.capacity() + self.past.loaded_items();
        self.feed.hold(items * size_of::<Item>());
        let queue = if side == Side::Source { &mut self.source } else { &mut self.target };
        if queue.has_ended {
            return Ok(None);
        }
        let batch = self.feed.next(side).await?;
        queue.has_ended = batch.is_none();
        if self.feed.take_gap() {
            self.may_lack = MayLack { source: true, target: true };
        }
        Ok(batch)
    }

    /// Reads until there are `count` records of each side, if there are so many.
    async fn read_ahead(&mut self, count: usize) -> Result<(), Error> {
        for side in Side::BOTH {
            loop {
                let queue = if side == Side::Source { &self.source } else { &self.target };
                if queue.items.len() >= count || queue.has_ended {
                    break;
                }
                let batch = self.take(side).await?;
                self.queue(side, batch)?;
            }
        }
        Ok(())
    }

    /// Describes a difference, and continues after it. Returns whether that is possible.
    async fn differ(&mut self) -> Result<bool, Error> {
        let mut ahead = AHEAD;
        let (here, there) = loop {
            self.read_ahead(ahead).await?;
            let (source, target) = (&self.source, &self.target);
            if let Some(places) = continuation(&source.items, &target.items) {
                break places;
            }
            let copied = source.items.partition_point(|item| item.offset < self.copied_until);
            if self.is_source_hidden && source.has_ended && (target.has_ended || ahead >= AHEAD_MAX) {
                self.target.items.clear();
                self.target.has_ended = true;
                break (copied, 0);
            }
            if target.has_ended && (source.has_ended || copied < source.items.len()) {
                break (copied, target.items.len());
            }
            if ahead >= AHEAD_MAX {
                let offset = |queue: &Queue| queue.items.front().map(|item| item.offset);
                let (source_offset, target_offset) = (offset(source), offset(target));
                let records = 0;
                let kind = Kind::Unrelated;
                self.compared.differences.push(Difference { kind, source_offset, target_offset, records });
                self.compared.is_cut = true;
                return Ok(false);
            }
            ahead *= 4;
        };
        let mut here = self.source.pop_many(here);
        let mut there = self.target.pop_many(there);
        if !there.is_empty() {
            self.past.interrupt();
        }
        let unmatched = here.len() + there.len();
        here.retain(|item| !self.is_stranded(Side::Source, item));
        there.retain(|item| !self.is_stranded(Side::Target, item));
        self.compared.stranded += (unmatched - here.len() - there.len()) as u64;
        let may_lack = std::mem::take(&mut self.may_lack);
        if may_lack.target {
            self.compared.skipped += std::mem::take(&mut here).len() as u64;
        }
        if may_lack.source {
            there.clear();
        }
        let repeated = self.past.find(&there, &mut *self.feed).await?;
        for found in describe(&here, &there, &repeated) {
            let source_before = found.source_offset.map(|offset| offset_before(&here, offset));
            let target_before = found.target_offset.map(|offset| offset_before(&there, offset));
            self.compared.add(found, (source_before, target_before));
        }
        self.compared.is_cut = self.compared.differences.len() >= DIFFERENCES_MAX;
        Ok(!self.compared.is_cut)
    }
}

impl Compared {
    /// Adds a difference of one record, and joins it with that of the record `before` it. Their offsets need not be
    /// successive: markers, aborted transactions and compaction leave gaps.
    fn add(&mut self, found: Difference, before: Offsets) {
        let is_adjacent = self.last_offsets == before;
        self.last_offsets = (found.source_offset, found.target_offset);
        match self.differences.last_mut() {
            Some(last) if is_adjacent && last.kind == found.kind => last.records += found.records,
            _ => self.differences.push(found),
        }
    }
}

fn offset_before(items: &[Item], offset: i64) -> i64 {
    items[..items.partition_point(|item| item.offset < offset)].last().map_or(offset - 1, |item| item.offset)
}

/// Whether consumers see the same in both batches, as far as this can be said without decompression.
fn are_same(here: &Batch, there: &Batch) -> bool {
    let seen = |batch: &Batch| {
        let header = &batch.header;
        (header.codec(), header.records, header.base_timestamp, header.has_append_time())
    };
    seen(here) == seen(there)
        && !here.header.has_append_time()
        && here.bytes()[HEADER_BYTES..] == there.bytes()[HEADER_BYTES..]
}

fn items(batch: &Batch) -> Result<Vec<Item>, Error> {
    let damaged = |error: Damaged| Error::new(ErrorKind::Corrupt, error);
    let has_time = !batch.header.has_append_time();
    batch.check().map_err(damaged)?;
    let item = |record: kafka_core::batch::RawRecord<'_>| Item {
        offset: record.offset,
        producer: batch.header.producer,
        body: record.fingerprint(true),
        time: has_time.then_some(record.timestamp_ms),
    };
    let mut items = Vec::new();
    let read = batch.each_record(|record| {
        items.push(item(record));
        Ok(())
    });
    read.map(|()| items).map_err(damaged)
}

/// How many records to skip on each side until both continue alike, the fewest in all.
fn continuation(source: &VecDeque<Item>, target: &VecDeque<Item>) -> Option<(usize, usize)> {
    /// Of equal records only the first ones count, so that many of them do not take long.
    const EQUAL_MAX: usize = 16;
    let mut places: HashMap<u64, Vec<usize>> = HashMap::new();
    for (place, item) in target.iter().enumerate() {
        let places = places.entry(item.body).or_default();
        if places.len() < EQUAL_MAX {
            places.push(place);
        }
    }
    let is_alike = |here: usize, there: usize| {
        let pairs = source.range(here..).zip(target.range(there..));
        pairs.take(ALIKE).all(|(here, there)| here.matches(there))
    };
    let mut best: Option<(usize, usize)> = None;
    for (here, item) in source.iter().enumerate() {
        let least = best.map_or(usize::MAX, |(here, there)| here + there);
        if here >= least {
            break;
        }
        let places = places.get(&item.body).into_iter().flatten();
        if let Some(there) = places.copied().find(|there| is_alike(here, *there))
            && here + there < least
        {
            best = Some((here, there));
        }
    }
    best
}

/// Describes what differs between two places where both sides are alike.
fn describe(source: &[Item], target: &[Item], repeated: &HashSet<i64>) -> Vec<Difference> {
    // Otherwise, all records of a side with the broker's time would differ.
    let has_times = source.iter().chain(target).all(|item| item.time.is_some());
    let key = |item: &Item| (item.body, item.time.filter(|_| has_times));
    let keys = |items: &[Item]| items.iter().map(key).collect::<Vec<_>>();
    let steps = similar::capture_diff_slices(Algorithm::Patience, &keys(source), &keys(target));
    let only_here = steps.iter().flat_map(|step| &source[step.old_range()][..width(step, Side::Source)]);
    let mut gone: HashMap<_, VecDeque<i64>> = HashMap::new();
    only_here.for_each(|item| gone.entry(key(item)).or_default().push_back(item.offset));
    let known: HashSet<_> = source.iter().map(key).collect();

    let (mut found, mut moved) = (Vec::new(), HashSet::new());
    let mut differs = |kind, source_offset, target_offset| {
        found.push(Difference { kind, source_offset, target_offset, records: 1 });
    };
    let mut new: Vec<Vec<i64>> = Vec::new();
    for step in &steps {
        let mut new_here = Vec::new();
        for item in &target[step.new_range()][..width(step, Side::Target)] {
            if let Some(offset) = gone.get_mut(&key(item)).and_then(VecDeque::pop_front) {
                moved.insert(offset);
                differs(Kind::Moved, Some(offset), Some(item.offset));
            } else if repeated.contains(&item.offset) || known.contains(&key(item)) {
                differs(Kind::Duplicate, None, Some(item.offset));
            } else {
                new_here.push(item.offset);
            }
        }
        new.push(new_here);
    }
    for (step, new) in steps.iter().zip(new) {
        let old = source[step.old_range()][..width(step, Side::Source)].iter().map(|item| item.offset);
        let (mut old, mut new) = (old.filter(|offset| !moved.contains(offset)), new.into_iter());
        loop {
            match (old.next(), new.next()) {
                (None, None) => break,
                (Some(here), Some(there)) => differs(Kind::Changed, Some(here), Some(there)),
                (Some(here), None) => differs(Kind::Missing, Some(here), None),
                (None, Some(there)) => differs(Kind::Extra, None, Some(there)),
            }
        }
    }
    found
}

/// How many records of one side a step concerns that the other side does not have there.
fn width(step: &DiffOp, side: Side) -> usize {
    match step {
        DiffOp::Equal { .. } => 0,
        _ if side == Side::Target => step.new_range().len(),
        _ => step.old_range().len(),
    }
}

#[cfg(test)]
#[path = "compare_test.rs"]
mod tests;
