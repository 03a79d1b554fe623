//! The requests of a check, in their order.

use std::collections::BTreeMap;
use std::slice;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant, UNIX_EPOCH};

use common::ids::{Partition, TopicName, TopicPartition};
use common::offset_syncs::computed_producer_id;
use common::offsets::NextOffset;
use common::reason::Side;

use super::findings::{Finding, Findings, Outcome, Probe};
use super::limits;
use super::scratch::Scratch;
use crate::batch::{Batch, Builder, Codec, ProducerSequence, RawRecord, body};
use crate::client::admin::{ClusterAdmin, NewTopic};
use crate::client::batches::{BatchClient, LogOperation};
use crate::error::{Error, ErrorKind};
use crate::record::{Header, Record};

const TIMED_REQUESTS: usize = 5;
const DELETE_ATTEMPTS: usize = 3;
/// DeleteRecords and the detection of a duplicate batch can be observed only with these configs.
const CONFIGS: [(&str, &str); 2] = [("cleanup.policy", "delete"), ("message.timestamp.type", "CreateTime")];
/// A retention of one day, which even services with a retention limit allow.
const RETENTION: (&str, &str) = ("retention.ms", "86400000");
/// The age of an old record: a year.
const OLD_AGE_MS: i64 = 365 * 86_400_000;

/// Checks the cluster of these clients. After an interruption, it only removes the topic.
///
/// # Errors
/// If the cluster cannot be reached, or the name is not that of a scratch topic. Nothing was created then.
pub fn run(
    admin: &dyn ClusterAdmin,
    client: &mut dyn BatchClient,
    topic: &TopicName,
    is_interrupted: &AtomicBool,
) -> Result<Findings, Error> {
    run_probes(admin, client, topic, is_interrupted, |check| {
        check.brokers()?;
        check.topic_limits();
        let is_created = check.create_topic();
        if is_created {
            check.records();
            check.administration();
        }
        Ok(())
    })
}

/// Like `run`, with only the probes that lead to `Probe::IdsReturned`.
pub fn run_for_producer_ids(
    admin: &dyn ClusterAdmin,
    client: &mut dyn BatchClient,
    topic: &TopicName,
) -> Result<Findings, Error> {
    run_probes(admin, client, topic, &AtomicBool::new(false), |check| {
        let is_created = check.create_topic();
        if is_created && let Some((batch, _)) = check.codecs() {
            check.producer_ids(&batch);
        }
        Ok(())
    })
}

fn run_probes(
    admin: &dyn ClusterAdmin,
    client: &mut dyn BatchClient,
    topic: &TopicName,
    is_interrupted: &AtomicBool,
    probes: fn(&mut Check<'_>) -> Result<(), Error>,
) -> Result<Findings, Error> {
    if !topic.is_scratch() {
        return Err(Error::new(ErrorKind::Config, format_args!("{topic} is not the name of a scratch topic")));
    }
    let partition = &TopicPartition::new(topic.clone(), Partition(0));
    let scratch = Scratch::new(client, partition, is_interrupted);
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
    let mut check = Check { admin, scratch, partition, now_ms, findings: Findings::default() };
    probes(&mut check)?;
    if check.findings.is_topic_left {
        check.delete_topic();
    }
    Ok(check.findings)
}

struct Check<'a> {
    admin: &'a dyn ClusterAdmin,
    scratch: Scratch<'a>,
    partition: &'a TopicPartition,
    now_ms: i64,
    findings: Findings,
}

