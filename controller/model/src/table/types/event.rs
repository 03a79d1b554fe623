//! Events: what a command has changed, as operators read it.

use common::ids::{Partition, Revision, RouteName, RoutePartition, TopicName};
use common::reason::Reason;

use super::request_id::RequestId;

/// Part of the data formats, which keep the reason of a pause in the text of its event.
pub(crate) const BEFORE_PAUSE_REASON: &str = " paused: ";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum EventKind {
    /// A topic was created or extended, one of its settings could not be copied, or records had to be copied again.
    Topic,
    /// Copying stopped or resumed.
    Pause,
    /// A partition was assigned or released.
    Move,
    /// A session started or ended, or a leader was elected.
    Session,
    /// A previous owner was stopped, or may still write.
    Fence,
    /// A command of an operator.
    Admin,
    /// A change by someone who has proved who they are, with the old and the new value.
    Audit,
}

/// An event before the table stores it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewEvent {
    pub kind: EventKind,
    pub route: Option<RouteName>,
    pub topic: Option<TopicName>,
    pub partition: Option<Partition>,
    /// For display only.
    pub text: String,
    /// The reason in structured form, for scripts.
    pub detail: Option<Reason>,
    /// Only for the kind `Audit`.
    pub change: Option<Box<Change>>,
    /// Why the route, topic or partition was paused, if the event says that it was.
    pub pause_reason: Option<String>,
}

/// An event as the table stores it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// The revision that recorded it.
    pub revision: Revision,
    /// Milliseconds since the Unix epoch.
    pub time_ms: i64,
    pub actor: String,
    pub event: NewEvent,
}

/// The origin of a change, and the value before and after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Change {
    /// The address of who made it.
    pub address: String,
    pub request: RequestId,
    /// JSON. Empty if there was or is no value.
    pub old: String,
    pub new: String,
}

/// The origin of a change. Each event of the change stores it.
#[derive(Clone, Debug)]
pub struct Stamp {
    pub revision: Revision,
    /// Milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// Who issued the command.
    pub actor: String,
}

impl NewEvent {
    /// An event about the whole fleet.
    pub fn new(kind: EventKind, text: impl Into<String>) -> Self {
        Self {
            kind,
            route: None,
            topic: None,
            partition: None,
            text: text.into(),
            detail: None,
            change: None,
            pause_reason: None,
        }
    }

    pub fn paused(what: &str, reason: &str) -> Self {
        let text = format!("{what}{BEFORE_PAUSE_REASON}{reason}");
        Self { pause_reason: Some(reason.to_owned()), ..Self::new(EventKind::Pause, text) }
    }

    /// The event of a pause with this reason, or of its end.
    pub fn paused_or_resumed(what: &str, reason: Option<&str>) -> Self {
        match reason {
            Some(reason) => Self::paused(what, reason),
            None => Self::new(EventKind::Pause, format!("{what} resumed")),
        }
    }

    pub fn on_route(mut self, route: &RouteName) -> Self {
        self.route = Some(route.clone());
        self
    }

    pub fn on_topic(mut self, route: &RouteName, topic: &TopicName) -> Self {
        self.topic = Some(topic.clone());
        self.on_route(route)
    }

    pub fn on_partition(mut self, partition: &RoutePartition) -> Self {
        self.partition = Some(partition.partition);
        self.on_topic(&partition.route, &partition.topic)
    }

    /// Adds the reason in structured form.
    pub fn because(mut self, detail: Reason) -> Self {
        self.detail = Some(detail);
        self
    }
}
