use std::collections::{BTreeMap, BTreeSet};

use common::ids::{Epoch, Partition, RouteName, RoutePartition, SessionId, TopicName};
use common::reason::Reason;
use common::weight::Weight;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;
use crate::table::UnassignedReason;

pub(super) const SESSIONS_MAX: usize = 6;

pub(super) fn session(number: usize) -> SessionId {
    SessionId::from_number(number as u128 + 1)
}

pub(super) fn partition(topic: usize, partition: usize) -> RoutePartition {
    RoutePartition {
        route: RouteName::new("r").unwrap(),
        topic: TopicName::new(format!("t{topic}")).unwrap(),
        partition: Partition(partition as u32),
    }
}

fn desired() -> impl Strategy<Value = DesiredState> {
    prop_oneof![
        6 => Just(DesiredState::Run),
        1 => Just(DesiredState::stay(Reason::Waiting { text: "a fact".into() })),
        1 => Just(DesiredState::stop(Cause::Paused, Reason::Paused)),
    ]
}

/// Half of all weights are the default.
pub(super) fn weight() -> impl Strategy<Value = Weight> {
    prop_oneof![Just(Weight::default()), (1u32..=7).prop_map(|number| Weight::try_from(number).unwrap())]
}

/// A session that accepts partitions, with the default weight.
pub(super) const PRESENT: Availability = Availability::Present(Weight::ONE);

/// Any input that `PlanInput::of` could produce, sensible or not.
pub(super) fn any_input() -> impl Strategy<Value = PlanInput> {
    let availability = prop_oneof![
        3 => weight().prop_map(Availability::Present),
        2 => Just(Availability::Leaving),
        1 => Just(Availability::Missing)
    ];
    let sessions = prop::collection::vec(availability, 0..=SESSIONS_MAX);
    let requested = || prop::option::weighted(0.2, any::<Index>());
    let row = (0u8..6, any::<Index>(), desired(), 0u64..4, requested(), requested());
    let topics = prop::collection::vec(prop::collection::vec(row, 1..8), 0..4);
    (sessions, topics, 0usize..8, 0usize..8).prop_map(|(sessions, topics, budget, wave)| {
        let mut partitions = Vec::new();
        for (number, topic) in topics.into_iter().enumerate() {
            for (index, (place, owner, desired, epoch, destination, pin)) in topic.into_iter().enumerate() {
                let place = match place {
                    0 => Place::Vacant(UnassignedReason::New),
                    1 => Place::Vacant(UnassignedReason::Unclean),
                    2 if !sessions.is_empty() => Place::Leaving(session(owner.index(sessions.len()))),
                    3..=5 if !sessions.is_empty() => Place::On(session(owner.index(sessions.len()))),
                    _ => Place::Vacant(UnassignedReason::Lost),
                };
                let destination = destination.filter(|_| !matches!(place, Place::On(_)));
                let requested = |to: Option<Index>| to.map(|to| session(to.index(SESSIONS_MAX + 1)));
                let (destination, pin) = (requested(destination).map(|to| (to, Cause::Operator)), requested(pin));
                let (partition, epoch) = (partition(number, index), Epoch(epoch));
                partitions.push(Candidate {
                    partition,
                    epoch,
                    place,
                    desired,
                    destination,
                    pin,
                    previous_owner: None,
                    rack: None,
                });
            }
        }
        let sessions = sessions.into_iter().enumerate().map(|(n, availability)| (session(n), availability)).collect();
        PlanInput { sessions, partitions, budget, wave, ..PlanInput::default() }
    })
}

/// A new partition without any operator command.
pub(super) fn fresh(partition: RoutePartition) -> Candidate {
    let (place, desired) = (Place::Vacant(UnassignedReason::New), DesiredState::Run);
    Candidate {
        partition,
        epoch: Epoch(0),
        place,
        desired,
        destination: None,
        pin: None,
        previous_owner: None,
        rack: None,
    }
}

/// Running topics on sessions of equal weight, placed by planning from an empty table.
pub(super) fn settled() -> impl Strategy<Value = PlanInput> {
    settled_on(Just(Weight::ONE), false)
}

