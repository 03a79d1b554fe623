//! Converts between the types of the table and the messages of `proto::store`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::batch_filter::CopiedAhead;
use common::config::ClientProperties;
use common::ids::{
    ClusterName, ControllerEpoch, Epoch, FleetId, FleetIncarnation, MemberName, Partition, PoolName, Revision,
    RouteName, RoutePartition, SessionId, TopicId, TopicName, WorkerId,
};
use common::offsets::{NextOffset, OptionalOffset};
use common::origin_tag::OriginTag;
use common::rack::Rack;
use common::reason::Reason;
use common::weight::Weight;
use proto::store as m;

use crate::table::rows::HomeCause;
use crate::table::stored::in_text::InText;
use crate::table::types::format::Unreadable;
use crate::table::types::request_id::RequestId;
use crate::table::types::synced::{ConfigBaseline, Translations};
use crate::vec_map::VecMap;

/// A type with a stored form.
pub trait Stored<M>: Sized {
    fn store(&self) -> M;

    fn load(message: M) -> Result<Self, Unreadable>;
}

pub fn damaged(what: impl std::fmt::Display) -> Unreadable {
    Unreadable::Damaged(what.to_string())
}

fn missing() -> Unreadable {
    damaged("a required message is missing")
}

/// The content of a required message.
pub fn required<M>(message: Option<M>) -> Result<M, Unreadable> {
    message.ok_or_else(missing)
}

macro_rules! same {
    ($($value:ty),+) => {$(
        impl Stored<$value> for $value {
            fn store(&self) -> $value {
                Clone::clone(self)
            }

            fn load(value: $value) -> Result<Self, Unreadable> {
                Ok(value)
            }
        }
    )+};
}

same!(bool, i64, u8, u32, u64, String);

macro_rules! numbers {
    ($($value:ident: $number:ty),+ $(,)?) => {$(
        impl Stored<$number> for $value {
            fn store(&self) -> $number {
                self.0
            }

            fn load(number: $number) -> Result<Self, Unreadable> {
                Ok(Self(number))
            }
        }
    )+};
}

numbers! {
    ControllerEpoch: u64,
    Epoch: u64,
    FleetIncarnation: u64,
    NextOffset: i64,
    Partition: u32,
    Revision: u64,
}

macro_rules! names {
    ($($name:ident),+) => {$(
        impl Stored<String> for $name {
            fn store(&self) -> String {
                self.to_string()
            }

            fn load(name: String) -> Result<Self, Unreadable> {
                Self::new(name).map_err(damaged)
            }
        }
    )+};
}

names!(ClusterName, FleetId, MemberName, PoolName, Rack, RouteName, TopicName, WorkerId);

impl Stored<u64> for usize {
    fn store(&self) -> u64 {
        *self as u64
    }

    fn load(number: u64) -> Result<Self, Unreadable> {
        Self::try_from(number).map_err(damaged)
    }
}

impl Stored<u32> for u8 {
    fn store(&self) -> u32 {
        u32::from(*self)
    }

    fn load(number: u32) -> Result<Self, Unreadable> {
        Self::try_from(number).map_err(damaged)
    }
}

impl Stored<u32> for Weight {
    fn store(&self) -> u32 {
        self.number()
    }

    fn load(number: u32) -> Result<Self, Unreadable> {
        Self::try_from(number).map_err(damaged)
    }
}

impl Stored<u32> for OriginTag {
    fn store(&self) -> u32 {
        u32::from(*self)
    }

    fn load(number: u32) -> Result<Self, Unreadable> {
        Ok(Self::from(number))
    }
}

/// In nanoseconds.
impl Stored<u64> for Duration {
    fn store(&self) -> u64 {
        u64::try_from(self.as_nanos()).unwrap_or(u64::MAX)
    }

    fn load(nanos: u64) -> Result<Self, Unreadable> {
        Ok(Self::from_nanos(nanos))
    }
}

fn bytes_of_id(bytes: &[u8]) -> Result<[u8; 16], Unreadable> {
    bytes.try_into().map_err(|_| damaged("an id does not have 16 bytes"))
}

impl Stored<Vec<u8>> for SessionId {
    fn store(&self) -> Vec<u8> {
        ulid::Ulid::from(*self).to_bytes().to_vec()
    }

    fn load(bytes: Vec<u8>) -> Result<Self, Unreadable> {
        Ok(ulid::Ulid::from_bytes(bytes_of_id(&bytes)?).into())
    }
}

impl Stored<Vec<u8>> for RequestId {
    fn store(&self) -> Vec<u8> {
        self.0.to_bytes().to_vec()
    }

