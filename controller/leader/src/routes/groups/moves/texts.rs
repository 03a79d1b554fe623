//! Says what a move waits for, or why it is refused. Pure. "It" is the group.

use std::collections::BTreeSet;

use common::ids::{ClusterName, TopicName};
use common::plural::{counted, counted_with, grouped, listed, listed_up_to};
use kafka_core::client::admin::GroupMember;

use super::Part;
use crate::routes::groups::status::{Position, Running};

const NAMED_MEMBERS_MAX: usize = 3;

pub(super) fn running(running: &Running, cluster: &ClusterName) -> String {
    match running {
        Running::Members(members) if members.is_empty() => format!(
            "it has members at cluster {cluster}; stop them, and wait until they have left or their sessions have timed out"
        ),
        Running::Members(members) => {
            let names = listed_up_to(NAMED_MEMBERS_MAX, BTreeSet::from_iter(members.iter().map(member)));
            let advice = if members.iter().any(|member| member.lingers()) {
                "static members and Kafka Streams stay after they have stopped, until their session.timeout.ms has passed \
                 (45 s by default); stop them, and then wait or add --remove-members"
            } else {
                "stop them"
            };
            format!("it has members at cluster {cluster}: {names}; {advice}")
        }
        Running::MayRejoin => {
            format!(
                "its members at cluster {cluster} were removed; one that still runs would join again with its next poll"
            )
        }
        Running::RecentCommit => format!(
            "its offsets at cluster {cluster} must stay unchanged for a moment: a consumer that uses assign() commits \
             without being a member"
        ),
        Running::RegularCommits { interval, wait } => format!(
            "a consumer without membership commits about every {:.0} s at cluster {cluster}; stop it, and then wait until \
             {:.0} s after its last commit, or add --assume-stopped",
            interval.as_secs_f32(),
            wait.as_secs_f32()
        ),
        Running::NewCommit => format!("it still commits at cluster {cluster}"),
        Running::Transaction => format!(
            "an unfinished transaction has pending offsets for it at cluster {cluster}; Kafka aborts that after its \
             transaction.timeout.ms"
        ),
        Running::Unknown(error) => format!("it is not known whether it has stopped at cluster {cluster}: {error}"),
    }
}

fn member(member: &GroupMember) -> String {
    let client = format!("{} on {}", member.client_id, member.host.trim_start_matches('/'));
    match &member.instance_id {
        Some(instance) => format!("instance {instance} ({client})"),
        None => client,
    }
}

pub(super) fn members_at_destination(to: &ClusterName) -> String {
    format!(
        "it has members at cluster {to}, so its offsets cannot be committed there; stop them, or keep theirs with \
         --offsets-from {to}"
    )
}

pub(super) fn uncopied(topics: &BTreeSet<&TopicName>) -> String {
    format!(
        "records that it has read in {} are not known to be copied yet; if this lasts, see `replisome status`",
        listed(topics)
    )
}

pub(super) fn missing_partitions(Part { standby, group, .. }: &Part<'_>) -> String {
    format!(
        "it has offsets in partitions that cluster {standby} lacks: {}; add them there with kafka-topics --alter",
        listed(&group.beyond_copy)
    )
}

pub(super) fn conflict(Part { home, standby, group, .. }: &Part<'_>) -> String {
    let differing = group.positions.iter().filter_map(|position| {
        let translated = position.next_at_target?;
        let current = position.committed_at_target.filter(|current| *current != translated)?;
        Some(format!(
            "{} is at {} at {home} ({translated} if translated) and at {current} at {standby}",
            position.source, position.next_at_source
        ))
    });
    let extra = group.standby_only.keys().map(|partition| format!("{partition} has an offset only at {standby}"));
    format!(
        "both clusters have commits of their own, or a new leader cannot rule that out: {}; choose with \
         --offsets-from {home} or --offsets-from {standby}",
        listed(differing.chain(extra))
    )
}

/// Like the next two, it is followed by the flag that accepts the risk.
pub(super) fn missing_records(Part { home, standby, group, .. }: &Part<'_>) -> Option<String> {
    let records = counted_with(grouped(group.missing()), "unread record", ["is", "are"]);
    (group.missing() > 0)
        .then(|| format!("up to {records} not at cluster {standby}; let it read on at cluster {home}, or"))
}

/// During a rolling switch, what the target had first in a one-way topic was written by applications.
pub(super) fn skipped_records(part: &Part<'_>) -> Option<String> {
    let rolling = part.rolling?;
    let skips =
        |position: &&Position| position.preexisting_offsets > 0 && !rolling.topics.contains(&position.source.topic);
    let positions = part.group.positions.iter().filter(skips);
    let offsets: u64 = positions.clone().map(|position| position.preexisting_offsets).sum();
    let topics = BTreeSet::from_iter(positions.map(|position| &position.target.topic));
    (offsets > 0).then(|| {
        format!(
            "it would skip up to {} that only cluster {} has, at the start of {}; read those with another group, and then",
            counted(grouped(offsets), "record"),
            part.standby,
            listed(topics)
        )
    })
}

pub(super) fn settled_records(Part { home, standby, group, .. }: &Part<'_>) -> Option<String> {
    let until = |position: &Position| Some(format!("offset {} of {}", position.settled_until?, position.source));
    let offsets = Vec::from_iter(group.positions.iter().filter_map(until));
    (!offsets.is_empty()).then(|| {
        format!(
            "it would read stranded records at cluster {standby} that were recovered or dismissed; let it read up to {} at \
             cluster {home}, or",
            listed(offsets)
        )
    })
}
