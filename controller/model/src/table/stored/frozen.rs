//! Types with a fixed serialised form. A frozen type is a copy of a type of the table, as it was in a released format.
//!
//! If a type of the table gets a new field or variant, it does not compile until its frozen copy lists it under `new`.
//! Values that use it cannot be expressed in the old format.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use common::config::ClientProperties;
use common::ids::{
    ClusterName, ControllerEpoch, Epoch, FleetId, FleetIncarnation, Partition, PoolName, Revision, RouteName,
    RoutePartition, SessionId, TopicId, TopicName, WorkerId,
};
use common::offsets::{NextOffset, OptionalOffset};
use common::weight::Weight;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::table::types::request_id::RequestId;

/// The old format cannot express a value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the format cannot express {0}")]
pub struct Newer(pub &'static str);

/// A type with a fixed serialised form.
pub trait Frozen: Sized {
    /// The type that the table uses.
    type Live;

    fn freeze(live: &Self::Live) -> Result<Self, Newer>;

    fn thaw(self) -> Self::Live;
}

/// An item of a command.
pub trait Item {
    /// The size of its stored form in bytes. The greatest number if it is unknown.
    fn stored_len(&self) -> usize;
}

/// Single values: ids, names, numbers and texts. Their serialised form is part of their definition.
macro_rules! values {
    ($($value:ty),+ $(,)?) => {$(
        impl Frozen for $value {
            type Live = Self;

            fn freeze(live: &Self) -> Result<Self, Newer> {
                Ok(Clone::clone(live))
            }

            fn thaw(self) -> Self {
                self
            }
        }
    )+};
}

values! {
    bool, i64, u32, u64, usize, String, Duration, (u64, u64),
    ClusterName, FleetId, PoolName, RouteName, TopicName, WorkerId,
    ControllerEpoch, Epoch, FleetIncarnation, Partition, Revision,
    RequestId, RoutePartition, SessionId, TopicId,
    ClientProperties, NextOffset, OptionalOffset, Weight,
    BTreeSet<Partition>, BTreeSet<TopicName>, VecDeque<RequestId>,
}

impl<T: Frozen> Frozen for Option<T> {
    type Live = Option<T::Live>;

    fn freeze(live: &Self::Live) -> Result<Self, Newer> {
        live.as_ref().map(T::freeze).transpose()
    }

    fn thaw(self) -> Self::Live {
        self.map(T::thaw)
    }
}

impl<T: Frozen> Frozen for Box<T> {
    type Live = Box<T::Live>;

    fn freeze(live: &Self::Live) -> Result<Self, Newer> {
        T::freeze(live).map(Box::new)
    }

    fn thaw(self) -> Self::Live {
        Box::new((*self).thaw())
    }
}

impl<T: Frozen> Frozen for Vec<T> {
    type Live = Vec<T::Live>;

    fn freeze(live: &Self::Live) -> Result<Self, Newer> {
        live.iter().map(T::freeze).collect()
    }

    fn thaw(self) -> Self::Live {
        self.into_iter().map(T::thaw).collect()
    }
}

impl<K: Clone + Ord, T: Frozen> Frozen for BTreeMap<K, T> {
    type Live = BTreeMap<K, T::Live>;

    fn freeze(live: &Self::Live) -> Result<Self, Newer> {
        live.iter().map(|(key, value)| Ok((key.clone(), T::freeze(value)?))).collect()
    }

    fn thaw(self) -> Self::Live {
        self.into_iter().map(|(key, value)| (key, value.thaw())).collect()
    }
}

/// Serialises a map of the table one row at a time, so that there is no frozen copy of the whole map.
pub struct Rows<'a, K, T: Frozen>(pub &'a BTreeMap<K, T::Live>);

impl<K: Serialize, T: Frozen + Serialize> Serialize for Rows<'_, K, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, row)| (key, Row::<T>(row))))
    }
}

struct Row<'a, T: Frozen>(&'a T::Live);

