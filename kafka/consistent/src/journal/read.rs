//! Reads the journal, and appends single messages to it. Blocks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use common::clock::now_ms;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::batch::{Batch, Damaged, SequencedBatch};
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::batch_cursor::BatchCursor;
use kafka_core::client::batches::{BatchClient, Event, RequestId, Written};
use kafka_core::client::reader::{Budget, Reader};
use kafka_core::error::{Error, ErrorKind};
use prost::Message;

use super::Writer;
use super::format::{Batches, Cut, Kind, Part};

/// A worker holds much less than the journal keeps at most, so all that a cut needs fits into this.
const BYTES_MAX: u64 = 2 << 30;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The journal of one route. The reader must read the target with `read_uncommitted`.
#[derive(Clone, Copy)]
pub struct Journal<'a> {
    pub partition: &'a TopicPartition,
    pub admin: &'a dyn ClusterAdmin,
    pub reader: &'a Reader,
}

/// What the last messages say.
#[derive(Clone, PartialEq, Debug)]
pub struct Tail {
    pub offsets: Range<i64>,
    pub verdict: Verdict,
    /// What the worker has waited for since then.
    pub note: Option<String>,
    pub is_closed: bool,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Verdict {
    /// No worker has said anything yet.
    Nothing,
    NoPromise(String),
    /// With the offset at which it begins.
    Cut(i64, Cut),
}

impl Journal<'_> {
    pub fn tail(&self) -> Result<Tail, Error> {
        let queries = [OffsetQuery::Earliest, OffsetQuery::HighWatermark].map(|query| (self.partition.clone(), query));
        let ends = self.admin.offsets(&queries)?.into_iter().collect::<Result<Vec<_>, _>>()?;
        let offsets = ends[0].0..ends[1].0;
        let tail = Tail { offsets, verdict: Verdict::Nothing, note: None, is_closed: false };
        self.reader.run_one(&budget(), self.read_backwards(tail))
    }

    /// The batches of the cut that begins at `offset`, by log and base offset. They can include some that the target has.
    pub fn batches_of(&self, offset: i64, cut: &Cut) -> Result<BTreeMap<(u32, i64), Batch>, Error> {
        let parts = self.reader.run_one(&budget(), self.parts(cut.batches_from..offset))?;
        let parts = parts.ok_or_else(|| damaged("records of the last cut are missing"))?;
        let mut batches = BTreeMap::new();
        for message in parts.chunk_by(|_, next| next.index > 0).filter(|parts| parts[0].kind() == Kind::Batches) {
            for log in Batches::decode(joined(message)).map_err(damaged)?.logs {
                for mut bytes in log.batches {
                    let batch =
                        Batch::take(&mut bytes).ok_or_else(|| damaged("a batch is cut off"))?.map_err(damaged)?;
                    batch.check().map_err(damaged)?;
                    batches.insert((log.log, batch.header.base_offset), batch);
                }
            }
        }
        Ok(batches)
    }

    /// Appends an empty message, unless somebody has written behind the tail.
    pub fn append(&self, client: &mut dyn BatchClient, tail: &Tail, kind: Kind) -> Result<(), Error> {
        let mut writer = Writer::at(tail.offsets.end);
        writer.append(kind, Vec::new());
        let batch = writer.next_batch(now_ms()).expect("each message has a part");
        writer.on_written(write_all(client, vec![(self.partition, batch)]).remove(0))
    }

    async fn read_backwards(&self, mut tail: Tail) -> Result<Tail, Error> {
        let mut end = tail.offsets.end;
        let mut is_reopened = false;
        while end > tail.offsets.start {
            let Some(last) = self.parts(end - 1..end).await?.and_then(|mut parts| parts.pop()) else {
                end -= 1;
                continue;
            };
            let earlier = end - 1 - i64::from(last.index)..end - 1;
            end = earlier.start;
            let kind = last.kind();
            if kind == Kind::Batches || last.index + 1 < last.count {
                continue;
            }
            let Some(mut parts) = self.parts(earlier).await? else { continue };
            parts.push(last);
            let message = joined(&parts);
            let text = || String::from_utf8_lossy(&message).into_owned();
            tail.verdict = match kind {
                Kind::Cut => Verdict::Cut(end, Cut::decode(message).map_err(damaged)?),
                Kind::NoPromise => Verdict::NoPromise(text()),
                Kind::Unknown => Verdict::NoPromise("a later release has written the journal".to_owned()),
                Kind::Note | Kind::Closed | Kind::Reopened | Kind::Batches => {
                    is_reopened |= kind == Kind::Reopened;
                    tail.is_closed |= kind == Kind::Closed && !is_reopened;
                    tail.note = tail.note.or_else(|| (kind == Kind::Note).then(text));
                    continue;
                }
            };
            break;
        }
        Ok(tail)
    }

    /// `None` unless each of these offsets has a part that was meant for it.
    async fn parts(&self, offsets: Range<i64>) -> Result<Option<Vec<Part>>, Error> {
        let fetch = async |range: Range<i64>| self.reader.read(Side::Target, self.partition, range).await;
        let mut cursor = BatchCursor::new(offsets.clone());
        let mut parts = Vec::new();
        while let Some(next) = cursor.next_batch(&fetch).await? {
            let visit = next.batch.each_record(|record| {
                let part = record.read(|fields| Part::decode(fields.value?).ok()).flatten();
                parts.extend(part.filter(|part| part.offset == record.offset && offsets.contains(&part.offset)));
                Ok::<(), Damaged>(())
            });
            visit.map_err(damaged)?;
        }
        Ok((parts.len() as i64 == offsets.end - offsets.start).then_some(parts))
    }
}

/// Writes at most one batch to each partition, and returns the results in order.
pub(crate) fn write_all(
    client: &mut dyn BatchClient,
    batches: Vec<(&TopicPartition, SequencedBatch)>,
) -> Vec<Result<Written, Error>> {
    let silence = Error::new(ErrorKind::Unreachable, "the target has not responded in time");
    let mut results = vec![Err(silence); batches.len()];
    for (index, (partition, batch)) in (0..).zip(batches) {
        client.write(RequestId(index), partition, batch);
    }
    let mut open = results.len();
    // Each poll waits only briefly, and the sum of those waits is the timeout.
    let mut waits = 100;
    while open > 0 && waits > 0 {
        match client.poll(WRITE_TIMEOUT / 100) {
            Some(Event::Written { request_id, outcome }) => {
                results[request_id.0 as usize] = outcome;
                open -= 1;
            }
            _ => waits -= 1,
        }
    }
    results
}

pub(crate) fn budget() -> Budget {
    Budget { bytes: BYTES_MAX, ..Budget::default() }
}

fn joined(parts: &[Part]) -> Bytes {
    Vec::from_iter(parts.iter().map(|part| &part.bytes[..])).concat().into()
}

fn damaged(why: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Corrupt, why).context("the journal is damaged")
}
