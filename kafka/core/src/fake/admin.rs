//! The administration of a cluster in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;

use crate::client::acl::Acl;
use crate::client::admin::{
    AccessWithoutAcls, ActiveProducer, AuthorizedOperations, ClusterAdmin, ConfigChange, GroupMember, GroupOffsets,
    GroupType, ListedGroup, NewTopic, OffsetQuery, ReplicaCounts, TopicConfig, TopicConfigs, TopicDescription,
    ValidatedTopic,
};
use crate::client::offsets::{GroupOffset, GroupStore, OffsetStore};
use crate::error::{Error, ErrorKind};
use crate::fake::cluster::FakeCluster;
use crate::fake::log::Log;
use crate::fake::offsets::FakeOffsets;
use crate::fake::state::{State, Topic, error};

/// An administrator of a cluster in memory.
#[derive(Debug)]
pub struct FakeAdmin(FakeCluster);

impl FakeAdmin {
    pub fn new(cluster: FakeCluster) -> Self {
        Self(cluster)
    }

    fn broker_config(&self, key: &str) -> Result<Option<String>, Error> {
        let state = self.0.request("DescribeConfigs");
        check(&state, "describe brokers")?;
        Ok(state.broker_configs.get(key).cloned())
    }

    fn change_acls(&self, api: &'static str, change: impl FnOnce(&mut BTreeSet<Acl>)) -> Result<(), Error> {
        let mut state = self.0.request(api);
        state.reach()?;
        change(state.acls.as_mut().ok_or_else(|| error(ErrorKind::Unsupported, "change", "ACLs"))?);
        Ok(())
    }
}

impl ClusterAdmin for FakeAdmin {
    fn cluster_id(&self) -> Result<Option<String>, Error> {
        let state = self.0.request("Metadata");
        state.reach()?;
        Ok(Some(state.cluster_id.clone()))
    }

    fn topics(&self) -> Result<BTreeMap<TopicName, u32>, Error> {
        let state = self.0.request("Metadata");
        state.reach()?;
        let visible = state.topics.iter().filter(|(name, _)| !is_hidden(&state, name));
        Ok(visible.map(|(name, topic)| (name.clone(), partitions(topic))).collect())
    }

    fn describe_topics_with(
        &self,
        topics: &[TopicName],
        operations: AuthorizedOperations,
    ) -> Result<Vec<Result<TopicDescription, Error>>, Error> {
        let state = self.0.request("Metadata");
        check(&state, "describe topics")?;
        let is_omitted = operations == AuthorizedOperations::Omit;
        let describe = |name: &TopicName| {
            let topic = find(&state, "describe", name)?;
            Ok(TopicDescription {
                id: topic.id,
                partitions: partitions(topic),
                replication_factor: Some(1),
                may_read: is_omitted || !state.read_denied.contains(name),
                may_write: is_omitted || !state.write_denied.contains(name),
                reports_authorized_operations: !is_omitted,
                leader_racks: Default::default(),
            })
        };
        Ok(topics.iter().map(describe).collect())
    }

    fn replicas(&self, topics: &[TopicName]) -> Result<Vec<Result<Vec<ReplicaCounts>, Error>>, Error> {
        let state = self.0.request("Metadata");
        state.reach()?;
        let one = ReplicaCounts { assigned: 1, in_sync: 1 };
        Ok(topics.iter().map(|name| Ok(vec![one; find(&state, "describe", name)?.logs.len()])).collect())
    }

    fn topic_configs(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error> {
        let state = self.0.request("DescribeConfigs");
        check(&state, "describe settings")?;
        let describe = |name: &TopicName| Ok(configs(&state, &find(&state, "describe the settings of", name)?.configs));
        Ok(topics.iter().map(describe).collect())
    }

    fn topic_defaults(&self) -> Result<BTreeMap<String, String>, Error> {
        let state = self.0.request("DescribeConfigs");
        check(&state, "describe brokers")?;
        Ok(state.defaults.clone())
    }

    fn producer_expiry(&self) -> Result<Option<Duration>, Error> {
        let value = self.broker_config("producer.id.expiration.ms")?;
        Ok(value.and_then(|value| value.parse().ok()).map(Duration::from_millis))
    }

    fn create_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        let mut state = self.0.request("CreateTopics");
        check_new(&state, topic)?;
        state.create(&topic.name, topic.partitions, topic.configs.clone());
        Ok(())
    }

