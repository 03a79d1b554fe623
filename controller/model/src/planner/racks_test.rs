use std::collections::{BTreeMap, BTreeSet};

use common::ids::SessionId;
use common::weight::Weight;
use proptest::prelude::*;
use proptest::sample::Index;

use super::properties_test::{PRESENT, any_input, applied, counts, fresh, partition, session, settle, weight};
use super::*;
use crate::table::UnassignedReason;

const RACKS: u32 = 3;
const UNLIMITED: usize = 1_000_000;

fn rack() -> impl Strategy<Value = Option<RackNumber>> {
    prop::option::weighted(0.85, (0..RACKS).prop_map(RackNumber))
}

/// Any input, with racks for most sessions and partitions.
fn any_with_racks() -> impl Strategy<Value = PlanInput> {
    (any_input(), prop::collection::vec(rack(), 32)).prop_map(|(mut input, racks)| {
        let mut racks = racks.into_iter();
        input.racks = input.sessions.keys().filter_map(|id| Some((*id, racks.next()??))).collect();
        input.partitions.iter_mut().for_each(|candidate| candidate.rack = racks.next().flatten());
        input
    })
}

/// New partitions in these racks, for sessions in those.
fn pool(sessions: &[Option<RackNumber>], partitions: impl IntoIterator<Item = Option<RackNumber>>) -> PlanInput {
    let candidate = |(index, rack)| Candidate { rack, ..fresh(partition(index / 12, index % 12)) };
    let mut partitions = Vec::from_iter(partitions.into_iter().enumerate().map(candidate));
    partitions.sort_by(|one, other| one.partition.cmp(&other.partition));
    PlanInput {
        sessions: (0..sessions.len()).map(|number| (session(number), PRESENT)).collect(),
        racks: sessions.iter().enumerate().filter_map(|(number, rack)| Some((session(number), (*rack)?))).collect(),
        partitions,
        ..PlanInput::default()
    }
}

/// Sessions of any weight with placed partitions, of which one rack often leads most.
fn placed() -> impl Strategy<Value = PlanInput> {
    let sessions = prop::collection::vec((rack(), weight()), 1..8);
    (sessions, prop::collection::vec(rack(), 0..40), 0..30usize).prop_map(|(sessions, mut partitions, skew)| {
        partitions.extend(vec![Some(RackNumber(0)); skew]);
        let (racks, weights): (Vec<_>, Vec<_>) = sessions.into_iter().unzip();
        let mut input = pool(&racks, partitions);
        input.sessions.values_mut().zip(weights).for_each(|(own, weight)| *own = Availability::Present(weight));
        settle(input)
    })
}

fn without(input: &PlanInput, lost: &[SessionId]) -> PlanInput {
    let mut after = input.clone();
    after.sessions.retain(|id, _| !lost.contains(id));
    after.racks.retain(|id, _| !lost.contains(id));
    for candidate in &mut after.partitions {
        if lost.iter().any(|id| candidate.place == Place::On(*id)) {
            candidate.place = Place::Vacant(UnassignedReason::Lost);
        }
    }
    after
}

fn local_count(input: &PlanInput) -> usize {
    let is_local = |candidate: &&Candidate| {
        let Place::On(owner) = candidate.place else { return false };
        candidate.rack.is_some() && input.racks.get(&owner).copied() == candidate.rack
    };
    input.partitions.iter().filter(is_local).count()
}

