//! Runs a mirror: checks both clusters, starts leader and worker, watches them, and prints the summary.

use std::sync::Arc;
use std::time::Duration;

use common::config::{Engine, RouteSettings};
use common::ids::TopicName;
use common::pace::display_interval;
use common::plural::counted;
use common::{command, telemetry};
use kafka_core::client::Clients;
use kafka_core::properties::bootstrap;
use kafka_net::clients::KafkaClients;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::args::MirrorArgs;
use super::backlog::Backlog;
use super::config::MirrorConfig;
use super::process::Process;
use super::progress::MirrorProgress;
use super::totals::Totals;
use super::watch::{MirrorView, NextStep, Watch};
use super::{preflight, summary, topic_metrics};
use crate::daemon::http::{self, Readiness};
use crate::daemon::signals::{Signals, ignore_hangup};
use crate::daemon::systemd;
use crate::output;
use crate::output::failure::{Exit, Failure};

/// The shortest interval between checks of the running mirror.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// Runs `replisome mirror`.
pub fn run(args: &MirrorArgs) -> Result<(), Failure> {
    let config = MirrorConfig::load(args)?;
    // A terminal shows a progress line, so only warnings interrupt it. Important messages of the client library appear
    // as the reason of a partition.
    let filter = if output::stderr_is_terminal() { "warn,librdkafka=error" } else { "info" };
    telemetry::start(args.log_format.into(), filter);
    for note in &config.notes {
        output::note(format!("note: {note}"));
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(|error| Failure::failed(format!("can't start: {error}")))?;
    let outcome = runtime.block_on(mirror(&config, args));
    // Do not wait for requests to a cluster that does not respond.
    runtime.shutdown_background();
    outcome
}

/// Runs the mirror within the runtime.
async fn mirror(config: &MirrorConfig, args: &MirrorArgs) -> Result<(), Failure> {
    // A mirror that shows its progress on a terminal ends with the terminal.
    if !output::stderr_is_terminal() {
        ignore_hangup()?;
    }
    let mut signals = Signals::listen()?;
    let served = tokio_util::sync::CancellationToken::new();
    let readiness = http::not_ready();
    if let Some(address) = &args.http_listen {
        http::serve("--http-listen", address, &readiness, None, served.clone()).await?;
    }
    systemd::started(&readiness);
    let clients = Arc::new(KafkaClients);
    let found = tokio::select! {
        found = preflight::check(config, args, &clients) => found?,
        name = signals.next() => {
            output::note(format!("{name}: stopped before anything was copied"));
            return Ok(());
        }
    };
    let config =
        &MirrorConfig { settings: RouteSettings { engine: found.engine, ..config.settings.clone() }, ..config.clone() };
    let partitions: u32 = found.topics.values().sum();
    let (group, Backlog { to_copy, .. }) = (&config.settings.group, &found.backlog);
    let skipped = found.backlog.skipped_records();
    let (engine, why) = (config.settings.engine.name(), &found.engine_reason);
    if found.engine == Engine::Batches {
        let is_set =
            |key: &str| [&config.source, &config.target].iter().any(|side| side.properties.0.contains_key(key));
        kafka_core::engines::notes_on_unused(is_set).iter().for_each(|note| tracing::info!("{note}"));
    }
    tracing::info!(topics = found.topics.len(), partitions, %group, to_copy, skipped, engine, why, "starting to mirror");
    if skipped > 0 {
        let reset = command!(
            "kafka-consumer-groups --bootstrap-server {} --group {}",
            bootstrap(&config.source.properties),
            group
        );
        output::note(format!(
            "auto.offset.reset=latest skips {}, because group {group} has no offset for their partitions. To copy them too, stop \
             the mirror, run this command, and start the mirror again: {}",
            counted(output::grouped(skipped), "record"),
            reset.with("--topic", found.backlog.skipped_topics()).and("--reset-offsets --to-earliest --execute")
        ));
    }
    let process = Process::start(config, args).await?;
    let mut mirror = Mirror {
        config,
        process,
        totals: Totals::default(),
        progress: MirrorProgress::new(args.until_end, *to_copy, Instant::now()),
        topics: args.http_listen.is_some().then(topic_metrics::Topics::default),
        readiness,
        started: Instant::now(),
        skips: skipped > 0,
        topic: found.topics.into_keys().next(),
    };
    let watch = Watch::new(found.ends, args.aborts_on_refused_record(), &config.settings.group);
    let end = mirror.watch(watch, &mut signals).await;
    systemd::stopping().await;
    let outcome = mirror.stop(end, &mut signals).await;
    served.cancel();
    outcome
}

/// The reason for the end of a mirror.
enum End {
    /// The decision of the watch.
    Decided(Result<(), Failure>),
    /// A signal with this name.
    Signal(&'static str),
    /// The worker or the leader failed.
    Broken(Failure),
}

/// A running mirror.
struct Mirror<'a> {
    config: &'a MirrorConfig,
    process: Process,
    totals: Totals,
    progress: MirrorProgress,
    /// The metrics of the topics, if a port serves them.
    topics: Option<topic_metrics::Topics>,
    readiness: Readiness,
    started: Instant,
    /// Whether it skips records that existed at the start.
    skips: bool,
    /// One of the topics.
    topic: Option<TopicName>,
}

impl Mirror<'_> {
    /// Checks the mirror until it ends.
    async fn watch(&mut self, mut watch: Watch, signals: &mut Signals) -> End {
        let mut ticks = interval(LOOK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    let view = self.look();
                    ticks.reset_after(display_interval(view.partitions.len()));
                    self.progress.show(&self.totals.status(&view), watch.left(&view), Instant::now());
                    match watch.judge(&view, Instant::now()) {
                        NextStep::GoOn => {}
                        NextStep::Done => break,
                        NextStep::Stop(failure) => return End::Decided(Err(failure)),
                    }
                }
                name = signals.next() => return End::Signal(name),
                failure = self.process.broken() => return End::Broken(failure),
            }
        }
        tokio::select! {
            outcome = self.process.check_tombstones(&self.config.route) => End::Decided(outcome),
            name = signals.next() => End::Signal(name),
        }
    }

    /// Reads the leader's view, and publishes metrics and readiness.
    fn look(&mut self) -> MirrorView {
        let view = self.process.view();
        self.totals.take(&view);
        if let Some(topics) = &mut self.topics {
            topics.show(&self.config.route, &view);
        }
        self.readiness.send_replace(view.missing_for_readiness());
        view
    }

    /// Finishes the in-flight records, stores offsets and prints the summary.
    async fn stop(mut self, end: End, signals: &mut Signals) -> Result<(), Failure> {
        output::live::erase_line();
        let (outcome, why) = match end {
            End::Decided(Ok(())) if self.skips => (Ok(()), "all records after the skipped ones are copied"),
            End::Decided(Ok(())) => (Ok(()), "all records that existed at the start are copied"),
            End::Decided(Err(failure)) => (Err(failure), "stopping"),
            End::Signal(name) => {
                output::note(format!("{name}: finishing the in-flight records; a second signal stops at once"));
                (Ok(()), name)
            }
            End::Broken(failure) => (Err(failure), "stopping"),
        };
        tracing::info!(why, "draining");
        self.process.drain();
        let mut ticks = interval(LOOK_INTERVAL);
        let drained = loop {
            tokio::select! {
                drained = self.process.drained() => break drained,
                name = signals.next() => {
                    return Err(Failure::failed(format!(
                        "second {name}: stopped at once; the next run copies the records since the last committed offsets again"
                    )));
                }
                // The summary includes records that are copied until then.
                _ = ticks.tick() => drop(self.look()),
            }
        };
        let has_filter = !self.config.settings.options.record_filter().is_empty();
        let summed_up = summary::print(&self.totals, self.started.elapsed(), has_filter);
        self.process.end().await;
        let is_others = matches!(&outcome, Err(failure) if failure.exit == Exit::Conflict);
        if let Some(topic) = self.topic.filter(|_| !is_others) {
            tokio::select! {
                () = renew_offsets(self.config, topic) => {}
                _ = signals.next() => {}
            }
        }
        outcome.and(drained).and(summed_up)
    }
}

/// Restarts the retention time of the offsets, which may count from the last use of the group by MirrorMaker 1.
async fn renew_offsets(config: &MirrorConfig, topic: TopicName) {
    let (source, group) = (config.source.clone(), config.settings.group.clone());
    let renew = move || KafkaClients.offsets(&source, &group)?.renew(&topic);
    if let Ok(Err(error)) = tokio::task::spawn_blocking(renew).await {
        tracing::warn!(%error, "the group's offsets may expire early");
    }
}
