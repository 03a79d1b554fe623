//! Lists, describes, deletes and joins groups, and removes their members.
//!
//! A `Query` is a request about one group, and `query_one` sends it to the group's coordinator. Only descriptions
//! are batched; elsewhere `queries` has one element. A response that lacks the group gives `omitted_error`.
//! `READ_TIMEOUT` is the usual request timeout, and `CHANGE_TIMEOUT` a longer one for changes that make a broker wait.

use std::ops::RangeInclusive;
use std::thread;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use common::ids::TopicName;
use kafka_core::client::admin::{GroupMember, GroupType, ListedGroup};
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::ResponseError::{GroupIdNotFound, MemberIdRequired, UnknownMemberId};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerProtocolSubscription, DeleteGroupsRequest,
    DeleteGroupsResponse, DescribeGroupsRequest, DescribeGroupsResponse, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupRequest, LeaveGroupResponse, ListGroupsRequest,
};
use kafka_protocol::protocol::{Encodable, StrBytes};

use super::coordinators::{BACKOFF, Query, query_all, query_one};
use super::pool::{Pool, is_unreachable};
use super::responses::{
    CHANGE_TIMEOUT, READ_TIMEOUT, check_code, check_code_and_message, deadline_after, in_order, omitted_error,
    str_bytes,
};
use super::topics;
use crate::wire::messages::Versioned;

/// The default of the brokers' `group.min.session.timeout.ms`.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
/// From this version on, a LeaveGroup request has a list of members.
const LEAVE_MEMBERS_VERSION: i16 = 3;

impl Versioned for ListGroupsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=5;
}
impl Versioned for DescribeGroupsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=5;
    /// The length limit for one field of the response is raised, because a member's metadata can be large.
    const LENGTH_MAX: usize = 1 << 23;
}
impl Versioned for ConsumerGroupDescribeRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=0;
}
impl Versioned for DeleteGroupsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=2;
}
impl Versioned for JoinGroupRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 2..=5;
}
impl Versioned for LeaveGroupRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=4;
}

/// Lists the groups of all brokers. Fails if any broker fails, because each one knows only the groups that it
/// coordinates.
pub(super) fn list(pool: &Pool) -> Result<Vec<ListedGroup>, Error> {
    // This Metadata request refreshes the pool's list of brokers.
    topics::cluster(pool)?;
    let brokers = pool.brokers();
    let deadline = deadline_after(READ_TIMEOUT);
    let mut retries = 0;
    let lists = loop {
        let calls = brokers.values().map(|broker| (Some(broker), |_| vec![ListGroupsRequest::default()]));
        let lists = pool.request_each(calls, deadline).into_iter().map(|outcome| Ok(outcome?.responses.remove(0)));
        let lists = lists.collect::<Result<Vec<_>, Error>>()?;
        let checked = lists.iter().try_for_each(|list| check_code(list.error_code));
        let backoff = BACKOFF.delay(retries);
        // Retriable error codes, such as COORDINATOR_LOAD_IN_PROGRESS, count as unreachable.
        if !is_unreachable(&checked) || deadline_after(2 * backoff) > deadline {
            checked.map_err(|error| error.context("listing groups"))?;
            break lists;
        }
        thread::sleep(backoff);
        retries += 1;
    };
    let groups = lists.iter().flat_map(|list| &list.groups).map(|group| ListedGroup {
        name: group.group_id.to_string(),
        group_type: group_type(&group.group_type, &group.protocol_type),
        has_members: !["", "Empty", "Dead"].contains(&group.group_state.as_str()),
        is_simple: group.protocol_type.is_empty(),
    });
    Ok(groups.collect())
}

/// Classifies a group by the `group_type` (`name`) and `protocol_type` of a ListGroups response. `name` is empty before
/// version 5. Every classic group counts as a consumer group, because it can commit offsets with any protocol type.
fn group_type(name: &str, protocol: &str) -> GroupType {
    match (name.to_ascii_lowercase().as_str(), protocol) {
        ("share", _) | ("", "share") => GroupType::Share,
        ("" | "classic" | "consumer" | "streams", _) => GroupType::Consumer,
        _ => GroupType::Unknown(name.to_owned()),
    }
}

