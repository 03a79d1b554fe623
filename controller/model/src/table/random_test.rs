use std::time::Duration;

use common::config::{ClusterConfig, RouteSettings};
use common::ids::{Epoch, FleetId, FleetIncarnation, Partition, PoolName, Revision, RoutePartition, WorkerId};
use common::offsets::NextOffset;
use common::reason::Reason;
use proptest::prelude::*;

use super::commands::rolling_test::{TestSwitch, rolling};
use super::fixtures::{
    cluster, done, in_rack, led_from, rack, ready, register_in, route, session, settings, topic, try_do,
};
use super::types::command::{Finding, Release, TopicReport};
use super::*;
use crate::table::SwitchKind;

/// The numbers for commands.
pub(super) fn any_steps() -> impl Strategy<Value = Vec<(u8, u8, u8, u32)>> {
    prop::collection::vec((0u8..72, 0u8..6, 0u8..6, 0u32..16), 1..60)
}

/// Builds a command from small numbers. It may be invalid.
pub(super) fn any_command(state: &State, kind: u8, a: u8, b: u8, c: u32) -> Command {
    let r = route(a % 2);
    let t = topic(b % 3);
    let s = session(a % 5);
    let partition = RoutePartition { route: r.clone(), topic: t.clone(), partition: Partition(c % 4) };
    let row = state.partitions.get(&partition);
    let epoch = row.map_or(Epoch(u64::from(b)), |row| row.epoch);
    let owner = row.and_then(|row| row.assignment.owner());
    let assign =
        |to| Move { partition: partition.clone(), planned_on: epoch, step: Step::Assign { to }, cause: Cause::New };
    match kind {
        0 => Command::BeginLeadership,
        1 => Command::AddRoute { route: r, settings: RouteSettings { pool: pool(c), ..settings() } },
        2 => Command::RemoveRoute { route: r, keep_offsets: c.is_multiple_of(2) },
        3 => Command::PauseRoute { route: r, reason: "test".into() },
        4 => Command::ResumeRoute { route: r },
        5 => Command::AddTopic { route: r, topic: t, target: topic((b + u8::from(c == 9)) % 3), start: None },
        6 => Command::RemoveTopic { route: r, topic: t },
        7 => Command::PauseTopic {
            route: r,
            topic: t,
            partition: (c > 4).then_some(Partition(c % 4)),
            reason: "test".into(),
        },
        8 => Command::ResumeTopic {
            route: r,
            topic: t,
            partition: (c > 4).then_some(Partition(c % 4)),
            accept_foreign_offsets: a > 2,
        },
        9..=12 => ready(state, r, t, 1 + u128::from(c / 8), 1 + c % 4, u64::from(b)),
        13 => led_from(ready(state, r, t, 1 + u128::from(c / 8), 1 + c % 4, u64::from(b)), &[a % 2, b % 3]),
        14 => {
            let incarnation = state.routes.get(&r).map_or(Revision(0), |route| route.incarnation);
            let finding = Finding::Waiting(Reason::Paused);
            Command::ReportTopics(vec![TopicReport {
                route: r,
                incarnation,
                seen: state.revision,
                leader_racks: None,
                target: t.clone(),
                topic: t,
                finding,
            }])
        }
        15..=17 => {
            let replaces = state.session_of(&WorkerId::new(format!("w{}", a % 5)).unwrap());
            let register = register_in(pool(c), a % 5 + 10 * (b % 25), a % 5, replaces);
            if kind == 17 { in_rack(register, b % 3) } else { register }
        }
        18 if c == 0 => Command::NoteRack { session: s, rack: rack(b % 3) },
        18 if c == 1 => {
            Command::NoteLeaderRacks { route: r, topic: t, racks: [Some(&rack(b % 3)), None].into_iter().collect() }
        }
        18 => Command::DrainSession { session: s },
        19 => {
            let lost = state.sessions().keys().nth(usize::from(a)).copied().unwrap_or(s);
            let to = state.sessions().keys().next().copied().unwrap_or(s);
            Command::ExpireSession { session: lost, reason: "test".into(), moves: vec![assign(to)] }
        }
        20..=25 => Command::Moves(vec![assign(state.sessions().keys().nth(usize::from(a)).copied().unwrap_or(s))]),
        26..=28 => {
            let from = owner.map_or(s, |(owner, _)| owner);
            let step = Step::Release { from };
            Command::Moves(vec![Move { partition, planned_on: epoch, step, cause: Cause::Balance }])
        }
        29..=31 => {
            Command::Released(vec![Release { partition, epoch: owner.map_or(epoch, |(_, epoch)| epoch), clean: a > 0 }])
        }
        33 => Command::RemoveCluster { cluster: cluster(if a.is_multiple_of(2) { "a" } else { "b" }).name },
        34 => Command::AddCluster(cluster(if a.is_multiple_of(2) { "a" } else { "b" })),
        35 => Command::OffsetsDeleted {
            incarnation: state.retired.get(&r).map_or(Revision(0), |retired| retired.incarnation),
            route: r,
        },
        36..=38 => Command::MovePartition { partition, to: WorkerId::new(format!("w{}", b % 5)).unwrap() },
        39 => Command::DrainWorker { worker: WorkerId::new(format!("w{}", b % 5)).unwrap() },
        40 => Command::UndrainWorker { worker: WorkerId::new(format!("w{}", b % 5)).unwrap() },
        41 => {
            let run = state.balance.run().map(|run| run.since);
            Command::Settle {
                sessions: vec![s],
                run: if c.is_multiple_of(2) { run } else { None },
                seen: (b > 1).then_some(state.revision),
            }
        }
        42 => Command::HoldMoves { pool: pool(c), lost: 2, registered: 3, lasts: Duration::from_secs(30) },
        43 => Command::EndHold { pool: (c > 4).then(|| pool(c)), reason: "test".into() },
        44..=45 => Command::PinPartition { partition, to: WorkerId::new(format!("w{}", b % 5)).unwrap() },
        46 => Command::UnpinPartition { partition },
        47 => Command::Rebalance { moves_max: (c > 4).then_some(c) },
        48 => Command::Freeze,
        49 => Command::Unfreeze,
        50..=51 => Command::BeginClaims(vec![ClaimBegin { partition, planned_on: epoch }]),
        52 => {
            let outcome = if a > 2 { ClaimOutcome::Stands(NextOffset(7)) } else { ClaimOutcome::GivenUp };
            Command::EndClaims(vec![ClaimEnd { partition, epoch, outcome }])
        }
        53 => Command::RemoveWorker { worker: WorkerId::new(format!("w{}", b % 5)).unwrap() },
        54 => {
            let gives = Given { partition: partition.clone(), planned_on: epoch };
            let from = owner.map_or(s, |(session, _)| session);
            Command::Exchange(vec![Exchange { from, to: session(b % 5), gives, gets: None, rates: (2, 1) }])
        }
        55..=57 => {
            let epoch = owner.map_or(epoch, |(_, epoch)| epoch);
            Command::NoteOffsets(vec![NotedOffset { partition, epoch, stored: NextOffset(i64::from(c)) }])
        }
        58 => {
            let from = state.routes.get(&r).map_or(settings(), |route| route.settings.clone());
            let to = RouteSettings { pool: pool(c), manage_topics: a > 2, ..from.clone() };
            let unmatched = if b > 2 { [t].into() } else { Default::default() };
            Command::UpdateRoute { route: r, from, to, unmatched }
        }
        59 => {
            let from = cluster(if a.is_multiple_of(2) { "a" } else { "b" });
            let from = state.clusters.get(&from.name).cloned().unwrap_or(from);
            let properties = [("client.id", c.to_string())].into_iter().collect();
            let to = ClusterConfig { properties, ..from.clone() };
            Command::UpdateCluster { from, to }
        }
        60 => Command::EnableFormat { format: 12 },
        61 => Command::EnableFormat { format: stored::NEWEST },
        62 => {
            let next_offset = NextOffset(c.into());
            let checkpoint = Checkpoint { next_offset, source_end: None.into(), offset_syncs: None, records_beyond: 0 };
            Command::NoteCheckpoints(vec![NotedCheckpoint { partition, epoch, checkpoint, stored: Some(next_offset) }])
        }
        63..=65 => {
            let topics = (c > 8).then_some(t).into_iter().collect();
            let plan = SwitchPlan {
                topics,
                reverse_route: route(2),
                kind: SwitchKind::from_flags(a > 2, false),
                accepted: [Risk::LostRecords].into(),
                accepted_codes: [].into(),
                detached: b > 2,
            };
            Command::StartSwitch { route: r, plan }
        }
        66..=69 => {
            let id =
                state.routes.get(&r).and_then(|route| route.switches.first()).map_or(Revision(0), |switch| switch.id);
            let change = match b {
                0 => SwitchChange::Drain,
                1 | 2 => SwitchChange::NoteCutovers(vec![Cutover {
                    partition,
                    start_offset: NextOffset(c.into()),
                    checkpoint: None,
                }]),
                _ => SwitchChange::Pause,
            };
            Command::ChangeSwitch { route: r, id, change }
        }
        70 => Command::CancelSwitch { route: r, topics: (c > 8).then_some(t).into_iter().collect() },
        _ => {
            let granted = owner.map_or(epoch, |(_, epoch)| epoch);
            Command::RaiseEpoch { partition, granted, stored: Epoch(epoch.0 + u64::from(c % 2)) }
        }
    }
}