    fn check_new_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        check_new(&self.0.request("CreateTopics"), topic)
    }

    fn validate_topics(&self, topics: &[NewTopic]) -> Result<Vec<Result<ValidatedTopic, Error>>, Error> {
        let state = self.0.request("CreateTopics");
        check(&state, "create topics")?;
        let validate = |topic: &NewTopic| {
            check_new(&state, topic)?;
            Ok(ValidatedTopic { replication_factor: Some(1), configs: configs(&state, &topic.configs) })
        };
        Ok(topics.iter().map(validate).collect())
    }

    fn grow_topic(&self, topic: &TopicName, partitions_in_all: u32) -> Result<(), Error> {
        let mut state = self.0.request("CreatePartitions");
        check_change(&state, "grow", topic)?;
        let grown = find_mut(&mut state, topic)?;
        if partitions_in_all <= partitions(grown) {
            return Err(error(ErrorKind::InvalidConfig, "grow", topic));
        }
        grown.logs.resize_with(partitions_in_all as usize, Log::new);
        Ok(())
    }

    fn delete_topic(&self, topic: &TopicName) -> Result<(), Error> {
        let mut state = self.0.request("DeleteTopics");
        check_change(&state, "delete", topic)?;
        find_mut(&mut state, topic)?;
        state.delete(topic);
        Ok(())
    }

    fn acls(&self) -> Result<Option<BTreeSet<Acl>>, Error> {
        let state = self.0.request("DescribeAcls");
        state.reach()?;
        Ok(state.acls.clone())
    }

    fn add_acls(&self, acls: &[Acl]) -> Result<(), Error> {
        self.change_acls("CreateAcls", |all| all.extend(acls.iter().cloned()))
    }

    fn remove_acls(&self, acls: &[Acl]) -> Result<(), Error> {
        self.change_acls("DeleteAcls", |all| all.retain(|acl| !acls.contains(acl)))
    }

    fn authorizer_class(&self) -> Result<Option<String>, Error> {
        self.broker_config("authorizer.class.name")
    }

    fn access_without_acls(&self) -> Result<AccessWithoutAcls, Error> {
        let is_set = self.broker_config("allow.everyone.if.no.acl.found")?.is_some();
        Ok(if is_set { AccessWithoutAcls::Open } else { AccessWithoutAcls::Closed })
    }

    fn set_topic_configs(&self, topic: &TopicName, configs: &BTreeMap<String, String>) -> Result<(), Error> {
        let mut state = self.0.request("IncrementalAlterConfigs");
        check_change(&state, "set up", topic)?;
        check_configs(&state, topic, configs)?;
        find_mut(&mut state, topic)?.configs.extend(configs.clone());
        Ok(())
    }

    fn check_configs_of_topics(&self, changes: &[ConfigChange]) -> Result<Vec<Result<(), Error>>, Error> {
        let state = self.0.request("IncrementalAlterConfigs");
        check(&state, "set up topics")?;
        let check = |(topic, configs): &ConfigChange| {
            check_change(&state, "set up", topic)?;
            check_configs(&state, topic, configs)
        };
        Ok(changes.iter().map(check).collect())
    }

    fn offsets(&self, queries: &[(TopicPartition, OffsetQuery)]) -> Result<Vec<Result<NextOffset, Error>>, Error> {
        let state = self.0.request("ListOffsets");
        state.reach()?;
        let look_up = |(partition, query): &(TopicPartition, OffsetQuery)| {
            let doing = "look up an offset of";
            find(&state, doing, &partition.topic)?;
            let log = state.log(partition).ok_or_else(|| error(ErrorKind::UnknownTopic, doing, partition))?;
            Ok(NextOffset(match query {
                OffsetQuery::Earliest => log.start,
                OffsetQuery::LastStable => log.last_stable(),
                OffsetQuery::HighWatermark | OffsetQuery::LogEnd => log.end,
                OffsetQuery::Time(time) => log.first_since(*time).unwrap_or(log.last_stable()),
            }))
        };
        Ok(queries.iter().map(look_up).collect())
    }

    fn oldest_transactions(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<Vec<Result<Option<ActiveProducer>, Error>>, Error> {
        let state = self.0.request("DescribeProducers");
        check(&state, "describe producers")?;
        let missing = |partition| error(ErrorKind::UnknownTopic, "describe the producers of", partition);
        let oldest = |partition| state.log(partition).map(Log::oldest_transaction).ok_or_else(|| missing(partition));
        Ok(partitions.iter().map(oldest).collect())
    }

    fn group_members(&self, group: &str) -> Result<Vec<GroupMember>, Error> {
        let state = self.0.request("DescribeGroups");
        check(&state, "describe groups")?;
        match state.groups.get(group) {
            Some(found) if found.is_denied => Err(error(ErrorKind::GroupDenied, "describe group", group)),
            found => Ok(found
                .map(|group| group.members.iter().map(|(member, _)| member.clone()).collect())
                .unwrap_or_default()),
        }
    }

    fn members_of_groups(&self, groups: &[String]) -> Result<Vec<Result<Vec<GroupMember>, Error>>, Error> {
        check(&self.0.request("DescribeGroups"), "describe groups")?;
        Ok(groups.iter().map(|group| self.group_members(group)).collect())
    }

    fn remove_members(&self, members: &[(String, Vec<GroupMember>)]) -> Result<Vec<Result<(), Error>>, Error> {
        let mut state = self.0.request("LeaveGroup");
        check(&state, "remove members")?;
        let remove = |(group, removed): &(String, Vec<GroupMember>)| match state.groups.get_mut(group) {
            Some(found) if found.is_denied => Err(error(ErrorKind::GroupDenied, "remove members of", group)),
            Some(found) => {
                found.members.retain(|(member, _)| removed.iter().all(|other| other.member_id != member.member_id));
                Ok(())
            }
            None => Ok(()),
        };
        Ok(members.iter().map(remove).collect())
    }

    fn has_pending_offsets(&self, groups: &[(String, Vec<TopicPartition>)]) -> Result<Vec<Result<bool, Error>>, Error> {
        let state = self.0.request("OffsetFetch");
        state.reach()?;
        let has_pending = |(group, partitions): &(String, Vec<TopicPartition>)| {
            let mut pending =
                state.groups.get(group).into_iter().flat_map(|group| group.pending_offsets.values()).flatten();
            Ok(pending.any(|(partition, _)| partitions.contains(partition)))
        };
        Ok(groups.iter().map(has_pending).collect())
    }

    fn list_groups(&self) -> Result<Vec<ListedGroup>, Error> {
        let state = self.0.request("ListGroups");
        check(&state, "list groups")?;
        let groups = state.groups.iter().filter(|(_, group)| !group.is_denied).map(|(name, group)| ListedGroup {
            name: name.clone(),
            group_type: GroupType::Consumer,
            has_members: !group.members.is_empty(),
            is_simple: group.members.is_empty() && !group.has_had_members,
        });
        Ok(groups.collect())
    }

    fn group_offsets(&self, group: &str) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        FakeOffsets::new(self.0.clone()).read_all(group)
    }

    fn set_offsets_of_groups(&self, commits: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error> {
        let set = |(group, offsets): &(String, GroupOffsets)| {
            GroupStore::new(Box::new(FakeOffsets::new(self.0.clone())), group).commit(offsets)?.into_iter().collect()
        };
        Ok(commits.iter().map(set).collect())
    }

    fn delete_offsets_of_groups(
        &self,
        deletions: &[(String, Vec<TopicPartition>)],
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let mut state = self.0.request("OffsetDelete");
        check(&state, "delete offsets")?;
        let delete = |(group, partitions): &(String, Vec<TopicPartition>)| match state.groups.get_mut(group) {
            Some(found) if found.is_denied => Err(error(ErrorKind::GroupDenied, "delete offsets of", group)),
            Some(found) if partitions.iter().any(|partition| found.subscribes_to(&partition.topic)) => {
                Err(error(ErrorKind::GroupHasMembers, "delete offsets of", group))
            }
            Some(found) => {
                found.offsets.retain(|partition, _| !partitions.contains(partition));
                Ok(())
            }
            None => Ok(()),
        };
        Ok(deletions.iter().map(delete).collect())
    }

    fn delete_group(&self, group: &str) -> Result<(), Error> {
        let mut state = self.0.request("DeleteGroups");
        check(&state, "delete groups")?;
        let refusal = state.groups.get(group).and_then(|found| match found {
            found if found.is_denied => Some(ErrorKind::GroupDenied),
            found if !found.members.is_empty() => Some(ErrorKind::GroupHasMembers),
            _ => None,
        });
        if let Some(kind) = refusal {
            return Err(error(kind, "delete group", group));
        }
        state.groups.remove(group);
        Ok(())
    }
}

