//! What an operator does next in a migration: move the consumers, then the producers, then finish.

use common::command;
use common::plural::{counted_with, grouped, listed_up_to};
use common::shell::Command;
use common::states::{CopyDirection, MigrationStage, WriteState};
use proto::v1::{Migration, MigrationTopic, RemainingGroup};

const NAMES_MAX: usize = 3;

/// What the table and the leader know about the route and its reverse route.
#[derive(Clone, Debug, Default)]
pub struct RouteFacts {
    /// Whether a switch is draining or paused.
    pub is_switching: bool,
    pub is_failing: bool,
    pub paused_route: Option<String>,
    /// Whether the fleet lacks the data format for homes and rolling switches.
    pub needs_format: bool,
    /// Whether its settings or its neighbours rule out a rolling switch.
    pub refuses_rolling: bool,
    /// Whether it has `--groups`.
    pub selects_groups: bool,
    /// A group that the switch of the reverse route has left at the target.
    pub stayed_group: Option<String>,
}

/// A message that ends with a command.
pub fn next_step(migration: &Migration, facts: &RouteFacts) -> String {
    let (text, command) = obstacle(migration, facts).unwrap_or_else(|| {
        let (text, command) = consumers(migration, facts).unwrap_or_else(|| producers(migration, facts));
        // Many routes are standbys for good.
        let is_standby = MigrationStage::parse(&migration.stage) == Some(MigrationStage::Standby);
        (if is_standby { format!("to migrate, {text}") } else { text }, command)
    });
    format!("{text}: {command}")
}

fn obstacle(migration: &Migration, facts: &RouteFacts) -> Option<(String, Command)> {
    let Migration { route, source, target, .. } = migration;
    let stranded: u64 = migration.topics.iter().map(|topic| topic.stranded_records).sum();
    if facts.is_switching {
        return Some(("a switch is in progress; to see it".to_owned(), command!("replisome status")));
    }
    if stranded > 0 {
        let records = counted_with(grouped(stranded), "record", ["is", "are"]);
        let text = format!("{records} only at {source}; move the producers that still write there, then");
        return Some((text, command!("replisome route recover {}", route)));
    }
    if let Some(paused) = &facts.paused_route {
        return Some(("to copy again".to_owned(), command!("replisome route resume {}", paused)));
    }
    if facts.is_failing {
        return Some(("it is not known what is left; for the cause".to_owned(), command!("replisome status")));
    }
    if facts.selects_groups && !migration.groups_unknown.is_empty() {
        return Some((
            "it is not known which groups are left; to see them".to_owned(),
            command!("replisome group list"),
        ));
    }
    if migration.topics.is_empty() {
        return Some((
            "the route has no topics yet; to see what it selects".to_owned(),
            command!("replisome route plan {}", route),
        ));
    }
    let group = facts.stayed_group.as_ref()?;
    Some((format!("a group has stayed at {target}; stop its consumers, then"), group_move(group, route, source)))
}

fn consumers(migration: &Migration, facts: &RouteFacts) -> Option<(String, Command)> {
    let Migration { route, source, target, .. } = migration;
    let is_switched = is_switched(migration);
    if facts.needs_format && !is_switched {
        return Some(("let applications move one by one".to_owned(), command!("replisome controller upgrade-format")));
    }
    // A switch takes the groups without members along.
    let can_move = |group: &&RemainingGroup| {
        let moves_alone = is_switched || group.is_running && !has_streams_state(migration, group);
        group.home == *source && group.move_refusal.is_empty() && moves_alone
    };
    let group = migration.groups.iter().find(can_move)?;
    let text = format!("stop the consumers of a group at {source}, and start them at {target} after");
    Some((text, group_move(&group.name, route, target)))
}

fn producers(migration: &Migration, facts: &RouteFacts) -> (String, Command) {
    let Migration { route, source, target, .. } = migration;
    let running = names(migration.groups.iter().filter(|group| group.is_running).map(|group| &group.name));
    if is_switched(migration) {
        if !migration.groups.is_empty() {
            return (format!("some groups still use {source}; to see their states"), command!("replisome group list"));
        }
        return (
            "the route is switched; to compare both clusters".to_owned(),
            command!("replisome verify --route {}", route),
        );
    }
    let topics = |direction: CopyDirection, is_meant: fn(&MigrationTopic) -> bool| {
        let all = migration.topics.iter().filter(|topic| CopyDirection::parse(&topic.direction) == Some(direction));
        names(all.filter(|topic| is_meant(topic)).map(|topic| &topic.topic))
    };
    let switch = command!("replisome route switch {}", route);
    if !facts.refuses_rolling && topics(CopyDirection::Forward, |topic| !topic.needs_stop).is_some() {
        return ("copy in both directions, so that producers can move".to_owned(), switch.and("--rolling"));
    }
    let tasks = [
        topics(CopyDirection::Both, |topic| topic.source_state() == WriteState::Active)
            .map(|topics| format!("move the producers of {topics} to {target}")),
        topics(CopyDirection::Both, |topic| topic.source_state() == WriteState::Unknown)
            .map(|topics| format!("check that nothing writes to {topics} at {source}")),
        topics(CopyDirection::Forward, |_| true).map(|topics| format!("stop the producers of {topics}")),
        running.map(|groups| format!("stop the consumers of {groups} at {source}")),
    ];
    let tasks = Vec::from_iter(tasks.into_iter().flatten());
    if tasks.is_empty() {
        return (format!("no application is seen at {source}; if jobs that seldom run have moved too, finish"), switch);
    }
    (format!("{}; then finish", tasks.join("; ")), switch)
}

