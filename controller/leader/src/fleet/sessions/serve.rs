//! Serves the connection of one worker, from its hello to its end.

use std::pin::pin;
use std::sync::Arc;

use common::assignment::{Down, Heartbeat, Hello, Refusal, RefusalKind, Renewal, Running, Up};
use common::clock::now_ms;
use common::ids::{SessionId, WorkerId};
use common::net::WorkerLink;
use common::version::{self, PREVIOUS, RELEASE};
use futures_util::future::OptionFuture;
use model::command_log::ProposeError;
use model::table::{Command, EventKind, NewEvent, Rejection, State};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::leave::{Leaving, drain, leave};
use super::worker_events::{self, WorkerEvents};
use crate::base::context::Context;
use crate::base::net::Net;
use crate::base::tasks::{End, Tasks};
use crate::metrics::QUICK_RETURNS_TOTAL;
use crate::observed::Observations;
use crate::observed::quick_returns::{RETURNS_MAX, Return};

/// What the connections share.
struct Server {
    observations: Arc<Observations>,
    events: Arc<WorkerEvents>,
    leaving: Leaving,
}

/// Accepts connections and serves each one in its own task.
pub(crate) async fn accept(context: Context, observations: Arc<Observations>, mut net: Box<dyn Net>) -> Option<End> {
    let server = Arc::new(Server { observations, events: Arc::default(), leaving: Leaving::new(&context) });
    let mut connections = Tasks::default();
    connections.spawn(worker_events::run(context.clone(), server.events.clone()));
    loop {
        tokio::select! {
            link = net.accept() => match link {
                Some(link) => connections.spawn(serve(context.clone(), server.clone(), link)),
                None => return Some(End::NetClosed),
            },
            end = connections.ended() => return Some(end),
        }
    }
}

async fn serve(context: Context, server: Arc<Server>, link: WorkerLink) -> Option<End> {
    let (mut up, down) = link.split();
    let hello = match timeout(context.config.lease, up.recv()).await {
        Ok(Some(Up::Hello(hello))) => hello,
        Ok(Some(_)) => {
            down.send(refused(&context, RefusalKind::Fatal, "the first message must be a hello"));
            return None;
        }
        Ok(None) | Err(_) => return None,
    };
    let session = hello.session;
    let worker = hello.worker.clone();
    // The worker is connected, so its session must not expire during the registration.
    context.sessions.hold(session, Instant::now() + context.config.lease);
    match register(&context, &server, hello).await {
        Ok(()) => {}
        Err(Unregistered::NotLeader) => return Some(End::NotLeader),
        Err(Unregistered::Unknown(why)) => {
            warn!(%worker, %session, why, "the outcome of a registration is unknown; the worker will retry");
            return None;
        }
        Err(Unregistered::Refused(kind, text)) => {
            // These workers ask once a second and are logged elsewhere.
            if kind != RefusalKind::OtherFleet {
                warn!(%worker, %session, why = text, "refused a worker");
            }
            down.send(refused(&context, kind, text));
            return None;
        }
    }
    info!(%worker, %session, "a worker connected");
    let config = &context.config;
    down.send(Down::Renewed(context.renewal(0)));
    let number = context.sessions.attach(session, down, Instant::now() + config.lease);
    let (end, leaves) = listen(&context, &server, session, number, &mut up).await;
    context.sessions.detach(session, number, Instant::now() + config.reconnect_grace);
    server.observations.shares.forget(session);
    info!(%worker, %session, "a worker disconnected");
    if end.is_none() && leaves { leave(&context, &server.leaving, session).await.err() } else { end }
}

fn refused(context: &Context, kind: RefusalKind, text: impl Into<String>) -> Down {
    Down::Refused(Refusal { kind, lease: context.config.lease, text: text.into() })
}

/// Handles messages until the connection ends or a newer connection of the session replaces it. Returns whether the
/// worker announced its shutdown.
async fn listen(
    context: &Context,
    server: &Server,
    session: SessionId,
    number: u64,
    up: &mut mpsc::Receiver<Up>,
) -> (Option<End>, bool) {
    let Context { sessions, config, .. } = context;
    let mut leaves = false;
    // Runs concurrently with the messages, because a proposal may take as long as a lease.
    let mut draining = pin!(OptionFuture::default());
    loop {
        let message = tokio::select! {
            message = up.recv() => message,
            Some(outcome) = &mut draining => match outcome {
                Ok(_) => {
                    draining.set(None.into());
                    continue;
                }
                Err(end) => return (Some(end), leaves),
            },
        };
        let Some(message) = message else { return (None, leaves) };
        if !sessions.renew(session, number, Instant::now() + config.lease) {
            return (None, false);
        }
        match message {
            Up::Hello(_) => {}
            Up::Heartbeat(heartbeat) => {
                sessions.respond(session, &heartbeat, renewal(context, server, session, &heartbeat))
            }
            Up::Inventory(mut inventory) => {
                if sessions.is_new_inventory(session, &inventory) {
                    share_names(&context.log.read(), &mut inventory.running);
                    sessions.set_inventory(session, inventory);
                }
            }
            Up::Progress(progress) => {
                server.events.note(&progress);
                server.observations.reported_ids.note(&progress);
                server.observations.positions.record_report(&progress, now_ms());
                server.events.add(server.observations.incidents.note(&progress, || context.log.read(), now_ms()));
                server.observations.add_copied(session, sessions.add_progress(session, progress), Instant::now());
            }
            Up::Draining => {
                leaves = true;
                server.observations.previous_assignments.note(&context.log.read(), session, Instant::now());
                draining.set(Some(drain(context, session)).into());
            }
        }
    }
}

