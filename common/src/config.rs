//! The settings of clusters and routes, as stored in the table and sent to workers. Client properties are stored as the
//! user wrote them; the `kafka` crate translates and validates them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::{ClusterName, FleetId, PoolName, Revision, RouteName, TopicName};
use crate::offsets::StartPosition;

/// Kafka client properties by name. `Debug` prints only the names, because a value may be a secret.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientProperties(pub BTreeMap<String, String>);

impl fmt::Debug for ClientProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for ClientProperties {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        Self(pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
    }
}

/// A Kafka cluster and its client properties.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ClusterConfig {
    /// The name within the fleet.
    pub name: ClusterName,
    pub properties: ClientProperties,
}

/// The delivery guarantee of a route.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// No record is lost. After a crash, the records of the last second may be copied twice.
    AtLeastOnce,
}

/// How a route copies records.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    /// One by one. Works with every cluster.
    #[default]
    Records,
    /// In whole batches, exactly once.
    Batches,
}

impl Engine {
    pub fn name(self) -> &'static str {
        match self {
            Self::Records => "records",
            Self::Batches => "batches",
        }
    }
}

/// Selects topics or consumer groups by regular expressions, which must match the whole name.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NameFilter {
    /// A name is selected if it matches one of these.
    pub include: Vec<String>,
    /// Exceptions from `include`.
    pub exclude: Vec<String>,
}

/// The settings that an operator chose for a route.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RouteSettings {
    pub source: ClusterName,
    pub target: ClusterName,
    /// The pool of workers that copy the route.
    pub pool: PoolName,
    /// The consumer group that stores offsets on the source cluster.
    pub group: String,
    pub delivery: Delivery,
    pub engine: Engine,
    pub filter: NameFilter,
    /// Where partitions start that existed when the route was added.
    pub start: StartPosition,
    /// Whether to create missing target topics and to add partitions to copied ones.
    pub manage_topics: bool,
    /// Whether to accept stored offsets of another identity.
    pub accept_foreign_offsets: bool,
    /// The interval of offset commits.
    pub commit_interval: Duration,
    /// The consumer groups whose offsets are kept at the target.
    pub groups: Option<NameFilter>,
    /// The names of topics at the target, with `{topic}` for their names at the source, and `{1}` to `{9}` for the captures of
    /// the pattern that includes them. `None`: they keep their names.
    pub rename: Option<String>,
    /// Whether records name the clusters that they came through, so that routes in both directions can copy topics with equal
    /// names.
    pub marks_origin: bool,
    pub on_delete: OnDelete,
    /// How long a source topic must be missing before `on_delete` applies. `None`: `ON_DELETE_AFTER`.
    pub on_delete_after: Option<Duration>,
    /// Whether target topics get the ACLs of their source topics.
    pub copies_acls: bool,
    /// Whether the offsets of groups at the target may also go back.
    pub rewinds_groups: bool,
    /// Whether the offsets of groups are also written to the topics of MirrorMaker 2.
    pub writes_checkpoints: bool,
    /// The route in the opposite direction whose work this one has taken over in a switch.
    pub way_back_of: Option<RouteName>,
}

/// What a route does when one of its source topics is deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnDelete {
    /// The topic waits for an operator.
    #[default]
    Stop,
    /// The route forgets the topic. The target topic remains.
    Keep,
    /// The route deletes the target topic, and forgets the topic.
    Delete,
}

/// The default of `RouteSettings::on_delete_after`: time enough to notice a mistake.
pub const ON_DELETE_AFTER: Duration = Duration::from_secs(24 * 3_600);

/// The place of the name in `RouteSettings::rename`.
pub const TOPIC: &str = "{topic}";

impl RouteSettings {
    /// The name at the source of a topic that this route has renamed. `None` if it has not.
    pub fn source_of(&self, renamed: &TopicName) -> Option<TopicName> {
        let (start, end) = self.rename.as_ref()?.split_once(TOPIC)?;
        TopicName::new(renamed.as_str().strip_prefix(start)?.strip_suffix(end)?).ok()
    }
}

/// The configuration of a route for workers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct RouteConfig {
    pub name: RouteName,
    pub fleet: FleetId,
    /// The revision that added the route. It differs if a route is removed and added again.
    pub incarnation: Revision,
    /// The first incarnation whose stored offsets belong to this route. Differs from `incarnation` only for a restored
    /// route.
    pub offsets_since: Revision,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The consumer group that stores offsets on the source cluster.
    pub group: String,
    pub delivery: Delivery,
    pub engine: Engine,
    /// Whether to accept stored offsets of another identity.
    pub accept_foreign_offsets: bool,
    /// The interval of offset commits.
    pub commit_interval: Duration,
    /// If set, records name the clusters that they came through, and those that were produced in these clusters are left out.
    pub left_out: Option<BTreeSet<ClusterName>>,
}