/// The probes that use the admin client.
impl Check<'_> {
    fn brokers(&mut self) -> Result<(), Error> {
        let unreachable = self.admin.check_brokers()?;
        self.findings.note(Probe::Brokers, unreachable.map_or(Ok(()), Err));
        let mut fastest = Duration::MAX;
        for _ in 0..TIMED_REQUESTS {
            let sent = Instant::now();
            self.admin.cluster_id()?;
            fastest = fastest.min(sent.elapsed());
        }
        self.findings.round_trip = Some(fastest);
        self.findings.note(Probe::Batches, self.admin.check_batches(Side::Target));
        let expiry = self.scratch.retry(|_| self.admin.producer_expiry());
        let finding = match &expiry {
            Ok(Some(_)) => Finding::yes(),
            Ok(None) => Finding::unknown("the broker does not show producer.id.expiration.ms"),
            Err(error) => Finding::unknown(error),
        };
        self.findings.set(Probe::ProducerExpiry, finding);
        self.findings.producer_expiry = expiry.ok().flatten();
        Ok(())
    }

    /// Only validates, and does so for a new topic, because some services allow compaction only at creation.
    fn topic_limits(&mut self) {
        // If each new topic is refused, a refusal says nothing about a setting.
        let plain = self.new_topic(&[]);
        if self.scratch.retry(|_| self.admin.check_new_topic(&plain)).is_err() {
            return;
        }
        let probes: [(Probe, &[(&str, &str)]); 2] = [
            (Probe::Compaction, &[("cleanup.policy", "compact")]),
            (Probe::UnlimitedRetention, &[("retention.ms", "-1"), ("retention.bytes", "-1")]),
        ];
        for (probe, settings) in probes {
            let topic = self.new_topic(settings);
            let accepted = self.scratch.retry(|_| limits::accepts_configs(self.admin, &topic));
            self.findings.set(probe, accepted.unwrap_or_else(Finding::unknown));
        }
    }

    fn new_topic(&self, settings: &[(&str, &str)]) -> NewTopic {
        NewTopic {
            name: self.partition.topic.clone(),
            partitions: 1,
            replication_factor: None,
            configs: configs(settings),
        }
    }

    fn create_topic(&mut self) -> bool {
        let create = |settings: &[(&str, &str)]| {
            match self.admin.create_topic(&self.new_topic(settings)) {
                // The name is unique, so this request has arrived twice.
                Err(error) if error.kind == ErrorKind::TopicExists => Ok(()),
                result => result,
            }
        };
        let created = match create(&CONFIGS) {
            Err(error) if matches!(error.kind, ErrorKind::InvalidConfig | ErrorKind::Other) => create(&[]),
            result => result,
        };
        let is_created = self.findings.note(Probe::CreateTopic, created).is_some();
        self.findings.is_topic_left = self.findings.get(Probe::CreateTopic).outcome != Outcome::No;
        is_created
    }

    fn administration(&mut self) {
        let Self { admin, scratch, partition, findings, .. } = self;
        let topic = &partition.topic;
        let described = scratch.retry(|_| admin.topic_configs(slice::from_ref(topic))?.remove(0));
        let described = findings.note(Probe::DescribeConfigs, described).unwrap_or_default();
        let shown = scratch.retry(|_| limits::shows_defaults(*admin, &described));
        findings.set(Probe::TopicDefaults, shown.unwrap_or_else(Finding::unknown));
        findings.note(Probe::AlterConfigs, scratch.retry(|_| admin.set_topic_configs(topic, &configs(&[RETENTION]))));
        findings.note(Probe::AddPartitions, scratch.retry(|_| admin.grow_topic(topic, 2)));
        let acls = findings.note(Probe::DescribeAcls, scratch.retry(|_| admin.acls()));
        if acls == Some(None) {
            findings.set(Probe::DescribeAcls, Finding::no("the cluster has no authorizer"));
        }
        self.group_offsets();
    }

    fn group_offsets(&mut self) {
        let Self { admin, scratch, partition, findings, .. } = self;
        let offsets = [(TopicPartition::clone(partition), NextOffset::ZERO)];
        // An account that also serves routes from this cluster may use the second name.
        for group in [partition.topic.to_string(), format!("replisome.{}", partition.topic)] {
            let committed = scratch.retry(|_| admin.set_group_offsets(&group, &offsets));
            findings.is_group_denied = committed.as_ref().is_err_and(|error| error.kind == ErrorKind::GroupDenied);
            let is_committed = findings.note(Probe::CommitOffsets, committed).is_some();
            if is_committed {
                let kept = scratch.retry(|_| limits::keeps_metadata(*admin, &group, partition));
                findings.set(Probe::OffsetMetadata, kept.unwrap_or_else(Finding::unknown));
                // If that is denied, the group loses its only offset with the topic, and the brokers remove it.
                let _ = admin.delete_group(&group);
            }
            if !findings.is_group_denied {
                return;
            }
        }
    }

    fn delete_topic(&mut self) {
        // A creation without a response can still take effect.
        let was_created = self.findings.get(Probe::CreateTopic).outcome == Outcome::Yes;
        for _ in 0..DELETE_ATTEMPTS {
            let deleted = match self.admin.delete_topic(&self.partition.topic) {
                Err(error) if error.kind == ErrorKind::UnknownTopic && was_created => Ok(()),
                result => result,
            };
            self.findings.is_topic_left = self.findings.note(Probe::DeleteTopic, deleted).is_none();
            if self.findings.get(Probe::DeleteTopic).outcome != Outcome::Unknown {
                return;
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    }
}

/// The probes that produce and fetch. Each batch has one record.
impl Check<'_> {
    fn records(&mut self) {
        let Some((batch, offset)) = self.codecs() else { return };
        if let Some(copy) = self.findings.note(Probe::Read, self.scratch.read(offset)) {
            // Routes accept a target that sets the timestamps.
            let without_time = copy.header.has_append_time();
            let is_equal = fingerprint(&copy, offset, without_time) == fingerprint(&batch, 0, without_time);
            self.findings.set(Probe::RecordsUnchanged, Finding::yes_if(is_equal, "another record was returned"));
        }
        // Each probe has its own producer id, so that one refusal does not change the other findings.
        let accepts_producer_ids = self.producer_ids(&batch);
        if accepts_producer_ids {
            let dropped = self.repeated_batch(&batch).unwrap_or_else(Finding::unknown);
            self.findings.set(Probe::RepeatDropped, dropped);
            let refused = self.skipped_sequence(&batch).unwrap_or_else(Finding::unknown);
            self.findings.set(Probe::SkipRefused, refused);
            let markers = self.markers(&batch).unwrap_or_else(Finding::unknown);
            self.findings.set(Probe::Markers, markers);
        }
        if let Ok(old) = one_record(batch.header.codec().unwrap_or(Codec::None), self.now_ms - OLD_AGE_MS) {
            let kept = limits::keeps_timestamp(&mut self.scratch, &old);
            self.findings.set(Probe::OldTimestamps, kept.unwrap_or_else(Finding::unknown));
        }
        let before = offset.saturating_add(1);
        let deleted = match self.scratch.send_log_operation(LogOperation::Delete { before }) {
            Ok(start) => Finding::yes_if(start == before, "the partition does not start at the requested offset"),
            Err(error) => Finding::of_error(&error.with_acl_hint("Delete")),
        };
        self.findings.set(Probe::DeleteRecords, deleted);
    }

    /// Writes a batch without a producer id in each codec. Returns the first accepted one, and its offset.
    fn codecs(&mut self) -> Option<(Batch, i64)> {
        let mut accepted = None;
        for codec in Codec::ALL {
            let Ok(batch) = one_record(codec, self.now_ms) else { continue };
            let written = self.scratch.retry(|scratch| scratch.write(batch.without_sequence()));
            if accepted.is_none() {
                self.findings.note(Probe::Write, written.clone());
                accepted = written.as_ref().ok().map(|written| (batch, written.offset));
            }
            match &written {
                // The engine `records` may still work, because librdkafka supports older versions of the request.
                Err(error) if error.kind == ErrorKind::Unsupported && accepted.is_none() => {
                    self.findings.set(Probe::Write, Finding::unknown(error));
                    break;
                }
                Err(error) if error.kind != ErrorKind::UnsupportedCodec && accepted.is_none() => break,
                _ => {}
            }
            self.findings.note(codec.into(), written);
        }
        accepted
    }

    /// Returns whether the cluster accepts a producer id that it did not allocate.
    fn producer_ids(&mut self, batch: &Batch) -> bool {
        let [first, second] = self.sequences(Probe::IdsAccepted);
        let written = self
            .scratch
            .write(batch.with_sequence(first))
            .and_then(|_| self.scratch.write(batch.with_sequence(second)));
        let Some(written) = self.findings.note(Probe::IdsAccepted, written) else { return false };
        let returned = match self.scratch.read(written.offset) {
            Ok(Batch { header, .. }) if header.producer != second.producer => Finding::no("the producer id is lost"),
            Ok(Batch { header, .. }) => {
                let sequence = i64::from(header.base_sequence) + (written.offset - header.base_offset);
                Finding::yes_if(sequence == i64::from(second.wire_sequence()), "the sequence is lost")
            }
            Err(error) => Finding::unknown(error),
        };
        self.findings.set(Probe::IdsReturned, returned);
        true
    }

    /// Produces a batch twice. Records whether the response identifies the duplicate, and returns whether the broker
    /// drops it.
    fn repeated_batch(&mut self, batch: &Batch) -> Result<Finding, Error> {
        let [first, second] = self.sequences(Probe::RepeatDropped);
        let original = self.scratch.write(batch.with_sequence(first))?;
        let is_marked = match self.scratch.write(batch.with_sequence(first)) {
            // With `LogAppendTime`, each response looks like that to a duplicate, and routes read each batch back.
            Ok(repeated) => repeated.is_repeated,
            Err(error) if error.kind == ErrorKind::ProducerFatal => true,
            Err(error) => return Err(error),
        };
        self.findings.set(Probe::RepeatMarked, Finding::yes_if(is_marked, "its response is like that to a new batch"));
        let next = self.scratch.write(batch.with_sequence(second))?;
        Ok(Finding::yes_if(next.offset.abs_diff(original.offset) == 1, "it was stored twice"))
    }

    fn skipped_sequence(&mut self, batch: &Batch) -> Result<Finding, Error> {
        let [first, _, third] = self.sequences(Probe::SkipRefused);
        self.scratch.write(batch.with_sequence(first))?;
        match self.scratch.write(batch.with_sequence(third)) {
            Ok(_) => Ok(Finding::no("a batch can overtake one that has failed")),
            Err(error) if error.kind == ErrorKind::ProducerFatal => Ok(Finding::yes()),
            Err(error) => Err(error),
        }
    }

    /// Fills a gap of two offsets between two records, as a route with identical offsets does.
    fn markers(&mut self, batch: &Batch) -> Result<Finding, Error> {
        let [first, second] = self.sequences(Probe::Markers);
        let record = self.scratch.write(batch.with_sequence(first))?.offset;
        let gap = record.saturating_add(1)..record.saturating_add(3);
        let markers = LogOperation::Markers { producer: first.producer, producer_epoch: 0, offsets: gap.clone() };
        match self.scratch.send_log_operation(markers).and_then(|_| self.scratch.write(batch.with_sequence(second))) {
            Err(error) => Ok(Finding::of_error(&error.with_acl_hint("Alter (ClusterAction on older brokers)"))),
            Ok(next) if next.offset != gap.end => Ok(Finding::no("a marker does not take up one offset")),
            Ok(_) => {
                let marker = self.scratch.read(gap.start)?;
                Ok(Finding::yes_if(marker.is_marker_at_intended_offset(), "a marker is not returned as it was written"))
            }
        }
    }

    /// Returns the first `N` sequences of a new producer id.
    fn sequences<const N: usize>(&self, probe: Probe) -> [ProducerSequence; N] {
        let producer = computed_producer_id(&format!("{} {} {probe}", self.partition, self.now_ms));
        std::array::from_fn(|sequence| ProducerSequence { producer, sequence: sequence as u64 })
    }
}

fn one_record(codec: Codec, timestamp_ms: i64) -> Result<Batch, String> {
    let name = codec.name().as_bytes();
    let headers = &[Header { name, value: Some(name) }];
    let record =
        Record { offset: 0, leader_epoch: None, timestamp_ms: None, key: Some(name), value: Some(name), headers };
    let mut builder = Builder::new(codec);
    builder.push(&RawRecord { offset: 0, timestamp_ms, body: &body(&record) });
    builder.finish(0, -1)
}

fn fingerprint(batch: &Batch, offset: i64, without_time: bool) -> Option<u64> {
    let records = batch.records().ok()?;
    let record = records.iter().map_while(Result::ok).find(|record| record.offset == offset)?;
    Some(record.fingerprint(without_time))
}

fn configs(settings: &[(&str, &str)]) -> BTreeMap<String, String> {
    settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}
