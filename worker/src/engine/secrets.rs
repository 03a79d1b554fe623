//! Notices when a secret or a certificate was replaced, so that routes get new clients without a restart. A separate thread reads
//! the files, because a file system may block.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use common::config::ClusterConfig;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use kafka::client::Clients;

use super::layout::Layout;
use super::status_map::StatusMap;
use crate::host::{Turn, Work, receive};

/// How often the files are read.
const READ_INTERVAL: Duration = Duration::from_secs(5);

/// Compares the secrets of two clusters with those that their clients use.
pub(super) struct SecretsWatch<C> {
    clients: Arc<C>,
    /// Each cluster with the fingerprint of its secrets.
    known: [(ClusterConfig, Option<u64>); 2],
    is_replaced: Arc<AtomicBool>,
    status_map: Arc<StatusMap>,
    stop: Receiver<()>,
}

impl<C: Clients> SecretsWatch<C> {
    /// A watch that ends when the sender is dropped; `None` if the clusters have no secrets. Call this before clients are created.
    pub(super) fn new(
        clients: &Arc<C>,
        layout: &Layout,
        is_replaced: &Arc<AtomicBool>,
        status_map: &Arc<StatusMap>,
    ) -> Option<(Sender<()>, Self)> {
        let known = [&layout.source, &layout.target].map(|cluster| (cluster.clone(), clients.secrets(cluster)));
        known.iter().any(|(_, secrets)| secrets.is_some()).then(|| {
            let (sender, stop) = bounded(0);
            (
                sender,
                Self {
                    clients: clients.clone(),
                    known,
                    is_replaced: is_replaced.clone(),
                    status_map: status_map.clone(),
                    stop,
                },
            )
        })
    }
}

impl<C: Clients> Work for SecretsWatch<C> {
    fn turn(&mut self, timeout: Duration) -> Turn {
        if receive(&self.stop, timeout) == Err(RecvTimeoutError::Disconnected) {
            return Turn::End;
        }
        for (cluster, known) in &self.known {
            // A file that cannot be read may just be replaced.
            let has_changed = self.clients.secrets(cluster).is_some_and(|found| Some(found) != *known);
            if has_changed && !self.is_replaced.swap(true, Ordering::Relaxed) {
                tracing::info!(cluster = %cluster.name, "secrets or certificates were replaced: its partitions restart");
                self.status_map.notify();
            }
        }
        Turn::Next(READ_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world_test::{Clusters, cluster};

    #[test]
    fn replaced_secrets_are_noticed_once_and_unreadable_ones_are_ignored() {
        let Clusters { source, clients, .. } = Clusters::new(1);
        let (engine, status_map, is_replaced) = Default::default();
        let layout = Layout { source: cluster("source"), target: cluster("target"), engine, lanes: 1, bytes: 1 };
        assert!(SecretsWatch::new(&clients, &layout, &is_replaced, &status_map).is_none(), "there are no secrets");
        source.set_secrets(Some(1));
        let (sender, mut watch) =
            SecretsWatch::new(&clients, &layout, &is_replaced, &status_map).expect("there are secrets");
        for (found, are_replaced) in [(Some(1), false), (None, false), (Some(2), true)] {
            source.set_secrets(found);
            watch.turn(Duration::ZERO);
            assert_eq!(is_replaced.load(Ordering::Relaxed), are_replaced, "{found:?}");
        }
        drop(sender);
        assert_eq!(watch.turn(Duration::ZERO), Turn::End);
    }
}
