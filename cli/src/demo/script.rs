//! The steps of the demo.

use std::time::Duration;

use common::ids::TopicPartition;
use common::states::ControllerRole;
use tokio::time::{Instant, sleep, sleep_until};

use super::clusters::{self, ADDED, BRISK, FILTERED, ROUTE, SOURCE, TARGET};
use super::fleet::{CONTROLLERS, WORKERS, controller_name, worker_name};
use super::runner::Runner;
use super::screen::{Style, StyledLine};
use super::verdict::{LeaderKilled, Measurements, WorkerKilled};
use crate::output::failure::Failure;
use crate::output::grouped;
use crate::trial::arrivals::Silences;
use crate::trial::audit::{self, Audit, Compared};
use crate::trial::claims::Owners;

/// How long the fleet runs undisturbed, as a baseline for pauses.
const CALM: Duration = Duration::from_secs(5);
/// How long a result is shown before the next step.
const SHOWN: Duration = Duration::from_secs(4);
/// How long the effect of a kill is measured. Longer than a lease (5 s), so that leases from the dead leader have
/// expired.
const WATCHED: Duration = Duration::from_secs(10);
/// The greatest lag of a partition that is copied as fast as it is written: the records of one second.
const LAG_MAX: u64 = BRISK.records_per_second as u64;

/// Runs all steps and returns the measurements, and the address of the console.
pub async fn run(runner: &Runner) -> Result<(Measurements, String), Failure> {
    begin_fleet(runner).await?;
    let console = open_console(runner).await?;
    add_route(runner).await?;
    let engine = runner.fleet.engine().await?;
    add_topic(runner).await?;
    let calm = be_calm(runner).await?;
    let worker = kill_worker(runner).await?;
    let leader = kill_leader(runner).await?;
    let audit = drain(runner).await?;
    Ok((Measurements { engine, audit, calm, worker, leader }, console))
}

async fn begin_fleet(runner: &Runner) -> Result<(), Failure> {
    runner.begin(format!("{CONTROLLERS} controllers and {WORKERS} workers, as separate processes"));
    let leader = runner.until("electing a leader", async || leader(runner).await).await?;
    let live = async || (runner.fleet.live_workers().await.ok()? as u64 == WORKERS).then_some(());
    runner.until("registering all workers", live).await?;
    runner.done(format!("{CONTROLLERS} controllers, {leader} leads; {WORKERS} workers without partitions"));
    Ok(())
}

async fn open_console(runner: &Runner) -> Result<String, Failure> {
    runner.fleet.start_console()?;
    let address = runner.until("starting the console", async || runner.fleet.console_address()).await?;
    runner.print(&StyledLine::new(Style::Bold, format!("console: {address}")))?;
    Ok(address)
}

async fn add_route(runner: &Runner) -> Result<(), Failure> {
    for (name, address) in runner.clusters.addresses() {
        runner.fleet.command(&["cluster", "add", name, "--bootstrap", &address]).await?;
    }
    let include = FILTERED.map(|(topic, _)| topic).join("|");
    let line = format!("replisome route add {ROUTE} --include …");
    runner.begin(line.as_str());
    let route = ["route", "add", ROUTE, "--source", SOURCE, "--target", TARGET, "--include", &include];
    // The embedded brokers can neither create topics nor list the offsets of a group.
    let added = Instant::now();
    runner.fleet.command(&[&route[..], &["--manage-topics", "off", "--no-groups"]].concat()).await?;
    let partitions: u32 = FILTERED.iter().map(|(_, partitions)| partitions).sum();
    copied(runner, "copying the route's topics", |partition| partition.topic.as_str() != ADDED.0).await?;
    let after = seconds(added.elapsed());
    runner.done(format!("{line}: {partitions} partitions copied after {after}"));
    sleep(SHOWN).await;
    Ok(())
}

async fn add_topic(runner: &Runner) -> Result<(), Failure> {
    let (topic, partitions) = ADDED;
    let line = format!("replisome topic add --route {ROUTE} {topic}");
    runner.begin(line.as_str());
    let (added, backlog) = (Instant::now(), runner.producer.borrow().records() * u64::from(partitions));
    runner.fleet.command(&["topic", "add", "--route", ROUTE, topic]).await?;
    copied(runner, "copying the added topic", |_| true).await?;
    let (backlog, after) = (grouped(backlog), seconds(added.elapsed()));
    runner.done(format!("{line}: {backlog} records copied, {after}"));
    sleep(SHOWN).await;
    Ok(())
}

