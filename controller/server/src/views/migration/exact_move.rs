//! Predicts whether a group would repeat no record if it stopped and moved now. Pure. Only the move itself can be sure,
//! because it sees the group's last commits.

use std::collections::{BTreeMap, BTreeSet};

use common::by_side::BySide;
use common::ids::{ClusterName, TopicName};
use common::plural::listed;
use common::states::{CopyDirection, ExactMove, WriteState};
use leader::routes::groups::{GroupState, MoveOptions, Position, RereadReason, WholeGroup};
use proto::v1;

/// Where applications write a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Writers {
    OneCluster,
    BothClusters,
    Unknown,
}

type Obstacle = (ExactMove, String);

/// For a move to the target. `writers` is by the topics' names at its home. See `Homes::unread_topics` for `unread`.
pub(super) fn predict(
    group: &mut v1::RemainingGroup,
    whole: &WholeGroup<'_>,
    clusters: BySide<&ClusterName>,
    writers: &BTreeMap<String, Writers>,
    unread: &BTreeSet<&TopicName>,
) {
    let topics = BTreeSet::from_iter(whole.positions().map(|position| position.source.topic.as_str()));
    let written_by = |wanted: Writers| {
        let matching = topics.iter().filter(|topic| writers.get(**topic) == Some(&wanted));
        Vec::from_iter(matching.map(|topic| (*topic).to_owned()))
    };
    group.two_sided_topics = written_by(Writers::BothClusters);
    let unwatched = written_by(Writers::Unknown);

    let mut obstacles = Vec::new();
    if !group.move_refusal.is_empty() {
        obstacles.push((ExactMove::No, group.move_refusal.clone()));
    }
    if !group.two_sided_topics.is_empty() {
        let topics = listed(&group.two_sided_topics);
        obstacles.push((ExactMove::NotYet, format!("both clusters have writers of {topics}")));
    }
    if !unwatched.is_empty() {
        obstacles.push((ExactMove::Unknown, format!("both clusters may have writers of {}", listed(&unwatched))));
    }
    if whole.parts.is_empty() {
        obstacles.push((ExactMove::Unknown, "its offsets are not read".to_owned()));
    }
    // Reading on ends the other risks.
    if let Some(why) = whole.unaccepted_risk(&MoveOptions::towards(clusters.target.clone())) {
        let skips_records = whole.positions().any(|position| position.preexisting_offsets > 0);
        obstacles.push((if skips_records { ExactMove::No } else { ExactMove::NotYet }, why));
    }
    if let Some(topic) = unread.first() {
        obstacles.push((ExactMove::Unknown, format!("its offsets in {topic} are not read yet")));
    }
    if let Some(topic) = whole.left_out(clusters.source).difference(unread).next() {
        obstacles.push((ExactMove::No, format!("no route copies its offsets in {topic}")));
    }
    obstacles.extend(whole.parts.iter().filter_map(|part| in_state(&part.group.state)));
    obstacles.extend(whole.positions().filter_map(at_position));

    let worst = obstacles.into_iter().min_by_key(|(verdict, _)| *verdict);
    let (verdict, reason) = worst.unwrap_or((ExactMove::Yes, String::new()));
    group.exact_move = verdict.to_string();
    group.exact_move_reason = reason;
}

fn in_state(state: &GroupState) -> Option<Obstacle> {
    match state {
        GroupState::Failing(error) => Some((ExactMove::Unknown, error.to_string())),
        GroupState::InUse | GroupState::Ahead => {
            Some((ExactMove::No, "it has members or commits of its own in both clusters".to_owned()))
        }
        GroupState::Synced | GroupState::Copying | GroupState::Incomplete => None,
    }
}

/// A position that is ahead of the copy is no obstacle, because a move waits for the copy.
fn at_position(position: &Position) -> Option<Obstacle> {
    let topic = &position.source.topic;
    match &position.reread_reason {
        Some(RereadReason::TwoWriters) => Some((
            ExactMove::NotYet,
            format!("it must first read past the part of {topic} that was written in both clusters"),
        )),
        Some(reason) => Some((ExactMove::No, reason.to_string())),
        None if position.next_at_target.is_none() => {
            Some((ExactMove::Unknown, format!("its offsets in {topic} are not translated yet")))
        }
        None if position.is_copied && !position.is_exact => {
            Some((ExactMove::No, format!("its offsets in {topic} have no exact translation")))
        }
        None => None,
    }
}

impl Writers {
    pub fn of(topic: &v1::MigrationTopic) -> Self {
        if topic.copy_direction() != Some(CopyDirection::Both) {
            return Self::OneCluster;
        }
        match (topic.source_state(), topic.target_state()) {
            (WriteState::Active, WriteState::Active) => Self::BothClusters,
            (WriteState::Quiet, _) | (_, WriteState::Quiet) => Self::OneCluster,
            _ => Self::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use common::reason::Side;
    use leader::routes::groups::{GroupStatus, Part};
    use model::table::fixtures::{cluster, route, topic};

    use super::*;

    #[test]
    fn a_rolling_topic_has_one_side_only_if_the_other_is_known_to_be_quiet() {
        let writes = |state: &str| Some(v1::ApplicationWrites { state: state.into(), ..Default::default() });
        for (direction, source, target, expected) in [
            ("both", "active", "active", Writers::BothClusters),
            ("both", "active", "unknown", Writers::Unknown),
            ("both", "quiet", "unknown", Writers::OneCluster),
            ("both", "active", "quiet", Writers::OneCluster),
            ("forward", "active", "unknown", Writers::OneCluster),
        ] {
            let topic = v1::MigrationTopic {
                direction: direction.into(),
                source_writes: writes(source),
                target_writes: writes(target),
                ..Default::default()
            };
            assert_eq!(Writers::of(&topic), expected, "{topic:?}");
        }
    }

    #[test]
    fn a_group_that_is_unread_or_refused_is_not_exact() {
        for (refusal, expected) in [("", ExactMove::Unknown), ("it is a share group", ExactMove::No)] {
            let mut group = v1::RemainingGroup { move_refusal: refusal.into(), ..Default::default() };
            let clusters = BySide { source: "west", target: "east" }.map(|name| name.parse().unwrap());
            predict(
                &mut group,
                &WholeGroup { parts: Vec::new() },
                clusters.as_ref(),
                &BTreeMap::new(),
                &BTreeSet::new(),
            );
            assert_eq!(group.exact_move(), expected);
        }
    }

    #[test]
    fn a_topic_that_is_left_out_rules_an_exact_move_out_unless_it_is_only_unread() {
        let (route, topic, source, target) = (route(0), topic(0), cluster("a").name, cluster("b").name);
        let status = GroupStatus { uncopied_topics: [topic.clone()].into(), ..GroupStatus::new("g", Side::Source) };
        let part = Part { route: &route, home: &source, standby: &target, rolling: None, group: &status };
        let whole = WholeGroup { parts: vec![part] };
        for (unread, expected) in [(BTreeSet::new(), ExactMove::No), ([&topic].into(), ExactMove::Unknown)] {
            let mut group = v1::RemainingGroup::default();
            predict(&mut group, &whole, BySide { source: &source, target: &target }, &BTreeMap::new(), &unread);
            assert_eq!(group.exact_move(), expected, "{}", group.exact_move_reason);
        }
    }
}
