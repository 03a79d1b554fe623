//! Which groups of applications read which topics of a cluster. The coverage of a route, the comparison of ACLs and the
//! checks of a switch all ask here. Blocks.

use std::collections::BTreeSet;

use common::config::RouteSettings;
use common::identity::CommittedOffset;
use common::ids::drill_in;
use kafka_core::client::admin::{ClusterAdmin, GroupOffsets, GroupType, KEYS_MAX};
use kafka_core::error::Error;
use model::coverage::SourceGroups;
use model::table::State;

/// The prefix of the groups in which routes commit their own progress. They are never synced: a reverse route could
/// copy such offsets back, and so change the position of a route.
pub const ROUTE_GROUP_PREFIX: &str = "replisome.";

/// Tells the groups in which replicators between the clusters of a route keep their positions.
#[derive(Clone)]
pub(crate) struct ReplicatorGroups {
    /// The values of `--group-id`.
    group_ids: BTreeSet<String>,
    /// `import mm2` keeps the positions of MirrorMaker in such groups.
    import_prefixes: [String; 2],
}

impl ReplicatorGroups {
    pub fn around(state: &State, route: &RouteSettings) -> Self {
        let import_prefixes = [&route.source, &route.target].map(|cluster| format!("mm2.{cluster}-"));
        Self { group_ids: state.group_ids_around(route), import_prefixes }
    }

    pub fn contains(&self, group: &str) -> bool {
        group.starts_with(ROUTE_GROUP_PREFIX)
            || self.group_ids.contains(group)
            || self.import_prefixes.iter().any(|prefix| group.starts_with(prefix))
    }
}

/// The groups of applications. Those whose names are wanted come with the topics in which they have offsets.
pub(crate) fn read(admin: &dyn ClusterAdmin, is_wanted: impl Fn(&str) -> bool) -> Result<SourceGroups, Error> {
    let mut listed = admin.list_groups()?;
    listed.retain(|group| !group.name.starts_with(ROUTE_GROUP_PREFIX) && drill_in(&group.name).is_none());
    let mut groups = SourceGroups::from_iter(listed.iter().map(|group| (group.name.clone(), BTreeSet::new())));
    let names_of = |wanted: GroupType| {
        let of_type = listed.iter().filter(|group| group.group_type == wanted && is_wanted(&group.name));
        Vec::from_iter(BTreeSet::from_iter(of_type.map(|group| group.name.clone())))
    };
    for names in names_of(GroupType::Consumer).chunks(KEYS_MAX) {
        for (name, offsets) in names.iter().zip(admin.offsets_of_groups(names)?) {
            let offsets = visible(offsets)?;
            if !is_of_replisome(&offsets) {
                groups.insert(name.clone(), offsets.into_iter().map(|(partition, _)| partition.topic).collect());
            }
        }
    }
    for names in names_of(GroupType::Share).chunks(KEYS_MAX) {
        for (name, offsets) in names.iter().zip(admin.start_offsets(names)?) {
            groups.insert(name.clone(), visible(offsets)?.into_iter().map(|(partition, _)| partition.topic).collect());
        }
    }
    Ok(groups)
}

/// An owner in the metadata shows that Replisome commits its own progress in this group, as `replisome mirror` does.
pub fn is_of_replisome(offsets: &GroupOffsets) -> bool {
    offsets.iter().any(|(_, offset)| {
        CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata).owner().is_some()
    })
}

/// With `Describe` on the cluster, a broker also lists the groups whose offsets it refuses.
fn visible<T>(offsets: Result<Vec<T>, Error>) -> Result<Vec<T>, Error> {
    offsets.or_else(|error| if error.is_retryable() { Err(error) } else { Ok(Vec::new()) })
}