/// Like `settled`, with sessions of any weight and some partitions pinned to existing and missing sessions.
pub(super) fn settled_with_pins() -> impl Strategy<Value = PlanInput> {
    settled_on(weight(), true)
}

/// Sessions of any weight, without pins.
pub(super) fn settled_by_weight() -> impl Strategy<Value = PlanInput> {
    settled_on(weight(), false)
}

fn settled_on(weight: impl Strategy<Value = Weight>, some_are_pinned: bool) -> impl Strategy<Value = PlanInput> {
    let pin = prop::option::weighted(0.3, any::<Index>()).prop_map(move |pin| pin.filter(|_| some_are_pinned));
    let topic = prop::collection::vec(pin, 1..12);
    let sessions = prop::collection::vec(weight, 1..=SESSIONS_MAX);
    (sessions, prop::collection::vec(topic, 0..5)).prop_map(|(sessions, topics)| {
        let mut partitions = Vec::new();
        for (number, topic) in topics.into_iter().enumerate() {
            for (index, pin) in topic.into_iter().enumerate() {
                let pin = pin.map(|to| session(to.index(SESSIONS_MAX + 1)));
                partitions.push(Candidate { pin, ..fresh(partition(number, index)) });
            }
        }
        let present = |(number, weight)| (session(number), Availability::Present(weight));
        let sessions = sessions.into_iter().enumerate().map(present).collect();
        settle(PlanInput { sessions, partitions, ..PlanInput::default() })
    })
}

/// The input after a plan was applied, with the budget and the wave used up.
pub(super) fn applied(input: &PlanInput, plan: &Plan) -> PlanInput {
    let mut after = input.clone();
    let moves: BTreeMap<_, _> = plan.moves.iter().map(|step| (&step.partition, step)).collect();
    assert_eq!(moves.len(), plan.moves.len(), "two moves of one partition in one plan");
    for candidate in &mut after.partitions {
        let Some(step) = moves.get(&candidate.partition) else { continue };
        assert_eq!(step.planned_on, candidate.epoch);
        match (step.step, candidate.place) {
            (Step::Release { from }, Place::On(owner)) if from == owner => candidate.place = Place::Leaving(from),
            (Step::Assign { to }, Place::Vacant(_)) => {
                candidate.place = Place::On(to);
                candidate.epoch = candidate.epoch.next();
                candidate.destination = None;
            }
            (step, place) => panic!("{step:?} of a partition at {place:?}"),
        }
        let is_choice = step.cause.is_choice() && matches!(step.step, Step::Release { .. });
        after.budget -= usize::from(is_choice && step.cause.needs_budget());
        after.wave -= usize::from(is_choice);
    }
    after
}

/// The input after all releases are complete.
pub(super) fn released(mut input: PlanInput) -> PlanInput {
    for candidate in &mut input.partitions {
        if matches!(candidate.place, Place::Leaving(_)) {
            candidate.place = Place::Vacant(UnassignedReason::Released);
        }
    }
    input
}

/// Plans, applies and releases, one wave after another, until nothing is left to do.
pub(super) fn settle(mut input: PlanInput) -> PlanInput {
    let wave = input.wave;
    for _ in 0..100 {
        let next = plan(&input);
        if next.moves.is_empty() && released(input.clone()) == input {
            return input;
        }
        input = released(applied(&input, &next));
        let is_in_motion = input.partitions.iter().any(Candidate::is_in_motion);
        input.wave = if is_in_motion { 0 } else { wave };
    }
    panic!("does not come to rest: {input:?}");
}

pub(super) fn counts(input: &PlanInput) -> BTreeMap<SessionId, usize> {
    let mut counts: BTreeMap<_, _> = input.working().map(|(session, _)| (session, 0)).collect();
    for candidate in &input.partitions {
        if let Place::On(owner) = candidate.place
            && input.sessions.get(&owner) != Some(&Availability::Missing)
        {
            *counts.entry(owner).or_default() += 1;
        }
    }
    counts
}

/// Whether no session is fuller than another one would be with one more partition.
pub(super) fn is_even(input: &PlanInput) -> bool {
    input.working().all(|(session, _)| is_not_ahead(input, session))
}

