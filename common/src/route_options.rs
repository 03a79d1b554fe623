//! The options of a route. Each is declared once, in the table below.
//!
//! ```text
//!                  ┌─> RouteSpec      the values of all options, as commands and files show them
//!                  ├─> GivenSpec      the options that a command or a file sets
//! route_options! ──┼─> RouteOptions   the extended options ──> RouteSettings (stored) ──> RouteConfig (workers)
//!                  └─> all_options()  flags and help, keys of TOML and JSON, `route describe`, plans of `apply`
//! ```
//!
//! The table has two parts. Each basic option has its own field in the gRPC requests, and the leader translates it into
//! `RouteSettings`. The extended options are sent, stored and passed to workers together, as `RouteOptions`. New
//! options are extended ones.
//!
//! The gRPC message and the stored message are written by hand, because their field numbers never change. Their
//! conversions do not compile until they contain a new option.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::PoolName;
use crate::offsets::StartPosition;
pub use crate::option_value::{Choice, Kind, Rate, Value};
use crate::option_value::{OptionType, choice};
use crate::protection::Protection;
use crate::record_rules::RecordFilter;
pub use crate::replication_factor::ReplicationFactor;

/// Defines the types and lists of the diagram above from rows of the form `name: type = default, { … }`. The braces
/// contain fields of [`RouteOption`]: first `help` and `heading`, then any others.
macro_rules! route_options {
    (
        [basic]
        $($basic_name:ident: $basic_type:ty = $basic_default:expr, {
            help: $basic_help:literal,
            heading: $basic_heading:expr,
            $($basic_field:ident: $basic_value:expr,)*
        })+
        [extended]
        $($name:ident: $type:ty = $default:expr, {
            help: $help:literal,
            heading: $heading:expr,
            $($field:ident: $value:expr,)*
        })+
    ) => {
        /// The values of all options.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct RouteSpec {
            $(#[doc = $basic_help] pub $basic_name: $basic_type,)+
            pub options: RouteOptions,
        }

        /// The values of the extended options.
        #[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
        pub struct RouteOptions {
            $(#[doc = $help] pub $name: $type,)+
        }

        /// The options that a command or a file sets.
        #[derive(Clone, PartialEq, Eq, Debug, Default)]
        pub struct GivenSpec {
            $(pub $basic_name: Option<$basic_type>,)+
            pub options: GivenOptions,
        }

        /// The extended options that a command or a file sets.
        #[derive(Clone, PartialEq, Eq, Debug, Default)]
        pub struct GivenOptions {
            $(pub $name: Option<$type>,)+
        }

        const BASIC_OPTIONS: &[RouteOption] = &[$(RouteOption {
            $($basic_field: $basic_value,)*
            ..RouteOption::new(
                stringify!($basic_name),
                <$basic_type as OptionType>::KIND,
                $basic_help,
                $basic_heading,
                |spec| spec.$basic_name.to_value(),
                |given, value| given.$basic_name = OptionType::from_value(value),
            )
        }),+];

        /// The declarations of the fields of [`RouteOptions`].
        pub const EXTENDED_OPTIONS: &[RouteOption] = &[$(RouteOption {
            $($field: $value,)*
            ..RouteOption::new(
                stringify!($name),
                <$type as OptionType>::KIND,
                $help,
                $heading,
                |spec| spec.options.$name.to_value(),
                |given, value| given.options.$name = OptionType::from_value(value),
            )
        }),+];

        impl RouteSpec {
            /// Replaces the options that are given.
            pub fn with(self, given: GivenSpec) -> Self {
                Self {
                    $($basic_name: given.$basic_name.unwrap_or(self.$basic_name),)+
                    options: self.options.with(given.options),
                }
            }
        }

        impl RouteOptions {
            /// Replaces the options that are given.
            pub fn with(self, given: GivenOptions) -> Self {
                Self { $($name: given.$name.unwrap_or(self.$name)),+ }
            }

            /// Each extended option with its value.
            pub fn values(&self) -> impl Iterator<Item = (&'static RouteOption, Value)> {
                EXTENDED_OPTIONS.iter().zip([$(self.$name.to_value()),+])
            }
        }

        impl Default for RouteSpec {
            fn default() -> Self {
                Self { $($basic_name: $basic_default,)+ options: RouteOptions::default() }
            }
        }

        impl Default for RouteOptions {
            fn default() -> Self {
                Self { $($name: $default),+ }
            }
        }

        impl From<RouteSpec> for GivenSpec {
            fn from(spec: RouteSpec) -> Self {
                Self { $($basic_name: Some(spec.$basic_name),)+ options: spec.options.into() }
            }
        }

        impl From<RouteOptions> for GivenOptions {
            fn from(options: RouteOptions) -> Self {
                Self { $($name: Some(options.$name)),+ }
            }
        }
    };
}

route_options! {
    [basic]
    include: Vec<String> = Vec::new(), {
        help: "Topics to copy",
        heading: Heading::Topics,
        label: Some("Include"),
    }
    exclude: Vec<String> = Vec::new(), {
        help: "Topics to exclude from --include",
        heading: Heading::Topics,
        label: Some("Exclude"),
    }
    engine: EngineChoice = EngineChoice::Auto, {
        help: "How records are copied: in whole batches (no duplicates after a crash, less CPU time), or one by one. \
               auto: whole batches if both clusters support them",
        heading: Heading::Copying,
        label: Some("Engine"),
    }
    delivery: Delivery = Delivery::AtLeastOnce, {
        help: "Weakest guarantee to accept. exactly-once: copy nothing where the clusters do not allow it. \
               at-least-once: copy there too, although a crash can repeat records",
        heading: Heading::Copying,
        label: Some("Delivery"),
        value_name: Some("GUARANTEE"),
        automatic: Some("exactly-once, except with --engine records"),
    }
    start: StartPosition = StartPosition::Earliest, {
        help: "Start of existing partitions: earliest, latest, or a time such as 2026-01-31T08:00:00Z. Partitions that \
               appear later are copied from their first record",
        heading: Heading::Start,
        label: Some("Start"),
        update_note: Some("It cannot be changed after the first inspection of the source"),
    }
    manage_topics: bool = true, {
        help: "Create missing target topics, and add partitions to copied topics when the source grows",
        heading: Heading::TargetTopics,
        label: Some("Manage topics"),
    }
    pool: PoolName = PoolName::default(), {
        help: "Worker pool that copies the route",
        heading: Heading::Copying,
        label: Some("Pool"),
        update_note: Some("The partitions move to the workers of this pool"),
    }
    accept_foreign_offsets: bool = false, {
        help: "Accept committed offsets even if the topic was recreated after the commit, or if another fleet \
               committed them",
        heading: Heading::Start,
        flag_without_value: Some("continue"),
        is_in_json: false,
    }
    groups: Vec<String> = Vec::new(), {
        help: "Consumer groups whose offsets are kept at the target",
        heading: Heading::Groups,
        label: Some("Groups"),
        automatic: Some("for a standby, all that read its topics"),
    }
    exclude_groups: Vec<String> = Vec::new(), {
        help: "Groups whose offsets are not kept at the target",
        heading: Heading::Groups,
        label: Some("Exclude groups"),
    }
    rename: String = String::new(), {
        help: "Names of topics at the target, such as 'west.{topic}'; {1} to {9} are the captures of --include. With \
               '{topic}', the default, topics keep their names",
        heading: Heading::Topics,
        label: Some("Rename"),
        value_name: Some("TEMPLATE"),
        update_note: Some("It cannot change the name of a topic that is already copied"),
    }

    [extended]
    purpose: Purpose = Purpose::Auto, {
        help: "standby: applications can move to the target, after a disaster or in a migration. feed: they only read \
               the copies. auto: the other flags decide, once",
        heading: Heading::Topics,
        label: Some("Purpose"),
        update_note: Some("With auto, an existing route keeps its purpose"),
    }
    group_id: String = String::new(), {
        help: "Consumer group in which the route commits its own offsets at the source, if the cluster's owner assigns \
               one. Nobody else may use it. Without this flag, it is replisome.FLEET.ROUTE",
        heading: Heading::Copying,
        value_name: Some("ID"),
        update_note: Some("That of an existing route cannot be changed"),
    }
    provenance: Provenance = Provenance::None, {
        help: "header: add a header with the clusters that a record came through, and send no record back. Routes in \
               both directions can then copy topics with equal names",
        heading: Heading::Copying,
        label: Some("Provenance"),
    }
    on_delete: OnDelete = OnDelete::Stop, {
        help: "What to do when a source topic is deleted. stop: wait for an operator. keep: forget the topic. \
               delete: also delete the target topic",
        heading: Heading::TargetTopics,
        label: Some("On delete"),
    }
    // A day is time enough to notice a mistake.
    on_delete_after: Duration = Duration::from_secs(24 * 3_600), {
        help: "How long a source topic must be missing before --on-delete applies",
        heading: Heading::TargetTopics,
    }
    on_purge: OnPurge = OnPurge::Keep, {
        help: "What to do when the source deletes its first records, by DeleteRecords or retention. keep: leave their \
               copies to the target's retention. delete: delete their copies, too",
        heading: Heading::TargetTopics,
        label: Some("On purge"),
        automatic: Some("keep, but a switch stops if deleted records would return"),
    }
    existing_copies: OnExistingCopies = OnExistingCopies::Continue, {
        help: "What to do if the target of a new topic already has copies of its records. continue: start after them, \
               whoever wrote them. copy-again: copy all records a second time",
        heading: Heading::Start,
        update_note: Some("It applies only to topics that are not copied yet"),
    }
    acls: bool = false, {
        help: "Give target topics and consumer groups the ACLs that they have at the source",
        heading: Heading::TargetTopics,
        label: Some("ACLs"),
        automatic: Some("off, but a topic waits if its copy would be less protected"),
    }
    fence: bool = false, {
        help: "Deny applications the permission to write to the copied topics at the standby cluster, with ACLs. \
               A switch moves the fence to the other cluster",
        heading: Heading::TargetTopics,
        label: Some("Fence"),
    }
    fleet_principal: Vec<String> = Vec::new(), {
        help: "A principal with which controllers or workers authenticate, such as User:CN=replisome. The fence never \
               denies it. Needed unless sasl.username names it",
        heading: Heading::TargetTopics,
        value_name: Some("PRINCIPAL"),
    }
    rewind_groups: bool = false, {
        help: "Also move committed offsets backwards, for groups without members at the target",
        heading: Heading::Groups,
        label: Some("Rewind groups"),
    }
    mm2_checkpoints: bool = false, {
        help: "Also write the offsets of groups to the topics of MirrorMaker 2, for its RemoteClusterUtils",
        heading: Heading::Groups,
        label: Some("MM2 checkpoints"),
    }
    offsets: Offsets = Offsets::Translated, {
        help: "identical: give each record the same offset at the target, for applications that keep offsets \
               outside Kafka",
        heading: Heading::Copying,
        label: Some("Offsets"),
    }
    consistent: bool = false, {
        help: "After a failover, the target has whole transactions only, and the group offsets of the same point. \
               The route then runs on one worker, and waits for its slowest partition",
        heading: Heading::Copying,
        label: Some("Consistent"),
    }
    rate_limit: Option<Rate> = None, {
        help: "How much all workers together may copy per second, such as 50MiB; none or 0 for no limit. \
               Partitions without a backlog go first",
        heading: Heading::Copying,
        label: Some("Rate limit"),
    }
    follow_settings: bool = true, {
        help: "Make later changes of a source topic's settings at the target, too. With off, topics are still created \
               and grown",
        heading: Heading::TargetTopics,
        label: Some("Follow settings"),
    }
    widen_topics: WidenTopics = WidenTopics::Auto, {
        help: "Raise limits that a target topic inherits from its brokers, until it keeps and accepts all that its \
               source does",
        heading: Heading::TargetTopics,
        label: Some("Widen topics"),
        value_name: Some("on|off"),
    }
    shorter_retention: Vec<String> = Vec::new(), {
        help: "Source topics whose copies are meant to keep fewer records. That is then neither corrected nor reported",
        heading: Heading::TargetTopics,
        label: Some("Shorter retention"),
    }
    replication_factor: ReplicationFactor = ReplicationFactor::Auto, {
        help: "Replicas of new target topics. target: the default of its brokers. auto: those of the source as far as \
               the target has brokers, and at least that default",
        heading: Heading::TargetTopics,
        label: Some("Replicas"),
        update_note: Some("Existing topics keep their replicas"),
    }
    keep_header: Vec<String> = Vec::new(), {
        help: "Copy only records with this header, and tombstones without it. REGEX must match the whole value",
        heading: Heading::Records,
        label: Some("Keep header"),
        value_name: Some("NAME[=REGEX]"),
    }
    drop_header: Vec<String> = Vec::new(), {
        help: "Copy no records with this header. REGEX must match the whole value",
        heading: Heading::Records,
        label: Some("Drop header"),
        value_name: Some("NAME[=REGEX]"),
    }
    keep_key: Vec<String> = Vec::new(), {
        help: "Copy only records whose whole key matches",
        heading: Heading::Records,
        label: Some("Keep key"),
        value_name: Some("REGEX"),
    }
    drop_key: Vec<String> = Vec::new(), {
        help: "Copy no records whose whole key matches",
        heading: Heading::Records,
        label: Some("Drop key"),
        value_name: Some("REGEX"),
    }
    drop_tombstones: bool = false, {
        help: "Copy no records with a null value. The target then keeps keys that the source deletes",
        heading: Heading::Records,
        label: Some("Drop tombstones"),
        flag_without_value: Some("drop-tombstones"),
    }
    schemas: Schemas = Schemas::None, {
        help: "check: only report which schema ids are missing or different in the target's registry. copy: import \
               schemas with the same ids. translate: register schemas, and rewrite the ids in records",
        heading: Heading::Schemas,
        label: Some("Schemas"),
        automatic: Some("copy if the clusters have different registries"),
    }
    schema_context: String = String::new(), {
        help: "The context of the target's registry that has the schemas, such as .west. \
               SOURCE:TARGET also names the source's; a single dot is the default context",
        heading: Heading::Schemas,
        label: Some("Schema context"),
        value_name: Some("CONTEXT"),
    }
    translate_keys: bool = false, {
        help: "With translate: also rewrite the ids in keys. A changed key stays in its partition, but producers at \
               the target hash it to another one",
        heading: Heading::Schemas,
        label: Some("Translate keys"),
    }
    subjects: Vec<String> = Vec::new(), {
        help: "Subjects to include besides those of the topics",
        heading: Heading::Schemas,
        label: Some("Subjects"),
    }
    schema_topics: Vec<String> = Vec::new(), {
        help: "Source topics whose records have schemas although no subject is named after them, as with \
               RecordNameStrategy",
        heading: Heading::Schemas,
        label: Some("Schema topics"),
    }
    schemaless_topics: Vec<String> = Vec::new(), {
        help: "Source topics without schemas, whose records may only seem to begin with a schema id",
        heading: Heading::Schemas,
        label: Some("Schemaless topics"),
    }
    ignore_schema_id: Vec<String> = Vec::new(), {
        help: "Copy records with this id unchanged and without their schema, for example after it was deleted",
        heading: Heading::Schemas,
        label: Some("Ignore schema id"),
        value_name: Some("ID"),
    }
}

choice! {
    /// What a route is for.
    Purpose {
        /// Not decided yet. The table has this only for a route from before data format 18: see `State::purpose`.
        Auto = "auto",
        /// Applications can move to the target, after a disaster or in a migration.
        Standby = "standby",
        /// Applications at the target only read the copies.
        Feed = "feed",
    }
}

choice! {
    /// The engine that an operator requests.
    EngineChoice {
        /// Whole batches, if the clusters and the workers support them.
        Auto = "auto",
        /// Records are copied one by one.
        Records = "records",
        /// Records are copied in whole batches.
        Batches = "batches",
    }
}

choice! {
    /// The delivery guarantee of a route.
    Delivery {
        /// Nothing is lost. With the engine `records`, records of the last second can arrive twice after a crash.
        AtLeastOnce = "at-least-once",
        /// Nothing is lost, and each record arrives once.
        ExactlyOnce = "exactly-once",
    }
}

/// Whether a route raises the limits that its target topics inherit.
///
/// `Auto` and `On` mean the same, and users see both as `on`. They stay apart, because an update must repeat the stored
/// settings exactly, also for a controller of the previous release.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum WidenTopics {
    Auto,
    On,
    /// It only reports them.
    Off,
}

