//! The steps of a drill. Each waits for its effect in Kafka, and notes what it has measured.

use std::collections::BTreeMap;
use std::time::Duration;

use common::config::TOPIC;
use common::ids::{TopicName, TopicPartition};
use common::reason::Side;
use model::switch::reverse;
use proto::v1::{Delivery, Engine};
use tokio::time::{Instant, sleep};

use super::application::Application;
use super::plan::Plan;
use super::report::{Disturbance, Measurements, Outcome, short_name};
use super::requests::{Requests, find_route};
use super::scratch::{Scratch, options_left_out};
use super::waiting::{until, within_timeout};
use crate::client::Fleet;
use crate::commands::route::recover_quietly;
use crate::output::failure::{Exit, Failure};
use crate::output::{self, units};
use crate::trial::arrivals::Arrivals;
use crate::trial::audit::{self, Compared, Logs};
use crate::trial::claims::Owners;
use crate::trial::reader::Reader;

/// How long the route runs undisturbed, for the latency and as a baseline for pauses.
const CALM: Duration = Duration::from_secs(5);
const RECOVERED: &str = ".recovered";

pub async fn run(
    fleet: &Fleet,
    plan: &Plan,
    scratch: &Scratch,
    duration: Option<Duration>,
    measured: &mut Measurements,
) -> Result<(), Failure> {
    measured.not_rehearsed = options_left_out(&plan.route);
    if scratch.transactional.is_empty() {
        measured.not_rehearsed.push("transactions, which a cluster lacks".to_owned());
    }
    let requests = Requests { fleet, plan };
    let rehearsal = async {
        output::note("writing records, and measuring their latency");
        // The target has its topics when their partitions are assigned.
        requests.all_assigned(scratch).await?;
        let arrivals = Arrivals::watch(Reader::from_start(&plan.sites.target.config, &scratch.partitions())?);
        let application = Application::new(plan, scratch);
        Script { requests, scratch, arrivals, application, measured }.run(duration).await
    };
    match rehearsal.await {
        Err(failure) if failure.exit == Exit::TimedOut => Err(failure.with_lines(requests.trouble().await)),
        result => result,
    }
}

struct Script<'a> {
    requests: Requests<'a>,
    scratch: &'a Scratch,
    arrivals: Arrivals,
    application: Application<'a>,
    measured: &'a mut Measurements,
}

