//! Splits large messages into parts. The snapshots and inventories of a large fleet have megabytes. gRPC's buffers keep
//! the size of the largest message that they contained, and a leader has several for each worker.
//!
//! ```text
//! Snapshot, Inventory  --parts--> messages, all but the last with `more`  --Parts::join--> the complete message
//! ProgressReport       --parts--> independent reports
//! ```
//!
//! A part has at most about `PART_BYTES`, unless one item is larger, or the fields of the first part besides its items
//! (routes, unclean releases) are. The parts of one message arrive in order, possibly with other messages in between.
//! If the connection ends, incomplete messages are discarded.

use prost::Message;

use crate::v1::{self, leader_message, worker_message};
use crate::{MESSAGE_BYTES_MAX, Malformed};

/// The maximum size of a part. One part and the rest of the previous one fit into gRPC's buffer of 8 KiB.
pub const PART_BYTES: usize = 4_096;

/// The maximum number of items in a complete message.
const ITEMS_MAX: usize = 4_000_000;

/// The overhead per item: its field number and its length.
const ITEM_HEAD_BYTES: usize = 6;

/// A message that can be split.
trait Parted: Message + Default {
    type Item: Message;

    fn items(&mut self) -> &mut Vec<Self::Item>;

    /// The field that announces further parts; `None` if the parts are independent.
    fn more(&mut self) -> Option<&mut bool>;
}

impl Parted for v1::Snapshot {
    type Item = v1::Grant;

    fn items(&mut self) -> &mut Vec<v1::Grant> {
        &mut self.grants
    }

    fn more(&mut self) -> Option<&mut bool> {
        Some(&mut self.more)
    }
}

impl Parted for v1::Inventory {
    type Item = v1::Running;

    fn items(&mut self) -> &mut Vec<v1::Running> {
        &mut self.running
    }

    fn more(&mut self) -> Option<&mut bool> {
        Some(&mut self.more)
    }
}

impl Parted for v1::ProgressReport {
    type Item = v1::Progress;

    fn items(&mut self) -> &mut Vec<v1::Progress> {
        &mut self.partitions
    }

    fn more(&mut self) -> Option<&mut bool> {
        None
    }
}

impl v1::WorkerMessage {
    /// Splits the message into ordered parts.
    pub fn parts(self) -> Vec<Self> {
        use worker_message::Message::{Inventory, Progress};
        match self.message {
            Some(Inventory(whole)) => split(whole).into_iter().map(Inventory).map(Self::from).collect(),
            Some(Progress(whole)) => split(whole).into_iter().map(Progress).map(Self::from).collect(),
            _ => vec![self],
        }
    }
}

impl v1::LeaderMessage {
    /// Splits the message into ordered parts.
    pub fn parts(self) -> Vec<Self> {
        use leader_message::Message::Snapshot;
        match self.message {
            Some(Snapshot(whole)) => split(whole).into_iter().map(Snapshot).map(Self::from).collect(),
            _ => vec![self],
        }
    }
}

impl From<worker_message::Message> for v1::WorkerMessage {
    fn from(message: worker_message::Message) -> Self {
        Self { message: Some(message) }
    }
}

impl From<leader_message::Message> for v1::LeaderMessage {
    fn from(message: leader_message::Message) -> Self {
        Self { message: Some(message) }
    }
}

fn split<T: Parted>(mut whole: T) -> Vec<T> {
    let items = std::mem::take(whole.items());
    let mut room = PART_BYTES.saturating_sub(whole.encoded_len());
    let mut parts = Vec::new();
    let mut part = whole;
    for item in items {
        let size = item.encoded_len() + ITEM_HEAD_BYTES;
        if size > room && !part.items().is_empty() {
            part.more().into_iter().for_each(|more| *more = true);
            parts.push(std::mem::take(&mut part));
            room = PART_BYTES;
        }
        room = room.saturating_sub(size);
        part.items().push(item);
    }
    parts.push(part);
    parts
}

/// The received parts of an incomplete message, and their size: a `v1::Snapshot` or a `v1::Inventory`.
#[derive(Debug)]
pub struct Parts<T>(Option<(T, usize)>);

impl<T> Default for Parts<T> {
    fn default() -> Self {
        Self(None)
    }
}

