//! The retention of a target topic, as far as markers depend on it. Pure.

use kafka_core::client::admin::TopicConfigs;

/// The settings of a target topic on which markers and their effect depend.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Retention {
    /// Whether it can delete fillers. Otherwise markers fill its start, too.
    pub deletes: bool,
    pub bytes: Option<u64>,
}

impl Retention {
    pub fn of(configs: &TopicConfigs) -> Self {
        Self { deletes: configs.deletes(), bytes: configs.retention_bytes() }
    }
}
