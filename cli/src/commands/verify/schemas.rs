//! Asks the registries which schema ids the copies must have. It writes nothing. Blocks.

use std::cell::RefCell;
use std::collections::BTreeMap;

use controller::compare::CopiedPartition;
use kafka::client::Clients;
use kafka::client::schemas::{SchemaResolver, TopicPair};
use kafka::clients::KafkaClients;
use kafka::error::Error;
use kafka::transform::{SchemaId, SchemaUse};

use super::plan::Plan;

/// With more ids in one partition, all are forgotten.
const KNOWN_MAX: usize = 100_000;

#[derive(Default)]
pub struct ExpectedIds(RefCell<State>);

#[derive(Default)]
struct State {
    /// Only a translated id needs it.
    resolver: Option<Box<dyn SchemaResolver>>,
    known: BTreeMap<SchemaUse, Option<SchemaId>>,
    error: Option<Error>,
}

impl ExpectedIds {
    /// `None` if a registry lacks the schema, or after an error.
    pub fn get(&self, plan: &Plan, partition: &CopiedPartition, schema: SchemaUse) -> Option<SchemaId> {
        let mut state = self.0.borrow_mut();
        if state.error.is_none() && !state.known.contains_key(&schema) {
            state.error = state.look_up(plan, partition, schema).err();
        }
        state.known.get(&schema).copied().flatten()
    }

    /// Fails if a lookup for the partition has failed, because its comparison then means nothing.
    pub fn finish_partition(&mut self) -> Result<(), Error> {
        let state = self.0.get_mut();
        state.known.clear();
        state.error.take().map_or(Ok(()), |error| Err(error.context("its schema ids cannot be compared")))
    }
}

impl State {
    fn look_up(&mut self, plan: &Plan, partition: &CopiedPartition, schema: SchemaUse) -> Result<(), Error> {
        let resolver = match &mut self.resolver {
            Some(resolver) => resolver,
            none => {
                // The route may have named other topics when it made the copies.
                let options = plan.options.clone().assuming_schemas();
                none.insert(KafkaClients.schema_resolver(&plan.source, &plan.target, &options)?)
            }
        };
        let topics = TopicPair { source: partition.source.topic.clone(), target: partition.target.topic.clone() };
        let was_ignored = plan.ids_ignored_before_switch.contains(&schema.id.to_string());
        let target_id = resolver.find(&topics, schema)?.or(was_ignored.then_some(schema.id));
        if self.known.len() >= KNOWN_MAX {
            self.known.clear();
        }
        self.known.insert(schema, target_id);
        Ok(())
    }
}