fn is_switched(migration: &Migration) -> bool {
    MigrationStage::parse(&migration.stage) == Some(MigrationStage::Switched)
}

/// Whether it is a Kafka Streams application that writes one-way topics, and so must move together with them.
fn has_streams_state(migration: &Migration, group: &RemainingGroup) -> bool {
    let one_way = migration.topics.iter().filter(|topic| topic.needs_stop);
    let mut suffixes = one_way.filter_map(|topic| topic.topic.strip_prefix(group.name.as_str())?.strip_prefix('-'));
    suffixes.any(|suffix| suffix.ends_with("-changelog") || suffix.ends_with("-repartition"))
}

fn group_move(group: &str, route: &str, to: &str) -> Command {
    if group.starts_with('-') {
        return command!("replisome group move --route {} --to {} -- {}", route, to, group);
    }
    command!("replisome group move {} --route {} --to {}", group, route, to)
}

fn names<'a>(names: impl Iterator<Item = &'a String>) -> Option<String> {
    Some(listed_up_to(NAMES_MAX, names)).filter(|list| !list.is_empty())
}

#[cfg(test)]
mod tests {
    use proto::v1::ApplicationWrites;

    use super::*;

    fn topic(name: &str, direction: CopyDirection, state: WriteState) -> MigrationTopic {
        let source_writes = Some(ApplicationWrites { state: state.to_string(), ..Default::default() });
        MigrationTopic { topic: name.into(), direction: direction.to_string(), source_writes, ..Default::default() }
    }

    /// Topic `orders` is written at west, and group `billing` runs there.
    fn migration(stage: MigrationStage, direction: CopyDirection) -> Migration {
        let group =
            RemainingGroup { name: "billing".into(), home: "west".into(), is_running: true, ..Default::default() };
        Migration {
            route: "r".into(),
            source: "west".into(),
            target: "east".into(),
            stage: stage.to_string(),
            topics: vec![topic("orders", direction, WriteState::Active)],
            groups: vec![group],
            ..Default::default()
        }
    }

    #[track_caller]
    fn advises(migration: &Migration, facts: &RouteFacts, part: &str, command: &str) {
        let text = next_step(migration, facts);
        assert!(text.contains(part) && text.ends_with(&format!("`replisome {command}`")), "{text}");
    }

    #[test]
    fn consumers_move_first_then_producers_and_then_the_switch_ends() {
        let facts = RouteFacts::default();
        let mut left = migration(MigrationStage::Standby, CopyDirection::Forward);
        advises(&left, &facts, "to migrate", "group move billing --route r --to east");
        left.groups[0].is_running = false;
        advises(&left, &facts, "both directions", "route switch r --rolling");
        left.stage = MigrationStage::Rolling.to_string();
        for (state, part) in [
            (WriteState::Active, "move the producers of orders to east"),
            (WriteState::Unknown, "check that nothing writes to orders"),
            (WriteState::Quiet, "no application is seen at west"),
        ] {
            left.topics = vec![topic("orders", CopyDirection::Both, state)];
            advises(&left, &facts, part, "route switch r");
        }
    }

    #[test]
    fn after_the_switch_stranded_records_come_before_the_groups_that_have_stayed() {
        let facts = RouteFacts::default();
        let mut left = migration(MigrationStage::Switched, CopyDirection::Back);
        left.groups[0].name = "-a b".into();
        left.topics[0].stranded_records = 2;
        advises(&left, &facts, "2 records are only at west", "route recover r");
        left.topics[0].stranded_records = 0;
        advises(&left, &facts, "stop the consumers", "group move --route r --to east -- '-a b'");
        left.groups.clear();
        advises(&left, &facts, "switched", "verify --route r");
    }

    #[test]
    fn a_streams_application_stops_with_its_one_way_topics() {
        let mut left = migration(MigrationStage::Rolling, CopyDirection::Both);
        let changelog = topic("billing-sums-changelog", CopyDirection::Forward, WriteState::Active);
        left.topics.push(MigrationTopic { needs_stop: true, ..changelog });
        let stops = "stop the producers of billing-sums-changelog; stop the consumers of billing";
        advises(&left, &RouteFacts::default(), stops, "route switch r");
    }

    #[test]
    fn no_command_is_advised_that_would_be_refused_or_rests_on_unknown_groups() {
        let mut left = migration(MigrationStage::Standby, CopyDirection::Forward);
        left.groups[0].move_refusal = "it reads an aggregate".into();
        left.groups_unknown = "no response".into();
        for (facts, command) in [
            (RouteFacts { refuses_rolling: true, ..Default::default() }, "route switch r"),
            (RouteFacts { needs_format: true, ..Default::default() }, "controller upgrade-format"),
            (RouteFacts { selects_groups: true, ..Default::default() }, "group list"),
            (RouteFacts { paused_route: Some("r".into()), ..Default::default() }, "route resume r"),
            (RouteFacts { paused_route: Some("r".into()), is_switching: true, ..Default::default() }, "status"),
            (RouteFacts { stayed_group: Some("g".into()), ..Default::default() }, "group move g --route r --to west"),
        ] {
            advises(&left, &facts, "", command);
        }
    }
}