/// The members of groups of the classic and of the consumer protocol, also such as the workers of Kafka Connect.
pub(super) fn members(pool: &Pool, groups: &[&str]) -> Vec<Result<Vec<GroupMember>, Error>> {
    let deadline = deadline_after(READ_TIMEOUT);
    let classic = query_all(pool, &Vec::from_iter(groups.iter().copied().map(DescribeClassic)), deadline);
    let others = groups.iter().zip(&classic).filter(|(_, result)| matches!(result, Ok(None)));
    let others = Vec::from_iter(others.map(|(&group, _)| DescribeConsumer(group)));
    let mut of_others = if others.is_empty() { Vec::new() } else { query_all(pool, &others, deadline) }.into_iter();
    let members = classic.into_iter().map(|result| match result? {
        Some(classic) => Ok(classic.members),
        None => match of_others.next().expect("each query has a result") {
            Err(error) if error.kind == ErrorKind::Unsupported => Ok(Vec::new()),
            members => members,
        },
    });
    members.collect()
}

pub(super) fn remove_members(pool: &Pool, groups: &[(String, Vec<GroupMember>)]) -> Vec<Result<(), Error>> {
    let queries = Vec::from_iter(groups.iter().map(|(group, members)| Leave { group, members }));
    query_all(pool, &queries, deadline_after(READ_TIMEOUT))
}

pub(super) fn delete(pool: &Pool, group: &str) -> Result<(), Error> {
    query_one(pool, Delete(group), deadline_after(READ_TIMEOUT))
}

/// Restarts the offset retention of an empty classic group by joining and leaving it: its offsets expire relative to
/// when the last member left. Other groups are left alone, because their offsets expire relative to the last commit.
/// Those are groups that never had members, and groups of the consumer protocol (KIP-848).
pub(super) fn renew(pool: &Pool, group: &str, topic: &TopicName) -> Result<(), Error> {
    let classic = query_one(pool, DescribeClassic(group), deadline_after(READ_TIMEOUT))?;
    if !classic.is_some_and(|classic| classic.has_protocol_type && classic.members.is_empty()) {
        return Ok(());
    }
    // The first member waits three seconds for others (`group.initial.rebalance.delay.ms`).
    let deadline = deadline_after(CHANGE_TIMEOUT);
    let JoinResult { member, has_joined } =
        query_one(pool, Join { group, topic, member: StrBytes::default() }, deadline)?;
    let joined = if has_joined {
        Ok(())
    } else {
        query_one(pool, Join { group, topic, member: member.clone() }, deadline).map(drop)
    };
    // The member leaves even if the join has timed out. The coordinator may have added it, and would then reject offset
    // commits from outside the group.
    let members = &[GroupMember { member_id: member.to_string(), ..GroupMember::default() }];
    let left = query_one(pool, Leave { group, members }, deadline_after(READ_TIMEOUT));
    joined.and(left)
}

/// A group of the classic protocol.
#[derive(Clone)]
struct ClassicGroup {
    /// The first member sets the protocol type, so this is false for a group that never had members.
    has_protocol_type: bool,
    members: Vec<GroupMember>,
}

struct DescribeClassic<'a>(&'a str);

