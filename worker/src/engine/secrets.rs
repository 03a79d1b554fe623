//! Notices when a secret or a certificate was replaced, so that the route gets new clients without a restart. A separate
//! thread reads the files, because a file system may block.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::config::RouteConfig;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use kafka::client::Clients;

use crate::engine::board::{Board, Watchdog};
use crate::host::{Turn, Work, receive};

/// How often the files are read.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// The secrets of the route's clients.
pub(super) struct Secrets {
    is_replaced: AtomicBool,
    /// Ends the thread when it is dropped.
    _line: Sender<()>,
}

/// Compares the secrets periodically with those of the clients.
pub(super) struct Look<C> {
    clients: Arc<C>,
    route: RouteConfig,
    known: Fingerprints,
    secrets: Weak<Secrets>,
    line: Receiver<()>,
    board: Arc<Board>,
    _watchdog: Watchdog,
}

/// Of the source and the target cluster.
type Fingerprints = [Option<u64>; 2];

fn fingerprints<C: Clients>(clients: &C, route: &RouteConfig) -> Fingerprints {
    [&route.source, &route.target].map(|cluster| clients.secrets(cluster))
}

impl Secrets {
    /// The loop that watches the route's secrets; `None` if its clusters have none. Call this before the clients are
    /// created.
    pub(super) fn watch<C: Clients>(
        clients: &Arc<C>,
        route: &RouteConfig,
        board: &Arc<Board>,
        name: &str,
    ) -> Option<(Arc<Self>, Look<C>)> {
        let known = fingerprints(&**clients, route);
        if known == [None, None] {
            return None;
        }
        let (_line, line) = bounded(0);
        let secrets = Arc::new(Self { is_replaced: AtomicBool::new(false), _line });
        let look = Look {
            clients: clients.clone(),
            route: route.clone(),
            known,
            secrets: Arc::downgrade(&secrets),
            line,
            board: board.clone(),
            _watchdog: board.watch(name),
        };
        Some((secrets, look))
    }

    /// Whether the clients still use previous secrets.
    pub(super) fn are_replaced(&self) -> bool {
        self.is_replaced.load(Ordering::Relaxed)
    }
}

impl<C: Clients> Work for Look<C> {
    fn turn(&mut self, patience: Duration) -> Turn {
        if receive(&self.line, patience) == Err(RecvTimeoutError::Disconnected) {
            return Turn::End;
        }
        // A file that cannot be read may just be replaced.
        let found = fingerprints(&*self.clients, &self.route);
        let is_other = |(known, found): (&Option<u64>, &Option<u64>)| found.is_some() && known != found;
        if self.known.iter().zip(&found).any(is_other)
            && let Some(secrets) = self.secrets.upgrade()
            && !secrets.is_replaced.swap(true, Ordering::Relaxed)
        {
            tracing::info!(route = %self.route.name, "secrets or certificates were replaced: its partitions restart");
            self.board.notify();
        }
        Turn::Next(LOOK_EVERY)
    }
}

#[cfg(test)]
mod tests {
    use common::config::{ClientProperties, ClusterConfig};
    use common::ids::{ClusterName, FleetId, Revision, RouteName};
    use kafka::fake::{FakeClients, FakeCluster};

    use super::*;

    #[test]
    fn replaced_secrets_are_noticed_once_and_unreadable_ones_are_ignored() {
        let clusters = ["a", "b"].map(|name| (ClusterName::new(name).expect("legal"), FakeCluster::new(name)));
        let source = clusters[0].1.clone();
        let config = |name: &ClusterName| ClusterConfig { name: name.clone(), properties: ClientProperties::default() };
        let route = RouteConfig {
            name: RouteName::new("r").expect("legal"),
            fleet: FleetId::new("f").expect("legal"),
            incarnation: Revision(1),
            offsets_since: Revision(1),
            source: config(&clusters[0].0),
            target: config(&clusters[1].0),
            group: "g".into(),
            options: Default::default(),
            engine: common::config::Engine::Records,
            accept_foreign_offsets: false,
            commit_interval: Duration::from_secs(1),
            left_out: None,
        };
        let (clients, board) = (Arc::new(FakeClients::new(clusters)), Arc::default());
        assert!(Secrets::watch(&clients, &route, &board, "secrets").is_none(), "there are no secrets");
        source.set_secrets(Some(1));
        let (secrets, mut look) = Secrets::watch(&clients, &route, &board, "secrets").expect("there are secrets");
        for (found, are_replaced) in [(Some(1), false), (None, false), (Some(2), true)] {
            source.set_secrets(found);
            look.turn(Duration::ZERO);
            assert_eq!(secrets.are_replaced(), are_replaced, "{found:?}");
        }
        drop(secrets);
        assert_eq!(look.turn(Duration::ZERO), Turn::End);
    }
}
