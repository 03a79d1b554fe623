//! The timing of a leader.

use std::time::Duration;

/// How a leader times its work.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderConfig {
    /// How often a worker is heard from. Default 1 s.
    pub heartbeat: Duration,
    /// How long a silent session keeps its partitions. Default 5 s.
    pub lease: Duration,
    /// How long a session whose stream broke keeps its partitions. Default 1 s: the kernel closes a killed process's
    /// sockets at once, and a live worker dials again within milliseconds.
    pub reconnect_grace: Duration,
    /// How long missing workers keep their partitions when many are missed at once. Default 30 s: a network that is being
    /// switched over is back by then, and a fleet that lost a rack goes on with what is left.
    pub mass_loss_hold: Duration,
    /// How long a partition stays where it is before it moves for load. Default 10 min: long enough that rates have settled
    /// and that nobody takes it for unrest, short enough for a working day to be followed.
    pub load_cool_down: Duration,
    /// How often it is noted how far partitions are stored. Default 1 min: so much may be copied again of what was paused for
    /// so long that Kafka forgot it.
    pub offsets_interval: Duration,
    /// How often the source's topics are looked at. Default 3 s.
    pub topics_interval: Duration,
    /// How long changes are gathered before a plan. Default 20 ms.
    pub reconcile_debounce: Duration,
    /// Whether somebody else may copy under the same group without knowing of this leader, as a second mirror does. Then all
    /// that is granted is above all that was found stored at first, and what is found later is never raised past: of two, one
    /// is the greater for every partition. Default no: a fleet's groups are its own.
    pub may_have_rival: bool,
}

impl Default for LeaderConfig {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_secs(1),
            lease: Duration::from_secs(5),
            reconnect_grace: Duration::from_secs(1),
            mass_loss_hold: Duration::from_secs(30),
            load_cool_down: Duration::from_secs(600),
            offsets_interval: Duration::from_secs(60),
            topics_interval: Duration::from_secs(3),
            reconcile_debounce: Duration::from_millis(20),
            may_have_rival: false,
        }
    }
}

impl LeaderConfig {
    /// A worker that was not heard for longer is missing: then it takes itself for detached, too.
    pub fn missing_after(&self) -> Duration {
        self.heartbeat * 2
    }
}
