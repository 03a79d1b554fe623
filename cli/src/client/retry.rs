//! Finds the leader and sends requests to it, with retries until the timeout. A change keeps its request id in all
//! attempts, so it is applied only once. If a change was sent but never answered, its outcome is unknown: neither
//! success nor failure.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use proto::v1::{ChangeReply, Controller, ControllerChangeReply, RequestContext};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};
use tonic::{Response, Status};

use super::actor::actor;
use super::attempt::Admin;
use super::attempt::{self, Access, AttemptError};
use super::release;
use super::search::Search;
use crate::output;
use crate::output::failure::{Exit, Failure};

/// The pause between two rounds over all controllers. An election takes a few rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(200);

/// The least time for an attempt that begins shortly before the timeout. With less, a controller could not even say that
/// it does not lead, and the outcome of a change would be unknown. With TLS, that takes five round trips of up to 250 ms.
const ATTEMPT_MIN: Duration = Duration::from_millis(1_500);

/// After this time, a note says what the command is waiting for.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Each request has a connection, and a process can often open only 1,024 files. A switch sends one for each route.
pub const IN_FLIGHT_MAX: usize = 512;

pub struct Client {
    access: Access,
    controllers: Vec<String>,
    timeout: Duration,
    /// How long a controller that responds to pings may work on a request, even after `timeout`.
    response_timeout: Duration,
    /// Whether the note about waiting for a leader was already printed.
    is_wait_told: Cell<bool>,
    /// Whether a leader has accepted a change, so that its release is known to be supported.
    has_changed: Cell<bool>,
    /// The last controller that responded. It gets the next request first, because each lost one costs a timeout.
    leader: RefCell<Option<String>>,
    in_flight: Semaphore,
}

/// Why a request has no response.
enum NoAnswer {
    /// The leader gave a final answer.
    Rejected(Failure),
    /// The timeout expired, or no controller can be reached.
    Nobody(Box<Search>),
}

impl Client {
    /// Uses renewed certificates from now on, for a command that runs longer than one is valid. Needs a runtime.
    pub fn keep_credentials_current(&self) {
        if let Some(credentials) = &self.access.credentials {
            tokio::spawn(credentials.clone().keep_current());
        }
    }

    /// Creates a client for these controllers. `timeout` limits each request, including all attempts.
    pub fn new(access: Access, controllers: Vec<String>, timeout: Duration) -> Self {
        Self {
            access,
            controllers,
            timeout,
            response_timeout: Duration::ZERO,
            is_wait_told: Cell::new(false),
            has_changed: Cell::new(false),
            leader: RefCell::default(),
            in_flight: Semaphore::new(IN_FLIGHT_MAX),
        }
    }

    pub fn with_response_timeout(self, response_timeout: Duration) -> Self {
        Self { response_timeout, ..self }
    }

    /// Also asks these controllers from now on, so that a long command outlasts those that the user has named.
    pub fn learn(&mut self, controllers: &[Controller]) {
        for Controller { address, .. } in controllers {
            if !self.controllers.contains(address) {
                self.controllers.push(address.clone());
            }
        }
    }

    /// Sends a read-only request to the leader.
    pub async fn read<R>(&self, call: impl AsyncFn(Admin) -> Result<Response<R>, Status>) -> Result<R, Failure> {
        self.ask(call).await.map_err(|lost| match lost {
            NoAnswer::Rejected(failure) => failure,
            NoAnswer::Nobody(search) if search.somebody_is_silent() && !search.somebody_answered() => {
                let remedy = "check that controller's log, or use --timeout to wait longer".to_owned();
                Failure::new(Exit::NoController, format!("the request got no result within {:?}:", self.timeout))
                    .with_lines(search.report().chain([remedy]))
            }
            NoAnswer::Nobody(search) => self.nobody(&search),
        })
    }

    /// Sends a change to the leader. `find_out` is the command that shows whether it was applied.
    pub async fn change<R>(
        &self,
        find_out: &str,
        call: impl AsyncFn(Admin, RequestContext) -> Result<Response<R>, Status>,
    ) -> Result<R, Failure> {
        self.send_change(find_out, &context(), &call).await
    }

    /// Sends a change that needs several steps, each time to the current leader, until it is complete. Reports the
    /// progress after each step. The timeout applies to the time without progress.
    pub async fn change_by_steps(
        &self,
        find_out: &str,
        call: impl AsyncFn(Admin, RequestContext) -> Result<Response<ControllerChangeReply>, Status>,
        tell: impl Fn(&str),
    ) -> Result<ChangeReply, Failure> {
        let (context, mut told, mut since) = (context(), String::new(), Instant::now());
        loop {
            let reply = self.send_change(find_out, &context, &call).await?;
            if let Some(done) = reply.done {
                return Ok(done);
            }
            if told != reply.progress {
                (told, since) = (reply.progress, Instant::now());
                tell(&told);
            } else if since.elapsed() >= self.timeout {
                return Err(Failure::failed(format!(
                    "not complete, without progress for {:?}: {told}; run the same command again to continue, or use \
                     --timeout to wait longer",
                    self.timeout
                )));
            }
        }
    }

    async fn send_change<R>(
        &self,
        find_out: &str,
        context: &RequestContext,
        call: &impl AsyncFn(Admin, RequestContext) -> Result<Response<R>, Status>,
    ) -> Result<R, Failure> {
        let checked_call = async |mut admin: Admin| {
            if !self.has_changed.get() {
                release::check(&mut admin).await?;
            }
            call(admin, context.clone()).await
        };
        let reply = self.ask(checked_call).await.map_err(|lost| self.unchanged(lost, find_out))?;
        self.has_changed.set(true);
        Ok(reply)
    }