impl Query for DescribeClassic<'_> {
    type Request = DescribeGroupsRequest;
    /// `None` if the group does not exist or has another protocol.
    type Output = Option<ClassicGroup>;
    const ACTION: &'static str = "describing the members of";
    const ACL_OPERATION: &'static str = "Describe";
    const FIRST_BATCHED_VERSION: i16 = 0;

    fn group(&self) -> &str {
        self.0
    }

    fn request(queries: &[&Self], _: i16) -> Self::Request {
        Self::Request::default().with_groups(queries.iter().map(|query| str_bytes(query.0).into()).collect())
    }

    fn results(queries: &[&Self], response: DescribeGroupsResponse, _: i16) -> Vec<Result<Self::Output, Error>> {
        let groups = response.groups.iter().map(|group| {
            let members = group.members.iter().map(|entry| {
                member(&entry.member_id, entry.group_instance_id.as_deref(), &entry.client_id, &entry.client_host)
            });
            let classic =
                ClassicGroup { has_protocol_type: !group.protocol_type.is_empty(), members: members.collect() };
            let is_dead = group.group_state.as_str() == "Dead";
            let result = exists(group.error_code, &None).map(|exists| (exists && !is_dead).then_some(classic));
            (group.group_id.as_str(), result)
        });
        in_order(queries.iter().map(|query| query.0), groups)
    }
}

/// The members of a group of the consumer protocol (KIP-848).
struct DescribeConsumer<'a>(&'a str);

impl Query for DescribeConsumer<'_> {
    type Request = ConsumerGroupDescribeRequest;
    type Output = Vec<GroupMember>;
    const ACTION: &'static str = DescribeClassic::ACTION;
    const ACL_OPERATION: &'static str = DescribeClassic::ACL_OPERATION;
    const FIRST_BATCHED_VERSION: i16 = 0;

    fn group(&self) -> &str {
        self.0
    }

    fn request(queries: &[&Self], _: i16) -> Self::Request {
        Self::Request::default().with_group_ids(queries.iter().map(|query| str_bytes(query.0).into()).collect())
    }

    fn results(queries: &[&Self], response: ConsumerGroupDescribeResponse, _: i16) -> Vec<Result<Self::Output, Error>> {
        let groups = response.groups.iter().map(|group| {
            let members = group.members.iter().map(|entry| {
                member(&entry.member_id, entry.instance_id.as_deref(), &entry.client_id, &entry.client_host)
            });
            (group.group_id.as_str(), exists(group.error_code, &group.error_message).map(|_| Vec::from_iter(members)))
        });
        in_order(queries.iter().map(|query| query.0), groups)
    }
}

struct Delete<'a>(&'a str);

impl Query for Delete<'_> {
    type Request = DeleteGroupsRequest;
    type Output = ();
    const ACTION: &'static str = "deleting";
    const ACL_OPERATION: &'static str = "Delete";

    fn group(&self) -> &str {
        self.0
    }

    fn request(queries: &[&Self], _: i16) -> Self::Request {
        Self::Request::default().with_groups_names(vec![str_bytes(queries[0].0).into()])
    }

    fn results(_: &[&Self], response: DeleteGroupsResponse, _: i16) -> Vec<Result<(), Error>> {
        vec![
            response
                .results
                .first()
                .ok_or_else(omitted_error)
                .and_then(|group| exists(group.error_code, &None).map(drop)),
        ]
    }
}

struct Join<'a> {
    group: &'a str,
    topic: &'a TopicName,
    member: StrBytes,
}

#[derive(Clone)]
struct JoinResult {
    member: StrBytes,
    /// If this is false, the client must join again with the assigned member id (KIP-394).
    has_joined: bool,
}

impl Query for Join<'_> {
    type Request = JoinGroupRequest;
    type Output = JoinResult;
    const ACTION: &'static str = "renewing the offsets of";
    const ACL_OPERATION: &'static str = "Read";

    fn group(&self) -> &str {
        self.group
    }

    fn request(queries: &[&Self], _: i16) -> Self::Request {
        let Join { group, topic, member } = queries[0];
        let protocol =
            JoinGroupRequestProtocol::default().with_name(str_bytes("range")).with_metadata(subscription(topic));
        Self::Request::default()
            .with_group_id(str_bytes(group).into())
            .with_member_id(member.clone())
            .with_session_timeout_ms(SESSION_TIMEOUT.as_millis() as i32)
            .with_rebalance_timeout_ms(SESSION_TIMEOUT.as_millis() as i32)
            .with_protocol_type(str_bytes("consumer"))
            .with_protocols(vec![protocol])
    }

    fn results(_: &[&Self], response: JoinGroupResponse, _: i16) -> Vec<Result<Self::Output, Error>> {
        vec![match response.error_code {
            code if code == MemberIdRequired.code() => Ok(JoinResult { member: response.member_id, has_joined: false }),
            code => check_code(code).map(|()| JoinResult { member: response.member_id, has_joined: true }),
        }]
    }
}

