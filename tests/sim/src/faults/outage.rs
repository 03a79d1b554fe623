//! An outage of all controllers. Assigned partitions must continue (C9).

use std::collections::BTreeMap;
use std::time::Duration;

use common::assignment::Phase;
use common::ids::TopicPartition;
use model::table::AssignmentState;

use crate::brokers::Process;
use crate::site::Site;
use crate::world::lock;

/// The minimum duration of an outage for this check.
pub const LASTS_MIN: Duration = Duration::from_secs(7);
/// The longest backoff after a failed batch, and time for the next attempt.
const RETRIED_WITHIN: Duration = Duration::from_secs(3);

pub struct Outage {
    began: Duration,
    /// The copied partitions, with their processes and the number of source records.
    copied: BTreeMap<TopicPartition, (Process, usize)>,
}

impl Outage {
    /// Records which partitions are being copied.
    pub fn begin(site: &Site) -> Self {
        let began = site.world.now();
        let running = site.running();
        let Some(leading) = running.values().find_map(|it| it.current_leader.leading()) else {
            return Self { began, copied: BTreeMap::new() };
        };
        let copies = lock(&site.brokers.copies);
        let state = leading.handle.state();
        let copied = state.partitions().iter().filter_map(|(id, slot)| {
            let AssignmentState::Assigned { session, epoch } = slot.assignment else { return None };
            let (phase, _) = leading.handle.reported((session, epoch), id);
            let place = id.source();
            let process = copies.owner(&place, session, epoch)?;
            // The target may have refused a record, and the leader may not know it yet.
            let is_copied = phase == Some(Phase::Copying) && !copies.is_refused(&place);
            is_copied.then(|| (place.clone(), (process, copies.written(&place))))
        });
        Self { began, copied: copied.collect() }
    }

    /// Checks that the copied partitions have made progress, if their process still runs. Skips outages that ended
    /// early, because partitions need time to catch up.
    pub fn end(self, site: &Site) {
        if site.world.now() < self.began + LASTS_MIN {
            return;
        }
        let copies = lock(&site.brokers.copies);
        for (place, (process, written)) in &self.copied {
            site.world.bit("outage");
            let arrived = copies.arrived_of(place);
            // The workload can fail one attempt after the other. The worker still tries.
            let is_retrying = copies.has_failed_within(place, RETRIED_WITHIN);
            if site.worker(&process.host).as_ref() == Some(process) && arrived < *written && !is_retrying {
                let found =
                    format!("{place} of {process}: {arrived} of {written} records arrived since {:?}", self.began);
                site.world.violated("C9", "assigned partitions continue without controllers", found);
            }
        }
    }
}