    /// The failure of a change without a response.
    fn unchanged(&self, lost: NoAnswer, find_out: &str) -> Failure {
        match lost {
            NoAnswer::Rejected(failure) => failure,
            NoAnswer::Nobody(search) => match &search.unanswered {
                Some(address) => {
                    let text = format!(
                        "outcome unknown: {address} received the change but did not respond within {:?}, so it may or \
                         may not be applied",
                        self.timeout
                    );
                    Failure::new(Exit::Unknown, text)
                        .with_lines(search.report().chain([format!("find out with: `{find_out}`")]))
                }
                None => self.nobody(&search),
            },
        }
    }

    /// Sends a request that every controller can answer to each of them, until a response `is_best`. Otherwise returns
    /// the first response with the greatest `worth`. `leader` returns the address of a leader that a response contains.
    pub async fn read_from_best<R>(
        &self,
        call: impl AsyncFn(Admin) -> Result<Response<R>, Status>,
        is_best: impl Fn(&R) -> bool,
        worth: impl Fn(&R) -> u64,
        leader: impl Fn(&R) -> Option<String>,
    ) -> Result<R, Failure> {
        let deadline = Instant::now() + self.timeout;
        let mut search = Search::new(&self.controllers);
        search.ask_next(self.leader.borrow().clone());
        let mut found: Option<R> = None;
        while let Some(address) = search.next() {
            match self.once(&address, deadline, Duration::ZERO, &call).await {
                Ok(reply) if is_best(&reply) => {
                    self.leader.replace(Some(address));
                    return Ok(reply);
                }
                Ok(reply) => {
                    search.ask_next(leader(&reply));
                    if found.as_ref().is_none_or(|found| worth(&reply) > worth(found)) {
                        found = Some(reply);
                    }
                }
                Err(AttemptError::Final(failure)) => return Err(failure),
                Err(trouble) => search.saw(&address, trouble),
            }
        }
        found.ok_or_else(|| self.nobody(&search))
    }

    async fn ask<R>(&self, call: impl AsyncFn(Admin) -> Result<Response<R>, Status>) -> Result<R, NoAnswer> {
        let reply = Cell::new(None);
        let keep_reply = async |admin| Ok(call(admin).await?.map(|message| reply.set(Some(message))));
        self.ask_leader(&|admin| Box::pin(keep_reply(admin))).await?;
        Ok(reply.take().expect("the last call has succeeded"))
    }

    /// It is not generic, because it would be compiled anew for each of a hundred callers.
    async fn ask_leader<'a>(
        &self,
        call: &dyn Fn(Admin) -> LocalBoxFuture<'a, Result<Response<()>, Status>>,
    ) -> Result<(), NoAnswer> {
        let _permit = self.in_flight.acquire().await.expect("it is never closed");
        let started = Instant::now();
        let deadline = started + self.timeout;
        let mut search = Search::new(&self.controllers);
        search.ask_next(self.leader.borrow().clone());
        loop {
            while let Some(address) = search.next() {
                let limit = deadline.max(Instant::now() + ATTEMPT_MIN.min(self.timeout));
                // A leader without a quorum needs seconds for each attempt, and more time does not help it.
                let response_timeout = if search.unanswered.is_none() { self.response_timeout } else { Duration::ZERO };
                match self.once(&address, limit, response_timeout, &async |admin| call(admin).await).await {
                    Ok(()) => {
                        self.leader.replace(Some(address));
                        return Ok(());
                    }
                    Err(AttemptError::Final(failure)) => return Err(NoAnswer::Rejected(failure)),
                    Err(trouble) => search.saw(&address, trouble),
                }
                if Instant::now() >= deadline {
                    return Err(NoAnswer::Nobody(Box::new(search)));
                }
            }
            let next = Instant::now() + ROUND_PAUSE;
            if next >= deadline || !search.is_worth_another_round() {
                return Err(NoAnswer::Nobody(Box::new(search)));
            }
            if started.elapsed() >= SILENCE_MAX {
                self.report_wait();
            }
            sleep_until(next).await;
            search.another_round();
        }
    }

    /// Sends a request to one controller.
    async fn once<R>(
        &self,
        address: &str,
        deadline: Instant,
        response_timeout: Duration,
        call: &impl AsyncFn(Admin) -> Result<Response<R>, Status>,
    ) -> Result<R, AttemptError> {
        let admin = attempt::connect(&self.access, address, deadline).await?;
        attempt::answer(address, deadline.max(Instant::now() + response_timeout), call(admin)).await
    }

    /// Prints once that the command waits for a leader.
    fn report_wait(&self) {
        if !self.is_wait_told.get() {
            self.is_wait_told.set(true);
            output::note(format!("waiting for a controller that leads (at most {:?})", self.timeout));
        }
    }

    fn nobody(&self, search: &Search) -> Failure {
        let (what, remedy) = if search.somebody_answered() {
            (format!("no controller leads, after {:?}", self.timeout), "start enough controllers for a majority")
        } else if search.somebody_refused() {
            (
                "no controller can be used".to_owned(),
                "check the certificates in the folder that --tls or REPLISOME_TLS names, or else in /etc/replisome/tls/operator",
            )
        } else {
            ("no controller can be reached".to_owned(), "start one, or give other addresses with --controllers")
        };
        Failure::new(Exit::NoController, format!("{what}:")).with_lines(search.report().chain([remedy.to_owned()]))
    }
}

/// Creates the context of a new request.
fn context() -> RequestContext {
    RequestContext { request_id: ulid::Ulid::generate().to_string(), actor: actor() }
}
