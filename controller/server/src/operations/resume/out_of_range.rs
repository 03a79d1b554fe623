//! Commits new offsets for partitions whose next offset the source does not have. Each function returns those partitions.

use std::collections::BTreeSet;
use std::ops::Range;

use common::ids::TopicPartition;
use common::offsets::NextOffset;
use common::plural::listed;
use common::reason::{Reason, StopCause};
use kafka_core::client::admin::ClusterAdmin;
use leader::base::errors::RequestError;
use leader::clusters::probes::TIMEOUT;

use super::{Selection, log_ranges};
use crate::base::Server;

pub(super) async fn skip_deleted(
    server: &Server,
    mut selection: Selection,
) -> Result<BTreeSet<TopicPartition>, RequestError> {
    selection.held.retain(|_, reason| reason.stop_cause() == Some(StopCause::OutOfRange));
    commit(server, "--skip-deleted", selection, |log| log.start).await
}

pub(super) async fn set_offset(
    server: &Server,
    mut selection: Selection,
    offset: i64,
) -> Result<BTreeSet<TopicPartition>, RequestError> {
    selection.held.retain(|_, reason| matches!(reason, Reason::OutOfRange { .. } | Reason::Truncated { .. }));
    commit(server, &format!("--to-offset {offset}"), selection, move |_| offset).await
}

async fn commit(
    server: &Server,
    flag: &str,
    Selection { settings, source, topics, held, .. }: Selection,
    choose: impl Fn(&Range<i64>) -> i64 + Send + 'static,
) -> Result<BTreeSet<TopicPartition>, RequestError> {
    if held.is_empty() {
        return Err(RequestError::Conflict(format!(
            "{flag}: no selected partition of topic {} waits for that decision; see `replisome assignment list`",
            listed(topics.keys())
        )));
    }
    let request = move |admin: &dyn ClusterAdmin| {
        let mut offsets = Vec::new();
        for (partition, log) in held.keys().zip(log_ranges(admin, held.keys())?) {
            let offset = choose(&log);
            if !(log.start..=log.end).contains(&offset) {
                return Ok(Err(format!("give an offset of {partition} from {} to {}", log.start, log.end)));
            }
            offsets.push((partition.clone(), NextOffset(offset)));
        }
        admin.set_group_offsets(&settings.group, &offsets)?;
        Ok(Ok(held.into_keys().collect()))
    };
    match server.probes.send(source, TIMEOUT, request).await {
        Ok(result) => result.map_err(|remedy| RequestError::Invalid(format!("{flag}: {remedy}"))),
        Err(error) => Err(RequestError::Conflict(format!("{flag}: {error}"))),
    }
}
