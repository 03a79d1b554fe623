//! The account of stranded records.

use std::collections::BTreeMap;

use common::batch_filter::{BatchFilter, CopiedAhead};
use common::ids::TopicName;
use proto::store as m;

use super::message::{Stored, choices, messages, required};
use crate::table::types::format::Unreadable;
use crate::table::types::handover::{
    Cursor, HandedTopic, Handover, LastKnown, Loss, Recovers, SettledRange, SettledRecords, StrandedAction,
};

messages! {
    Handover as Handover { id, changed, reverse, finds_topics, accepts_unknown, topics, is_failover };
    HandedTopic as HandedTopic { target, source_topic_id, is_missing, is_returned, loss, cursors, is_compacted };
    Cursor as Cursor {
        unconfirmed, from, until, scanned, end, records, is_upper_bound, oldest_ms, reverse_producers, reverse_sequence,
        late_copies, reverse_tag, awaits_count, copied_ahead,
    };
    LastKnown as LastKnown { acked_offset, source_end, offset_syncs as trail, sequence, is_clean, rolling_until };
    BatchFilter as BatchFilter { producers, from_offset, end_offset, origin } + copied_ahead;
    CopiedAhead as CopiedAhead { producer, until };
    SettledRecords as SettledRecords { topic, topic_id, recovered_into, ranges };
    SettledRange as SettledRange { partition, from, until, reverse_producers, reverse_tag, copied_ahead };
    Recovers as Recovers { route, handover };
}

choices! {
    StrandedAction as StrandedAction { action: stranded_action::Action }
    flags {}
    values {}
    fields {
        Note as NoteStranded { handover, seen, topics },
        Recover as BeginRecovery { handover, sources },
        Finish as FinishRecovery { recovery },
        Dismiss as DismissStranded { with_unknown },
    }
}

impl Stored<Vec<m::HandedTopic>> for BTreeMap<TopicName, HandedTopic> {
    fn store(&self) -> Vec<m::HandedTopic> {
        self.iter().map(|(name, topic)| m::HandedTopic { name: name.store(), ..topic.store() }).collect()
    }

    fn load(topics: Vec<m::HandedTopic>) -> Result<Self, Unreadable> {
        topics.into_iter().map(|topic| Ok((Stored::load(topic.name.clone())?, Stored::load(topic)?))).collect()
    }
}

/// Format 12 stores a loss as text, and controllers of 0.3.0 compare this one. It must never change.
const TOPIC_DELETED: &str = "the topic was deleted or the cluster was rebuilt";

impl Stored<String> for Loss {
    fn store(&self) -> String {
        match self {
            Self::TopicDeleted => TOPIC_DELETED.to_owned(),
            Self::Offsets(text) => text.clone(),
        }
    }

    fn load(text: String) -> Result<Self, Unreadable> {
        Ok(if text == TOPIC_DELETED { Self::TopicDeleted } else { Self::Offsets(text) })
    }
}