impl Choice for WidenTopics {
    const NAMES: &'static [&'static str] = &["on", "off", "auto"];

    fn from_name(name: &str) -> Option<Self> {
        Self::NAMES.contains(&name).then_some(if name == "off" { Self::Off } else { Self::Auto })
    }
}

impl OptionType for WidenTopics {
    const KIND: Kind = Kind::Choice(Self::NAMES);

    fn to_value(&self) -> Value {
        Value::Choice(if *self == Self::Off { "off" } else { "on" })
    }

    fn from_value(value: Value) -> Option<Self> {
        if let Value::Choice(name) = value { Self::from_name(name) } else { None }
    }
}

choice! {
    /// Whether records name the clusters that they came through.
    Provenance {
        /// Records are copied unchanged.
        None = "none",
        /// A header names the clusters.
        Header = "header",
    }
}

choice! {
    /// What a route does when one of its source topics is deleted.
    OnDelete {
        /// The topic waits for an operator.
        Stop = "stop",
        /// The route forgets the topic. The target topic remains.
        Keep = "keep",
        /// The route deletes the target topic, and forgets the topic.
        Delete = "delete",
    }
}

choice! {
    /// What a route does when the log start offset of a source partition advances.
    OnPurge {
        /// The copies of the deleted records remain.
        Keep = "keep",
        /// The route deletes them.
        Delete = "delete",
    }
}

