//! Sends questions about groups to their coordinators: all brokers at once, and many questions in one round trip.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::future::join_all;
use kafka_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::{Request, StrBytes};
use tokio::time::{Instant, sleep, timeout_at};

use super::link::Link;
use super::messages::Versioned;
use super::settings::{Address, Settings};
use crate::error::{Error, ErrorKind};
use crate::ffi::code::{Code, Failure};

/// The pause before a coordinator that starts is asked again.
const PAUSE: Duration = Duration::from_millis(100);
/// The groups in one request.
const GROUPS_MAX: usize = 200;
/// The connections to one broker. It serves the requests of a connection one by one, and each commit waits for the replicas.
const LINKS_MAX: usize = 8;
/// The number of groups whose coordinators are remembered.
const KNOWN_MAX: usize = 100_000;

/// A broker's answer about one group.
pub(super) type Outcome<T> = Result<T, Failure>;

/// A question to a broker.
pub(super) trait Question {
    type Request: Versioned;
    type Answer;
    /// The first version in which a request has many groups. In others, there is one question in each request.
    const MANY_SINCE: i16 = i16::MAX;

    fn group(&self) -> &str;

    fn request(questions: &[&Self], version: i16) -> Self::Request;

    /// One outcome for each question.
    fn answers(
        questions: &[&Self],
        response: <Self::Request as Request>::Response,
        version: i16,
    ) -> Vec<Outcome<Self::Answer>>;
}

/// Connections to the brokers of one cluster.
pub(super) struct Coordinators {
    settings: Settings,
    /// The connections without a request. Those to a bootstrap address have no key.
    idle: RefCell<BTreeMap<Option<Address>, Vec<Link>>>,
    known: BTreeMap<String, Address>,
}

impl Coordinators {
    pub fn new(settings: Settings) -> Self {
        Self { settings, idle: RefCell::default(), known: BTreeMap::new() }
    }

    /// Asks the coordinator of each group, again while it starts or has moved. A broker that fails concerns only its groups.
    ///
    /// # Errors
    /// If no broker tells who the coordinators are.
    pub async fn ask<Q: Question>(
        &mut self,
        questions: &[Q],
        deadline: Instant,
    ) -> Result<Vec<Result<Q::Answer, Error>>, Error> {
        if self.known.len() > KNOWN_MAX {
            self.known.clear();
        }
        let mut answers: Vec<_> = questions.iter().map(|_| Err(late())).collect();
        let mut open: Vec<usize> = (0..questions.len()).collect();
        loop {
            let mut outcomes = self.find(questions, &open, deadline).await?;
            let mut by_broker: BTreeMap<&Address, Vec<usize>> = BTreeMap::new();
            for at in open.drain(..) {
                if let Some(broker) = self.known.get(questions[at].group()) {
                    by_broker.entry(broker).or_default().push(at);
                }
            }
            let parts = by_broker.iter().flat_map(|(broker, places)| {
                places.chunks(places.len().div_ceil(LINKS_MAX).max(GROUPS_MAX / 2)).map(|part| (*broker, part))
            });
            let this = &*self;
            let exchanges = parts.map(|(broker, part)| async move {
                let asked: Vec<&Q> = part.iter().map(|at| &questions[*at]).collect();
                (part.to_vec(), this.exchange(Some(broker), &asked, deadline).await)
            });
            let exchanged = join_all(exchanges).await;
            for (part, exchanged) in exchanged {
                match exchanged {
                    Ok(found) => outcomes.extend(part.into_iter().zip(found)),
                    Err(error) => part.into_iter().for_each(|at| {
                        self.known.remove(questions[at].group());
                        answers[at] = Err(error.clone());
                    }),
                }
            }
            for (at, outcome) in outcomes {
                if outcome.as_ref().is_err_and(|failure| is_moving(failure.code)) {
                    self.known.remove(questions[at].group());
                    open.push(at);
                }
                answers[at] = outcome.map_err(error);
            }
            if open.is_empty() || Instant::now() + 2 * PAUSE > deadline {
                return Ok(answers);
            }
            sleep(PAUSE).await;
        }
    }

    /// Asks each of these brokers the same.
    pub async fn ask_each<Q: Question>(
        &self,
        brokers: &[Address],
        question: &Q,
        deadline: Instant,
    ) -> Result<Vec<Q::Answer>, Error> {
        let ask = async |broker: &Address| loop {
            match self.exchange(Some(broker), &[question], deadline).await?.remove(0) {
                Err(failure) if is_moving(failure.code) && Instant::now() + 2 * PAUSE < deadline => sleep(PAUSE).await,
                outcome => return outcome.map_err(error),
            }
        };
        let named = async |broker: &Address| {
            ask(broker).await.map_err(|error| Error::new(error.kind, format_args!("broker {broker}: {error}")))
        };
        join_all(brokers.iter().map(named)).await.into_iter().collect()
    }