impl<T: Frozen + Serialize> Serialize for Row<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        T::freeze(self.0).map_err(serde::ser::Error::custom)?.serialize(serializer)
    }
}

/// The rows of a map that `Rows` has serialised, in order.
pub struct Thawed<K, T: Frozen>(Vec<(K, T::Live)>);

impl<K: Ord, T: Frozen> Thawed<K, T> {
    pub fn into_map(self) -> BTreeMap<K, T::Live> {
        self.0.into_iter().collect()
    }
}

impl<'de, K: Deserialize<'de>, T: Frozen + Deserialize<'de>> Deserialize<'de> for Thawed<K, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(RowVisitor::<K, T>(Vec::new()))
    }
}

struct RowVisitor<K, T: Frozen>(Vec<(K, T::Live)>);

impl<'de, K: Deserialize<'de>, T: Frozen + Deserialize<'de>> Visitor<'de> for RowVisitor<K, T> {
    type Value = Thawed<K, T>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("rows")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut rows: A) -> Result<Self::Value, A::Error> {
        while let Some((key, row)) = rows.next_entry::<K, T>()? {
            self.0.push((key, row.thaw()));
        }
        Ok(Thawed(self.0))
    }
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Defines frozen copies of types in the module `live`, which have the same names. `new` lists what the format cannot
/// express: fields that differ from their default, and variants.
macro_rules! frozen {
    () => {};
    (
        struct $name:ident { $($(#[$attribute:meta])* $field:ident: $type:ty),+ $(,)? } $(new { $($new:ident),+ })?;
        $($rest:tt)*
    ) => {
        #[derive(Serialize, Deserialize)]
        pub(super) struct $name { $($(#[$attribute])* $field: $type),+ }

        impl Frozen for $name {
            type Live = live::$name;

            fn freeze(live: &live::$name) -> Result<Self, Newer> {
                let live::$name { $($field,)+ $($($new,)+)? } = live;
                $($(if !super::frozen::is_default($new) {
                    return Err(Newer(concat!(stringify!($name), ".", stringify!($new))));
                })+)?
                Ok(Self { $($field: Frozen::freeze($field)?),+ })
            }

            fn thaw(self) -> live::$name {
                live::$name { $($field: self.$field.thaw(),)+ $($($new: Default::default(),)+)? }
            }
        }

        impl Item for live::$name {
            fn stored_len(&self) -> usize {
                $name::freeze(self).ok().and_then(|frozen| size(&frozen)).unwrap_or(usize::MAX)
            }
        }

        frozen! { $($rest)* }
    };
    (
        enum $name:ident {
            $($variant:ident $(($inner:ident: $inner_type:ty))? $({ $($field:ident: $type:ty),+ $(,)? })?),+ $(,)?
        } $(new { $($new:ident),+ })?;
        $($rest:tt)*
    ) => {
        #[derive(Serialize, Deserialize)]
        pub(super) enum $name { $($variant $(($inner_type))? $({ $($field: $type),+ })?),+ }

        impl Frozen for $name {
            type Live = live::$name;

            fn freeze(live: &live::$name) -> Result<Self, Newer> {
                Ok(match live {
                    $(live::$name::$variant $(($inner))? $({ $($field),+ })? => {
                        Self::$variant $((Frozen::freeze($inner)?))? $({ $($field: Frozen::freeze($field)?),+ })?
                    })+
                    $($(live::$name::$new { .. } => {
                        return Err(Newer(concat!(stringify!($name), "::", stringify!($new))));
                    })+)?
                })
            }

            fn thaw(self) -> live::$name {
                match self {
                    $(Self::$variant $(($inner))? $({ $($field),+ })? => {
                        live::$name::$variant $(($inner.thaw()))? $({ $($field: $field.thaw()),+ })?
                    })+
                }
            }
        }

        frozen! { $($rest)* }
    };
}

/// The size of a serialised value.
pub fn size(value: &impl Serialize) -> Option<usize> {
    postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default()).ok()
}

pub(super) use frozen;
