//! Converts the options of a route. A value that this release does not know counts as not given.

use std::time::Duration;

use common::route_options::{GivenOptions, Offsets, OnDelete, Provenance, Rate, RouteOptions};

use crate::v1;

impl From<GivenOptions> for v1::RouteOptions {
    fn from(from: GivenOptions) -> Self {
        Self {
            provenance_header: from.provenance.map(|provenance| provenance == Provenance::Header),
            on_delete: from.on_delete.map(|on_delete| match on_delete {
                OnDelete::Stop => v1::OnDelete::Stop.into(),
                OnDelete::Keep => v1::OnDelete::Keep.into(),
                OnDelete::Delete => v1::OnDelete::Delete.into(),
            }),
            on_delete_after_ms: from.on_delete_after.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
            acls: from.acls,
            rewind_groups: from.rewind_groups,
            mm2_checkpoints: from.mm2_checkpoints,
            identical_offsets: from.offsets.map(|offsets| offsets == Offsets::Identical),
            rate_limit_bytes: from.rate_limit.map(|rate| rate.map_or(0, Rate::bytes)),
            follow_settings: from.follow_settings,
        }
    }
}

impl From<v1::RouteOptions> for GivenOptions {
    fn from(from: v1::RouteOptions) -> Self {
        Self {
            provenance: from.provenance_header.map(|has| if has { Provenance::Header } else { Provenance::None }),
            on_delete: from.on_delete.and_then(|number| number.try_into().ok()).map(|on_delete| match on_delete {
                v1::OnDelete::Stop => OnDelete::Stop,
                v1::OnDelete::Keep => OnDelete::Keep,
                v1::OnDelete::Delete => OnDelete::Delete,
            }),
            on_delete_after: from.on_delete_after_ms.map(Duration::from_millis),
            acls: from.acls,
            rewind_groups: from.rewind_groups,
            mm2_checkpoints: from.mm2_checkpoints,
            offsets: from.identical_offsets.map(|are| if are { Offsets::Identical } else { Offsets::Translated }),
            rate_limit: from.rate_limit_bytes.map(Rate::new),
            follow_settings: from.follow_settings,
        }
    }
}

impl From<RouteOptions> for v1::RouteOptions {
    fn from(from: RouteOptions) -> Self {
        GivenOptions::from(from).into()
    }
}

impl From<v1::RouteOptions> for RouteOptions {
    /// Unset fields have their defaults.
    fn from(from: v1::RouteOptions) -> Self {
        Self::default().with(from.into())
    }
}