async fn be_calm(runner: &Runner) -> Result<Silences, Failure> {
    runner.begin(format!("{} seconds without any event", CALM.as_secs()));
    let from = Instant::now();
    sleep(CALM).await;
    let silences = runner.arrivals.silences(from);
    let longest = seconds(silences.values().copied().max().unwrap_or_default());
    runner.done(format!("{} seconds without any event: no partition paused for more than {longest}", CALM.as_secs()));
    Ok(silences)
}

async fn kill_worker(runner: &Runner) -> Result<WorkerKilled, Failure> {
    let (id, before) = (worker_name(2), runner.fleet.owners().await?);
    let had = before.values().filter(|owner| owner.worker == id).count();
    runner.begin(format!("kill -9 of worker {id}, which copies {had} partitions"));
    let killed = Instant::now();
    runner.fleet.children.kill(&id)?;
    let taken_over = async || {
        let owners = runner.fleet.owners().await.ok()?;
        is_complete(&owners, |_| true).then_some(())?;
        owners.values().all(|owner| owner.worker != id).then_some(killed.elapsed())
    };
    let after = seconds(runner.until("moving the killed worker's partitions", taken_over).await?);
    copied(runner, "copying the killed worker's partitions", |_| true).await?;
    sleep_until(killed + WATCHED).await;
    let silences = runner.arrivals.silences(killed);
    runner.done(format!("kill -9 of worker {id}: its {had} partitions moved after {after}"));
    Ok(WorkerKilled { id, before, after: runner.fleet.owners().await?, silences })
}

async fn kill_leader(runner: &Runner) -> Result<LeaderKilled, Failure> {
    let old = runner.until("finding the leader", async || leader(runner).await).await?;
    let before = runner.fleet.owners().await?;
    runner.begin(format!("kill -9 of controller {old}, the leader"));
    let killed = Instant::now();
    runner.fleet.children.kill(&controller_name(old))?;
    let elected = async || leader(runner).await.filter(|new| *new != old).map(|new| (new, killed.elapsed()));
    let (new, after) = runner.until("electing another leader", elected).await?;
    let answering = async || runner.fleet.owners().await.ok().map(drop);
    runner.until("the new leader's first response", answering).await?;
    sleep_until(killed + WATCHED).await;
    copied(runner, "copying under the new leader", |_| true).await?;
    let silences = runner.arrivals.silences(killed);
    runner.done(format!("kill -9 of controller {old}, the leader: {new} leads after {}", seconds(after)));
    Ok(LeaderKilled { old, new, before, after: runner.fleet.owners().await?, silences })
}

async fn drain(runner: &Runner) -> Result<Audit, Failure> {
    runner.begin("stopping the producer, copying the rest, comparing both clusters");
    runner.producer.borrow().thread.stop()?;
    runner.until("copying the rest", async || (runner.lag_max(|_| true)? == 0).then_some(())).await?;
    let configs = runner.clusters.configs();
    let read = move || configs.map(|cluster| audit::read(&cluster, &clusters::partitions()));
    let [source, target] = tokio::task::spawn_blocking(read).await.expect("reading does not panic");
    let target = target?;
    let written = runner.producer.borrow().records();
    let compared = source?.into_iter().map(|(partition, records)| {
        let compared = Compared::of(written, &records, &target[&partition], &[]);
        (partition, compared)
    });
    runner.done("stopped the producer, copied the rest, compared both clusters");
    Ok(compared.collect())
}

/// Waits until these partitions have owners and are copied as fast as they are written.
async fn copied(runner: &Runner, what: &str, counts: impl Fn(&TopicPartition) -> bool) -> Result<(), Failure> {
    let owned = async || is_complete(&runner.fleet.owners().await.ok()?, &counts).then_some(());
    runner.until(what, owned).await?;
    runner.until(what, async || (runner.lag_max(&counts)? < LAG_MAX).then_some(())).await
}

fn is_complete(owners: &Owners, counts: impl Fn(&TopicPartition) -> bool) -> bool {
    clusters::partitions().iter().filter(|partition| counts(partition)).all(|partition| owners.contains_key(partition))
}

async fn leader(runner: &Runner) -> Option<u64> {
    let controllers = runner.fleet.controllers().await.ok()?;
    controllers.iter().find(|controller| controller.role == ControllerRole::Leader.name()).map(|leader| leader.id)
}

fn seconds(duration: Duration) -> String {
    format!("{:.2} s", duration.as_secs_f64())
}
