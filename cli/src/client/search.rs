//! Decides which controller to ask next, and collects their answers.

use std::collections::{BTreeMap, VecDeque};

use super::attempt::AttemptError;

/// The result of asking one controller.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Response {
    /// It answered but does not lead.
    NotLeader(String),
    /// It cannot be reached. No request was sent.
    Unreachable(String),
    /// One side does not accept the certificate of the other.
    Refused(String),
    /// It received the request but did not respond.
    Unanswered(String),
}

/// A search for the leader in rounds over all controllers. Leaders that others name come first.
pub struct Search {
    given: Vec<String>,
    left: VecDeque<String>,
    asked: Vec<String>,
    seen: BTreeMap<String, Response>,
    /// A controller that received the request but did not respond. A change may have been applied.
    pub unanswered: Option<String>,
}

impl Search {
    /// Starts a search with the first of these addresses.
    pub fn new(given: &[String]) -> Self {
        let left = given.iter().cloned().collect();
        Self { given: given.to_vec(), left, asked: Vec::new(), seen: BTreeMap::new(), unanswered: None }
    }

    /// The next address to ask; `None` if all were asked in this round.
    pub fn next(&mut self) -> Option<String> {
        loop {
            let address = self.left.pop_front()?;
            if !self.asked.contains(&address) {
                self.asked.push(address.clone());
                return Some(address);
            }
        }
    }

    /// Asks this leader next, unless it was already asked in this round.
    pub fn ask_next(&mut self, leader: Option<String>) {
        if let Some(leader) = leader.filter(|leader| !leader.is_empty()) {
            self.left.push_front(leader);
        }
    }

    /// Records the result of asking a controller.
    pub fn saw(&mut self, address: &str, trouble: AttemptError) {
        let seen = match trouble {
            AttemptError::Final(_) => return,
            AttemptError::NotLeader { leader, why } => {
                self.ask_next(leader);
                Response::NotLeader(why)
            }
            AttemptError::Unreachable(why) => Response::Unreachable(why),
            AttemptError::Refused(why) => Response::Refused(why),
            AttemptError::Unanswered(why) => {
                self.unanswered = Some(address.to_owned());
                Response::Unanswered(why)
            }
        };
        self.seen.insert(address.to_owned(), seen);
    }

    /// Whether another round can help: a controller is reachable, or a request has no response yet.
    pub fn is_worth_another_round(&self) -> bool {
        self.unanswered.is_some()
            || self.seen.values().any(|seen| !matches!(seen, Response::Unreachable(_) | Response::Refused(_)))
    }

    /// Starts another round with the given addresses.
    pub fn another_round(&mut self) {
        self.left = self.given.iter().cloned().collect();
        self.asked.clear();
    }

    /// One line for each controller that was asked.
    pub fn report(&self) -> impl Iterator<Item = String> {
        let line = |(address, seen): (&String, &Response)| {
            let (Response::NotLeader(why)
            | Response::Unreachable(why)
            | Response::Refused(why)
            | Response::Unanswered(why)) = seen;
            format!("{address}: {why}")
        };
        self.seen.iter().map(line)
    }

    pub fn somebody_refused(&self) -> bool {
        self.seen.values().any(|seen| matches!(seen, Response::Refused(_)))
    }

    /// Whether a controller has received the last request to it, and has not responded.
    pub fn somebody_is_silent(&self) -> bool {
        self.seen.values().any(|seen| matches!(seen, Response::Unanswered(_)))
    }

    pub fn somebody_answered(&self) -> bool {
        self.seen.values().any(|seen| matches!(seen, Response::NotLeader(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search() -> Search {
        Search::new(&["a:1".to_owned(), "b:1".to_owned()])
    }

    fn not_leader(leader: Option<&str>) -> AttemptError {
        AttemptError::NotLeader { leader: leader.map(str::to_owned), why: "does not lead".to_owned() }
    }

    #[test]
    fn a_named_leader_is_asked_next_and_no_controller_twice_per_round() {
        let mut search = search();
        assert_eq!(search.next().as_deref(), Some("a:1"));
        search.saw("a:1", not_leader(Some("c:1")));
        assert_eq!(search.next().as_deref(), Some("c:1"));
        search.saw("c:1", not_leader(Some("a:1")));
        assert_eq!(search.next().as_deref(), Some("b:1"));
        search.saw("b:1", not_leader(Some("c:1")));
        assert_eq!(search.next(), None);
        search.another_round();
        assert_eq!(search.next().as_deref(), Some("a:1"));
    }

    #[test]
    fn the_search_ends_after_a_round_without_a_reachable_controller() {
        let mut search = search();
        for address in ["a:1", "b:1"] {
            search.saw(address, AttemptError::Unreachable("connection refused".to_owned()));
        }
        assert!(!search.is_worth_another_round() && !search.somebody_answered());
        assert_eq!(search.report().collect::<Vec<_>>(), ["a:1: connection refused", "b:1: connection refused"]);
        search.saw("b:1", not_leader(None));
        assert!(search.is_worth_another_round() && search.somebody_answered());
    }

    #[test]
    fn an_unanswered_request_is_sent_again() {
        let mut search = search();
        search.saw("a:1", AttemptError::Unanswered("the connection failed".to_owned()));
        search.saw("a:1", AttemptError::Unreachable("connection refused".to_owned()));
        assert!(search.is_worth_another_round());
        assert_eq!(search.unanswered.as_deref(), Some("a:1"));
    }
}
