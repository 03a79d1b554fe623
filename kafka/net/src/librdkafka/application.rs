//! A producer as an application would have it, with or without transactions. The demo and the drill write their load with it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::ids::{TopicName, TopicPartition};
use kafka_core::client::record::Record;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::properties::Role;
use rdkafka::types::RDKafkaType;

use super::clients::{self, RESPONSE_TIMEOUT};
use super::errors;
use super::ffi::{Client, Event, Failure, Topic, TransactionCall};
use crate::code::Code;
use crate::settings::Settings;

/// Long enough for the election of a partition leader or a coordinator.
const TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An idempotent producer. It retries through outages.
pub struct ApplicationProducer {
    topics: BTreeMap<TopicName, Topic>,
    client: Client,
    is_transactional: bool,
    unacknowledged: usize,
    /// The first failed delivery that no call has returned yet.
    failed_delivery: Option<Failure>,
}

impl ApplicationProducer {
    pub fn new(cluster: &ClusterConfig) -> Result<Self, Error> {
        Self::create(cluster, None)
    }

    /// Registers the id at its coordinator.
    ///
    /// # Errors
    /// `ClusterDenied` without the permission for that id, and `Unsupported` if the cluster has no transactions.
    pub fn transactional(cluster: &ClusterConfig, id: &str) -> Result<Self, Error> {
        let producer = Self::create(cluster, Some(id))?;
        producer.call(TransactionCall::Init).map_err(|failure| errors::error("starting transactions", &failure))?;
        Ok(producer)
    }

    fn create(cluster: &ClusterConfig, transactional_id: Option<&str>) -> Result<Self, Error> {
        let mut settings = Settings::of(cluster, Role::Producer)?;
        settings.set("enable.idempotence", true).set("acks", "all").set("max.in.flight", 5);
        if let Some(id) = transactional_id {
            settings.set("transactional.id", id);
        }
        Ok(Self {
            topics: BTreeMap::new(),
            client: clients::create(cluster, settings, RDKafkaType::RD_KAFKA_PRODUCER)?,
            is_transactional: transactional_id.is_some(),
            unacknowledged: 0,
            failed_delivery: None,
        })
    }

    pub fn is_transactional(&self) -> bool {
        self.is_transactional
    }

    /// Queues records without a transaction. Fails if an earlier one has failed.
    pub fn send(&mut self, records: &[(&TopicPartition, Record<'_>)]) -> Result<(), Error> {
        while self.serve(Duration::ZERO) {}
        let queued = self.failed_delivery.take().map_or_else(|| self.queue(records), Err);
        queued.map_err(|failure| errors::error("writing records", &failure))
    }

    /// Waits until all queued records are acknowledged.
    pub fn flush(&mut self) -> Result<(), Error> {
        self.await_deliveries().map_err(|failure| errors::error("writing records", &failure))
    }

    /// Writes records in one transaction. Returns whether it is committed; an outage can force an abort.
    pub fn send_transaction(
        &mut self,
        records: &[(&TopicPartition, Record<'_>)],
        commits: bool,
    ) -> Result<bool, Error> {
        let failed = |failure: Failure| errors::error("writing a transaction", &failure);
        self.call(TransactionCall::Begin).map_err(failed)?;
        let written = self.queue(records).and_then(|()| self.await_deliveries());
        if written.is_ok() && commits && self.call(TransactionCall::Commit).is_ok() {
            return Ok(true);
        }
        // The client aborts only after it has delivered all reports. It refuses if the commit may still succeed.
        self.client.purge(true);
        while self.unacknowledged > 0 {
            self.serve(POLL_INTERVAL);
        }
        self.failed_delivery = None;
        self.call(TransactionCall::Abort).map_err(failed)?;
        match written {
            Err(failure) if failure.code.kind() == ErrorKind::TopicDenied => Err(failed(failure)),
            _ => Ok(false),
        }
    }

    fn call(&self, call: TransactionCall) -> Result<(), Failure> {
        self.client.transaction(call, TIMEOUT)
    }

    fn queue(&mut self, records: &[(&TopicPartition, Record<'_>)]) -> Result<(), Failure> {
        for (to, record) in records {
            let invalid = || Failure::of(Code::INVALID_ARG);
            let topic = match self.topics.entry(to.topic.clone()) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.client.topic(to.topic.as_str()).ok_or_else(invalid)?),
            };
            self.client.produce(topic, i32::try_from(to.partition.0).map_err(|_| invalid())?, record, 0)?;
            self.unacknowledged += 1;
        }
        Ok(())
    }

    fn await_deliveries(&mut self) -> Result<(), Failure> {
        let deadline = Instant::now() + TIMEOUT;
        while self.unacknowledged > 0 && self.failed_delivery.is_none() {
            if Instant::now() >= deadline {
                return Err(Failure::of(Code::TIMED_OUT));
            }
            self.serve(POLL_INTERVAL);
        }
        self.failed_delivery.take().map_or(Ok(()), Err)
    }

    /// Handles the next event. Returns false if there is none.
    fn serve(&mut self, wait: Duration) -> bool {
        match self.client.poll(wait) {
            Some(Event::Reports(reports)) => {
                self.unacknowledged -= reports.len();
                if let Some(report) = reports.iter().find(|report| report.code != Code::NONE) {
                    self.failed_delivery.get_or_insert_with(|| Failure::of(report.code));
                }
                true
            }
            Some(_) => true,
            None => {
                self.client.check_connections(RESPONSE_TIMEOUT);
                false
            }
        }
    }
}

impl Drop for ApplicationProducer {
    fn drop(&mut self) {
        // Otherwise the client would keep trying to write its queue.
        self.client.purge(true);
    }
}
