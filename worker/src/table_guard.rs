//! Holds a compacted topic before its first copy if other schema ids in its keys would break it. Blocks.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicName;
use kafka_core::error::{Error, ErrorKind};
use kafka_registry::KeyedTopic;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The leader reports a later change of the topic much sooner.
const PASS_LIFETIME: Duration = Duration::from_secs(300);
/// All held partitions retry each second.
const HOLD_LIFETIME: Duration = Duration::from_secs(2);

/// The last result for each topic of one route, and when it expires.
#[derive(Default)]
pub struct TableGuard(Mutex<BTreeMap<TopicName, Checked>>);

type Checked = (Result<(), Error>, Instant);

impl TableGuard {
    /// `find_broken` returns the topic if it would break. If that fails, a topic that has passed before passes again.
    pub fn check(
        &self,
        topic: &TopicName,
        find_broken: impl FnOnce() -> Result<Option<KeyedTopic>, Error>,
    ) -> Result<(), Error> {
        let has_passed = match self.0.lock().get(topic) {
            Some((result, expires_at)) if Instant::now() < *expires_at => return result.clone(),
            known => known.is_some_and(|(result, _)| result.is_ok()),
        };
        let result = match find_broken() {
            Ok(Some(table)) => {
                Err(Error::new(ErrorKind::InvalidRecord, format_args!("{}; {}", KeyedTopic::HARM, table.remedy())))
            }
            // Without a permission, it would wait for ever. The leader then stops the switch.
            Err(error) if !has_passed && !is_denial(&error) => Err(error),
            Ok(None) | Err(_) => Ok(()),
        };
        let lifetime = if result.is_ok() { PASS_LIFETIME } else { HOLD_LIFETIME };
        self.0.lock().insert(topic.clone(), (result.clone(), Instant::now() + lifetime));
        result
    }
}

fn is_denial(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::ClusterDenied | ErrorKind::TopicDenied | ErrorKind::Unsupported)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_outage_holds_only_a_topic_that_has_never_passed() {
        let topic: TopicName = "table".parse().unwrap();
        let outage = || Err(Error::new(ErrorKind::Unreachable, "timeout"));
        let guard = TableGuard::default();
        assert!(guard.check(&topic, outage).is_err());
        advance(HOLD_LIFETIME).await;
        assert!(guard.check(&topic, || Ok(None)).is_ok());
        advance(PASS_LIFETIME).await;
        assert!(guard.check(&topic, outage).is_ok());
        advance(PASS_LIFETIME).await;
        assert!(guard.check(&topic, || Ok(Some(KeyedTopic { is_compacted: true, partitions: 4 }))).is_err());
    }
}