/// Whether this session is not fuller than another one would be with one more partition.
fn is_not_ahead(input: &PlanInput, session: SessionId) -> bool {
    let (counts, weights) = (counts(input), input.working().collect::<BTreeMap<_, _>>());
    let product = |count: usize, weight: SessionId| count * weights[&weight].number() as usize;
    weights.keys().all(|other| product(counts[&session], *other) <= product(counts[other] + 1, session))
}

proptest! {
    #![proptest_config(seeded::cases(10_000))]

    #[test]
    fn p1_only_sessions_that_accept_partitions_get_them(input in any_input()) {
        for step in plan(&input).moves {
            if let Step::Assign { to } = step.step {
                prop_assert!(input.working().any(|(session, _)| session == to), "{}", step);
            }
        }
    }

    #[test]
    fn p2_every_partition_is_assigned_or_waits_with_a_reason(input in any_input()) {
        let plan = plan(&input);
        let waiting: BTreeSet<_> = plan.waiting.iter().map(|waiting| &waiting.partition).collect();
        prop_assert_eq!(waiting.len(), plan.waiting.len(), "a partition waits twice");
        for candidate in applied(&input, &plan).partitions {
            let runs = matches!(candidate.place, Place::On(_));
            prop_assert_eq!(runs, !waiting.contains(&candidate.partition), "{:?}", candidate);
        }
    }

    #[test]
    fn p3_planning_again_from_an_applied_plan_yields_nothing(input in any_input()) {
        let mut after = applied(&input, &plan(&input));
        if input.partitions.iter().any(|candidate| candidate.destination.is_some()) {
            // Operators' moves may leave the counts uneven. Only the next budget can fix that, because this one is used
            // up.
            after.budget = 0;
        }
        prop_assert_eq!(plan(&after).moves, vec![]);
        settle(after);
    }

    #[test]
    fn p4_nothing_changed_nothing_moves(input in settled_with_pins(), budget in 0usize..50, wave in 0usize..50) {
        prop_assert_eq!(plan(&PlanInput { budget, wave, ..input }), Plan::default());
    }

    #[test]
    fn p5_a_lost_workers_partitions_move_and_others_stay(input in any_input(), lost in any::<Index>()) {
        let input = settle(input);
        if input.sessions.is_empty() {
            return Ok(());
        }
        let lost = session(lost.index(input.sessions.len()));
        let mut after = PlanInput { budget: 0, wave: 0, ..input.clone() };
        after.sessions.remove(&lost);
        for candidate in after.partitions.iter_mut().filter(|candidate| candidate.place == Place::On(lost)) {
            candidate.place = Place::Vacant(UnassignedReason::Lost);
        }
        let its_own = after.partitions.iter().filter(|candidate| candidate.place == Place::Vacant(UnassignedReason::Lost));
        let its_own: BTreeSet<_> = its_own.map(|candidate| candidate.partition.clone()).collect();
        let plan = plan(&after);
        prop_assert!(plan.moves.iter().all(|step| its_own.contains(&step.partition)), "{}", plan);
        let then = applied(&after, &plan);
        for step in plan.moves.iter().filter(|step| step.cause == Cause::SessionLost) {
            let Step::Assign { to } = step.step else { panic!("{step}") };
            prop_assert!(is_not_ahead(&then, to), "{} got one: {:?}", to, counts(&then));
        }
    }

    #[test]
    fn p6_counts_by_weight_come_within_one_of_even_as_far_as_the_budget_allows(mut input in any_input()) {
        for candidate in &mut input.partitions {
            candidate.desired = DesiredState::Run;
            candidate.destination = None;
            candidate.pin = None;
        }
        let unbounded = settle(PlanInput { budget: 1_000, wave: input.wave + 1, ..input.clone() });
        prop_assert!(is_even(&unbounded), "{:?}", counts(&unbounded));
        let spent = plan(&input).moves.iter().filter(|step| step.cause == Cause::Balance).count();
        prop_assert!(spent <= input.budget.min(input.wave));
        let bounded = settle(input);
        let is_spent = bounded.budget == 0 || bounded.wave == 0;
        prop_assert!(is_spent || is_even(&bounded), "a budget was left");
    }

    #[test]
    fn p7_the_same_input_makes_the_same_plan(input in any_input()) {
        prop_assert_eq!(plan(&input.clone()), plan(&input));
    }

    #[test]
    fn p8_a_join_moves_at_most_its_share(input in settled_with_pins(), weight in weight()) {
        let (partitions, sessions) = (input.partitions.len(), input.sessions.len());
        let others: u32 = input.working().map(|(_, weight)| weight.number()).sum();
        let joining = session(sessions);
        let mut joined = PlanInput { budget: usize::MAX, wave: usize::MAX, ..input };
        joined.sessions.insert(joining, Availability::Present(weight));
        for candidate in &mut joined.partitions {
            candidate.pin = candidate.pin.filter(|pin| *pin != joining);
        }
        let plan = plan(&joined);
        let (all, own) = ((others + weight.number()) as usize, weight.number() as usize);
        prop_assert!(plan.moves.len() <= own * (partitions + sessions) / all, "{}", plan);
        let is_pinned = joined.partitions.iter().any(|candidate| candidate.pin.is_some());
        prop_assert!(is_pinned || is_even(&settle(joined)));
    }

    #[test]
    fn p8_with_equal_weights_a_join_moves_an_even_share(input in settled()) {
        let (partitions, sessions) = (input.partitions.len(), input.sessions.len());
        let mut joined = PlanInput { budget: usize::MAX, wave: usize::MAX, ..input };
        joined.sessions.insert(session(sessions), PRESENT);
        let plan = plan(&joined);
        prop_assert!(plan.moves.len() <= partitions.div_ceil(sessions + 1), "{}", plan);
        let counts = counts(&settle(joined));
        prop_assert!(counts.values().max().unwrap() - counts.values().min().unwrap() <= 1, "{:?}", counts);
    }

    #[test]
    fn p9_topics_are_spread_where_placement_is_free(input in settled()) {
        let sessions = input.sessions.len();
        let mut of_topic: BTreeMap<_, usize> = BTreeMap::new();
        let mut of_both: BTreeMap<_, usize> = BTreeMap::new();
        for candidate in &input.partitions {
            let Place::On(owner) = candidate.place else { panic!("{candidate:?} waits") };
            *of_topic.entry(&candidate.partition.topic).or_default() += 1;
            *of_both.entry((&candidate.partition.topic, owner)).or_default() += 1;
        }
        for ((topic, owner), count) in of_both {
            prop_assert!(count <= of_topic[topic].div_ceil(sessions) + 1, "{topic} has {count} on {owner}");
        }
    }
}