struct Leave<'a> {
    group: &'a str,
    members: &'a [GroupMember],
}

impl Query for Leave<'_> {
    type Request = LeaveGroupRequest;
    type Output = ();
    const ACTION: &'static str = "removing a member of";
    const ACL_OPERATION: &'static str = "Read";

    fn group(&self) -> &str {
        self.group
    }

    fn request(queries: &[&Self], version: i16) -> Self::Request {
        let Leave { group, members } = queries[0];
        let request = Self::Request::default().with_group_id(str_bytes(group).into());
        if version < LEAVE_MEMBERS_VERSION {
            return request.with_member_id(str_bytes(members.first().map_or("", |member| &member.member_id)));
        }
        let identity = |member: &GroupMember| match &member.instance_id {
            Some(instance) => MemberIdentity::default().with_group_instance_id(Some(str_bytes(instance))),
            None => MemberIdentity::default().with_member_id(str_bytes(&member.member_id)),
        };
        request.with_members(members.iter().map(identity).collect())
    }

    fn results(_: &[&Self], response: LeaveGroupResponse, _: i16) -> Vec<Result<(), Error>> {
        let codes = [response.error_code].into_iter().chain(response.members.iter().map(|member| member.error_code));
        vec![codes.filter(|code| *code != UnknownMemberId.code()).try_for_each(check_code)]
    }
}

/// The JoinGroup metadata of a consumer of one topic: the schema version, followed by the subscription.
fn subscription(topic: &TopicName) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    let subscription = ConsumerProtocolSubscription::default().with_topics(vec![str_bytes(topic.as_str())]);
    subscription.encode(&mut bytes, 0).expect("the name of a topic is short");
    bytes.freeze()
}

fn exists(code: i16, message: &Option<StrBytes>) -> Result<bool, Error> {
    if code == GroupIdNotFound.code() { Ok(false) } else { check_code_and_message(code, message).map(|()| true) }
}

fn member(id: &str, instance_id: Option<&str>, client_id: &str, host: &str) -> GroupMember {
    GroupMember {
        member_id: id.to_owned(),
        instance_id: instance_id.map(str::to_owned),
        client_id: client_id.to_owned(),
        host: host.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};

    use super::*;

    #[test]
    fn described_groups_are_matched_by_name_and_an_omitted_one_is_an_error() {
        let group = |name: &str| DescribedGroup::default().with_group_id(str_bytes(name).into());
        let response = DescribeGroupsResponse::default().with_groups(vec![
            group("b").with_group_state(str_bytes("Dead")),
            group("a").with_members(vec![DescribedGroupMember::default()]),
        ]);
        let queries = ["a", "b", "c"].map(DescribeClassic);
        let results = DescribeClassic::results(&queries.each_ref(), response, 5);
        assert!(matches!(&results[..], [Ok(Some(first)), Ok(None), Err(_)] if first.members.len() == 1));
    }

    #[test]
    fn each_listed_group_has_a_type() {
        for (name, protocol) in [("", ""), ("Classic", "connect"), ("consumer", "consumer"), ("streams", "streams")] {
            assert_eq!(group_type(name, protocol), GroupType::Consumer, "{name} {protocol}");
        }
        assert_eq!(group_type("Share", "share"), GroupType::Share);
        assert_eq!(group_type("", "share"), GroupType::Share);
        assert_eq!(group_type("queue", "consumer"), GroupType::Unknown("queue".to_owned()));
    }
}
