//! Remembers which IMPORT modes must still be ended, so that neither an election nor an outage leaves one behind.
//!
//! A row ends with `ImportsEnded`, or with its target cluster. It blocks no command.

use std::collections::BTreeMap;

use common::config::RouteSettings;
use common::ids::{Revision, RouteName, TopicName};
use common::route_options::Schemas;

use crate::table::rows::{LeftImport, State};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::Effect;

impl State {
    /// Call it before a topic leaves the table.
    pub(super) fn leave_import(&mut self, route: &RouteName, topic: &TopicName) {
        let settings = &self.routes[route].settings;
        if settings.options.schemas != Schemas::Copy || !self.supports(Feature::LeftImports) {
            return;
        }
        let changed = self.revision;
        let target = self.topics[&(route.clone(), topic.clone())].target.clone();
        match self.left_imports.iter_mut().find(|row| row.route == *route && row.settings == *settings) {
            Some(row) => {
                row.sources.insert(target, topic.clone());
                row.changed = changed;
            }
            None => {
                let sources = BTreeMap::from([(target, topic.clone())]);
                self.left_imports.push(LeftImport {
                    route: route.clone(),
                    settings: settings.clone(),
                    sources,
                    changed,
                });
            }
        }
    }

    /// Call it before a route gets these settings.
    pub(super) fn leave_imports_for(&mut self, route: &RouteName, to: &RouteSettings) {
        let from = &self.routes[route].settings.options;
        if from.schemas == to.options.schemas && from.schema_context == to.options.schema_context {
            return;
        }
        for topic in Vec::from_iter(self.topics_of(route).map(|(topic, _)| topic.clone())) {
            self.leave_import(route, &topic);
        }
    }

    pub(super) fn imports_ended(&mut self, route: &RouteName, changed: Revision) -> Effect {
        let count = self.left_imports.len();
        self.left_imports.retain(|row| row.route != *route || row.changed > changed);
        if self.left_imports.len() < count { Effect::Done } else { Effect::Exists }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Command;
    use crate::table::fixtures::{done, envelope, fleet, route, settings};
    use crate::table::stored::{NEWEST, decode_commands, encode_commands};

    fn importing(mut state: State) -> State {
        let from = state.routes()[&route(0)].settings.clone();
        let mut to = from.clone();
        to.options.schemas = Schemas::Copy;
        done(&mut state, Command::UpdateRoute { route: route(0), from, to, unmatched: Default::default() });
        state
    }

    fn upgraded() -> State {
        let mut state = fleet();
        done(&mut state, Command::EnableFormat { format: NEWEST });
        state
    }

    #[test]
    fn the_imports_of_a_removed_route_are_stored_until_they_have_ended() {
        let mut state = importing(upgraded());
        done(&mut state, Command::RemoveRoute { route: route(0), keep_offsets: false });
        assert!(state.routes().is_empty());
        assert_eq!(State::from_bytes(&state.to_bytes()).unwrap(), state);
        let changed = state.left_imports()[0].changed;
        assert_eq!(state.imports_ended(&route(0), Revision(changed.0 - 1)), Effect::Exists);
        let ended = Command::ImportsEnded { route: route(0), changed };
        let envelopes = vec![envelope(ended.clone())];
        assert_eq!(decode_commands(&encode_commands(&envelopes)).unwrap(), envelopes);
        done(&mut state, ended);
        assert!(state.left_imports().is_empty());
    }

    #[test]
    fn another_mode_leaves_the_imports_but_only_in_the_new_format() {
        for (state, rows) in [(upgraded(), 1), (fleet(), 0)] {
            let mut state = importing(state);
            let from = state.routes()[&route(0)].settings.clone();
            done(
                &mut state,
                Command::UpdateRoute { route: route(0), from, to: settings(), unmatched: Default::default() },
            );
            assert_eq!(state.left_imports().len(), rows);
        }
    }
}
