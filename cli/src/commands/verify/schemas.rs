//! Asks the registries which schema ids the copies must have. It writes nothing. Blocks.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use common::ids::TopicName;
use common::route_options::RouteOptions;
use controller::compare::CopiedPartition;
use kafka::client::Clients;
use kafka::client::schemas::{SchemaResolver, TopicPair};
use kafka::clients::KafkaClients;
use kafka::error::Error;
use kafka::transform::{SchemaId, SchemaUse, is_schemaless};

use super::plan::Plan;
use crate::output;

/// With more ids, all are forgotten.
const KNOWN_MAX: usize = 100_000;

#[derive(Default)]
pub struct ExpectedIds(RefCell<State>);

#[derive(Default)]
struct State {
    /// Only a translated id needs them.
    resolvers: Option<Resolvers>,
    /// The topics with a note on ambiguous ids.
    noted_topics: BTreeSet<TopicName>,
    known: BTreeMap<(SchemaUse, TopicName), Option<SchemaId>>,
    error: Option<Error>,
}

struct Resolvers {
    /// Finds ids only in topics that are known to have schemas.
    strict: Box<dyn SchemaResolver>,
    /// Finds what a route of 0.3.0 takes for an id.
    assuming: Box<dyn SchemaResolver>,
}

impl ExpectedIds {
    /// `None` if a registry lacks the schema, or after an error.
    pub fn get(&self, plan: &Plan, partition: &CopiedPartition, schema: SchemaUse) -> Option<SchemaId> {
        let mut state = self.0.borrow_mut();
        let key = (schema, partition.source.topic.clone());
        if state.error.is_none() && !state.known.contains_key(&key) {
            let error = state.look_up(plan, partition, schema).err();
            state.error =
                error.map(|error| error.context("its schema ids cannot be compared").context(&partition.source));
        }
        state.known.get(&key).copied().flatten()
    }

    /// Fails if a lookup has failed, because the comparisons then mean nothing.
    pub fn check(&self) -> Result<(), Error> {
        self.0.borrow().error.clone().map_or(Ok(()), Err)
    }
}

impl State {
    fn look_up(&mut self, plan: &Plan, partition: &CopiedPartition, schema: SchemaUse) -> Result<(), Error> {
        let topics = TopicPair { source: partition.source.topic.clone(), target: partition.target.topic.clone() };
        let was_ignored = plan.ids_ignored_before_switch.contains(&schema.id.to_string());
        let target_id = self.find(plan, &topics, schema)?.or(was_ignored.then_some(schema.id));
        if self.known.len() >= KNOWN_MAX {
            self.known.clear();
        }
        self.known.insert((schema, topics.source), target_id);
        Ok(())
    }

    fn find(&mut self, plan: &Plan, topics: &TopicPair, schema: SchemaUse) -> Result<Option<SchemaId>, Error> {
        let resolver = |options: &RouteOptions| KafkaClients.schema_resolver(&plan.source, &plan.target, options);
        let resolvers = match &mut self.resolvers {
            Some(resolvers) => resolvers,
            none => none.insert(Resolvers {
                strict: resolver(&plan.options)?,
                assuming: resolver(&plan.options.clone().assuming_schemas())?,
            }),
        };
        if let Some(id) = resolvers.strict.find(topics, schema)? {
            return Ok(Some(id));
        }
        let Some(assumed) = resolvers.assuming.find(topics, schema)? else { return Ok(None) };
        let topic = &topics.source;
        if assumed != schema.id && !self.noted_topics.contains(topic) {
            output::note(format!(
                "note: topic {topic} has no subject, but data that looks like schema ids; if it has schemas, give it to \
                 the route's --schema-topics; otherwise, copies with a translated id are damaged"
            ));
            self.noted_topics.insert(topic.clone());
        }
        Ok(Some(if must_stay_equal(&plan.options, topic) { schema.id } else { assumed }))
    }
}

/// Whether an ambiguous id counts as data: the options say that the topic has no schemas.
fn must_stay_equal(options: &RouteOptions, topic: &TopicName) -> bool {
    !options.schema_topics.is_empty() || is_schemaless(options, topic).unwrap_or(true)
}