    fn load(bytes: Vec<u8>) -> Result<Self, Unreadable> {
        Ok(Self(ulid::Ulid::from_bytes(bytes_of_id(&bytes)?)))
    }
}

impl Stored<Vec<u8>> for TopicId {
    fn store(&self) -> Vec<u8> {
        self.0.as_bytes().to_vec()
    }

    fn load(bytes: Vec<u8>) -> Result<Self, Unreadable> {
        Ok(Self(uuid::Uuid::from_bytes(bytes_of_id(&bytes)?)))
    }
}

impl Stored<Option<i64>> for OptionalOffset {
    fn store(&self) -> Option<i64> {
        self.get().map(|offset| offset.0)
    }

    fn load(offset: Option<i64>) -> Result<Self, Unreadable> {
        Ok(offset.map(NextOffset).into())
    }
}

/// As JSON, like in the output for scripts.
impl Stored<String> for Reason {
    fn store(&self) -> String {
        serde_json::to_string(&self.clone().packed()).expect("a reason consists of strings and numbers")
    }

    fn load(json: String) -> Result<Self, Unreadable> {
        let reason: Self = serde_json::from_str(&json).map_err(|_| Unreadable::Later("a reason"))?;
        // serde ignores unknown fields.
        if reason.store() == json { Ok(reason.unpacked()) } else { Err(Unreadable::Later("a reason")) }
    }
}

impl<M, T: Stored<M>> Stored<Option<M>> for Option<T> {
    fn store(&self) -> Option<M> {
        self.as_ref().map(T::store)
    }

    fn load(message: Option<M>) -> Result<Self, Unreadable> {
        message.map(T::load).transpose()
    }
}

impl<M, T: Stored<M>> Stored<M> for Box<T> {
    fn store(&self) -> M {
        (**self).store()
    }

    fn load(message: M) -> Result<Self, Unreadable> {
        T::load(message).map(Box::new)
    }
}

impl<M, T: Stored<M>> Stored<Vec<M>> for Vec<T> {
    fn store(&self) -> Vec<M> {
        self.iter().map(T::store).collect()
    }

    fn load(messages: Vec<M>) -> Result<Self, Unreadable> {
        messages.into_iter().map(T::load).collect()
    }
}

impl<M, T: Stored<M> + Ord> Stored<Vec<M>> for BTreeSet<T> {
    fn store(&self) -> Vec<M> {
        self.iter().map(T::store).collect()
    }

    fn load(messages: Vec<M>) -> Result<Self, Unreadable> {
        messages.into_iter().map(T::load).collect()
    }
}

impl Stored<m::Partitions> for BTreeSet<Partition> {
    fn store(&self) -> m::Partitions {
        m::Partitions { numbers: self.store() }
    }

    fn load(message: m::Partitions) -> Result<Self, Unreadable> {
        Self::load(message.numbers)
    }
}

/// A map with messages as entries.
macro_rules! maps {
    ($($map:ty as $entry:ident { $key:ident, $value:ident }),+ $(,)?) => {$(
        impl Stored<Vec<m::$entry>> for $map {
            fn store(&self) -> Vec<m::$entry> {
                self.iter().map(|(key, value)| m::$entry { $key: key.store(), $value: value.store() }).collect()
            }

            fn load(entries: Vec<m::$entry>) -> Result<Self, Unreadable> {
                let load = |m::$entry { $key, $value }| Ok((Stored::load($key)?, Stored::load($value)?));
                entries.into_iter().map(load).collect()
            }
        }
    )+};
}

maps! {
    BTreeMap<TopicName, TopicName> as Writer { target, source },
    BTreeMap<TopicName, TopicName> as RecoveredTopic { target, source },
    BTreeMap<ConfigBaseline, BTreeSet<TopicName>> as ConfigGroup { baseline, topics },
    BTreeMap<TopicName, i64> as OwnTopic { topic, end_offsets },
    BTreeMap<String, String> as Property { key, value },
    BTreeMap<RoutePartition, NextOffset> as PartitionOffset { partition, offset },
    BTreeMap<RoutePartition, Vec<CopiedAhead>> as PartitionCopiedAhead { partition, producers },
    BTreeMap<Partition, i64> as FirstCopy { partition, target_offset },
    BTreeMap<Partition, i64> as CopiesUntil { partition, target_offset },
    BTreeMap<Partition, Vec<i64>> as PartitionProducers { partition, producers },
    BTreeMap<String, HomeCause> as GroupAtTarget { group, cause },
    BTreeMap<String, Translations> as GroupTranslations { group, translations },
    VecMap<TopicName, Vec<i64>> as TopicTranslations { topic, offsets },
}