    /// Looks up the coordinators that are not known. Returns the questions whose group has none.
    async fn find<Q: Question>(
        &mut self,
        questions: &[Q],
        open: &[usize],
        deadline: Instant,
    ) -> Result<Vec<(usize, Outcome<Q::Answer>)>, Error> {
        let unknown = open.iter().map(|at| (*at, Find(questions[*at].group())));
        let (places, finds): (Vec<_>, Vec<_>) = unknown.filter(|(_, find)| !self.known.contains_key(find.0)).unzip();
        let mut failures = Vec::new();
        if !finds.is_empty() {
            let found = self.exchange(None, &Vec::from_iter(&finds), deadline).await?;
            for ((at, Find(group)), found) in places.into_iter().zip(finds).zip(found) {
                match found {
                    Ok(broker) => drop(self.known.insert(group.to_owned(), broker)),
                    Err(failure) => failures.push((at, Err(failure))),
                }
            }
        }
        Ok(failures)
    }

    /// Asks a broker, or any. Opens a new connection if the last one has ended.
    async fn exchange<Q: Question>(
        &self,
        broker: Option<&Address>,
        questions: &[&Q],
        deadline: Instant,
    ) -> Result<Vec<Outcome<Q::Answer>>, Error> {
        let asking = async {
            let fits = |key: &Option<Address>| broker.is_none() || key.as_ref() == broker;
            let kept =
                self.idle.borrow_mut().iter_mut().find_map(|(key, links)| {
                    if fits(key) { links.pop().map(|link| (key.clone(), link)) } else { None }
                });
            if let Some((key, link)) = kept
                && let Ok(answers) = self.exchange_on(key, link, questions).await
            {
                return Ok(answers);
            }
            let link = match broker {
                Some(broker) => Link::open(broker, &self.settings).await?,
                None => Link::to_any(&self.settings).await?,
            };
            self.exchange_on(broker.cloned(), link, questions).await
        };
        timeout_at(deadline, asking).await.unwrap_or_else(|_| Err(late()))
    }

    /// Keeps the connection only after all answers: the rest of a late one would be taken for the next.
    async fn exchange_on<Q: Question>(
        &self,
        key: Option<Address>,
        mut link: Link,
        questions: &[&Q],
    ) -> Result<Vec<Outcome<Q::Answer>>, Error> {
        let version = link.version::<Q::Request>()?;
        let parts = questions.chunks(if version >= Q::MANY_SINCE { GROUPS_MAX } else { 1 });
        let requests: Vec<_> = parts.clone().map(|part| Q::request(part, version)).collect();
        let responses = link.ask_all(&requests, &self.settings).await?;
        self.idle.borrow_mut().entry(key).or_default().push(link);
        Ok(parts.zip(responses).flat_map(|(part, response)| Q::answers(part, response, version)).collect())
    }
}

/// Which broker coordinates a group?
struct Find<'a>(&'a str);

impl Versioned for FindCoordinatorRequest {
    const USED: RangeInclusive<i16> = 0..=4;
}

impl Question for Find<'_> {
    type Request = FindCoordinatorRequest;
    type Answer = Address;
    const MANY_SINCE: i16 = 4;

    fn group(&self) -> &str {
        self.0
    }

    fn request(questions: &[&Self], version: i16) -> Self::Request {
        match version >= Self::MANY_SINCE {
            true => Self::Request::default().with_coordinator_keys(questions.iter().map(|find| text(find.0)).collect()),
            false => Self::Request::default().with_key(text(questions[0].0)),
        }
    }

    fn answers(questions: &[&Self], response: FindCoordinatorResponse, version: i16) -> Vec<Outcome<Address>> {
        let address = |code, host: &StrBytes, port: i32| {
            check(code).map(|()| Address { host: host.to_string(), port: port.try_into().unwrap_or_default() })
        };
        if version < Self::MANY_SINCE {
            return vec![address(response.error_code, &response.host, response.port)];
        }
        let found = response.coordinators.iter();
        in_order(questions, found.map(|one| (one.key.as_str(), address(one.error_code, &one.host, one.port))))
    }
}

/// Puts the outcomes for groups into the order of the questions.
pub(super) fn in_order<'a, Q: Question>(
    questions: &[&Q],
    outcomes: impl Iterator<Item = (&'a str, Outcome<Q::Answer>)>,
) -> Vec<Outcome<Q::Answer>> {
    let mut outcomes: BTreeMap<_, _> = outcomes.collect();
    let missing = || Err(Failure { code: Code::TIMED_OUT, text: "the broker's answer lacks the group".to_owned() });
    questions.iter().map(|question| outcomes.remove(question.group()).unwrap_or_else(missing)).collect()
}

pub(super) fn check(code: i16) -> Outcome<()> {
    Failure::check(Code(code.into()))
}

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn is_moving(code: Code) -> bool {
    [Code::COORDINATOR_LOAD_IN_PROGRESS, Code::COORDINATOR_NOT_AVAILABLE, Code::NOT_COORDINATOR].contains(&code)
}

pub(super) fn error(failure: Failure) -> Error {
    Error::new(if is_moving(failure.code) { ErrorKind::Unreachable } else { failure.code.kind() }, failure.text)
}

fn late() -> Error {
    Error::new(ErrorKind::Unreachable, "no answer in time")
}
