//! The settings of clusters and routes, as stored in the table and sent to workers. Client properties are stored as the
//! user wrote them; the `kafka` crate translates and validates them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::{ClusterName, FleetId, PoolName, Revision, RouteName, TopicName};
use crate::offsets::StartPosition;
use crate::protection::{Protection, Protections};
use crate::reason::Side;
use crate::route_options::{OnPurge, Provenance, Purpose, RouteOptions, Schemas};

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
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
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
    pub options: RouteOptions,
    /// The route in the opposite direction whose work this one has taken over in a switch.
    #[serde(rename = "way_back_of")]
    pub reverse_of: Option<RouteName>,
    /// Whether an update has replaced or removed a record filter. The target still lacks the records that it dropped.
    pub had_record_filter: bool,
    /// Whether an update has begun the translation of schema ids. Earlier copies have the ids of the source.
    pub translates_since_update: bool,
    /// This and the next two fields are marks that a route has today's behaviour. Only the migration and the
    /// replay of old commands decide by them: see [`Self::marked`].
    pub has_target_defaults: bool,
    pub holds_ambiguous_ids: bool,
    pub recompresses: bool,
    /// Whether each new producer id gets the `OriginTag` of its source topic. A rolling switch sets it for good.
    pub tags_copies: bool,
    /// The options that the route has set itself, because nobody gave them.
    #[serde(default, skip_serializing_if = "Protections::is_empty")]
    pub chosen: Protections,
    /// What an operator has switched off explicitly.
    #[serde(default, skip_serializing_if = "Protections::is_empty")]
    pub declined: Protections,
}

/// The place of the name in `RouteSettings::rename`.
pub const TOPIC: &str = "{topic}";

/// The remedy for two topics of one route that would have the same target topic.
pub const HOW_TO_AGGREGATE: &str = "to aggregate several topics in one, add one route for each topic, without --include, \
    and name its target: `replisome topic add --route ROUTE TOPIC --target NAME`";

impl RouteSettings {
    /// The default settings of a route that stores its offsets in `group`. They select no topic.
    pub fn new(source: ClusterName, target: ClusterName, group: String) -> Self {
        Self {
            source,
            target,
            pool: PoolName::default(),
            group,
            engine: Engine::Records,
            filter: NameFilter::default(),
            start: StartPosition::Earliest,
            manage_topics: true,
            accept_foreign_offsets: false,
            commit_interval: Duration::from_secs(1),
            groups: None,
            rename: None,
            options: RouteOptions::default(),
            reverse_of: None,
            had_record_filter: false,
            translates_since_update: false,
            has_target_defaults: false,
            holds_ambiguous_ids: false,
            recompresses: false,
            tags_copies: false,
            chosen: Protections::new(),
            declined: Protections::new(),
        }
    }

    /// The consumer group of a route without `--group-id`.
    pub fn default_group(fleet: &FleetId, route: &RouteName) -> String {
        format!("replisome.{fleet}.{route}")
    }

    pub fn declines(&self, protection: Protection) -> bool {
        self.declined.contains(&protection)
    }

    /// Whether it has `--groups`.
    pub fn names_groups(&self) -> bool {
        !self.has_unnamed_groups() && self.groups.as_ref().is_some_and(|groups| !groups.include.is_empty())
    }

    /// Whether it keeps the groups that read its topics, although nobody has named them.
    pub fn has_unnamed_groups(&self) -> bool {
        self.chosen.contains(&Protection::Groups)
    }

    pub fn cluster(&self, side: Side) -> &ClusterName {
        match side {
            Side::Source => &self.source,
            Side::Target => &self.target,
        }
    }

