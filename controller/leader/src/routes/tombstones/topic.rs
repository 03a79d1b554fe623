//! The windows of a topic's partitions, and the settings that they depend on. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::{Epoch, Partition};
use kafka_core::client::admin::TopicConfigs;
use kafka_core::error::Error;
use model::table::{TombstoneCheck, TopicFacts};
use tokio::time::Instant;

use super::finding::Finding;
use super::window::Window;

/// Kafka's default, for a broker that does not tell the setting.
const DEFAULT_RETENTION: Duration = Duration::from_secs(86_400);
/// How long a cluster that has refused a request does not get it again.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct WatchedTopic {
    pub facts: TopicFacts,
    /// See `State::copy_epoch`.
    pub copy_epoch: Option<Epoch>,
    /// Boxed, because much of a map's capacity is unused.
    pub windows: BTreeMap<Partition, Box<Window>>,
    /// What the table has.
    pub noted: Vec<TombstoneCheck>,
    /// The number in the last event.
    pub announced_stale_keys: u64,
    /// `delete.retention.ms`; `None` unless the source topic is compacted.
    retention: Option<Duration>,
    settings_read_at: Option<Instant>,
    last_error: Option<(Instant, Error)>,
}

impl WatchedTopic {
    pub fn new(facts: TopicFacts, copy_epoch: Option<Epoch>, noted: Vec<TombstoneCheck>) -> Self {
        Self {
            facts,
            copy_epoch,
            windows: BTreeMap::new(),
            announced_stale_keys: noted.iter().map(|check| check.stale_keys).sum(),
            noted,
            retention: None,
            settings_read_at: None,
            last_error: None,
        }
    }

    /// The window of a partition. A new one begins where the table says, or else at `from`.
    pub fn window(
        &mut self,
        partition: Partition,
        now: Instant,
        now_ms: i64,
        from: impl FnOnce() -> Option<i64>,
    ) -> &mut Window {
        let window = self.windows.entry(partition).or_insert_with(|| {
            let noted = self.noted.iter().find(|check| check.partition == partition);
            let unchecked_from = noted.and_then(|check| check.unchecked_from);
            let from = unchecked_from.or_else(from);
            let mut window = Window::new(from, now);
            if let Some(began_ms) = noted.and_then(|check| check.first_copy_ms) {
                window.set_first_copy(began_ms, now_ms);
            } else if from.is_none() {
                window.set_first_copy(now_ms, now_ms);
            }
            window.unchecked_from = unchecked_from;
            window.stale_keys = noted.map_or(0, |check| check.stale_keys);
            window.compared_until = noted.map_or(0, |check| check.compared_until);
            Box::new(window)
        });
        window.as_mut()
    }

    pub fn needs_settings(&self, now: Instant) -> bool {
        let age_max =
            self.windows.values().filter(|window| window.is_open()).map(|window| window.settings_age_max()).min();
        age_max.is_some_and(|age_max| self.settings_read_at.is_none_or(|read_at| now - read_at > age_max))
    }

    pub fn on_settings(&mut self, configs: &TopicConfigs, now: Instant) {
        let retention_ms = configs.value("delete.retention.ms").and_then(|value| value.parse().ok());
        self.retention = configs.is_compacted().then(|| retention_ms.map_or(DEFAULT_RETENTION, Duration::from_millis));
        self.settings_read_at = Some(now);
    }

    /// Gives the settings to the open windows, unless they are too old.
    pub fn apply_settings(&mut self, now: Instant) {
        if self.needs_settings(now) {
            return;
        }
        for window in self.windows.values_mut().filter(|window| window.is_open()) {
            window.on_settings(self.retention);
        }
        self.forget_outdated_error();
    }

    pub fn on_error(&mut self, error: Error, now: Instant) {
        self.last_error = Some((now, error));
    }

    pub fn forget_outdated_error(&mut self) {
        if self.last_error.is_some() && self.windows.values().all(|window| window.request(false).is_none()) {
            self.last_error = None;
        }
    }

    pub fn was_just_refused(&self, now: Instant) -> bool {
        self.last_error.as_ref().is_some_and(|(at, error)| !error.is_retryable() && now - *at < REFUSAL_INTERVAL)
    }

    pub fn is_repairing(&self) -> bool {
        self.windows.values().any(|window| window.is_repairing())
    }

    /// The number of repairs since the last call, once all reads that repair have ended.
    pub fn take_repaired_keys(&mut self) -> u64 {
        if self.is_repairing() {
            return 0;
        }
        self.windows.values_mut().map(|window| std::mem::take(&mut window.repaired_keys)).sum()
    }

    pub fn finding(&self) -> Finding {
        Finding {
            stale_keys: self.windows.values().map(|window| window.reported_stale_keys()).sum(),
            waiting: self.windows.values().find_map(|window| window.waiting()),
            is_unchecked: self.windows.values().any(|window| window.is_unchecked()),
            waits_for_recovery: self.windows.values().any(|window| window.waits_for_recovery),
            is_pending: self.windows.values().any(|window| window.is_pending()),
            is_too_large: self.windows.values().any(|window| window.too_large_from.is_some()),
            error: self.last_error.as_ref().map(|(_, error)| error.clone()),
        }
    }

    /// What the table should have.
    pub fn checks(&self) -> Vec<TombstoneCheck> {
        // A new leader has not read the settings yet.
        let is_compacted = self.retention.is_some() || !self.noted.is_empty();
        let checks = self.windows.iter().map(|(partition, window)| TombstoneCheck {
            partition: *partition,
            unchecked_from: window.too_large_from.or(window.unchecked_from),
            first_copy_ms: if is_compacted { window.first_copy_ms } else { None },
            stale_keys: window.stale_keys,
            // The next leader finds out by itself that a partition is too large.
            compared_until: if window.too_large_from.is_some() { 0 } else { window.compared_until },
        });
        let has_content = |check: &TombstoneCheck| {
            check.unchecked_from.or(check.first_copy_ms).is_some() || check.stale_keys > 0 || check.compared_until > 0
        };
        checks.filter(has_content).collect()
    }
}
