//! Creates the topics and the route of a drill.

use common::ids::{Partition, TopicName, TopicPartition};
use common::route_options::{GivenOptions, GivenSpec, RouteOptions, RouteSpec, Schemas};
use kafka_core::client::admin::NewTopic;
use kafka_core::error::Error;
use proto::v1::{AddRouteRequest, AddTopicRequest, Route};

use super::plan::{Plan, Site};
use super::pulse;
use crate::client::{Admin, Fleet};
use crate::output;
use crate::output::failure::Failure;
use crate::trial::background::Background;

/// Each topic has a partition for each worker, within these bounds.
const PARTITIONS_MIN: usize = 3;
const PARTITIONS_MAX: usize = 24;
/// With so many replicas, the operator can stop a broker.
const REPLICAS: u16 = 3;
/// The defaults of a cluster could delete records or replace their timestamps, which would look like a fault of the copy.
const CONFIGS: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "86400000"), ("message.timestamp.type", "CreateTime")];

pub struct Scratch {
    pub plain: Vec<TopicPartition>,
    /// Empty if a cluster has no transactions.
    pub transactional: Vec<TopicPartition>,
    _pulses: [Background; 2],
}

impl Scratch {
    pub async fn create(fleet: &Fleet, plan: &Plan, has_transactions: bool) -> Result<Self, Failure> {
        output::note(format!("creating the scratch topics and the route {}", plan.name));
        let source = &plan.sites.source;
        let count = plan.workers.clamp(PARTITIONS_MIN, PARTITIONS_MAX) as u32;
        let create = |kind| source.request(|| create_topic(source, &format!("{}.{kind}", plan.name), count));
        let plain = create("plain")?;
        let pulses = plan.both_sites().map(|site| pulse::start(plan, site, &plain[0]));
        let transactional = if has_transactions { create("transactions")? } else { Vec::new() };

        let request = AddRouteRequest {
            name: plan.name.clone(),
            source: plan.route.source.clone(),
            target: plan.route.target.clone(),
            ..options(plan.route.spec(), &plan.name).into()
        };
        let call = async |mut admin: Admin, context| {
            admin.add_route(AddRouteRequest { context: Some(context), ..request.clone() }).await
        };
        fleet.client.change("replisome route list", call).await?;
        for TopicPartition { topic, .. } in plain.first().into_iter().chain(transactional.first()) {
            let request = AddTopicRequest { route: plan.name.clone(), topic: topic.to_string(), ..Default::default() };
            let call = async |mut admin: Admin, context| {
                admin.add_topic(AddTopicRequest { context: Some(context), ..request.clone() }).await
            };
            fleet.client.change("replisome topic list", call).await?;
        }
        Ok(Self { plain, transactional, _pulses: pulses })
    }

    pub fn partitions(&self) -> Vec<TopicPartition> {
        [&self.plain[..], &self.transactional].concat()
    }
}

fn create_topic(site: &Site, name: &str, partitions: u32) -> Result<Vec<TopicPartition>, Error> {
    let name = TopicName::new(name).expect("the name of a drill is short");
    let defaults = site.admin.replica_defaults()?;
    let replicas = defaults.brokers.min(REPLICAS).max(defaults.replication_factor.unwrap_or(1));
    let configs = CONFIGS.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    site.admin.create_topic(&NewTopic {
        name: name.clone(),
        partitions,
        replication_factor: Some(replicas),
        configs,
    })?;
    Ok((0..partitions).map(|partition| TopicPartition::new(name.clone(), Partition(partition))).collect())
}

/// Takes only the options that decide how records are copied. Others would change ACLs, schemas or topics of production.
fn options(real: RouteSpec, group: &str) -> GivenSpec {
    let RouteOptions { offsets, consistent, replication_factor, .. } = real.options;
    GivenSpec {
        engine: Some(real.engine),
        delivery: Some(real.delivery),
        pool: Some(real.pool),
        groups: Some(if real.groups.is_empty() { Vec::new() } else { vec![group.to_owned()] }),
        options: GivenOptions {
            offsets: Some(offsets),
            consistent: Some(consistent),
            replication_factor: Some(replication_factor),
            acls: Some(false),
            schemas: Some(Schemas::None),
            ..GivenOptions::default()
        },
        ..GivenSpec::default()
    }
}

/// What the real route has, and a drill does not show.
pub fn options_left_out(real: &Route) -> Vec<String> {
    let spec = real.spec();
    let options = &spec.options;
    let left_out = [
        (!spec.rename.is_empty(), "--rename"),
        (!options.record_filter().is_empty(), "record filters"),
        (options.provenance != RouteOptions::default().provenance, "--provenance"),
        (options.schemas != Schemas::None, "--schemas"),
        (options.acls, "--acls"),
        (options.fence, "--fence"),
        (options.mm2_checkpoints, "--mm2-checkpoints"),
        (options.rate_limit.is_some(), "--rate-limit"),
        (options.keeps_offsets(), "a comparison of offsets, which `replisome verify` has"),
        // librdkafka has transactions version 1.
        (options.consistent, "the consistent point"),
    ];
    left_out.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name.to_owned()).collect()
}
