//! Topics and partitions that are not copied. Similar ones are one condition, with a count and an example. Pure.

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::ids::{Partition, RouteName, RoutePartition, TopicName};
use common::reason::{Reason, Side, StopCause};
use leader::routes::topics::deleted_topics::how_to_restore;
use leader::routes::topics::notes::Notes;
use model::condition::{Code, Condition};
use model::name_matcher::pattern_of;
use model::table::State;

/// A topic or partition that is not copied.
pub struct Stall {
    /// The route.
    pub route: RouteName,
    /// The topic.
    pub topic: TopicName,
    /// The partition; `None` for the whole topic.
    pub partition: Option<Partition>,
    /// The reason.
    pub reason: Reason,
    /// If the source does not have the topic: its topics with similar names.
    pub similar: Vec<TopicName>,
    /// If the source has lost a topic that was copied: how to restore it.
    pub restore: Option<String>,
    /// If it is not admitted: the patterns of the route's `--exclude`.
    pub exclusions: Vec<String>,
}

/// Stalls with the same key are one problem. Those that end by themselves come last.
type StallKey = (bool, &'static str, Option<StopCause>, bool);

/// Topics and partitions that are not copied.
pub fn stall_conditions(mut stalls: Vec<Stall>) -> Vec<Condition> {
    drop_partitions_of_lost_topics(&mut stalls);
    let mut alike = BTreeMap::<StallKey, Vec<Stall>>::new();
    for stall in stalls {
        let key = (stall.reason.heals(), stall.reason.kind(), stall.reason.stop_cause(), stall.partition.is_none());
        alike.entry(key).or_default().push(stall);
    }
    let describe = |((heals, kind, _, is_topic), stalls): (StallKey, Vec<Stall>)| {
        let count = stalls.len();
        let example = &stalls[0];
        let routes = BTreeSet::from_iter(stalls.iter().map(|stall| &stall.route));
        let code = if heals { Code::CopyingWaits } else { Code::CopyingFailed };
        let thing = match (is_topic, count) {
            (true, 1) => "topic",
            (true, _) => "topics",
            (false, 1) => "partition",
            (false, _) => "partitions",
        };
        let verb = match (heals, count) {
            (true, 1) => "waits",
            (true, _) => "wait",
            (false, 1) => "has failed",
            (false, _) => "have failed",
        };
        let such_as = if count == 1 { "" } else { "for example " };
        let text = format!("{count} {thing} {verb} ({kind}): {such_as}{}: {}", example.name(), example.reason);
        let topics = stalls.iter().map(|stall| &stall.topic);
        Condition::failed(code, text, remedy(example, &stalls)).affecting(routes).on_topics(topics)
    };
    alike.into_iter().map(describe).collect()
}

/// Topics that are not copied, or only in part, although nobody paused or removed them.
pub fn stalled_topics(state: &State, notes: &BTreeMap<RouteName, Notes>) -> impl Iterator<Item = Stall> {
    let is_starting = |route, topic| notes.get(route).is_some_and(|notes: &Notes| notes.starting.contains(topic));
    state.waiting_topics().filter(move |(route, topic, _)| !is_starting(*route, *topic)).map(
        |(route, topic, reason)| Stall {
            route: route.clone(),
            topic: topic.clone(),
            partition: None,
            reason: reason.clone(),
            similar: notes.get(route).and_then(|notes| notes.similar.get(topic)).cloned().unwrap_or_default(),
            restore: match reason {
                Reason::TopicMissing { side: Side::Source } => how_to_restore(state, route, topic),
                _ => None,
            },
            exclusions: match reason {
                Reason::NotAdmitted { .. } => state.routes()[route].settings.filter.exclude.clone(),
                _ => Vec::new(),
            },
        },
    )
}

impl Stall {
    pub fn of_partition(id: &RoutePartition, reason: &Reason) -> Self {
        let RoutePartition { route, topic, partition } = id.clone();
        Self {
            route,
            topic,
            partition: Some(partition),
            reason: reason.clone(),
            similar: Vec::new(),
            restore: None,
            exclusions: Vec::new(),
        }
    }

    fn name(&self) -> String {
        let Self { route, topic, partition, .. } = self;
        partition.map_or_else(|| format!("{route}:{topic}"), |partition| format!("{route}:{topic}/{partition}"))
    }
}

/// The remedy for a stall, and where one command can do that, for those of its route that are `alike`.
fn remedy(stall: &Stall, alike: &[Stall]) -> String {
    let Stall { route, topic, partition, reason, similar, restore, exclusions } = stall;
    let of_topic = || command!("replisome topic resume --route {} {}", route, topic);
    let of_partition = |flag| of_topic().with("--partition", *partition).and(flag);
    let has_others = alike.iter().any(|other| other.route == *route && other.topic != *topic);
    let of_all = |flag| match reason.stop_cause() {
        Some(cause) if has_others => command!("replisome topic resume --route {} --cause {}", route, cause).and(flag),
        _ => of_topic().and(flag),
    };
    match reason {
        Reason::TopicRecreated { side: Side::Target, .. } => {
            format!(
                "to copy all records: {}; to copy only the newer ones: {}",
                of_all("--from-start"),
                of_all("--continue")
            )
        }
        Reason::AmbiguousCopies { .. } | Reason::NotAdmitted { cause: StopCause::IncompleteCopies, .. }
            if has_others =>
        {
            format!("for all such topics: {}, or {}", of_all("--continue"), of_all("--from-start"))
        }
        Reason::NotAdmitted { cause, .. } if has_others && *cause != StopCause::UnknownOwner => {
            let names =
                Vec::from_iter(alike.iter().filter(|other| other.route == *route).map(|other| other.topic.to_string()));
            let exclude = command!("replisome route update {}", route)
                .with("--exclude", exclusions.iter().cloned().chain([pattern_of(&names)]));
            format!("to leave out all such topics: {exclude}; to copy them anyway: {}", of_all("--continue"))
        }
        Reason::ForeignOffset { .. } if alike.len() == 1 => {
            format!("if the committed offset is correct: {}", of_partition("--continue"))
        }
        Reason::TopicRecreated { .. } | Reason::ForeignOffset { .. } => {
            format!("if the current topics and offsets are correct: {}", of_all("--continue"))
        }
        Reason::OutOfRange { next, log_start, .. } if next < log_start => {
            format!("to continue without the deleted records: {}", of_all("--skip-deleted"))
        }
        Reason::OutOfRange { .. } | Reason::Truncated { .. } => {
            format!(
                "continue at the first record that the source got after its loss: {}",
                of_partition("--to-offset OFFSET")
            )
        }
        Reason::TopicMissing { side: Side::Source } => {
            let similar: Vec<&str> = similar.iter().map(TopicName::as_str).collect();
            let similar = match similar.len() {
                0 => String::new(),
                _ => format!("; similar topics of the source: {}", similar.join(", ")),
            };
            let remove = command!("replisome topic remove --route {} {}", route, topic);
            format!(
                "create it at the source, or remove it: {remove}{}{similar}",
                restore.as_deref().unwrap_or_default()
            )
        }
        Reason::Superseded { .. } => {
            format!(
                "find the other process that copies it, and stop one of the two; then {}",
                of_partition("--continue")
            )
        }
        Reason::OpenTransaction { from, .. } => format!(
            "if its producer no longer runs, abort it at the source: {}",
            command!("kafka-transactions --bootstrap-server SOURCE abort --topic {}", topic)
                .with("--partition", *partition)
                .with("--start-offset", [from])
        ),
        Reason::NotAdmitted { .. } => {
            format!("for all objections: {}", command!("replisome topic list --route {}", route))
        }
        // Its text can name a decision that only an operator can make.
        Reason::Waiting { .. } | Reason::AmbiguousCopies { .. } => {
            "correct the cause as described above; copying then continues".to_owned()
        }
        _ => "correct the cause; copying then continues by itself".to_owned(),
    }
}

/// The leader reports a topic that was re-created, or deleted at the target, and workers report each of its partitions. The
/// topic's remedy covers both.
fn drop_partitions_of_lost_topics(stalls: &mut Vec<Stall>) {
    let key = |stall: &Stall| (stall.route.clone(), stall.topic.clone());
    let of_topics = stalls.iter().filter(|stall| stall.partition.is_none());
    let of_topics = BTreeMap::from_iter(of_topics.map(|stall| (key(stall), stall.reason.clone())));
    let is_covered = |stall: &Stall| {
        matches!(
            (&stall.reason, of_topics.get(&key(stall))),
            (Reason::TopicRecreated { .. }, Some(Reason::TopicRecreated { .. }))
                | (
                    Reason::TopicMissing { side: Side::Target },
                    Some(Reason::Waiting { .. } | Reason::TopicMissing { side: Side::Target })
                )
        )
    };
    stalls.retain(|stall| stall.partition.is_none() || !is_covered(stall));
}
