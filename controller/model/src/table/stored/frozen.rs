//! Types with a fixed serialised form. A frozen type is a copy of a type of the table, as it was in a released format.
//!
//! If a type of the table gets a new field, it does not compile until its frozen copy lists it under `new`.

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
use serde::{Deserialize, Deserializer};

use crate::table::types::request_id::RequestId;

/// A type with a fixed serialised form.
pub trait Frozen: Sized {
    /// The type that the table uses.
    type Live;

    fn thaw(self) -> Self::Live;
}

/// Single values: ids, names, numbers and texts. Their serialised form is part of their definition.
macro_rules! values {
    ($($value:ty),+ $(,)?) => {$(
        impl Frozen for $value {
            type Live = Self;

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

    fn thaw(self) -> Self::Live {
        self.map(T::thaw)
    }
}

impl<T: Frozen> Frozen for Box<T> {
    type Live = Box<T::Live>;

    fn thaw(self) -> Self::Live {
        Box::new((*self).thaw())
    }
}

impl<T: Frozen> Frozen for Vec<T> {
    type Live = Vec<T::Live>;

    fn thaw(self) -> Self::Live {
        self.into_iter().map(T::thaw).collect()
    }
}

impl<K: Clone + Ord, T: Frozen> Frozen for BTreeMap<K, T> {
    type Live = BTreeMap<K, T::Live>;

    fn thaw(self) -> Self::Live {
        self.into_iter().map(|(key, value)| (key, value.thaw())).collect()
    }
}

/// The rows of a map, thawed one at a time, so that there is no frozen copy of the whole map.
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

/// Defines frozen copies of types in the module `live`, which have the same names. `new` lists the fields that the format
/// lacks, which get their default.
macro_rules! frozen {
    () => {};
    (
        struct $name:ident { $($(#[$name_in_format:meta])? $field:ident: $type:ty),+ $(,)? } $(new { $($new:ident),+ })?;
        $($rest:tt)*
    ) => {
        #[derive(Deserialize)]
        pub(super) struct $name { $($(#[$name_in_format])? $field: $type),+ }

        impl Frozen for $name {
            type Live = live::$name;

            fn thaw(self) -> live::$name {
                live::$name { $($field: self.$field.thaw(),)+ $($($new: Default::default(),)+)? }
            }
        }

        frozen! { $($rest)* }
    };
    (
        enum $name:ident {
            $(
                $variant:ident $(($inner:ident: $inner_type:ty))?
                $({ $($(#[$name_in_format:meta])? $field:ident: $type:ty),+ $(,)? } $(new { $($new:ident),+ })?)?
            ),+ $(,)?
        };
        $($rest:tt)*
    ) => {
        #[derive(Deserialize)]
        pub(super) enum $name { $($variant $(($inner_type))? $({ $($(#[$name_in_format])? $field: $type),+ })?),+ }

        impl Frozen for $name {
            type Live = live::$name;

            fn thaw(self) -> live::$name {
                match self {
                    $(Self::$variant $(($inner))? $({ $($field),+ })? => {
                        live::$name::$variant $(($inner.thaw()))? $({ $($field: $field.thaw(),)+ $($($new: Default::default(),)+)? })?
                    })+
                }
            }
        }

        frozen! { $($rest)* }
    };
}

pub(super) use frozen;