fn check(state: &State, doing: &str) -> Result<(), Error> {
    state.reach()?;
    if state.lacks_admin_calls {
        return Err(error(ErrorKind::Unsupported, doing, "of this cluster"));
    }
    Ok(())
}

fn check_new(state: &State, topic: &NewTopic) -> Result<(), Error> {
    check(state, "create topics")?;
    let refused = |kind| Err(error(kind, "create", &topic.name));
    if state.create_denied {
        return refused(ErrorKind::TopicDenied);
    }
    if state.topics.contains_key(&topic.name) {
        return refused(ErrorKind::TopicExists);
    }
    check_configs(state, &topic.name, &topic.configs)
}

fn check_change(state: &State, doing: &str, topic: &TopicName) -> Result<(), Error> {
    check(state, doing)?;
    find(state, doing, topic)?;
    if state.create_denied { Err(error(ErrorKind::TopicDenied, doing, topic)) } else { Ok(()) }
}

fn check_configs(state: &State, topic: &TopicName, configs: &BTreeMap<String, String>) -> Result<(), Error> {
    match configs.keys().find(|key| state.refused_configs.contains(*key)) {
        Some(key) => Err(error(ErrorKind::InvalidConfig, "set", format_args!("{key} of {topic}"))),
        None => Ok(()),
    }
}

