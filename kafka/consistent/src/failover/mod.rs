//! Completes the last cut at the target, without the source and without a worker. Blocks.
//!
//! ```text
//!   close the journal ──> read the cut and its batches ──> count the target's copies ──> append the rest ──> set offsets
//! ```
//!
//! Each step finds out what is already done, so a failover can be interrupted and repeated.

mod offsets;
mod partition;

use std::collections::BTreeMap;

use common::batch_filter::CopiedAhead;
use common::ids::{Partition, Revision, TopicId, TopicName, TopicPartition};
use common::plural::listed;
use common::reason::Side;
use kafka_core::client::admin::OffsetQuery;
use kafka_core::client::batch_cursor::BatchCursor;
use kafka_core::client::batches::BatchClient;
use kafka_core::error::{Error, ErrorKind};

use crate::journal::{self, Cut, Journal, Kind, Tail, Verdict};
use partition::Completion;

pub use offsets::{GroupUse, Offsets};

/// How often the target is read again after a write was refused. A lost worker can have written the same records.
const ATTEMPTS_MAX: usize = 5;
/// The size of an appended batch before compression. Each is a round trip.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// What the table says about a route.
#[derive(Clone, Debug)]
pub struct Scope {
    pub topics: Topics,
    pub last_switch: Revision,
    /// Why no cut can make the target consistent.
    pub flaws: Vec<String>,
}

/// By source topic.
pub type Topics = BTreeMap<TopicName, TargetTopic>;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TargetTopic {
    pub name: TopicName,
    pub id: TopicId,
}

/// Opens a client that can write to the target.
pub type Connect<'a> = &'a dyn Fn() -> Result<Box<dyn BatchClient>, Error>;

/// The last cut, and what the target lacks of it.
pub struct RollForward {
    cut: Cut,
    /// In the order of the cut. `None` for a topic that has left the route.
    partitions: Vec<Option<Completion>>,
    flaws: Vec<String>,
}

impl Tail {
    /// The last cut with its offset, or why there is no usable one.
    pub fn cut(&self, Scope { topics, last_switch, .. }: &Scope) -> Result<(i64, &Cut), String> {
        let (offset, cut) = match &self.verdict {
            Verdict::Cut(offset, cut) => (*offset, cut),
            Verdict::NoPromise(why) => return Err(why.clone()),
            Verdict::Nothing => {
                return Err(
                    "no worker has written the journal yet; that needs the source, and the permission Write".into()
                );
            }
        };
        if cut.last_switch != last_switch.0 {
            return Err("the route has not caught up since its last switch".to_owned());
        }
        if cut.batches_from < self.offsets.start {
            return Err("the journal has lost records of the last cut".to_owned());
        }
        let is_replaced = |topic: &&journal::TopicCut| {
            target_of(topics, &topic.source).is_some_and(|(_, target)| target.id.to_string() != topic.target_id)
        };
        match cut.topics.iter().find(is_replaced) {
            Some(topic) => Err(format!("the copy of topic {} was replaced after the last cut", topic.source)),
            None => Ok((offset, cut)),
        }
    }
}

impl Cut {
    /// Its own flaws, those of the route, and the topics that it lacks.
    pub fn flaws_for(&self, Scope { topics, flaws, .. }: &Scope) -> Vec<String> {
        let lacking = topics.keys().filter(|name| self.topics.iter().all(|topic| topic.source != name.as_str()));
        let lacking = listed(lacking);
        let lacks = (!lacking.is_empty())
            .then(|| format!("topic {lacking} is not copied yet, is paused or waits; see its state in topic list"));
        self.flaws.iter().chain(flaws).cloned().chain(lacks).collect()
    }
}

impl RollForward {
    /// Closes the journal, and compares its last cut with the target.
    ///
    /// # Errors
    /// If it is not retryable, the cut cannot be completed. The text says why.
    pub fn prepare(journal: Journal<'_>, connect: Connect<'_>, scope: &Scope) -> Result<Self, Error> {
        let mut tail = journal.tail().map_err(|error| match error.kind {
            ErrorKind::UnknownTopic => no_promise("the route has no journal"),
            _ => error,
        })?;
        if !tail.is_closed {
            journal.append(&mut *connect()?, &tail, Kind::Closed)?;
            tail = journal.tail()?;
        }
        let (offset, cut) = tail.cut(scope).map_err(no_promise)?;
        let mut batches = journal.batches_of(offset, cut)?;
        let mut partitions = Vec::new();
        for (index, (topic, number, partition)) in (0..).zip(cut.partitions()) {
            let own = batches.extract_if((index, i64::MIN)..=(index, i64::MAX), |_, _| true).map(|(_, batch)| batch);
            let own = Vec::from_iter(own);
            partitions.push(target_of(&scope.topics, &topic.source).map(|(source, target)| {
                let [source, target] =
                    [source, &target.name].map(|it| TopicPartition::new(it.clone(), Partition(number)));
                Completion::new(source, target, *partition, cut.point_ms, own)
            }));
        }
        let mut prepared = Self { flaws: cut.flaws_for(scope), cut: cut.clone(), partitions };
        prepared.count_copies(journal)?;
        Ok(prepared)
    }

