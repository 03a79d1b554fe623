//! The producers and the consumer of a drill. They run at one cluster at a time, and continue their work at the next one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::ids::TopicPartition;
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_net::librdkafka::ApplicationProducer;
use parking_lot::Mutex;

use super::consumer::{self, Progress};
use super::plan::Plan;
use super::report::GroupCounts;
use super::scratch::Scratch;
use super::waiting::until;
use crate::output::failure::Failure;
use crate::trial::audit::{Logs, RecordId};
use crate::trial::background::Background;
use crate::trial::producer::{Pace, Producer};

/// About 2 KiB per second and partition.
const PACE: Pace = Pace { records_per_second: 20, interval: Duration::from_millis(100) };
/// How many records of each partition a step waits for.
const MORE: u64 = 10;

pub struct Application<'a> {
    plan: &'a Plan,
    scratch: &'a Scratch,
    /// The last ones, each with its partitions.
    producers: Vec<(&'a [TopicPartition], Producer)>,
    /// `None` if the route keeps no groups.
    consumer: Option<Background>,
    progress: Arc<Mutex<Progress>>,
}

impl<'a> Application<'a> {
    pub fn new(plan: &'a Plan, scratch: &'a Scratch) -> Self {
        Self { plan, scratch, producers: Vec::new(), consumer: None, progress: Arc::default() }
    }

    pub fn start(&mut self, side: Side) -> Result<(), Failure> {
        let Self { plan, scratch, .. } = *self;
        let site = &plan.sites[side];
        let written = self.written();
        let mut clients = vec![(&scratch.plain, site.request(|| ApplicationProducer::new(&site.config))?)];
        if !scratch.transactional.is_empty() {
            let client = site.request(|| ApplicationProducer::transactional(&site.config, &plan.name))?;
            clients.push((&scratch.transactional, client));
        }
        let start = |(partitions, client): (&'a Vec<TopicPartition>, _)| {
            let first_number = written.get(&partitions[0]).copied().unwrap_or(0);
            (&partitions[..], Producer::start(client, partitions.clone(), PACE, first_number))
        };
        self.producers = clients.into_iter().map(start).collect();
        if !plan.route.groups.is_empty() {
            let scratch_partitions = scratch.partitions();
            let progress = &self.progress;
            self.consumer = Some(site.request(|| consumer::start(site, &plan.name, &scratch_partitions, progress))?);
        }
        Ok(())
    }

    /// The number of records of each partition, at both clusters together.
    pub fn written(&self) -> BTreeMap<TopicPartition, u64> {
        let counts = self.producers.iter().map(|(partitions, producer)| (partitions, producer.records()));
        counts
            .flat_map(|(partitions, count)| partitions.iter().map(move |partition| (partition.clone(), count)))
            .collect()
    }

    pub async fn write_more(&self) -> Result<(), Failure> {
        let before = self.written();
        until("writing records", async || {
            self.check()?;
            Ok(self.written().iter().all(|(partition, count)| *count >= before[partition] + MORE).then_some(()))
        })
        .await
    }

    /// Waits until the group has processed new records of each partition.
    pub async fn process_more(&self) -> Result<(), Failure> {
        self.write_more().await?;
        self.process_all().await
    }

    /// The group leaves each second partition unread from now on. Returns its offsets there.
    pub fn stall_consumer(&self) -> BTreeMap<TopicPartition, NextOffset> {
        let mut progress = self.progress.lock();
        let stalled = BTreeMap::from_iter(progress.positions.clone().into_iter().step_by(2));
        progress.stalled = stalled.keys().cloned().collect();
        stalled
    }

    /// Stops the producers, and then the group when it has processed everything.
    pub async fn finish(&self) -> Result<(), Failure> {
        self.producers.iter().try_for_each(|(_, producer)| producer.thread.stop())?;
        self.process_all().await?;
        self.stop()
    }

    pub fn stop(&self) -> Result<(), Failure> {
        self.threads().try_for_each(Background::stop)
    }

    /// Returns the error of a client that has failed.
    pub fn check(&self) -> Result<(), Failure> {
        self.threads().try_for_each(Background::check)
    }

    /// The group must have processed each record of the standby. Stranded records belong to their own topics.
    pub fn judge_group(&self, standby: &Logs) -> Option<GroupCounts> {
        self.consumer.as_ref()?;
        let mut progress = self.progress.lock();
        progress.processed.remove(&RecordId::ABORTED);
        let skipped =
            standby.values().flatten().filter(|id| **id != RecordId::ABORTED && !progress.processed.contains_key(id));
        let repeated = progress.processed.values().map(|times| u64::from(times - 1)).sum();
        Some(GroupCounts { skipped: skipped.count() as u64, repeated })
    }

    async fn process_all(&self) -> Result<(), Failure> {
        if self.consumer.is_none() {
            return Ok(());
        }
        let written = self.written();
        until("reading records", async || {
            self.check()?;
            let progress = self.progress.lock();
            Ok(written
                .iter()
                .all(|(partition, count)| progress.next_numbers.get(partition) >= Some(count))
                .then_some(()))
        })
        .await
    }

    fn threads(&self) -> impl Iterator<Item = &Background> {
        self.producers.iter().map(|(_, producer)| &producer.thread).chain(&self.consumer)
    }
}
