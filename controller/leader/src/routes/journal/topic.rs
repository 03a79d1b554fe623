//! The journal's topic. It has the records of all the route's topics, so it needs their replicas and no further reader.
//! Blocks.

use common::by_side::BySide;
use common::ids::{JOURNAL_PREFIX, TopicName};
use kafka_core::client::admin::{ClusterAdmin, NewTopic};
use kafka_core::error::{Error, ErrorKind};

use super::JournalView;
use crate::routes::topics::acls::exposure::Readers;
use crate::routes::topics::config_keys::{MIN_IN_SYNC, is_set};

/// The worker deletes what the last cut does not need. Retention by size is the limit if it may not. The last cut must
/// outlast an outage of any length, so there is none by time.
const CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "1073741824"),
    ("max.message.bytes", "1048588"),
];
/// Small segments only free the disk sooner. Some hosted services reject these settings.
const SMALL_SEGMENTS: [(&str, &str); 2] = [("segment.bytes", "67108864"), ("segment.ms", "600000")];

/// Creates the topic if it is missing, or deletes it if somebody could read it who may not read all target topics.
/// Returns why there is none.
pub(super) fn provide(view: &JournalView, admin: &dyn ClusterAdmin) -> Result<Option<String>, Error> {
    let name = &view.partition.topic;
    let targets = Vec::from_iter(view.scope.topics.values().map(|topic| topic.name.clone()));
    let mut described = admin.describe_topics(&[&targets[..], std::slice::from_ref(name)].concat())?;
    let exists = match described.pop().expect("each topic has a result") {
        Ok(_) => true,
        Err(error) if error.kind == ErrorKind::UnknownTopic => false,
        Err(error) if error.kind == ErrorKind::TopicDenied => return Ok(Some(permissions(name))),
        Err(error) => return Err(error),
    };
    if let Some(why) = exposure(view, &targets, admin)? {
        if exists {
            admin.delete_topic(name).map_err(|error| error.context(&why))?;
        }
        return Ok(Some(why));
    }
    if exists {
        return Ok(None);
    }
    let Some(replication_factor) = described.iter().flatten().map(|topic| topic.replication_factor).max() else {
        return Ok(Some("the route has not created a topic yet".to_owned()));
    };
    let min_in_sync = min_in_sync(&targets, admin);
    let create = |optional: &[(&str, &str)]| {
        let configs =
            CONFIGS.iter().chain(optional).copied().chain(min_in_sync.as_deref().map(|count| (MIN_IN_SYNC, count)));
        let configs = configs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        admin.create_topic(&NewTopic { name: name.clone(), partitions: 1, replication_factor, configs })
    };
    let created = match create(&SMALL_SEGMENTS) {
        Err(error) if error.kind == ErrorKind::InvalidConfig => create(&[]),
        created => created,
    };
    match created {
        Err(error) if error.is_retryable() => Err(error),
        Err(error) if matches!(error.kind, ErrorKind::TopicDenied | ErrorKind::ClusterDenied) => {
            Ok(Some(permissions(name)))
        }
        Err(error) if error.kind != ErrorKind::TopicExists => Ok(Some(format!(
            "the target refuses the journal ({error}); create topic {name} there, with one partition and a \
             retention that outlasts any outage"
        ))),
        _ => Ok(None),
    }
}

/// The greatest `min.insync.replicas` of these topics, unless the journal inherits it. Some hosted services reject even
/// their default.
fn min_in_sync(targets: &[TopicName], admin: &dyn ClusterAdmin) -> Option<String> {
    let of_targets = admin.topic_configs(targets).unwrap_or_default();
    let counts = of_targets.iter().flatten().filter_map(|configs| {
        let is_inherited = !is_set(configs, MIN_IN_SYNC);
        Some((configs.value(MIN_IN_SYNC)?.parse::<u16>().ok()?, is_inherited))
    });
    counts.max().filter(|(_, is_inherited)| !is_inherited).map(|(count, _)| count.to_string())
}

fn permissions(name: &TopicName) -> String {
    format!("the fleet may not use its journal at the target; grant it Create, Read, Write and Delete on topic {name}")
}

/// If the fleet may not read the ACLs, nothing counts as exposed, as for the copies themselves.
fn exposure(view: &JournalView, targets: &[TopicName], admin: &dyn ClusterAdmin) -> Result<Option<String>, Error> {
    let read = || Ok::<_, Error>(admin.acls()?.map(|acls| Ok::<_, Error>((acls, admin.access_without_acls()?))));
    let (acls, access) = match read().and_then(Option::transpose) {
        Ok(Some(found)) => found,
        Err(error) if error.is_retryable() => return Err(error),
        Ok(None) | Err(_) => return Ok(None),
    };
    let is_open = access.may_allow_everyone();
    let readers =
        Readers::new(&view.settings, &acls, (&view.target, Some(&acls)), BySide { source: is_open, target: is_open });
    Ok(targets.iter().find_map(|topic| {
        let exposure = readers.exposure(topic, &view.partition.topic).filter(|exposure| !exposure.is_specific())?;
        Some(format!(
            "the journal would have more readers than topic {topic}: {}; give only the fleet access to the topics with \
             the prefix {JOURNAL_PREFIX}",
            exposure.describe(&view.target.name)
        ))
    }))
}