/// Adds a part. Returns the complete message after the last part.
fn add<T: Parted>(begun: &mut Option<(T, usize)>, mut part: T) -> Result<Option<T>, Malformed> {
    let is_open = part.more().is_some_and(std::mem::take);
    let bytes = begun.as_ref().map_or(0, |(_, bytes)| *bytes) + part.encoded_len();
    if bytes > MESSAGE_BYTES_MAX {
        return Err(Malformed::new("more", format_args!("over {MESSAGE_BYTES_MAX} bytes in one message")));
    }
    let mut whole = match begun.take() {
        None => part,
        Some((mut whole, _)) => {
            whole.items().append(part.items());
            whole
        }
    };
    if whole.items().len() > ITEMS_MAX {
        return Err(Malformed::new("more", format_args!("over {ITEMS_MAX} items in one message")));
    }
    Ok(if is_open {
        *begun = Some((whole, bytes));
        None
    } else {
        Some(whole)
    })
}

impl Parts<v1::Inventory> {
    /// Adds a received message. Returns the complete message, or `None` if further parts follow.
    pub fn join(&mut self, message: v1::WorkerMessage) -> Result<Option<v1::WorkerMessage>, Malformed> {
        match message.message {
            Some(worker_message::Message::Inventory(part)) => {
                let whole = add(&mut self.0, part)?;
                Ok(whole.map(worker_message::Message::Inventory).map(v1::WorkerMessage::from))
            }
            _ => Ok(Some(message)),
        }
    }
}

impl Parts<v1::Snapshot> {
    /// Adds a received message. Returns the complete message, or `None` if further parts follow.
    pub fn join(&mut self, message: v1::LeaderMessage) -> Result<Option<v1::LeaderMessage>, Malformed> {
        match message.message {
            Some(leader_message::Message::Snapshot(part)) => {
                let whole = add(&mut self.0, part)?;
                Ok(whole.map(leader_message::Message::Snapshot).map(v1::LeaderMessage::from))
            }
            _ => Ok(Some(message)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(grants: usize, topic_len: usize) -> v1::LeaderMessage {
        let grant = |epoch| v1::Grant { target_topic: "t".repeat(topic_len), epoch, ..v1::Grant::default() };
        let grants = (1..=grants as u64).map(grant).collect();
        let snapshot = v1::Snapshot { session: "s".repeat(26), fleet: "f".into(), grants, ..v1::Snapshot::default() };
        leader_message::Message::Snapshot(snapshot).into()
    }

    #[test]
    fn messages_of_any_size_are_sent_in_small_parts() {
        for (grants, topic_len) in [(0, 1), (1, 1), (100, 20), (3_000, 249)] {
            let whole = snapshot(grants, topic_len);
            let parts = whole.clone().parts();
            assert!(parts.iter().all(|part| part.encoded_len() <= PART_BYTES + 2 * ITEM_HEAD_BYTES));
            let least = whole.encoded_len().div_ceil(PART_BYTES);
            assert!((least..=least + least / 8 + 1).contains(&parts.len()), "{grants}: {} parts", parts.len());
            let heartbeat = v1::LeaderMessage::from(leader_message::Message::Renewed(v1::Renewed::default()));
            let mut joined = Parts::<v1::Snapshot>::default();
            let last = parts.len() - 1;
            for (number, part) in parts.into_iter().enumerate() {
                assert_eq!(joined.join(heartbeat.clone()).unwrap(), Some(heartbeat.clone()));
                assert_eq!(joined.join(part).unwrap(), (number == last).then(|| whole.clone()));
            }
        }
    }

    #[test]
    fn an_item_larger_than_a_part_is_sent_alone() {
        let parts = snapshot(3, PART_BYTES).parts();
        assert_eq!(parts.len(), 3);
        let mut joined = Parts::<v1::Snapshot>::default();
        let whole = parts.into_iter().find_map(|part| joined.join(part).unwrap());
        assert_eq!(whole, Some(snapshot(3, PART_BYTES)));
    }

    #[test]
    fn parts_do_not_add_up_to_more_than_one_message_may_have() {
        let mut joined = Parts::<v1::Snapshot>::default();
        assert_eq!(snapshot(70, 1 << 20).parts().into_iter().position(|part| joined.join(part).is_err()), Some(63));
    }

    #[test]
    fn parts_of_progress_reports_are_independent() {
        let progress = |epoch| v1::Progress { epoch, bytes: u64::MAX, ..v1::Progress::default() };
        let partitions: Vec<_> = (1..=1_000).map(progress).collect();
        let report = worker_message::Message::Progress(v1::ProgressReport { partitions: partitions.clone() });
        let mut inventories = Parts::<v1::Inventory>::default();
        let mut arrived = Vec::new();
        for part in v1::WorkerMessage::from(report).parts() {
            assert!(part.encoded_len() <= PART_BYTES + 2 * ITEM_HEAD_BYTES);
            let Some(worker_message::Message::Progress(part)) = inventories.join(part).unwrap().unwrap().message else {
                panic!("it is progress")
            };
            arrived.extend(part.partitions);
        }
        assert_eq!(arrived, partitions);
    }
}