choice! {
    /// Where a partition without a committed offset starts if its target already has copies.
    OnExistingCopies {
        /// After them.
        Continue = "continue",
        /// At its first record.
        CopyAgain = "copy-again",
    }
}

choice! {
    /// Which offsets records get at the target.
    Offsets {
        /// The next free ones.
        Translated = "translated",
        /// Those that they have at the source.
        Identical = "identical",
    }
}

choice! {
    /// What a route does about the schemas of its records.
    Schemas {
        /// Nothing.
        None = "none",
        /// It reports which ids are missing at the target, or mean another schema there.
        Check = "check",
        /// It imports schemas with the same ids and versions.
        Copy = "copy",
        /// It registers schemas, and rewrites the ids in records.
        Translate = "translate",
    }
}

/// All options, in the order of `route export` and `route describe`.
pub fn all_options() -> impl Iterator<Item = &'static RouteOption> {
    BASIC_OPTIONS.iter().chain(EXTENDED_OPTIONS)
}

/// The declaration of one option.
pub struct RouteOption {
    /// The name of its field, and its key in JSON.
    pub name: &'static str,
    pub kind: Kind,
    /// The help of its flag, without the default.
    pub help: &'static str,
    pub heading: Heading,
    /// A sentence that `route update` and `route plan` add to the help.
    pub update_note: Option<&'static str>,
    /// The placeholder for the value in the help. By default, it follows from the kind.
    pub value_name: Option<&'static str>,
    /// A `bool` option with this name has the flags `--NAME` and `--no-NAME`, instead of one flag with `on` or `off`.
    pub flag_without_value: Option<&'static str>,
    /// The name of its line in `route describe`. By default, it has no line.
    pub label: Option<&'static str>,
    /// Whether the JSON output of a route contains the option, which is the default.
    pub is_in_json: bool,
    /// What happens without the option, if it is a [`Protection`]. Giving its default value then declines that.
    pub automatic: Option<&'static str>,
    pub get: fn(&RouteSpec) -> Value,
    /// The value must be of the option's kind.
    pub set: fn(&mut GivenSpec, Value),
}

