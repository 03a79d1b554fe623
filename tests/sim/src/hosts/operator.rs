//! The operator. Sends changes to the controllers' gRPC service over the faulty network. At the end, it repeats
//! acknowledged changes under their request ids (C7).

use std::sync::Arc;
use std::time::Duration;

use proto::v1::{ChangeReply, RequestContext};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::hosts::asker::{Answer, Asker};
use crate::hosts::caller::Caller;
use crate::hosts::requests::Request;
use crate::site::{Phase, Site};

pub const NAME: &str = "operator";
/// The number of additional callers.
const CALLERS: usize = 3;
/// The timeout of a change while there are faults.
const TIMEOUT: Duration = Duration::from_secs(6);
/// How many acknowledged changes are repeated at the end.
const REPEATED: usize = 40;

pub struct Operator {
    site: Arc<Site>,
    asker: Asker,
    acknowledged: Vec<(Request, String, u64)>,
}

impl Operator {
    pub fn new(site: &Arc<Site>, dice: Dice) -> Self {
        Self { site: site.clone(), asker: Asker::new(site, NAME, dice), acknowledged: Vec::new() }
    }

    /// Executes the tasks of each phase.
    pub async fn run(mut self) -> turmoil::Result {
        for number in 0..CALLERS {
            let caller = Caller::new(&self.site, number, self.site.world.dice(&format!("caller {number}")));
            tokio::spawn(caller.run());
        }
        let mut done = None;
        loop {
            let phase = self.site.phase();
            if phase > Phase::Trouble {
                self.site.orders.grow_targets(&self.site);
            }
            match phase {
                Phase::Trouble => self.meddle().await,
                _ if done == Some(phase) => {}
                Phase::Found => {
                    _ = self.insist(self.site.orders.found(self.site.world.scenario(), self.site.pools)).await
                }
                Phase::Heal => {
                    // An unanswered change may still be applied later. Then a request is refused, and the current state
                    // is read again.
                    while !self.insist(self.site.orders.restore()).await {
                        sleep(Duration::from_millis(500)).await;
                    }
                    self.repeat().await;
                }
                Phase::Moves => {
                    let moves = self.site.orders.moves(&self.site, &mut self.asker.dice);
                    for request in moves {
                        self.change(request, TIMEOUT).await;
                        sleep(self.asker.dice.millis(300, 900)).await;
                    }
                }
                Phase::Election | Phase::Switch | Phase::Over => {}
            }
            done = Some(phase);
            self.site.operator_did(phase);
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Sends a random change.
    async fn meddle(&mut self) {
        sleep(self.asker.dice.millis(200, 2_500)).await;
        if let Some(request) = self.site.orders.random(&self.site, &mut self.asker.dice) {
            self.change(request, TIMEOUT).await;
        }
    }

    /// Repeats each change until it is answered. Returns whether none was refused.
    async fn insist(&mut self, requests: Vec<Request>) -> bool {
        let mut all_given = true;
        for request in requests {
            let answer = loop {
                match self.change(request.clone(), TIMEOUT).await {
                    Answer::Unknown => {}
                    answer => break answer,
                }
            };
            all_given &= matches!(answer, Answer::Given(_));
        }
        all_given
    }

    /// Repeats acknowledged changes, which must be known.
    async fn repeat(&mut self) {
        let from = self.acknowledged.len().saturating_sub(REPEATED);
        let latest: Vec<_> = self.acknowledged.iter().skip(from).cloned().collect();
        for (request, id, revision) in latest {
            loop {
                match self.ask(&request, &id, TIMEOUT).await {
                    Answer::Given(again) if again.revision == revision => break,
                    Answer::Unknown => {}
                    Answer::Given(again) => {
                        return self.lost(
                            &request,
                            revision,
                            &format!("but a repeated request returned {}", again.revision),
                        );
                    }
                    Answer::Refused(_) => return self.lost(&request, revision, "but a repeated request was refused"),
                }
            }
        }
    }

    fn lost(&self, request: &Request, revision: u64, found: &str) {
        let found = format!("{request:?} was revision {revision}, {found}");
        self.site.world.violated("C7", "an acknowledged command survives", found);
    }

    /// Sends a change under a new request id.
    async fn change(&mut self, request: Request, timeout: Duration) -> Answer<ChangeReply> {
        let id = ulid::Ulid::generate().to_string();
        let answer = self.ask(&request, &id, timeout).await;
        let world = &self.site.world;
        match &answer {
            // A rebalance without moves is not a change, so each repetition evaluates the current state.
            Answer::Given(reply) if reply.existed && matches!(request, Request::Rebalance { .. }) => {
                world.note(NAME, format_args!("{request:?}: nothing to do"));
            }
            Answer::Given(ChangeReply { revision, .. }) => {
                let revision = *revision;
                world.note(NAME, format_args!("{request:?}: revision {revision}"));
                if let Some((before, _, last)) = self.acknowledged.last().filter(|(_, _, last)| *last >= revision) {
                    let found = format!("{request:?} is revision {revision}, {before:?} before it was {last}");
                    world.violated("C7", "revisions have the order of the answers", found);
                }
                self.acknowledged.push((request, id, revision));
            }
            Answer::Refused(why) => world.note(NAME, format_args!("{request:?}: refused: {why}")),
            Answer::Unknown => world.note(NAME, format_args!("{request:?}: unknown")),
        }
        answer
    }

    /// Sends a change under this request id.
    async fn ask(&mut self, request: &Request, id: &str, timeout: Duration) -> Answer<ChangeReply> {
        let context = RequestContext { request_id: id.to_owned(), actor: NAME.to_owned() };
        self.asker.ask(timeout, |admin| request.clone().ask(admin, context.clone())).await
    }
}