    /// Whether the target has the whole cut.
    pub fn is_complete(&self) -> bool {
        self.partitions.iter().flatten().all(Completion::is_complete)
    }

    /// Whether it appends records behind others that the target lacks. The route could not continue after that.
    pub fn skips_records(&self) -> bool {
        self.partitions.iter().flatten().any(|partition| !partition.copied_ahead().is_empty())
    }

    /// Those records, in the source partitions that have them all at the target.
    pub fn copied_ahead(&self) -> BTreeMap<TopicPartition, Vec<CopiedAhead>> {
        let complete = self.partitions.iter().flatten().filter(|partition| partition.is_complete());
        let all = complete.map(|partition| (partition.source.clone(), partition.copied_ahead()));
        all.filter(|(_, ahead)| !ahead.is_empty()).collect()
    }

    pub fn point_ms(&self) -> i64 {
        self.cut.point_ms
    }

    /// Why applications may not stay exact although the cut is complete.
    pub fn flaws(&self) -> &[String] {
        &self.flaws
    }

    /// Appends what the target lacks.
    pub fn append(&mut self, journal: Journal<'_>, connect: Connect<'_>) -> Result<(), Error> {
        let mut bytes_max = BATCH_BYTES_MAX;
        let mut result = Ok(());
        for _ in 0..ATTEMPTS_MAX {
            if self.is_complete() {
                return Ok(());
            }
            result = self.write(&mut *connect()?, bytes_max);
            if result.as_ref().is_err_and(|error| error.kind == ErrorKind::RecordTooLarge) {
                bytes_max = 0;
            }
            self.count_copies(journal)?;
        }
        if self.is_complete() {
            Ok(())
        } else {
            result.and(Err(no_promise("the target has not kept appended records")))
        }
    }

    /// The group offsets of the cut, once it is complete.
    pub fn offsets(&self) -> Offsets {
        Offsets::of(&self.cut, &self.partitions)
    }

    /// One batch is in flight for each partition, because the target may have forgotten the producer.
    fn write(&self, client: &mut dyn BatchClient, bytes_max: usize) -> Result<(), Error> {
        let mut queues = Vec::new();
        for partition in self.partitions.iter().flatten() {
            queues.push((&partition.target, partition.missing(bytes_max).map_err(no_promise)?.into_iter()));
        }
        loop {
            let batches =
                Vec::from_iter(queues.iter_mut().filter_map(|(target, queue)| Some((*target, queue.next()?))));
            if batches.is_empty() {
                return Ok(());
            }
            journal::write_all(client, batches).into_iter().try_for_each(|result| result.map(drop))?;
        }
    }

    fn count_copies(&mut self, Journal { admin, reader, .. }: Journal<'_>) -> Result<(), Error> {
        let targets = Vec::from_iter(self.partitions.iter().flatten().map(|partition| partition.target.clone()));
        let ends = admin.partition_offsets(&targets, OffsetQuery::HighWatermark)?;
        let searches = self.partitions.iter_mut().flatten().zip(ends).map(|(partition, end)| async move {
            let offsets = partition.restart_count()..end?.0;
            let target = partition.target.clone();
            if offsets.end < offsets.start {
                return Err(no_promise(format!("the target has lost records of {target}")));
            }
            let mut cursor = BatchCursor::new(offsets);
            let fetch = async |range| reader.read(Side::Target, &target, range).await;
            while let Some(next) = cursor.next_batch(&fetch).await? {
                partition.count(&next.batch.header).map_err(no_promise)?;
            }
            Ok(())
        });
        let counted = reader.run(&journal::budget(), searches).into_iter().collect::<Result<(), Error>>();
        counted.map_err(|error| match error.kind {
            ErrorKind::BudgetExhausted => no_promise("the target has too many records behind the last cut"),
            _ => error,
        })
    }
}

fn target_of<'a>(topics: &'a Topics, source: &str) -> Option<(&'a TopicName, &'a TargetTopic)> {
    topics.get_key_value(&TopicName::new(source).ok()?)
}

/// An error that no retry can mend.
fn no_promise(why: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Corrupt, why)
}
