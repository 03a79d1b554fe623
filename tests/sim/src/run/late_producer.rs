//! A producer that the operator has forgotten. It writes at the last moment that a planned switch must notice: when the
//! pause enters the table. Its broker then delays fetches, so the worker stops without the record.

use std::time::Duration;

use super::Run;
use crate::brokers::Direction;

const FETCH_DELAY: Duration = Duration::from_secs(1);
const PARTITION: u32 = 1;

#[derive(Clone, Copy)]
pub enum LateProducer {
    WaitsForPause,
    DelaysFetches { until: Duration },
    Stopped,
}

impl LateProducer {
    pub fn advance(&mut self, run: &mut Run, topic: &str, is_paused: bool) {
        let now = run.site.world.now();
        match *self {
            Self::WaitsForPause if is_paused => {
                run.site.world.note("workload", "a late producer writes");
                run.site.world.bit("late-producer");
                run.workload.append(Direction::Forward, topic, PARTITION);
                run.site.brokers.source.stall_partition(topic, PARTITION);
                *self = Self::DelaysFetches { until: now + FETCH_DELAY };
            }
            Self::DelaysFetches { until } if now >= until => {
                run.site.brokers.source.unstall_partition(topic, PARTITION);
                *self = Self::Stopped;
            }
            _ => {}
        }
    }
}