    /// The setting that makes it a feed unless `--purpose` is given. An option that only a standby needs outweighs all.
    pub fn why_feed(&self, has_shared_target: bool) -> Option<&'static str> {
        let options = &self.options;
        let wants_groups = self.names_groups() || options.rewind_groups || options.mm2_checkpoints;
        if wants_groups || options.fence || options.keeps_offsets() || options.consistent {
            return None;
        }
        let reasons = [
            (self.rename.is_some(), "it renames topics"),
            (!options.record_filter().is_empty(), "it filters records"),
            (self.has_provenance(), "it has --provenance header"),
            (self.declines(Protection::Groups), "it has --no-groups"),
            (has_shared_target, "other routes write the same topics"),
        ];
        reasons.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
    }

    /// The purpose of a route whose table has not stored one. Before 0.6.0, no route kept groups without `--groups`.
    pub fn implied_purpose(&self, has_shared_target: bool) -> Purpose {
        let mut settings = self.clone();
        settings.declined.extend(self.groups.is_none().then_some(Protection::Groups));
        if settings.why_feed(has_shared_target).is_some() { Purpose::Feed } else { Purpose::Standby }
    }

    /// Whether records get a header with the clusters that they came through.
    pub fn has_provenance(&self) -> bool {
        self.options.provenance == Provenance::Header
    }

    /// Whether the route has, or once had, a record filter.
    pub fn may_have_dropped_records(&self) -> bool {
        self.had_record_filter || !self.options.record_filter().is_empty()
    }

    /// The settings as they are stored. A leader migrates each route that lacks one of the marks.
    pub fn marked(self) -> Self {
        let holds_ambiguous_ids = self.options.schemas == Schemas::Translate;
        Self { has_target_defaults: true, holds_ambiguous_ids, recompresses: true, ..self }
    }

    /// Whether target topics get later changes of the settings of their source topics.
    pub fn follows_settings(&self) -> bool {
        self.manage_topics && self.options.follow_settings
    }

    /// The flag of a setting that only whole batches support.
    pub fn needs_batches(&self) -> Option<&'static str> {
        let flags = [
            (self.names_groups(), "--groups"),
            (self.has_provenance(), "--provenance header"),
            (self.options.keeps_offsets(), "--offsets identical"),
            (self.options.consistent, "--consistent on"),
            (self.options.rate_limit.is_some(), "--rate-limit"),
            (self.options.on_purge == OnPurge::Delete, "--on-purge delete"),
            (self.tags_copies, "route switch --rolling"),
        ];
        flags.into_iter().find_map(|(is_set, flag)| is_set.then_some(flag)).or(self.options.record_rule_flag())
    }

    /// Whether the partitions must restart for these new settings. Workers follow a rate limit while they copy, and
    /// the purpose, the fence and the declined protections concern only the leader.
    pub fn restarts_for(&self, new: &Self) -> bool {
        let mut without_restart = self.clone();
        without_restart.options = without_restart.options.with_fence_of(&new.options);
        without_restart.options.rate_limit = new.options.rate_limit;
        without_restart.options.purpose = new.options.purpose;
        without_restart.declined.clone_from(&new.declined);
        *new != without_restart
    }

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
    pub engine: Engine,
    /// Whether to accept stored offsets of another identity.
    pub accept_foreign_offsets: bool,
    /// The interval of offset commits.
    pub commit_interval: Duration,
    pub options: RouteOptions,
    /// Set with `--provenance header`: the clusters whose records are left out, because other routes copy them.
    pub left_out: Option<BTreeSet<ClusterName>>,
    /// See `RouteSettings::tags_copies`.
    pub tags_copies: bool,
    /// The route whose stranded records this one copies.
    pub recovers: Option<RouteName>,
    /// Marks up to this revision are from switches that the table has. `None` for a mirror, which has no switch.
    pub last_switch: Option<Revision>,
    /// Set with `--consistent on`.
    pub consistency: Option<Consistency>,
}

/// What the cuts of a route with `--consistent on` cover. Its partitions restart when this changes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Consistency {
    /// Source topics, with their partition counts.
    pub topics: BTreeMap<TopicName, u32>,
    /// It has no pattern if the route keeps no groups.
    pub groups: NameFilter,
    /// A cut from before this revision is outdated, because applications have run elsewhere since.
    pub last_switch: Revision,
}

impl RouteConfig {
    /// Whether a compacted topic is held if other schema ids in its keys would break it.
    pub fn guards_tables(&self) -> bool {
        self.options.schemas == Schemas::Translate && self.recovers.is_none()
    }
}
