//! The types that a route option can have, and `Value`, which lets code handle all options alike.

use std::fmt;
use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::PoolName;
use crate::offsets::StartPosition;
use crate::replication_factor::ReplicationFactor;

/// Which values an option can have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Switch,
    Choice(&'static [&'static str]),
    Time,
    Rate,
    /// Any text. An empty text means that the option is not set.
    Text,
    /// A list, usually of regular expressions that must match a whole name. Its order does not matter.
    Patterns,
    Pool,
    Start,
    Replicas,
}

/// The value of any option.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(untagged)]
pub enum Value {
    Switch(bool),
    Choice(&'static str),
    Time(Duration),
    Rate(Option<Rate>),
    Text(String),
    Patterns(Vec<String>),
    Pool(PoolName),
    Start(StartPosition),
    Replicas(ReplicationFactor),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Switch(is_on) => f.write_str(if *is_on { "on" } else { "off" }),
            Self::Choice(name) => f.write_str(name),
            Self::Time(time) => write!(f, "{time:?}"),
            Self::Rate(Some(rate)) => write!(f, "{rate}"),
            Self::Rate(None) => f.write_str("none"),
            Self::Text(text) => f.write_str(text),
            Self::Patterns(patterns) => write!(f, "{patterns:?}"),
            Self::Pool(pool) => write!(f, "{pool}"),
            Self::Start(start) => write!(f, "{start}"),
            Self::Replicas(factor) => write!(f, "{factor}"),
        }
    }
}

/// A type that an option can have.
pub trait OptionType: Sized {
    const KIND: Kind;

    fn to_value(&self) -> Value;

    /// Returns `None` for a value of another kind.
    fn from_value(value: Value) -> Option<Self>;
}

/// Connects each type with its variant of `Kind` and `Value`.
macro_rules! option_types {
    ($($type:ty => $variant:ident,)+) => {$(
        impl OptionType for $type {
            const KIND: Kind = Kind::$variant;

            fn to_value(&self) -> Value {
                Value::$variant(Clone::clone(self))
            }

            fn from_value(value: Value) -> Option<Self> {
                if let Value::$variant(inner) = value { Some(inner) } else { None }
            }
        }
    )+};
}

option_types! {
    bool => Switch,
    Duration => Time,
    Option<Rate> => Rate,
    String => Text,
    Vec<String> => Patterns,
    PoolName => Pool,
    StartPosition => Start,
    ReplicationFactor => Replicas,
}

/// An enum whose variants users choose by name.
pub trait Choice: Copy + Send + Sync + 'static {
    const NAMES: &'static [&'static str];

    fn from_name(name: &str) -> Option<Self>;
}

/// Defines an enum that is a [`Choice`] and an [`OptionType`].
macro_rules! choice {
    ($(#[$doc:meta])+ $type:ident { $($(#[$variant_doc:meta])+ $variant:ident = $name:literal,)+ }) => {
        $(#[$doc])+
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
        pub enum $type {
            $($(#[$variant_doc])+ $variant,)+
        }

        impl Choice for $type {
            const NAMES: &'static [&'static str] = &[$($name),+];

            fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }

        impl OptionType for $type {
            const KIND: Kind = Kind::Choice(Self::NAMES);

            fn to_value(&self) -> Value {
                Value::Choice(match self { $(Self::$variant => $name),+ })
            }

            fn from_value(value: Value) -> Option<Self> {
                if let Value::Choice(name) = value { Self::from_name(name) } else { None }
            }
        }
    };
}

pub(crate) use choice;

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