impl Stored<Vec<m::Property>> for ClientProperties {
    fn store(&self) -> Vec<m::Property> {
        self.0.store()
    }

    fn load(properties: Vec<m::Property>) -> Result<Self, Unreadable> {
        Stored::load(properties).map(Self)
    }
}

/// Types with the same fields as their message. `a as b` maps a field that has another name in the message.
/// `+ a` is a field of the type alone. A function after `=>` completes a loaded value.
macro_rules! messages {
    ($($live:path as $message:ident { $($field:ident $(as $stored:ident)?),+ $(,)? } $(+ $unstored:ident)? $(=> $finish:path)?;)+) => {$(
        const _: () = {
            use $live as Live;

            impl Stored<m::$message> for Live {
                #[allow(clippy::needless_update, reason = "some messages also contain the key of their row")]
                fn store(&self) -> m::$message {
                    let Live { $($field,)+ $($unstored: _)? } = self;
                    $(let $field = Stored::store($field);)+
                    m::$message { $($($stored:)? $field,)+ ..Default::default() }
                }

                fn load(message: m::$message) -> Result<Self, Unreadable> {
                    let m::$message { $($($stored:)? $field,)+ .. } = message;
                    Ok(Live { $($field: Stored::load($field)?,)+ $($unstored: Default::default())? })$(.map($finish))?
                }
            }

            impl Stored<Option<m::$message>> for Live {
                fn store(&self) -> Option<m::$message> {
                    Some(self.store())
                }

                fn load(message: Option<m::$message>) -> Result<Self, Unreadable> {
                    required(message).and_then(Self::load)
                }
            }
        };
    )+};
}

/// Enumerations whose variants have the same names as in the messages.
macro_rules! enumerations {
    ($($live:ident { $($variant:ident),+ $(,)? })+) => {
        enumerations! { $($live as $live { $($variant),+ })+ }
    };
    ($($live:ident as $message:ident { $($variant:ident),+ $(,)? })+) => {$(
        impl Stored<i32> for $live {
            fn store(&self) -> i32 {
                match self { $(Self::$variant => m::$message::$variant.into()),+ }
            }

            fn load(number: i32) -> Result<Self, Unreadable> {
                match m::$message::try_from(number) {
                    $(Ok(m::$message::$variant) => Ok(Self::$variant),)+
                    _ => Err(Unreadable::Later(concat!("a value of ", stringify!($live)))),
                }
            }
        }
    )+};
}

/// Enums whose variants are the fields of a `oneof`: `flags` have no content, `values` have one value, and `fields` have a
/// message with the same field names.
macro_rules! choices {
    ($live:ident as $message:ident { $choice:ident: $module:ident::$enum:ident }
        flags { $($flag:ident),* $(,)? }
        values { $($value:ident),* $(,)? }
        fields { $($name:ident as $inner:ident { $($field:ident $(as $stored:ident)?),+ $(,)? }),* $(,)? }
    ) => {
        impl Stored<m::$message> for $live {
            fn store(&self) -> m::$message {
                use m::$module::$enum as Choice;
                let choice = match self {
                    $(Self::$flag => Choice::$flag(true),)*
                    $(Self::$value(value) => Choice::$value(value.store()),)*
                    $(Self::$name { $($field),+ } => {
                        $(let $field = Stored::store($field);)+
                        Choice::$name(m::$inner { $($($stored:)? $field),+ })
                    })*
                };
                m::$message { $choice: Some(choice) }
            }

            fn load(message: m::$message) -> Result<Self, Unreadable> {
                use m::$module::$enum as Choice;
                let unknown = || Unreadable::Later(concat!("an unknown kind of ", stringify!($live)));
                Ok(match message.$choice.ok_or_else(unknown)? {
                    $(Choice::$flag(_) => Self::$flag,)*
                    $(Choice::$value(value) => Self::$value(Stored::load(value)?),)*
                    $(Choice::$name(m::$inner { $($($stored:)? $field),+ }) => {
                        Self::$name { $($field: Stored::load($field)?),+ }
                    })*
                })
            }
        }

        impl Stored<Option<m::$message>> for $live {
            fn store(&self) -> Option<m::$message> {
                Some(self.store())
            }

            fn load(message: Option<m::$message>) -> Result<Self, Unreadable> {
                required(message).and_then(Self::load)
            }
        }
    };
}

pub(super) use {choices, enumerations, messages};