/// Like `any_command`, for routes 0 and 1 as the two directions of a switch.
fn any_command_of_pair(state: &State, kind: u8, a: u8, b: u8, c: u32) -> Command {
    let from = a % 2;
    let is_whole = c.is_multiple_of(2);
    let name = route(from);
    let is_switchable = |number: &u8| state.switchable_topics(&name).any(|(known, _)| *known == topic(*number));
    let topics = if is_whole { (0..5).filter(is_switchable).collect() } else { vec![b % 3] };
    let staying: &[&str] = if b > 3 { &["g"] } else { &[] };
    let switch = TestSwitch { is_whole, is_rolling: c > 7, now: c < 2, staying, ..TestSwitch::of(from, &topics) };
    match kind {
        0 => switch.start(),
        1 | 2 => Command::PauseRoute { route: name, reason: "test".into() },
        3..=6 => switch.completion(state),
        7 | 8 => ready(state, name, topic(b % 5), 7, 2, 0),
        9 => Command::JoinRolling { route: name, topic: topic(3 + b % 2) },
        10 => Command::ForgetTopic { route: name, topic: topic(b % 5) },
        _ => {
            let to = cluster(if b > 2 { "a" } else { "b" }).name;
            Command::MoveGroups { routes: [name].into(), groups: ["g".to_owned()].into(), to }
        }
    }
}

