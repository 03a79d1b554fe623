//! The options of a route. Each is declared once, in the table below.
//!
//! ```text
//!                  ┌─> RouteOptions ──> RouteSettings (stored) ──> RouteConfig (workers)
//! route_options! ──┼─> GivenOptions     what a command or a file sets
//!                  └─> OPTIONS ───────> flags and help, keys of TOML and JSON, plans, audit events, the data format
//! ```
//!
//! The gRPC message and the stored message are written by hand, because their field numbers never change. Their conversions
//! do not compile until they contain a new option.

use std::fmt;
use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Defines `RouteOptions`, `GivenOptions` and `OPTIONS` from rows of the form `name: type = default, { … }`.
macro_rules! route_options {
    ($($name:ident: $type:ty = $default:expr, { format: $format:literal, label: $label:expr, help: $help:literal })+) => {
        /// The values of all options.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
        pub struct RouteOptions {
            $(#[doc = $help] pub $name: $type,)+
        }

        /// The options that a command or a file sets.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
        pub struct GivenOptions {
            $(pub $name: Option<$type>,)+
        }

        /// All options, in the order in which they are shown.
        pub const OPTIONS: &[RouteOption] = &[$(RouteOption {
            name: stringify!($name),
            kind: <$type>::KIND,
            format: $format,
            label: $label,
            help: $help,
            get: |options| options.$name.to_value(),
            set: |given, value| given.$name = <$type>::from_value(value),
        }),+];

        impl RouteOptions {
            /// Replaces the options that are given.
            pub fn with(self, given: GivenOptions) -> Self {
                Self { $($name: given.$name.unwrap_or(self.$name)),+ }
            }
        }

        impl Default for RouteOptions {
            fn default() -> Self {
                Self { $($name: $default),+ }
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
    provenance: Provenance = Provenance::None, {
        format: 10,
        label: Some("Provenance"),
        help: "header: add a header with the clusters that a record came through, and send no record back. Routes in both \
               directions can then copy topics with equal names"
    }
    on_delete: OnDelete = OnDelete::Stop, {
        format: 10,
        label: Some("On delete"),
        help: "What to do when a source topic is deleted. stop: wait for an operator. keep: forget the topic. delete: also \
               delete the target topic"
    }
    // A day is time enough to notice a mistake.
    on_delete_after: Duration = Duration::from_secs(24 * 3_600), {
        format: 10,
        label: None,
        help: "How long a source topic must be missing before --on-delete applies"
    }
    acls: bool = false, {
        format: 10,
        label: Some("ACLs"),
        help: "Give target topics the ACLs of their source topics"
    }
    rewind_groups: bool = false, {
        format: 10,
        label: Some("Rewind groups"),
        help: "Let the offsets of groups without members at the target go back, too"
    }
    mm2_checkpoints: bool = false, {
        format: 10,
        label: Some("MM2 checkpoints"),
        help: "Also write the offsets of groups to the topics of MirrorMaker 2, for its RemoteClusterUtils"
    }
    offsets: Offsets = Offsets::Translated, {
        format: 11,
        label: Some("Offsets"),
        help: "identical: give each record the same offset at the target, for applications that keep offsets outside Kafka"
    }
    rate_limit: Option<Rate> = None, {
        format: 11,
        label: Some("Rate limit"),
        help: "How much all workers together may copy per second, such as 50MiB; none or 0 for no limit. Partitions without a backlog go first"
    }
    follow_settings: bool = true, {
        format: 13,
        label: Some("Follow settings"),
        help: "Make later changes of a source topic's settings at the target, too. With off, topics are still created \
               and grown"
    }
}

/// Defines an enum whose variants users choose by name.
macro_rules! choice {
    ($(#[$doc:meta])+ $type:ident { $($(#[$variant_doc:meta])+ $variant:ident = $name:literal,)+ }) => {
        $(#[$doc])+
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
        pub enum $type {
            $($(#[$variant_doc])+ $variant,)+
        }

        impl OptionType for $type {
            const KIND: Kind = Kind::Choice(&[$($name),+]);

            fn to_value(self) -> Value {
                Value::Choice(match self { $(Self::$variant => $name),+ })
            }

            fn from_value(value: Value) -> Option<Self> {
                [$(Self::$variant),+].into_iter().find(|variant| variant.to_value() == value)
            }
        }
    };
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
    /// Which offsets records get at the target.
    Offsets {
        /// The next free ones.
        Translated = "translated",
        /// Those that they have at the source.
        Identical = "identical",
    }
}

/// Bytes per second.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Rate(NonZeroU64);

impl Rate {
    /// `None` for 0.
    pub fn new(bytes: u64) -> Option<Self> {
        NonZeroU64::new(bytes).map(Self)
    }

    pub fn bytes(self) -> u64 {
        self.0.get()
    }
}

impl fmt::Display for Rate {
    /// In the greatest unit that loses nothing.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = (self.0.trailing_zeros() / 10).min(3);
        write!(f, "{}{}", self.bytes() >> (10 * steps), ["B", "KiB", "MiB", "GiB"][steps as usize])
    }
}

/// The declaration of one option.
pub struct RouteOption {
    /// The name of its field, and its key in JSON.
    pub name: &'static str,
    pub kind: Kind,
    /// The first data format that can store another value than the default.
    pub format: u8,
    /// The name of its line in `route describe`.
    pub label: Option<&'static str>,
    /// The help of its flag, without the default.
    pub help: &'static str,
    pub get: fn(&RouteOptions) -> Value,
    /// The value must be of the option's kind.
    pub set: fn(&mut GivenOptions, Value),
}

impl RouteOption {
    /// The name of its flag, and its key in TOML.
    pub fn key(&self) -> String {
        self.name.replace('_', "-")
    }

    pub fn default_value(&self) -> Value {
        (self.get)(&RouteOptions::default())
    }
}

impl RouteOptions {
    pub fn keeps_offsets(self) -> bool {
        self.offsets == Offsets::Identical
    }

    /// Each option with its value.
    pub fn values(self) -> impl Iterator<Item = (&'static RouteOption, Value)> {
        OPTIONS.iter().map(move |option| (option, (option.get)(&self)))
    }

    /// The options that do not have their defaults.
    pub fn changed(self) -> impl Iterator<Item = (&'static RouteOption, Value)> {
        self.values().filter(|(option, value)| *value != option.default_value())
    }
}

/// Which values an option can have.
#[derive(Clone, Copy)]
pub enum Kind {
    Switch,
    Choice(&'static [&'static str]),
    Time,
    Rate,
}

/// The value of any option.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(untagged)]
pub enum Value {
    Switch(bool),
    Choice(&'static str),
    Time(Duration),
    Rate(Option<Rate>),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Switch(is_on) => f.write_str(if *is_on { "on" } else { "off" }),
            Self::Choice(name) => f.write_str(name),
            Self::Time(time) => write!(f, "{time:?}"),
            Self::Rate(Some(rate)) => rate.fmt(f),
            Self::Rate(None) => f.write_str("none"),
        }
    }
}

/// A type that an option can have.
trait OptionType: Sized {
    const KIND: Kind;

    fn to_value(self) -> Value;

    /// `None` for a value of another kind.
    fn from_value(value: Value) -> Option<Self>;
}

impl OptionType for bool {
    const KIND: Kind = Kind::Switch;

    fn to_value(self) -> Value {
        Value::Switch(self)
    }

    fn from_value(value: Value) -> Option<Self> {
        if let Value::Switch(is_on) = value { Some(is_on) } else { None }
    }
}

impl OptionType for Duration {
    const KIND: Kind = Kind::Time;

    fn to_value(self) -> Value {
        Value::Time(self)
    }

    fn from_value(value: Value) -> Option<Self> {
        if let Value::Time(time) = value { Some(time) } else { None }
    }
}

impl OptionType for Option<Rate> {
    const KIND: Kind = Kind::Rate;

    fn to_value(self) -> Value {
        Value::Rate(self)
    }

    fn from_value(value: Value) -> Option<Self> {
        if let Value::Rate(rate) = value { Some(rate) } else { None }
    }
}
