//! Limits the connections of each client to a port with TLS.
//!
//! A client without a certificate may have a token, which only its first request shows. Until then its connection is
//! unconfirmed: it ends soon, and it makes room for a newer one. So silent clients cannot lock out those with a token.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use common::member::Member;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

/// How many connections a client can have.
const OWN_MAX: usize = 100;
/// How many connections the workers with a shared certificate can have: two for each worker of the largest tested fleet.
const SHARED_MAX: usize = 2_000;
/// How many connections all clients without a certificate can have.
const STRANGERS_MAX: usize = 200;
/// How long a connection can stay unconfirmed.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(10);

/// Whose limit a connection counts against.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Client {
    Member(Member),
    Stranger(IpAddr),
    /// All clients without TLS. They only get an error, and never replace others.
    Plain,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    #[default]
    Unconfirmed,
    Confirmed,
    Replaced,
}

/// The permission of a connection to stay open.
#[derive(Clone, Debug, Default)]
pub struct Permit(watch::Sender<State>);

impl Permit {
    /// Called when a request of the connection was allowed.
    pub fn confirm(&self) {
        self.settle(State::Confirmed);
    }

    /// Returns whether it was unconfirmed.
    fn settle(&self, new: State) -> bool {
        self.0.send_if_modified(|state| {
            let is_unconfirmed = *state == State::Unconfirmed;
            if is_unconfirmed {
                *state = new;
            }
            is_unconfirmed
        })
    }
}

/// The open connections, the oldest first. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Quota(Arc<Mutex<Vec<(Client, Permit)>>>);

impl Quota {
    /// Counts a connection while the returned future exists. The future completes when the connection must end.
    pub fn enter(&self, client: Client) -> Result<(Permit, impl Future<Output = ()> + Send + use<>), &'static str> {
        let mut open = self.0.lock();
        open.retain(|(_, permit)| !permit.0.is_closed());
        let is_stranger = |client: &Client| matches!(client, Client::Stranger(_));
        let limit = if matches!(&client, Client::Member(member) if member.is_shared()) { SHARED_MAX } else { OWN_MAX };
        make_room(&mut open, limit, |other| *other == client).ok_or("the client has too many connections")?;
        let permit = Permit::default();
        if is_stranger(&client) {
            make_room(&mut open, STRANGERS_MAX, is_stranger).ok_or("too many clients with tokens are connected")?;
        } else if client != Client::Plain {
            permit.confirm();
        }
        let mut state = permit.0.subscribe();
        open.push((client, permit.clone()));
        Ok((permit, async move {
            let _ = timeout(UNCONFIRMED_MAX, state.wait_for(|state| *state != State::Unconfirmed)).await;
            if *state.borrow() == State::Confirmed {
                std::future::pending::<()>().await;
            }
        }))
    }
}

/// If these clients have reached the limit, ends their oldest unconfirmed connection. `None` if there is none.
fn make_room(open: &mut Vec<(Client, Permit)>, limit: usize, counts: impl Fn(&Client) -> bool) -> Option<()> {
    if open.iter().filter(|(client, _)| counts(client)).count() >= limit {
        open.remove(open.iter().position(|(client, permit)| counts(client) && permit.settle(State::Replaced))?);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stranger(host: usize) -> Client {
        Client::Stranger([127, 0, 0, host as u8].into())
    }

    #[test]
    fn a_member_with_too_many_connections_locks_out_only_itself() {
        let quota = Quota::default();
        let enter = |name: &str| quota.enter(Client::Member(name.parse().unwrap()));
        for (name, limit) in [("viewer/a", OWN_MAX), ("worker/eu-*", SHARED_MAX)] {
            let mut open: Vec<_> = (0..limit).map(|_| enter(name).unwrap()).collect();
            assert!(enter(name).is_err() && enter("viewer/b").is_ok());
            open.pop();
            assert!(enter(name).is_ok());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_unconfirmed_connection_makes_room_for_a_new_one() {
        for (limit, hosts) in [(OWN_MAX, 1), (STRANGERS_MAX, 50)] {
            let quota = Quota::default();
            let mut open: Vec<_> = (0..limit).map(|number| quota.enter(stranger(number % hosts)).unwrap()).collect();
            let (_, unconfirmed) = open.remove(7);
            open.iter().for_each(|(permit, _)| permit.confirm());
            let (new, _open) = quota.enter(stranger(0)).unwrap();
            timeout(Duration::ZERO, unconfirmed).await.expect("it ends at once");
            new.confirm();
            assert!(quota.enter(stranger(0)).is_err());
            assert!(quota.enter(Client::Member("worker/w1".parse().unwrap())).is_ok());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_stays_only_if_it_is_confirmed() {
        let quota = Quota::default();
        let [(permit, confirmed), (_, unconfirmed)] = [1, 2].map(|host| quota.enter(stranger(host)).unwrap());
        permit.confirm();
        assert!(timeout(UNCONFIRMED_MAX * 2, unconfirmed).await.is_ok());
        assert!(timeout(UNCONFIRMED_MAX * 100, confirmed).await.is_err());
    }
}
