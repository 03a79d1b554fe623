//! Topics that a route with `--schemas copy` has given up, and whose subjects may still be in IMPORT mode.

use std::collections::BTreeMap;

use common::config::RouteSettings;
use common::ids::{Revision, RouteName, TopicName};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeftImport {
    pub route: RouteName,
    /// Those that the route had at that time.
    pub settings: RouteSettings,
    /// The source topics by their target names.
    pub sources: BTreeMap<TopicName, TopicName>,
    /// The revision after which it got its last topic.
    pub changed: Revision,
}
