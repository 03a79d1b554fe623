//! Values that rows and commands share.

use common::config::{ClusterConfig, Delivery, Engine, NameFilter, OnDelete, RouteSettings};
use common::ids::RoutePartition;
use common::member::Role;
use common::offsets::StartPosition;
use proto::store as m;

use super::message::{Stored, choices, enumerations, messages, required};
use crate::state::types::command::{Cause, TopicFacts};
use crate::state::types::event::{Change, EventKind, NewEvent};
use crate::state::types::format::Unreadable;

messages! {
    RoutePartition as Partition { route, topic, partition };
    ClusterConfig as Cluster { name, properties };
    NameFilter as Filter { include, exclude };
    RouteSettings as Settings {
        source, target, pool, group, delivery, filter, start, manage_topics, accept_foreign_offsets, commit_interval,
        engine, groups, rename, marks_origin, on_delete, on_delete_after, copies_acls, rewinds_groups, writes_checkpoints,
        way_back_of,
    };
    TopicFacts as TopicFacts { source_topic_id, target_topic_id, partitions };
    NewEvent as NewEvent { kind, route, topic, partition, text, detail, change };
    Change as Change { address, request, old, new };
}

enumerations! {
    Delivery { AtLeastOnce }
    Engine { Records, Batches }
    OnDelete { Stop, Keep, Delete }
    Cause { New, Released, SessionLost, Returned, Drain, Balance, Load, Paused, Removed, Operator, Pinned }
    EventKind { Topic, Pause, Move, Session, Fence, Admin, Audit }
    Role { Controller, Worker, Operator, Viewer }
}

choices! {
    StartPosition as Start { at: start::At }
    flags { Earliest, Latest }
    values { Offset, Time }
    fields {}
}
