//! Names and numbers as types, so that a session cannot be confused with an epoch. Names are validated when they are
//! created.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::offset_syncs::computed_producer_id;

/// An invalid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{kind} {value:?} is not valid: {rule}")]
pub struct InvalidName {
    /// The kind of name, for display.
    pub kind: &'static str,
    /// The rejected text.
    pub value: String,
    /// The violated rule.
    pub rule: &'static str,
}

/// The maximum length of a name. This is Kafka's limit for topics
/// (`org.apache.kafka.common.internals.Topic.MAX_NAME_LENGTH`).
pub const NAME_LENGTH_MAX: usize = 249;

fn check(kind: &'static str, value: &str) -> Result<(), InvalidName> {
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if value.is_empty() || value.len() > NAME_LENGTH_MAX || value == "." || value == ".." || !value.chars().all(legal) {
        let rule = "1 to 249 of letters, digits, '.', '_' and '-', and not '.' or '..'";
        return Err(InvalidName { kind, value: value.to_owned(), rule });
    }
    Ok(())
}

macro_rules! name {
    ($(#[$doc:meta])* $type:ident, $kind:literal) => {
        $(#[$doc])*
        #[derive(Clone, Eq, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $type(std::sync::Arc<str>);

        impl PartialEq for $type {
            /// Scans of the table mostly compare clones of one name.
            #[inline]
            fn eq(&self, other: &Self) -> bool {
                std::sync::Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
            }
        }

        impl std::hash::Hash for $type {
            fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
                std::hash::Hash::hash(&self.0, hasher);
            }
        }

        impl Ord for $type {
            /// Maps of partitions mostly compare clones of one name.
            #[inline]
            fn cmp(&self, other: &Self) -> std::cmp::Ordering {
                if std::sync::Arc::ptr_eq(&self.0, &other.0) { std::cmp::Ordering::Equal } else { self.0.cmp(&other.0) }
            }
        }

        impl PartialOrd for $type {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl $type {
            /// Validates and creates a name.
            pub fn new(value: impl AsRef<str>) -> Result<Self, InvalidName> {
                check($kind, value.as_ref())?;
                Ok(Self(value.as_ref().into()))
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl TryFrom<String> for $type {
            type Error = InvalidName;
            fn try_from(value: String) -> Result<Self, InvalidName> {
                Self::new(value)
            }
        }

        impl FromStr for $type {
            type Err = InvalidName;
            fn from_str(value: &str) -> Result<Self, InvalidName> {
                Self::new(value)
            }
        }

        impl From<$type> for String {
            fn from(name: $type) -> String {
                name.0.to_string()
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", &*self.0)
            }
        }
    };
}

name!(
    /// A set of controllers and their workers. The id is set once, when the fleet is created.
    FleetId,
    "fleet id"
);
name!(
    /// A Kafka cluster within a fleet.
    ClusterName,
    "cluster name"
);
name!(
    /// A route from a source cluster to a target cluster.
    RouteName,
    "route name"
);
name!(
    /// A Kafka topic.
    TopicName,
    "topic name"
);
name!(
    /// A worker. Its id is the same after each restart.
    WorkerId,
    "worker id"
);
name!(
    /// A member of a fleet, as its certificate names it. For a worker, the worker id.
    MemberName,
    "name"
);
name!(
    /// A group of workers that copy only the routes of this pool.
    PoolName,
    "pool"
);

impl Default for PoolName {
    /// The pool of workers and routes that specify none.
    fn default() -> Self {
        Self("default".into())
    }
}

/// Kafka's internal topics (`org.apache.kafka.common.internals.Topic`, and `TopicBasedRemoteLogMetadataManagerConfig`
/// for tiered storage).
const INTERNAL_TOPICS: [&str; 5] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata", "__remote_log_metadata"];

pub const JOURNAL_PREFIX: &str = "__replisome-journal-";

/// The name of a scratch topic ends with this, a hyphen and a ULID.
pub const SCRATCH_TOPIC: &str = "replisome-check";

/// The name of a drill is this and a ULID.
pub const DRILL_PREFIX: &str = "replisome-drill-";

/// The name of a drill in this text. Its routes, topics and groups all contain it.
pub fn drill_in(text: &str) -> Option<&str> {
    let start = text.find(DRILL_PREFIX)?;
    let name = text.get(start..start + DRILL_PREFIX.len() + ulid::ULID_LEN)?;
    ulid::Ulid::from_string(&name[DRILL_PREFIX.len()..]).is_ok().then_some(name)
}

impl TopicName {
    /// The journal of a route with `--consistent on`, at its target.
    pub fn journal(fleet: &FleetId, route: &RouteName) -> Self {
        let hash = computed_producer_id(&format!("{fleet} {route}"));
        Self::new(format!("{JOURNAL_PREFIX}{:.200}-{hash:x}", route.as_str())).expect("it is short enough")
    }

    /// Whether this is one of Kafka's internal topics, a journal, or a topic of a check or a drill. No pattern selects it.
    pub fn is_internal(&self) -> bool {
        let name = self.as_str();
        INTERNAL_TOPICS.contains(&name)
            || name.starts_with(JOURNAL_PREFIX)
            || self.is_scratch()
            || drill_in(name).is_some()
    }

    /// Whether it belongs to one run of `cluster check`.
    pub fn is_scratch(&self) -> bool {
        let Some((name, id)) = self.as_str().rsplit_once('-') else { return false };
        name.ends_with(SCRATCH_TOPIC) && ulid::Ulid::from_string(id).is_ok()
    }
}

macro_rules! number {
    ($(#[$doc:meta])* $type:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $type(pub u64);

        impl $type {
            /// The next number.
            pub fn next(self) -> Self {
                Self(self.0 + 1)
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number!(
    /// The number of a grant of one partition. Grows with each grant. The owner with the greatest epoch wins.
    Epoch
);
number!(
    /// The number of a change of the replicated table: its log index.
    Revision
);
number!(
    /// Grows with each leadership. Each snapshot contains it, so that workers ignore those of a deposed leader.
    ControllerEpoch
);
number!(
    /// Grows when the controllers are restored from a backup. Snapshot versions are compared by this number first.
    FleetIncarnation
);

/// A partition's number within its topic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
#[serde(transparent)]
pub struct Partition(pub u32);

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One run of a worker process. The worker generates the id. Ids are ordered by time: of two sessions with the same
/// epoch, the newer one wins.
///
/// Stored as big-endian bytes, because a `u128` would align each table row that contains a session to 16 bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "ulid::Ulid", into = "ulid::Ulid")]
pub struct SessionId([u8; 16]);

impl SessionId {
    /// Generates the id of a new session. Reads the clock and the random generator, so islands cannot use it.
    pub fn generate() -> Self {
        ulid::Ulid::generate().into()
    }

    /// The session with this number. Greater numbers are newer.
    pub const fn from_number(number: u128) -> Self {
        Self(number.to_be_bytes())
    }
}

impl From<ulid::Ulid> for SessionId {
    fn from(id: ulid::Ulid) -> Self {
        Self::from_number(id.0)
    }
}

impl From<SessionId> for ulid::Ulid {
    fn from(id: SessionId) -> Self {
        Self(u128::from_be_bytes(id.0))
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&ulid::Ulid::from(*self), f)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for SessionId {
    type Err = InvalidName;
    fn from_str(value: &str) -> Result<Self, InvalidName> {
        let rule = "26 characters of Crockford's base 32";
        let invalid = |_| InvalidName { kind: "session id", value: value.to_owned(), rule };
        ulid::Ulid::from_string(value).map(Self::from).map_err(invalid)
    }
}

/// Kafka's id of a topic (KIP-516). A re-created topic with the same name has a new id. Nil if the cluster has no topic
/// ids.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicId(pub uuid::Uuid);

impl TopicId {
    /// The id of all topics in a cluster without topic ids.
    pub const NONE: Self = Self(uuid::Uuid::nil());

    /// Whether both ids are known and differ. Only then was the topic certainly deleted and created again.
    pub fn contradicts(self, other: Self) -> bool {
        self != Self::NONE && other != Self::NONE && self != other
    }
}

impl FromStr for TopicId {
    type Err = InvalidName;
    fn from_str(value: &str) -> Result<Self, InvalidName> {
        let invalid = |_| InvalidName { kind: "topic id", value: value.to_owned(), rule: "32 hexadecimal digits" };
        uuid::Uuid::try_parse(value).map(Self).map_err(invalid)
    }
}

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.simple().fmt(f)
    }
}

impl fmt::Debug for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.simple().fmt(f)
    }
}

/// A partition of a topic in one cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct TopicPartition {
    pub topic: TopicName,
    pub partition: Partition,
}

impl TopicPartition {
    pub fn new(topic: TopicName, partition: Partition) -> Self {
        Self { topic, partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition)
    }
}

/// The unit of assignment: one partition of one source topic on one route.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct RoutePartition {
    pub route: RouteName,
    pub topic: TopicName,
    /// The partition number, which is the same on both clusters.
    pub partition: Partition,
}

impl RoutePartition {
    /// The source partition.
    pub fn source(&self) -> TopicPartition {
        TopicPartition::new(self.topic.clone(), self.partition)
    }
}

impl fmt::Display for RoutePartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}/{}", self.route, self.topic, self.partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_name_is_refused_with_the_rule() {
        for bad in ["", ".", "..", "a b", "ä", "a/b", &"x".repeat(250)] {
            let error = TopicName::new(bad).expect_err(bad).to_string();
            assert!(error.contains("topic name") && error.contains("249"), "{error}");
        }
        assert_eq!(TopicName::new("a.b_c-1").expect("legal").as_str(), "a.b_c-1");
    }

    #[test]
    fn only_kafkas_own_topics_are_internal() {
        let is_internal = |name: &str| TopicName::new(name).expect("legal").is_internal();
        assert!(INTERNAL_TOPICS.iter().all(|name| is_internal(name)));
        assert!(!["__debezium-heartbeat.shop", "__consumer_offsets2", "_schemas"].iter().any(|name| is_internal(name)));
        assert!(is_internal("replisome-drill-01JB0000000000000000000000.plain"));
        assert!(!is_internal("replisome-drill-results-of-the-first-quarter"));
    }

    #[test]
    fn sessions_survive_their_text_form_and_keep_their_order() {
        let older = SessionId::from_number(5);
        let newer = SessionId::from_number(6);
        assert!(older < newer);
        assert_eq!(newer.to_string().parse::<SessionId>().expect("own text"), newer);
    }

    #[test]
    fn an_unknown_topic_id_contradicts_nothing() {
        let known = TopicId(uuid::Uuid::from_u128(1));
        assert!(!known.contradicts(TopicId::NONE) && !TopicId::NONE.contradicts(known) && !known.contradicts(known));
        assert!(known.contradicts(TopicId(uuid::Uuid::from_u128(2))));
    }
}
