//! What one target partition lacks of a cut. Pure.
//!
//! ```text
//!   source   … a b │ c d │ X e Y f        lowercase: in the cut
//!               anchor  frontier
//!   target   … a b   c d   e f            c and d continue the route's sequences, e and f have another producer id
//! ```

use std::collections::BTreeMap;

use common::batch_filter::CopiedAhead;
use common::ids::TopicPartition;
use common::offset_syncs::{computed_producer_id, is_computed, is_successor};
use common::repair::is_repair;
use kafka_core::batch::{Batch, Builder, Codec, Damaged, Header, ProducerSequence, SequencedBatch};

use crate::journal::PartitionCut;

pub(super) struct Completion {
    pub source: TopicPartition,
    pub target: TopicPartition,
    cut: PartitionCut,
    /// The batches from the anchor to the frontier, and those behind it.
    prefix: Stream,
    ahead: Stream,
}

/// Records that are written with consecutive sequences.
struct Stream {
    batches: Vec<Batch>,
    /// Earlier records of the first batch are not part of it.
    first_offset: i64,
    first: ProducerSequence,
    records: u64,
    /// What follows the copies at the target.
    next: ProducerSequence,
    /// For each batch of copies: how many records precede its end, and its end offset.
    copies: Vec<(u64, i64)>,
}

impl Completion {
    /// `batches` are in order.
    pub fn new(
        source: TopicPartition,
        target: TopicPartition,
        cut: PartitionCut,
        point_ms: i64,
        batches: Vec<Batch>,
    ) -> Self {
        let needed = batches.into_iter().filter(|batch| batch.header.next_offset() > cut.source_offset);
        let (prefix, ahead) = needed.partition(|batch| batch.header.base_offset < cut.frontier);
        let producer = computed_producer_id(&format!("{target} {} {} {point_ms}", cut.producer, cut.frontier));
        Self {
            source,
            target,
            cut,
            prefix: Stream::new(
                prefix,
                cut.source_offset,
                ProducerSequence { producer: cut.producer, sequence: cut.sequence },
            ),
            ahead: Stream::new(ahead, cut.frontier, ProducerSequence { producer, sequence: 0 }),
        }
    }

    /// Forgets the copies, and returns the target offset from which to count them.
    pub fn restart_count(&mut self) -> i64 {
        for stream in [&mut self.prefix, &mut self.ahead] {
            stream.next = stream.first;
            stream.copies.clear();
        }
        self.cut.target_offset
    }

    /// Takes the next batch of the target. The error says that it has copies outside the cut.
    pub fn count(&mut self, header: &Header) -> Result<(), String> {
        if header.is_control() || !is_computed(header.producer) || is_repair(header.producer) {
            return Ok(());
        }
        let ProducerSequence { producer, sequence } = self.prefix.next;
        let is_ahead = header.producer == self.ahead.first.producer;
        if !is_ahead && header.producer != producer && is_successor(header.producer, producer, sequence) {
            self.prefix.next = ProducerSequence { producer: header.producer, sequence: 0 };
        }
        let stream = if is_ahead { &mut self.ahead } else { &mut self.prefix };
        if header.producer == stream.next.producer {
            stream.count(header);
        }
        if header.producer != stream.next.producer || stream.copied() > stream.records {
            return Err(format!("{} has got copies after the last cut", self.target));
        }
        Ok(())
    }

    pub fn is_complete(&self) -> bool {
        [&self.prefix, &self.ahead].iter().all(|stream| stream.copied() == stream.records)
    }

    /// The batches to write. Those behind the frontier follow once a count has confirmed the others.
    pub fn missing(&self, bytes_max: usize) -> Result<Vec<SequencedBatch>, Damaged> {
        let stream = if self.prefix.copied() < self.prefix.records { &self.prefix } else { &self.ahead };
        stream.missing(bytes_max)
    }

    /// Of each producer, the cut has all batches up to some offset.
    pub fn copied_ahead(&self) -> Vec<CopiedAhead> {
        let headers = self.ahead.batches.iter().map(|batch| batch.header);
        let ends = BTreeMap::from_iter(headers.map(|header| (header.producer, header.next_offset())));
        ends.into_iter().map(|(producer, until)| CopiedAhead { producer, until }).collect()
    }

    /// The target offset for a source offset from the anchor on. Call it when the partition is complete.
    pub fn translate(&self, source_offset: i64) -> Option<i64> {
        if source_offset < self.cut.source_offset {
            return None;
        }
        let records = self.prefix.records_before(source_offset);
        if records == 0 {
            return Some(self.cut.target_offset);
        }
        let (count, end) = self.prefix.copies.iter().find(|(count, _)| *count >= records)?;
        Some(end - (count - records).cast_signed())
    }
}

impl Stream {
    fn new(batches: Vec<Batch>, first_offset: i64, first: ProducerSequence) -> Self {
        let stream = Self { batches, first_offset, first, records: 0, next: first, copies: Vec::new() };
        Self { records: stream.records_before(i64::MAX), ..stream }
    }

    fn copied(&self) -> u64 {
        self.copies.last().map_or(0, |(count, _)| *count)
    }

    /// Sequences also count the copies that compaction has removed.
    fn count(&mut self, header: &Header) {
        let records =
            i64::from(header.last_offset_delta) + 1 - i64::from(self.next.distance_from(header.base_sequence));
        if let Ok(records @ 1..) = u64::try_from(records) {
            self.copies.push((self.copied() + records, header.next_offset()));
            self.next.sequence += records;
        }
    }

    fn records_before(&self, end: i64) -> u64 {
        let offsets = self.first_offset..end;
        let mut records = 0;
        for batch in self.batches.iter().take_while(|batch| batch.header.base_offset < end) {
            let header = batch.header;
            if header.is_gapless() {
                records +=
                    (header.next_offset().min(end) - header.base_offset.max(offsets.start)).max(0).cast_unsigned();
            } else {
                // The worker has read the same records before it wrote them to the journal.
                let _ = batch.each_record(|record| {
                    records += u64::from(offsets.contains(&record.offset));
                    Ok::<(), Damaged>(())
                });
            }
        }
        records
    }

    /// A new batch begins after `bytes_max`, and with each change of the codec.
    fn missing(&self, bytes_max: usize) -> Result<Vec<SequencedBatch>, Damaged> {
        let mut builders = Vec::<(Codec, Builder)>::new();
        let mut copied = self.copied();
        for batch in &self.batches {
            let codec = batch.header.codec().unwrap_or(Codec::None);
            batch.each_record(|record| {
                if record.offset >= self.first_offset && copied > 0 {
                    copied -= 1;
                } else if record.offset >= self.first_offset {
                    let fits = |(last, builder): &(Codec, Builder)| {
                        *last == codec && builder.size() + record.body.len() <= bytes_max
                    };
                    if !builders.last().is_some_and(fits) {
                        builders.push((codec, Builder::new(codec)));
                    }
                    builders.last_mut().expect("there is one").1.push(&record);
                }
                Ok::<(), Damaged>(())
            })?;
        }
        let mut next = self.next;
        let finish = |(_, builder): (Codec, Builder)| {
            let batch = builder.finish(0, -1).map_err(|error| Damaged::new(self.first_offset, error))?;
            let sequenced = batch.with_sequence(next);
            next.sequence += u64::from(batch.header.records.unsigned_abs());
            Ok(sequenced)
        };
        builders.into_iter().map(finish).collect()
    }
}
