//! Decides about the options that nobody has given. Pure. `common::protection` describes the possible states.

use common::by_side::BySide;
use common::config::{ClusterConfig, Engine, NameFilter, RouteSettings};
use common::protection::{ALL_GROUPS, Protection, Protections};
use common::route_options::{GivenOptions, OnPurge, Purpose, Schemas};
use kafka_core::properties::registry;
use leader::base::errors::RequestError;
use proto::v1;

use super::record_options;

/// The protections that a request gives, each with whether it declines it.
pub struct Given(Vec<(Protection, bool)>);

impl Given {
    /// `groups` is `None` if the request does not mention them.
    pub fn new(groups: Option<&[String]>, delivery: i32, options: Option<&v1::RouteOptions>) -> Self {
        let options = GivenOptions::from(options.cloned().unwrap_or_default());
        let delivery = v1::Delivery::try_from(delivery).ok().filter(|delivery| *delivery != v1::Delivery::Unspecified);
        let all = [
            (Protection::Groups, groups.map(<[String]>::is_empty)),
            (Protection::Acls, options.acls.map(|copies_acls| !copies_acls)),
            (Protection::Schemas, options.schemas.map(|schemas| schemas == Schemas::None)),
            (Protection::ExactlyOnce, delivery.map(|delivery| delivery == v1::Delivery::AtLeastOnce)),
            (Protection::Purges, options.on_purge.map(|on_purge| on_purge == OnPurge::Keep)),
        ];
        Self(all.into_iter().filter_map(|(protection, is_off)| Some((protection, is_off?))).collect())
    }

    pub fn record_in(&self, settings: &mut RouteSettings) {
        for &(protection, is_off) in &self.0 {
            settings.chosen.remove(&protection);
            settings.declined.remove(&protection);
            settings.declined.extend(is_off.then_some(protection));
        }
    }
}

pub fn parse_names(names: &[String]) -> Result<Protections, RequestError> {
    let parse = |name: &String| {
        Protection::parse(name).ok_or_else(|| {
            RequestError::Invalid(format!("automatic: {name:?} is none of {}", common::plural::listed(Protection::ALL)))
        })
    };
    names.iter().map(parse).collect()
}

/// Returns options to the state in which nobody has given them.
pub fn reset(settings: &mut RouteSettings, protections: &Protections) {
    for protection in protections {
        settings.declined.remove(protection);
        if settings.chosen.contains(protection) {
            continue;
        }
        match protection {
            Protection::Groups => settings.groups.iter_mut().for_each(|groups| groups.include.clear()),
            Protection::Acls => settings.options.acls = false,
            Protection::Schemas => record_options::set_schemas(&mut settings.options, Schemas::None),
            Protection::Purges => settings.options.on_purge = OnPurge::Keep,
            Protection::ExactlyOnce => {}
        }
    }
}

/// Sets those of the `open` options that are neither given nor declined, and ends a choice that the other settings now
/// rule out. The engine must be decided. Returns a line for each choice.
pub fn choose(settings: &mut RouteSettings, open: &Protections, clusters: &BySide<ClusterConfig>) -> Vec<String> {
    let is_open = |protection| open.contains(&protection) && !settings.declines(protection);
    let chooses_groups = is_open(Protection::Groups) || settings.has_unnamed_groups();
    let chooses_schemas = is_open(Protection::Schemas) && settings.options.schemas == Schemas::None;
    let mut lines = Vec::new();
    if is_open(Protection::ExactlyOnce) && settings.engine == Engine::Batches {
        lines.push("the route delivers each record exactly once".to_owned());
    }
    if chooses_groups {
        lines.extend(choose_groups(settings));
    }
    settings.groups.take_if(|groups| groups.include.is_empty());
    if chooses_schemas && registry::are_different(&clusters.source.properties, &clusters.target.properties) {
        lines.push(choose_schemas(settings));
    }
    lines
}

fn choose_groups(settings: &mut RouteSettings) -> Option<String> {
    let was_chosen = settings.chosen.remove(&Protection::Groups);
    let NameFilter { include, exclude } = settings.groups.clone().unwrap_or_default();
    if !include.is_empty() && !was_chosen {
        return None;
    }
    settings.groups = None;
    let obstacle = if settings.has_provenance() {
        "--provenance header gives the clusters different orders of the records"
    } else if settings.engine == Engine::Records {
        "that needs whole batches"
    } else if settings.options.purpose == Purpose::Feed && !was_chosen {
        "a feed keeps only those that --groups names"
    } else {
        settings.groups = Some(NameFilter { include: vec![ALL_GROUPS.to_owned()], exclude });
        settings.chosen.insert(Protection::Groups);
        return (!was_chosen).then(|| "the route keeps the offsets of all groups that read its topics".to_owned());
    };
    Some(format!("the route keeps no consumer groups at the target: {obstacle}"))
}

fn choose_schemas(settings: &mut RouteSettings) -> String {
    settings.chosen.insert(Protection::Schemas);
    // In an active-active pair, both registries assign ids.
    if settings.has_provenance() {
        settings.options.schemas = Schemas::Translate;
        return "the clusters have different schema registries, so the route translates schema ids".to_owned();
    }
    if settings.engine == Engine::Records {
        settings.options.schemas = Schemas::Check;
        return "the clusters have different schema registries, and only whole batches can bring their schemas along, so \
                the route compares them"
            .to_owned();
    }
    settings.options.schemas = Schemas::Copy;
    "the clusters have different schema registries, so the route copies the schemas of its topics with their ids"
        .to_owned()
}