#[test]
fn a_plan_is_printed_with_one_line_per_move() {
    let on = |number| Place::On(session(number));
    let candidate = |index, place| Candidate {
        partition: partition(0, index),
        epoch: Epoch(4),
        place,
        desired: DesiredState::Run,
        destination: None,
        pin: None,
        previous_owner: None,
        rack: None,
    };
    let input = PlanInput {
        sessions: BTreeMap::from([(session(0), PRESENT), (session(1), PRESENT)]),
        partitions: vec![
            candidate(0, on(0)),
            candidate(1, on(0)),
            candidate(2, on(0)),
            candidate(3, on(0)),
            candidate(4, Place::Vacant(UnassignedReason::Lost)),
        ],
        budget: 9,
        wave: 9,
        ..PlanInput::default()
    };
    let (zero, one) = (session(0), session(1));
    assert_eq!(
        plan(&input).to_string(),
        format!(
            "release r:t0/3 (epoch 4) from {zero}: another worker has less to do\n\
             assign r:t0/4 (epoch 5) to {one}: its owner was lost\n"
        )
    );
}

#[test]
fn a_hundred_thousand_partitions_on_a_thousand_sessions_are_planned_in_one_go() {
    let all = (0..10_000).flat_map(|topic| (0..10).map(move |index| partition(topic, index)));
    let sessions = (0..1_000).map(|number| (session(number), PRESENT)).collect();
    let input = PlanInput { sessions, partitions: all.map(fresh).collect(), ..PlanInput::default() };
    let mut placed = applied(&input, &plan(&input));
    assert_eq!(counts(&placed).into_values().collect::<BTreeSet<_>>(), BTreeSet::from([100]));
    placed.sessions.insert(session(1_000), PRESENT);
    (placed.budget, placed.wave) = (100, 100);
    assert_eq!(plan(&placed).moves.len(), 99);
}