impl Script<'_> {
    async fn run(mut self, duration: Option<Duration>) -> Result<(), Failure> {
        self.application.start(Side::Source)?;
        self.new_records_arrive().await?;
        self.stay_calm().await;
        self.move_partition().await?;
        if let Some(duration) = duration {
            self.endure(duration).await?;
        }
        self.repeat_crash().await?;
        self.fail_over().await?;
        self.use_standby().await?;
        self.fail_back().await?;
        self.compare().await
    }

    async fn stay_calm(&mut self) {
        let from = Instant::now();
        sleep(CALM).await;
        self.measured.calm = self.arrivals.silences(from);
        let log = self.arrivals.log();
        let plain = self.scratch.plain.iter().filter_map(|partition| log.get(partition));
        self.measured.latencies_ms = plain.flat_map(|arrived| arrived.latencies_ms_since(from)).copied().collect();
    }

    async fn move_partition(&mut self) -> Result<(), Failure> {
        let partition = &self.scratch.plain[0];
        let before = self.requests.all_assigned(self.scratch).await?;
        let owner = &before[partition].worker;
        let Some(other) = self.requests.other_worker(owner).await? else {
            self.measured.not_rehearsed.push("a move, because the pool has only one worker".to_owned());
            return Ok(());
        };
        output::note(format!("moving a partition from worker {owner} to worker {other}"));
        let from = Instant::now();
        self.requests.move_partition(partition, &other).await?;
        until("moving the partition", async || {
            let owners = self.requests.owners(&self.requests.plan.name).await?;
            Ok(owners.get(partition).filter(|new| new.worker != *owner).map(drop))
        })
        .await?;
        self.measured.planned_move = Some(self.disturbance(before, from).await?);
        Ok(())
    }

    async fn endure(&mut self, duration: Duration) -> Result<(), Failure> {
        let real_route = &self.requests.plan.route.name;
        let real_before = self.requests.owners(real_route).await?;
        let before = self.requests.all_assigned(self.scratch).await?;
        let time = units::behind(Some(duration.as_secs_f64()));
        output::note(format!("the load runs for {time}: stop workers, controllers or brokers now"));
        let from = Instant::now();
        while let Some(left) = duration.checked_sub(from.elapsed()) {
            self.application.check()?;
            sleep(left.min(Duration::from_secs(1))).await;
        }
        output::note("the time is up; waiting until all partitions are copied");
        self.measured.faults = Some(self.disturbance(before, from).await?);
        self.measured.real_owners = Some([real_before, self.requests.owners(real_route).await?]);
        Ok(())
    }

    /// A worker that crashes leaves records at the target that its committed offsets do not cover. So does this step, by
    /// putting older offsets back.
    async fn repeat_crash(&mut self) -> Result<(), Failure> {
        output::note("restarting the partitions at older offsets, as after the crash of a worker");
        let source = &self.requests.plan.sites.source;
        let group = find_route(self.requests.fleet, &self.requests.plan.name).await?.group;
        let older = source.request(|| source.admin.group_offsets(&group))?;
        self.new_records_arrive().await?;
        self.requests.pause().await?;
        source.request(|| source.admin.set_offsets_of_groups(&[(group, older)])?.remove(0))?;
        self.requests.resume().await?;
        self.new_records_arrive().await
    }

    async fn fail_over(&mut self) -> Result<(), Failure> {
        output::note("stopping the copy, and failing over with uncopied records");
        // Where the group reads up to the end, repeated records would hide skipped ones.
        let stalled = self.application.stall_consumer();
        self.new_records_arrive().await?;
        until("copying the offsets of the group", async || Ok(self.requests.has_synced(&stalled).await?.then_some(())))
            .await?;
        self.requests.pause().await?;
        self.application.write_more().await?;
        self.application.stop()?;
        self.measured.failover = Some(self.requests.switch(&self.requests.plan.name, true).await?);
        Ok(())
    }

    async fn use_standby(&mut self) -> Result<(), Failure> {
        output::note("writing and reading at the standby, and recovering the uncopied records");
        self.application.start(Side::Target)?;
        let template = format!("{TOPIC}{RECOVERED}");
        let recovery = recover_quietly(self.requests.fleet, &self.requests.plan.name, &template);
        within_timeout("recovering the uncopied records", recovery).await?;
        self.application.process_more().await?;
        // The group has unread records at the failback, too.
        self.application.stall_consumer();
        self.application.write_more().await?;
        self.application.stop()
    }

    async fn fail_back(&mut self) -> Result<(), Failure> {
        output::note("failing back");
        let reverse_route = reverse::default_name(&self.requests.plan.name);
        self.measured.failback = Some(self.requests.switch(&reverse_route, false).await?);
        self.application.start(Side::Source)?;
        self.application.write_more().await?;
        self.application.finish().await?;
        self.arrive(&self.application.written()).await
    }

    async fn compare(self) -> Result<(), Failure> {
        output::note("comparing both clusters");
        let Requests { fleet, plan } = self.requests;
        let route = find_route(fleet, &plan.name).await?;
        let partitions = self.scratch.partitions();
        let source = audit::read(&plan.sites.source.config, &partitions)?;
        let target = audit::read(&plan.sites.target.config, &partitions)?;
        let recovered = self.read_recovered()?;
        let compared = self.application.written().into_iter().map(|(partition, written)| {
            let recovered = recovered.get(&recovered_partition(&partition)).map_or(&[][..], Vec::as_slice);
            let compared = Compared::of(written, &source[&partition], &target[&partition], recovered);
            (short_name(&partition), compared)
        });
        self.measured.outcome = Some(Outcome {
            audit: compared.collect(),
            group: self.application.judge_group(&target),
            engine: if route.engine() == Engine::Batches { "batches" } else { "records" },
            is_exactly_once: route.delivery() == Delivery::ExactlyOnce,
        });
        Ok(())
    }

    /// A missing topic is no error here: its records count as lost.
    fn read_recovered(&self) -> Result<Logs, Failure> {
        let target = &self.requests.plan.sites.target;
        let topics = target.request(|| target.admin.topics())?;
        let mut partitions = Vec::from_iter(self.scratch.partitions().iter().map(recovered_partition));
        partitions.retain(|partition| topics.contains_key(&partition.topic));
        Ok(audit::read(&target.config, &partitions)?)
    }

    /// Waits until all partitions are copied again.
    async fn disturbance(&self, before: Owners, from: Instant) -> Result<Disturbance, Failure> {
        let after = self.requests.all_assigned(self.scratch).await?;
        self.new_records_arrive().await?;
        Ok(Disturbance { before, after, silences: self.arrivals.silences(from) })
    }

    async fn new_records_arrive(&self) -> Result<(), Failure> {
        self.application.write_more().await?;
        self.arrive(&self.application.written()).await
    }

    async fn arrive(&self, written: &BTreeMap<TopicPartition, u64>) -> Result<(), Failure> {
        until("copying the records", async || {
            self.arrivals.thread.check()?;
            self.application.check()?;
            let log = self.arrivals.log();
            let has_all = |(partition, count)| log.get(partition).is_some_and(|arrived| &arrived.next >= count);
            Ok(written.iter().all(has_all).then_some(()))
        })
        .await
    }
}

fn recovered_partition(original: &TopicPartition) -> TopicPartition {
    let topic = TopicName::new(format!("{}{RECOVERED}", original.topic)).expect("the name of a drill is short");
    TopicPartition::new(topic, original.partition)
}
