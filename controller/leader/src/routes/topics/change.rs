//! One row of `route plan`.

use common::ids::TopicName;
use common::states::PlanAction;

/// What would happen to a topic: see `TopicChange` in `admin.proto`.
pub struct Change {
    /// The source topic and the target topic. `None` if it concerns all.
    pub topics: Option<(TopicName, TopicName)>,
    pub action: PlanAction,
    pub detail: String,
}