/// Checks R1 and R2 for running partitions without pins, partition by partition.
fn check_rule(input: &PlanInput) -> Result<(), TestCaseError> {
    let counts = counts(input);
    let weights = BTreeMap::from_iter(input.working().map(|(id, weight)| (id, weight.number() as usize)));
    let total_weight: usize = weights.values().sum();
    let limit = |id: &SessionId| 3 * weights[id] * (input.partitions.len() + weights.len() - 1) / (2 * total_weight);
    for candidate in &input.partitions {
        let Place::On(owner) = candidate.place else { panic!("{candidate:?} waits") };
        prop_assert!(counts[&owner] <= limit(&owner), "{owner} is above the limit: {counts:?}");
        let is_in_rack = |id: &SessionId| candidate.rack.is_some() && input.racks.get(id).copied() == candidate.rack;
        for other in weights.keys() {
            if is_in_rack(other) && !is_in_rack(&owner) {
                prop_assert!(counts[other] >= limit(other), "{other} has room for {candidate:?}: {counts:?}");
            }
            if is_in_rack(other) || !is_in_rack(&owner) {
                let is_ahead = counts[&owner] * weights[other] > (counts[other] + 1) * weights[&owner];
                prop_assert!(!is_ahead, "{other} should have {candidate:?}: {counts:?}");
            }
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(seeded::cases(2_000))]

    #[test]
    fn r1_r2_new_partitions_are_placed_by_the_rule_and_then_stay(input in placed()) {
        check_rule(&input)?;
        prop_assert_eq!(plan(&PlanInput { budget: UNLIMITED, wave: UNLIMITED, ..input }), Plan::default());
    }

    #[test]
    fn r1_r2_any_assignment_comes_to_follow_the_rule(
        mut input in placed(),
        owners in prop::collection::vec(any::<Index>(), 70),
        wave in 4usize..70,
    ) {
        for (candidate, owner) in input.partitions.iter_mut().zip(owners) {
            candidate.place = Place::On(session(owner.index(input.sessions.len())));
        }
        let is_uneven = plan(&input).is_uneven;
        prop_assert_eq!(is_uneven, check_rule(&input).is_err());
        let after = settle(PlanInput { budget: UNLIMITED, wave, ..input.clone() });
        check_rule(&after)?;
        prop_assert!(!plan(&after).is_uneven);

        let mut previewed = input.clone();
        for shift in preview(&input, UNLIMITED) {
            let candidate = previewed.partitions.iter_mut().find(|one| one.partition == shift.partition).unwrap();
            prop_assert_eq!(candidate.place, Place::On(shift.from));
            candidate.place = Place::On(shift.to);
        }
        check_rule(&previewed)?;
    }

    #[test]
    fn r3_moves_keep_to_the_budget_and_the_pins_and_end(input in any_with_racks()) {
        let first = plan(&input);
        let spent = Vec::from_iter(first.moves.iter().filter(|step| step.cause.needs_budget()));
        prop_assert!(spent.len() <= input.budget.min(input.wave), "{}", first);
        let is_working = |id: SessionId| input.working().any(|(working, _)| working == id);
        for step in spent {
            let candidate = input.partitions.iter().find(|one| one.partition == step.partition).unwrap();
            prop_assert!(candidate.desired == DesiredState::Run && !candidate.pin.is_some_and(is_working), "{}", step);
        }
        for step in &first.moves {
            prop_assert!(!matches!(step.step, Step::Assign { to } if !is_working(to)), "{}", step);
        }
        prop_assert_eq!(plan(&PlanInput { wave: 0, ..applied(&input, &first) }).moves, vec![]);
        let after = settle(PlanInput { budget: UNLIMITED, wave: input.wave + 1, ..input.clone() });
        for candidate in after.partitions.iter().filter(|candidate| candidate.desired == DesiredState::Run) {
            if let (Some(pin), Place::On(owner)) = (candidate.pin.filter(|pin| is_working(*pin)), candidate.place) {
                prop_assert!(owner == pin || !is_working(owner), "{:?}", candidate);
            }
        }
    }

    #[test]
    fn r4_racks_on_one_side_only_change_no_plan(plain in any_input(), racks in prop::collection::vec(rack(), 32)) {
        let mut of_sessions = plain.clone();
        of_sessions.racks = plain.sessions.keys().zip(&racks).filter_map(|(id, rack)| Some((*id, (*rack)?))).collect();
        let mut of_partitions = plain.clone();
        of_partitions.partitions.iter_mut().zip(racks).for_each(|(candidate, rack)| candidate.rack = rack);
        prop_assert_eq!(plan(&of_sessions), plan(&plain));
        prop_assert_eq!(plan(&of_partitions), plan(&plain));
        prop_assert!(of_sessions.working_by_rack().len() <= 1);
    }

    #[test]
    fn p5_only_a_lost_workers_partitions_move_and_its_return_restores_the_rule(input in placed(), lost in any::<Index>()) {
        let lost = session(lost.index(input.sessions.len()));
        let gone = settle(PlanInput { wave: WAVE_MAX, ..without(&input, &[lost]) });
        for (before, after) in input.partitions.iter().zip(&gone.partitions) {
            prop_assert!(before.place == Place::On(lost) || before == after, "{:?}", after);
        }
        let returned = settle(PlanInput { partitions: gone.partitions, budget: UNLIMITED, wave: WAVE_MAX, ..input.clone() });
        check_rule(&returned)?;
        prop_assert_eq!(local_count(&returned), local_count(&input));
    }
}

fn in_racks(racks: &[u32]) -> Vec<Option<RackNumber>> {
    racks.iter().map(|rack| Some(RackNumber(*rack))).collect()
}

fn in_turns(racks: u32, partitions: u32) -> impl Iterator<Item = Option<RackNumber>> {
    (0..partitions).map(move |number| Some(RackNumber(number % racks)))
}

#[test]
fn skewed_racks_fill_no_worker_beyond_one_and_a_half_shares() {
    let [a, b] = [0, 1].map(|rack| Some(RackNumber(rack)));
    for (sessions, racks, expected, local) in [
        (in_racks(&[0, 0, 1, 2]), 3, &[20, 20, 40, 40][..], 120),
        (in_racks(&[0, 1, 1, 1, 1, 1]), 2, &[31, 18, 18, 18, 18, 17], 91),
        (in_racks(&[0, 0, 1, 1, 2, 2]), 1, &[31, 31, 15, 15, 14, 14], 62),
        (vec![a, b, None], 2, &[60, 60, 0], 120),
        (vec![a, b, None], 3, &[40, 40, 40], 80),
        (vec![a, None, None, None, None, None], 3, &[31, 18, 18, 18, 18, 17], 31),
    ] {
        let input = settle(pool(&sessions, in_turns(racks, 120)));
        let mut found = Vec::from_iter(counts(&input).into_values());
        let mut expected = expected.to_vec();
        found.sort_unstable();
        expected.sort_unstable();
        assert_eq!((found, local_count(&input)), (expected, local), "{sessions:?} with leaders in {racks} racks");
    }
}

#[test]
fn the_other_racks_share_a_lost_one_evenly_and_return_exactly_its_partitions() {
    let before = settle(pool(&in_racks(&[0, 0, 1, 1, 2, 2]), in_turns(3, 120)));
    assert_eq!(
        before.working_by_rack()[&Some(RackNumber(2))],
        [4, 5].map(|number| (session(number), Weight::ONE)).into()
    );
    let gone = settle(without(&before, &[session(4), session(5)]));
    assert_eq!((Vec::from_iter(counts(&gone).into_values()), local_count(&gone)), (vec![30; 4], 80));
    let returned = settle(PlanInput { partitions: gone.partitions, budget: UNLIMITED, wave: 16, ..before });
    assert_eq!((UNLIMITED - returned.budget, local_count(&returned)), (40, 120));
    assert_eq!(BTreeSet::from_iter(counts(&returned).into_values()), [20].into());
}