impl RouteOption {
    const fn new(
        name: &'static str,
        kind: Kind,
        help: &'static str,
        heading: Heading,
        get: fn(&RouteSpec) -> Value,
        set: fn(&mut GivenSpec, Value),
    ) -> Self {
        Self {
            name,
            kind,
            help,
            heading,
            update_note: None,
            value_name: None,
            flag_without_value: None,
            label: None,
            is_in_json: true,
            automatic: None,
            get,
            set,
        }
    }

    /// The name of its flag, and its key in TOML.
    pub fn key(&self) -> String {
        self.flag_without_value.unwrap_or(self.name).replace('_', "-")
    }

    pub fn protection(&self) -> Option<Protection> {
        Protection::parse(&self.key())
    }

    pub fn default_value(&self) -> Value {
        (self.get)(&RouteSpec::default())
    }
}

/// The sections of the help, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Heading {
    Topics,
    Records,
    Groups,
    Start,
    Copying,
    TargetTopics,
    Schemas,
}

impl Heading {
    pub fn title(self) -> &'static str {
        match self {
            Self::Topics => "Topics",
            Self::Records => "Record filters",
            Self::Groups => "Consumer groups",
            Self::Start => "Start position",
            Self::Copying => "Copying",
            Self::TargetTopics => "Target topics",
            Self::Schemas => "Schemas",
        }
    }
}

