//! Lists the topics and groups of a source, and looks up the names that it may hide.

use std::collections::BTreeSet;
use std::time::Duration;

use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::TopicName;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::{Error, ErrorKind};
use model::coverage::{Listing, Selection, SourceGroups, SourceTopics};
use tokio::time::timeout;

use crate::clusters::probes::Probes;
use crate::routes::readers;
use crate::routes::topics::selection::describe;

/// How much is read of the groups.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Groups {
    /// Enough for the findings.
    Names,
    /// Enough to count them.
    Offsets,
}

/// One listing for routes with the same source and target.
pub async fn listing(
    probes: &Probes,
    BySide { source, target }: BySide<ClusterConfig>,
    routes: &[Selection],
    depth: Groups,
    max_wait: Duration,
) -> Listing {
    let named_topics = BTreeSet::from_iter(routes.iter().flat_map(Selection::named_topics));
    let named_groups = Vec::from_iter(BTreeSet::from_iter(routes.iter().flat_map(Selection::named_groups)));
    let of_topics = async {
        let topics = probes.send(source.clone(), max_wait, move |admin| read_topics(admin, &named_topics)).await;
        let mut target_topics = BTreeSet::new();
        if topics.as_ref().is_ok_and(|topics| routes.iter().any(|route| route.needs_target(&topics.listed))) {
            // Other checks report a target that fails.
            target_topics = probes.send(target, max_wait, list_topics).await.unwrap_or_default();
        }
        (topics, target_topics)
    };
    let groups = async {
        if depth == Groups::Names && routes.iter().all(|route| route.settings.groups.is_none()) {
            return Ok(SourceGroups::new());
        }
        // `import mm2` keeps the positions of MirrorMaker in such groups.
        let import_prefix = format!("mm2.{}-", source.name);
        let reading = probes.send(source.clone(), max_wait, move |admin| read_groups(admin, &import_prefix, depth));
        // The groups of other applications must not delay a switch, however many there are.
        let expired = |_| Err(Error::new(ErrorKind::Unreachable, format_args!("no response within {max_wait:?}")));
        timeout(max_wait, reading).await.unwrap_or_else(expired)
    };
    let denied_groups = async {
        if named_groups.is_empty() {
            return Ok(BTreeSet::new());
        }
        probes.send(source.clone(), max_wait, move |admin| denied_groups(admin, &named_groups)).await
    };
    let ((topics, target_topics), groups, denied_groups) = tokio::join!(of_topics, groups, denied_groups);
    Listing { topics, groups, denied_groups, target_topics }
}

fn list_topics(admin: &dyn ClusterAdmin) -> Result<BTreeSet<TopicName>, Error> {
    Ok(admin.topics()?.into_keys().filter(|topic| !topic.is_internal()).collect())
}

fn read_topics(admin: &dyn ClusterAdmin, named: &BTreeSet<TopicName>) -> Result<SourceTopics, Error> {
    let mut topics = SourceTopics { listed: list_topics(admin)?, denied: BTreeSet::new() };
    let (described, _) = describe(admin, named.difference(&topics.listed))?;
    for (topic, description) in described {
        match description {
            Ok(None) => {}
            Ok(Some(_)) => _ = topics.listed.insert(topic),
            Err(error) if error.kind == ErrorKind::TopicDenied => _ = topics.denied.insert(topic),
            Err(error) => return Err(error),
        }
    }
    Ok(topics)
}

/// Those of these distinct groups that the user may not describe.
pub fn denied_groups(admin: &dyn ClusterAdmin, groups: &[String]) -> Result<BTreeSet<String>, Error> {
    let mut denied = BTreeSet::new();
    for (group, offsets) in groups.iter().zip(admin.offsets_of_groups(groups)?) {
        match offsets {
            Err(error) if error.kind == ErrorKind::GroupDenied => _ = denied.insert(group.clone()),
            Err(error) if error.kind == ErrorKind::Unreachable => return Err(error),
            // A broker checks the permission first, so another error, such as for a share group, is no denial.
            _ => {}
        }
    }
    Ok(denied)
}

fn read_groups(admin: &dyn ClusterAdmin, import_prefix: &str, depth: Groups) -> Result<SourceGroups, Error> {
    let is_of_application = |name: &str| !name.starts_with(import_prefix);
    let mut groups = readers::read(admin, |name| depth == Groups::Offsets && is_of_application(name))?;
    groups.retain(|name, _| is_of_application(name));
    Ok(groups)
}
