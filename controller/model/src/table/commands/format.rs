//! Enables a data format. Until the newest one is enabled, an upgraded fleet can be downgraded again.

use common::protection::Protection;
use common::route_options::Purpose;

use crate::table::rows::State;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    pub(super) fn enable_format(&mut self, stamp: &Stamp, format: u8) -> Effect {
        if self.enabled_format >= format {
            return Effect::Exists;
        }
        self.enabled_format = format;
        if self.supports(Feature::Purposes) {
            self.store_purposes();
        }
        if !self.is_new() {
            self.events.record(stamp, NewEvent::new(EventKind::Admin, format!("data format {format} enabled")));
        }
        Effect::Done
    }

    /// Each route keeps the purpose that it has now, and all its groups.
    fn store_purposes(&mut self) {
        for (name, purpose, is_shared) in self.purposes() {
            let mut settings = self.routes[&name].settings.clone();
            settings.options.purpose = purpose;
            if purpose == Purpose::Standby && is_shared {
                // Its pattern for all groups now names them, because a shared topic keeps no others.
                settings.chosen.remove(&Protection::Groups);
            }
            self.routes.update(&name, settings, self.routes[&name].incarnation);
        }
    }

    pub(super) fn check_supports(&self, feature: Feature) -> Result<(), Rejection> {
        if self.supports(feature) { Ok(()) } else { Err(Rejection::FormatNotEnabled(feature.format())) }
    }
}
