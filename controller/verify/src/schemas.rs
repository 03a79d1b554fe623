//! Replaces the schema ids in compared records by what they mean to consumers. Blocks.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use common::ids::TopicName;
use common::plural::listed;
use common::reason::Side;
use common::route_options::Schemas;
use kafka_core::client::schemas::TopicPair;
use kafka_core::error::Error;
use kafka_core::transform::{ComparableId, Field, FoundId, SchemaId};
use kafka_registry::{Judge, Registries, Verdict, map_in_threads};
use logs::compare::CopiedPartition;

use super::id_samples::IdSample;
use super::plan::Plan;

#[derive(Default)]
pub struct SchemaComparison(RefCell<State>);

#[derive(Default)]
struct State {
    /// Only a record with an id needs them.
    registries: Option<Arc<Registries>>,
    /// By source topic: for its keys and for its values.
    judges: BTreeMap<TopicName, [Judge; 2]>,
    /// The topics whose keys the route leaves untranslated, with ids that are not valid at the target.
    untranslated_keys: BTreeSet<TopicName>,
    has_waited_in_vain: Arc<AtomicBool>,
    error: Option<Error>,
}

const FIELDS: [Field; 2] = [Field::Key, Field::Value];

impl SchemaComparison {
    /// `None` if the route has never looked at schemas.
    pub fn comparable_ids<'a>(
        &'a self,
        plan: &'a Plan,
        partition: &'a CopiedPartition,
    ) -> Option<Box<ComparableId<'a>>> {
        if plan.options.schemas == Schemas::None && !partition.transform.translates(Field::Value) {
            return None;
        }
        Some(Box::new(move |side: Side, found: FoundId| {
            let mut state = self.0.borrow_mut();
            if state.error.is_none() {
                match state.comparable_id(plan, partition, side, found) {
                    Ok(id) => return id,
                    Err(error) => {
                        state.error =
                            Some(error.context("its schema ids cannot be compared").context(&partition.source));
                    }
                }
            }
            found.id
        }))
    }

    /// Looks up the ids of several topics at once. The comparison would wait for each in turn. It repeats what fails here.
    pub fn prefetch(&self, plan: &Plan, samples: &[IdSample]) {
        let mut state = self.0.borrow_mut();
        let Ok(registries) = state.registries(plan) else { return };
        let has_waited_in_vain = state.has_waited_in_vain.clone();
        state.judges.extend(map_in_threads(samples, |IdSample { topics, ids }| {
            let mut judges = judges_of(&registries, topics, &has_waited_in_vain);
            let _ = ids.iter().try_for_each(|&(side, field, id)| judges[field as usize].prefetch(side, id));
            (topics.source.clone(), judges)
        }));
    }

    /// Whether it has met no schema id yet.
    pub fn is_new(&self) -> bool {
        self.0.borrow().judges.is_empty()
    }

    /// Fails if a lookup has failed, because the comparisons then mean nothing.
    pub fn check(&self) -> Result<(), Error> {
        self.0.borrow().error.clone().map_or(Ok(()), Err)
    }

    pub fn notes(&self, has_differences: impl Fn(&TopicName) -> bool) -> Vec<String> {
        let mut notes = Vec::new();
        for (topic, judges) in &self.0.borrow().judges {
            for (field, judge) in FIELDS.iter().zip(judges) {
                let unmatched = judge.unmatched_target_ids();
                if judge.has_ambiguous_translation() {
                    notes.push(format!(
                        "topic {topic} has no subject, but {field}s that look like schema ids; if it has schemas, give \
                         it to the route's --schema-topics; otherwise, copies with a translated id are damaged"
                    ));
                } else if !unmatched.is_empty() && has_differences(topic) {
                    notes.push(format!(
                        "topic {topic}: at the target, consumers get another schema or none for these ids of {field}s: {}",
                        listed(&unmatched)
                    ));
                }
                let missing = judge.missing_key_ids();
                if !missing.is_empty() {
                    notes.push(format!(
                        "topic {topic}: keys seem to have schema ids that are not valid at the target: {}; unless they \
                         are binary data, give their subjects to the route's --subjects",
                        listed(&missing)
                    ));
                }
                if judge.has_skipped_ids() {
                    notes.push(format!(
                        "topic {topic} has no subject for its {field}s, and many only look like schema ids, so further \
                         {field}s were compared as bytes, and their schemas were not judged; if they have any, give \
                         the topic to the route's --schema-topics"
                    ));
                }
            }
        }
        let untranslated_keys = &self.0.borrow().untranslated_keys;
        if !untranslated_keys.is_empty() {
            notes.push(format!(
                "without --translate-keys, keys were compared as bytes; at the target, consumers get another schema or \
                 none for the keys of these topics: {}",
                listed(untranslated_keys)
            ));
        }
        notes
    }
}

impl State {
    fn comparable_id(
        &mut self,
        plan: &Plan,
        partition: &CopiedPartition,
        side: Side,
        found: FoundId,
    ) -> Result<SchemaId, Error> {
        let judge = self.judge(plan, partition, found.field)?;
        // The switched route has copied this id unchanged, so its originals count like their copies.
        let was_ignored =
            plan.ids_ignored_before_switch.iter().any(|id| id.parse().map(SchemaId::Number) == Ok(found.id));
        if found.field == Field::Value || partition.transform.translates(Field::Key) {
            return judge.comparable_id(if was_ignored { Side::Source } else { side }, found);
        }
        if side == Side::Source && !was_ignored && plan.options.schemas == Schemas::Copy {
            judge.inspect_key(found)?;
        }
        // Other keys must keep their bytes, because those identify them in a table.
        let is_wrong = side == Side::Source && !was_ignored && judge.compare(found, found.id)? == Verdict::Wrong;
        // The route does what its options say, and the switch only warns. Differences would hide those of the values.
        if is_wrong && plan.options.schemas == Schemas::Translate && !plan.options.translate_keys {
            self.untranslated_keys.insert(partition.source.topic.clone());
            return Ok(found.id);
        }
        if is_wrong { judge.comparable_id(side, found) } else { Ok(found.id) }
    }

    fn judge(&mut self, plan: &Plan, partition: &CopiedPartition, field: Field) -> Result<&mut Judge, Error> {
        let topic = &partition.source.topic;
        if !self.judges.contains_key(topic) {
            let registries = self.registries(plan)?;
            let topics = TopicPair { source: topic.clone(), target: partition.target.topic.clone() };
            let judges = judges_of(&registries, &topics, &self.has_waited_in_vain);
            self.judges.insert(topic.clone(), judges);
        }
        Ok(&mut self.judges.get_mut(topic).expect("just inserted")[field as usize])
    }

    fn registries(&mut self, plan: &Plan) -> Result<Arc<Registries>, Error> {
        if let Some(registries) = &self.registries {
            return Ok(registries.clone());
        }
        let registries =
            Registries::new(plan.kafka.registry(&plan.source)?, plan.kafka.registry(&plan.target)?, &plan.options)?;
        Ok(self.registries.insert(Arc::new(registries)).clone())
    }
}

fn judges_of(registries: &Arc<Registries>, topics: &TopicPair, has_waited_in_vain: &Arc<AtomicBool>) -> [Judge; 2] {
    FIELDS.map(|field| {
        Judge::new(registries.clone(), topics.clone(), field).waiting_for_followers(has_waited_in_vain.clone())
    })
}