impl RouteSpec {
    /// Each option with its value.
    pub fn values(&self) -> impl Iterator<Item = (&'static RouteOption, Value)> {
        all_options().map(move |option| (option, (option.get)(self)))
    }
}

impl RouteOptions {
    pub fn keeps_offsets(&self) -> bool {
        self.offsets == Offsets::Identical
    }

    /// The flag of an option with which no other route may write the target topics.
    pub fn exclusive_flag(&self) -> Option<&'static str> {
        self.keeps_offsets().then_some("--offsets identical").or(self.consistent.then_some("--consistent on"))
    }

    /// The options that select records.
    pub fn record_filter(&self) -> RecordFilter {
        RecordFilter {
            keep_header: self.keep_header.clone(),
            drop_header: self.drop_header.clone(),
            keep_key: self.keep_key.clone(),
            drop_key: self.drop_key.clone(),
            drop_tombstones: self.drop_tombstones,
        }
    }

    pub fn with_record_filter(self, filter: RecordFilter) -> Self {
        let RecordFilter { keep_header, drop_header, keep_key, drop_key, drop_tombstones } = filter;
        Self { keep_header, drop_header, keep_key, drop_key, drop_tombstones, ..self }
    }

    /// Replaces all options for schemas.
    pub fn with_schemas_of(self, other: &Self) -> Self {
        Self {
            schemas: other.schemas,
            schema_context: other.schema_context.clone(),
            translate_keys: other.translate_keys,
            subjects: other.subjects.clone(),
            schema_topics: other.schema_topics.clone(),
            schemaless_topics: other.schemaless_topics.clone(),
            ignore_schema_id: other.ignore_schema_id.clone(),
            ..self
        }
    }

    /// Replaces both options of the fence.
    pub fn with_fence_of(self, other: &Self) -> Self {
        Self { fence: other.fence, fleet_principal: other.fleet_principal.clone(), ..self }
    }

    /// The flag of an option that needs `RecordRules`.
    pub fn record_rule_flag(&self) -> Option<&'static str> {
        let flags = [
            (!self.keep_header.is_empty(), "--keep-header"),
            (!self.drop_header.is_empty(), "--drop-header"),
            (!self.keep_key.is_empty(), "--keep-key"),
            (!self.drop_key.is_empty(), "--drop-key"),
            (self.drop_tombstones, "--drop-tombstones"),
            (self.schemas == Schemas::Copy, "--schemas copy"),
            (self.schemas == Schemas::Translate, "--schemas translate"),
        ];
        flags.into_iter().find_map(|(is_set, flag)| is_set.then_some(flag))
    }

    /// The extended options that do not have their defaults.
    pub fn changed(&self) -> impl Iterator<Item = (&'static RouteOption, Value)> {
        let defaults = RouteSpec::default();
        self.values().filter(move |(option, value)| *value != (option.get)(&defaults))
    }
}
