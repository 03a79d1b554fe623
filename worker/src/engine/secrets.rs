//! Notices when a secret or a certificate was replaced, so that the worker re-creates its Kafka clients without a
//! process restart. A separate thread reads the files, because a file system may block.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use common::config::ClusterConfig;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use kafka_core::client::Clients;

use super::layout::Layout;
use super::status_map::StatusMap;
use crate::host::{Turn, Work, receive};

/// How often the files are read.
const READ_INTERVAL: Duration = Duration::from_secs(5);

/// Compares the secrets of two clusters with those that their clients use.
pub(super) struct SecretsWatch<C> {
    clients: Arc<C>,
    clusters: [WatchedCluster; 2],
    /// Set when a secret has changed. The owner of the clients then replaces them.
    is_replaced: Arc<AtomicBool>,
    status_map: Arc<StatusMap>,
    stop: Receiver<()>,
}

struct WatchedCluster {
    cluster: ClusterConfig,
    /// The fingerprint of the secrets that the running clients use.
    fingerprint: Option<u64>,
}

impl<C: Clients> SecretsWatch<C> {
    /// A watch that ends when the sender is dropped; `None` if the clusters have no secrets. Call this before clients
    /// are created.
    pub(super) fn new(
        clients: &Arc<C>,
        layout: &Layout,
        is_replaced: &Arc<AtomicBool>,
        status_map: &Arc<StatusMap>,
    ) -> Option<(Sender<()>, Self)> {
        let clusters = [&layout.source, &layout.target]
            .map(|cluster| WatchedCluster { cluster: cluster.clone(), fingerprint: clients.secrets(cluster) });
        if clusters.iter().all(|cluster| cluster.fingerprint.is_none()) {
            return None;
        }
        let (sender, stop) = bounded(0);
        let watch = Self {
            clients: clients.clone(),
            clusters,
            is_replaced: is_replaced.clone(),
            status_map: status_map.clone(),
            stop,
        };
        Some((sender, watch))
    }
}

impl<C: Clients> Work for SecretsWatch<C> {
    fn turn(&mut self, timeout: Duration) -> Turn {
        if receive(&self.stop, timeout) == Err(RecvTimeoutError::Disconnected) {
            return Turn::End;
        }
        for WatchedCluster { cluster, fingerprint } in &self.clusters {
            // An unreadable file is ignored, because somebody may be replacing it right now.
            let has_changed = self.clients.secrets(cluster).is_some_and(|found| Some(found) != *fingerprint);
            if !has_changed {
                continue;
            }
            let was_replaced = self.is_replaced.swap(true, Ordering::Relaxed);
            if !was_replaced {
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
        let engine = common::config::Engine::default();
        let status_map = Arc::default();
        let is_replaced = Arc::default();
        let layout = Layout {
            source: cluster("source"),
            target: cluster("target"),
            engine,
            consistent: None,
            lanes: 1,
            bytes: 1,
        };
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
