//! Decides whether a topic survives if the schema of its keys has another id at the target.
//!
//! The id is part of the key's bytes. So after a switch, a producer's key differs from an unchanged copy, and hashes to
//! another partition than a translated one. In a compacted topic, it then neither replaces nor deletes that copy.

use std::collections::BTreeMap;

use common::ids::TopicName;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::{Error, ErrorKind};

/// A source topic whose keys have other schema ids at the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyedTopic {
    pub is_compacted: bool,
    pub partitions: u32,
}

impl KeyedTopic {
    /// What `breaks` means for applications.
    pub const HARM: &str = "its keys have other schema ids at the target, so after a switch, producers could neither \
                            replace nor delete the copies in this compacted topic";

    /// Leaves out the topics that do not exist.
    ///
    /// # Errors
    /// If the cluster does not describe one.
    pub fn describe(source: &dyn ClusterAdmin, topics: &[TopicName]) -> Result<BTreeMap<TopicName, Self>, Error> {
        let responses = source.describe_topics(topics)?.into_iter().zip(source.topic_configs(topics)?);
        let mut found = BTreeMap::new();
        for (topic, response) in topics.iter().zip(responses) {
            match response {
                (Ok(description), Ok(configs)) => {
                    let is_compacted = configs.is_compacted();
                    found.insert(topic.clone(), Self { is_compacted, partitions: description.partitions });
                }
                (Err(error), _) | (_, Err(error)) if error.kind == ErrorKind::UnknownTopic => {}
                (Err(error), _) | (_, Err(error)) => return Err(error),
            }
        }
        Ok(found)
    }

    pub fn breaks(self, translates_keys: bool) -> bool {
        self.is_compacted && (self.partitions > 1 || !translates_keys)
    }

    pub fn remedy(self) -> &'static str {
        if self.partitions > 1 {
            "it needs the same ids: exclude it here, and copy it into an empty topic on a route with --schemas copy, if \
             necessary with --schema-context"
        } else {
            "exclude it here, and copy it into an empty topic on a route with --schemas copy, or one that translates \
             keys from its start"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_survives_only_with_translated_keys_in_one_partition() {
        let breaks = |is_compacted, partitions| {
            [false, true].map(|translates_keys| KeyedTopic { is_compacted, partitions }.breaks(translates_keys))
        };
        assert_eq!(breaks(true, 4), [true, true]);
        assert_eq!(breaks(true, 1), [true, false]);
        assert_eq!(breaks(false, 4), [false, false]);
    }
}
