//! Finds out which permissions a drill lacks, with requests that create no topic and no group.

use common::command;
use common::ids::{DRILL_PREFIX, Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::shell::Command;
use kafka_core::client::admin::NewTopic;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::properties::principal;
use kafka_net::librdkafka::ApplicationProducer;
use leader::routes::readers::ROUTE_GROUP_PREFIX;

use super::plan::{Plan, Site};
use super::pulse;
use crate::output::failure::Failure;

/// Besides `Create`, which the permission for the whole cluster also grants.
const TOPIC_OPERATIONS: [&str; 4] = ["Read", "Write", "Delete", "DescribeConfigs"];

/// Returns whether both clusters have transactions.
pub fn check(plan: &Plan) -> Result<bool, Failure> {
    let mut grants = Vec::new();
    let mut has_transactions = true;
    for site in plan.both_sites() {
        has_transactions &= site.request(|| Lacking { site, grants: &mut grants }.check(plan))?;
    }
    if !grants.is_empty() {
        let text =
            "the drill lacks permissions, so it has not started; grant them with the properties of an administrator:";
        return Err(Failure::conflict(text).with_lines(grants));
    }
    Ok(has_transactions)
}

struct Lacking<'a> {
    site: &'a Site,
    /// A line for each resource.
    grants: &'a mut Vec<String>,
}

impl Lacking<'_> {
    /// Returns whether the cluster has transactions.
    fn check(&mut self, plan: &Plan) -> Result<bool, Error> {
        let admin = self.site.admin.clone();
        let topic = TopicName::new(&plan.name).expect("the name of a drill is legal");
        let new_topic = NewTopic { name: topic.clone(), partitions: 1, replication_factor: None, configs: [].into() };
        let mut operations = Vec::new();
        if is_denied(admin.check_new_topic(&new_topic))? {
            operations.push("Create");
        }
        if let Some(allowed) = admin.topic_operations(&topic)? {
            operations.extend(TOPIC_OPERATIONS.into_iter().filter(|operation| !allowed.contains(operation)));
        }
        self.add("--topic", DRILL_PREFIX, &operations);

        // A broker checks the group before it finds that the topic is missing.
        let offsets = [(TopicPartition::new(topic, Partition(0)), NextOffset::ZERO)];
        for (prefix, group) in [(DRILL_PREFIX, plan.name.clone()), (ROUTE_GROUP_PREFIX, pulse::group(plan))] {
            let results = [("Read", admin.set_group_offsets(&group, &offsets)), ("Delete", admin.delete_group(&group))];
            let mut operations = Vec::new();
            for (operation, result) in results {
                match result {
                    Err(error) if error.kind == ErrorKind::GroupDenied => operations.push(operation),
                    Err(error) if error.kind == ErrorKind::Unreachable => return Err(error),
                    _ => {}
                }
            }
            self.add("--group", prefix, &operations);
        }

        if plan.route.spec().options.keeps_offsets() && is_denied(admin.check_markers())? {
            self.push(&self.grant().and("--cluster --operation Alter"));
        }
        match ApplicationProducer::transactional(&self.site.config, &plan.name) {
            Ok(_) => {}
            Err(error) if error.kind == ErrorKind::ClusterDenied => {
                self.add("--transactional-id", DRILL_PREFIX, &["Write"])
            }
            Err(error) if error.kind == ErrorKind::Unsupported => return Ok(false),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    fn add(&mut self, resource: &str, prefix: &str, operations: &[&str]) {
        if !operations.is_empty() {
            let grant = self.grant().and("--resource-pattern-type prefixed").with(resource, [prefix]);
            self.push(&grant.with("--operation", operations));
        }
    }

    fn grant(&self) -> Command {
        let properties = &self.site.config.properties;
        let address = properties.0.get("bootstrap.servers").map_or("HOST:PORT", String::as_str);
        command!("kafka-acls --bootstrap-server {} --command-config admin.properties --add", address)
            .with("--allow-principal", [principal(properties).unwrap_or_else(|| "User:NAME".to_owned())])
    }

    fn push(&mut self, grant: &Command) {
        self.grants.push(format!("at cluster {}: {grant}", self.site.config.name));
    }
}

/// Other refusals, such as by a policy, may not apply to the real request.
fn is_denied(result: Result<(), Error>) -> Result<bool, Error> {
    match result {
        Err(error) if matches!(error.kind, ErrorKind::TopicDenied | ErrorKind::ClusterDenied) => Ok(true),
        Err(error)
            if matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Authentication | ErrorKind::Protocol) =>
        {
            Err(error)
        }
        _ => Ok(false),
    }
}