/// A client that may neither read nor write a topic cannot describe it: each of the two ACL operations implies
/// Describe.
fn is_hidden(state: &State, topic: &TopicName) -> bool {
    state.read_denied.contains(topic) && state.write_denied.contains(topic)
}

fn find<'a>(state: &'a State, doing: &str, name: &TopicName) -> Result<&'a Topic, Error> {
    if is_hidden(state, name) {
        return Err(error(ErrorKind::TopicDenied, doing, name));
    }
    state.topics.get(name).ok_or_else(|| error(ErrorKind::UnknownTopic, doing, name))
}

fn find_mut<'a>(state: &'a mut State, name: &TopicName) -> Result<&'a mut Topic, Error> {
    state.topics.get_mut(name).ok_or_else(|| error(ErrorKind::UnknownTopic, "change", name))
}

fn partitions(topic: &Topic) -> u32 {
    u32::try_from(topic.logs.len()).expect("grown from a u32")
}

pub(super) fn configs(state: &State, own: &BTreeMap<String, String>) -> TopicConfigs {
    let defaults = state.defaults.iter().map(|(key, value)| (key.clone(), Some(value.clone()), false));
    let overrides = own.iter().map(|(key, value)| (key.clone(), Some(value.clone()), true));
    let all = defaults.chain(overrides);
    TopicConfigs(all.map(|(key, value, is_override)| (key, TopicConfig { value, is_override })).collect())
}