fn renewal(context: &Context, server: &Server, session: SessionId, heartbeat: &Heartbeat) -> Renewal {
    let mut renewal = context.renewal(heartbeat.number);
    if !heartbeat.demands.is_empty() {
        let time = (Instant::now(), context.config.missing_after());
        renewal.shares = server.observations.shares.grant(&context.log.read(), session, &heartbeat.demands, time);
    }
    renewal
}

/// Replaces received names by the shared ones of the table. In a large fleet, names are most of an inventory.
fn share_names(state: &State, running: &mut [Running]) {
    for running in running {
        if let Some((partition, _)) = state.partitions().get_key_value(&running.partition) {
            running.partition = partition.clone();
        }
    }
}

/// Why a session is not registered.
enum Unregistered {
    /// Another leader may register it.
    NotLeader,
    /// The outcome is unknown.
    Unknown(String),
    /// The response for the worker.
    Refused(RefusalKind, String),
}

impl From<ProposeError> for Unregistered {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader => Self::NotLeader,
            ProposeError::Unknown(why) => Self::Unknown(why),
            ProposeError::Rejected(rejection @ Rejection::SessionEnded(_)) => {
                Self::Refused(RefusalKind::SessionEnded, rejection.to_string())
            }
            // Another session registered in between. The next attempt takes it into account.
            ProposeError::Rejected(rejection) => Self::Unknown(rejection.to_string()),
        }
    }
}

/// Whether a worker restarts so often that other workers get its partitions first. Records an event once per restart.
async fn detect_flapping(
    context: &Context,
    server: &Server,
    worker: &WorkerId,
    before: SessionId,
) -> Result<bool, Unregistered> {
    let judged = server.observations.quick_returns.judge(worker, before, Instant::now());
    let outcome = if judged == Return::Quick { "taken" } else { "refused" };
    match judged {
        Return::Quick => {}
        Return::TooMany { is_news: false } => return Ok(true),
        Return::TooMany { is_news: true } => {
            let text = format!(
                "worker {worker} restarted more than {RETURNS_MAX} times within a minute: other workers get its \
                 partitions before it can register again"
            );
            let event = NewEvent::new(EventKind::Session, text);
            if context.propose_or_log(Command::RecordEvents(vec![event])).await.is_err() {
                return Err(Unregistered::NotLeader);
            }
        }
    }
    metrics::counter!(QUICK_RETURNS_TOTAL.name, "outcome" => outcome).increment(1);
    Ok(judged != Return::Quick)
}

/// Registers a session if the table does not contain it. A worker that restarted in the same pool gets its own
/// partitions back at once, unless its previous process is still connected or it restarts repeatedly.
async fn register(context: &Context, server: &Server, hello: Hello) -> Result<(), Unregistered> {
    let Hello { worker, session, address, software, weight, pool, rack, fleet } = hello;
    if version::is_older(&software, PREVIOUS) {
        let text = format!(
            "worker {worker} runs release {software}, but controllers of release {RELEASE} admit only workers of \
             {PREVIOUS} or later: upgrade the worker; see docs/upgrading.md"
        );
        return Err(Unregistered::Refused(RefusalKind::Fatal, text));
    }
    let here = context.log.read().fleet().clone();
    if let Some(its) = fleet.filter(|its| *its != here) {
        let text = format!("these controllers belong to fleet {here}, but worker {worker} belongs to fleet {its}");
        if server.observations.foreign_workers.note(&worker, &its, Instant::now()) {
            warn!(%worker, "{text}");
        }
        return Err(Unregistered::Refused(RefusalKind::OtherFleet, text));
    }
    let replaces = context.log.read().session_of(&worker);
    if replaces == Some(session) {
        // After an election all workers reconnect, and each command would start new rounds over the table.
        return Ok(());
    }
    if let Some(current) = replaces {
        let in_use = |why| {
            let holder = context.log.read().sessions().get(&current).map(|session| session.address.clone());
            let holder = holder.unwrap_or_default();
            let text = format!("worker id {worker} is in use by {holder} (session {current}){why}");
            Unregistered::Refused(RefusalKind::InUse, text)
        };
        // A connection without a message for a lease is dead: its host failed without closing it.
        if context.sessions.is_attached(current) && !context.sessions.was_overdue(current, Instant::now()) {
            return Err(in_use("; stop that worker, or give this one another id"));
        }
        // During a hold, no other worker gets its partitions.
        let is_held = {
            let state = context.log.read();
            state.sessions().get(&current).is_some_and(|session| state.holds().contains_key(&session.pool))
        };
        if !is_held && detect_flapping(context, server, &worker, current).await? {
            return Err(in_use(", and it restarted too often within a minute: other workers get its partitions first"));
        }
    }
    let command = Command::RegisterSession { session, worker, address, software, weight, pool, replaces, rack };
    context.propose(command).await?;
    if let Some(replaced) = replaces {
        context.sessions.remove(replaced, "its worker restarted");
    }
    Ok(())
}