/// Most use the default pool.
fn pool(number: u32) -> PoolName {
    if number.is_multiple_of(4) { PoolName::new("near").unwrap() } else { PoolName::default() }
}

proptest! {
    #![proptest_config(seeded::cases(10_000))]

    /// `apply` checks the invariants around each command, and that a refused command changes nothing.
    #[test]
    fn no_order_of_commands_breaks_an_invariant(
        commands in any_steps()
    ) {
        let mut state = State::new(FleetId::new("f").unwrap(), FleetIncarnation(0));
        done(&mut state, Command::AddCluster(cluster("a")));
        done(&mut state, Command::AddCluster(cluster("b")));
        done(&mut state, Command::AddRoute { route: route(0), settings: settings() });
        for (kind, a, b, c) in commands {
            let command = any_command(&state, kind, a, b, c);
            let _either = try_do(&mut state, command);
        }
    }
}

proptest! {
    #![proptest_config(seeded::cases(500))]

    #[test]
    fn no_order_of_commands_breaks_a_rolling_switch(steps in any_steps(), others in any_steps()) {
        let mut state = rolling();
        for ((kind, a, b, c), other) in steps.into_iter().zip(others) {
            let command = any_command_of_pair(&state, kind % 12, a, b, c);
            let _either = try_do(&mut state, command);
            let command = any_command(&state, other.0, other.1, other.2, other.3);
            let _either = try_do(&mut state, command);
        }
        prop_assert_eq!(&State::from_bytes(&state.to_bytes()).unwrap(), &state);
    }
}
