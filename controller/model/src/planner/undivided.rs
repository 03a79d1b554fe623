//! Chooses one session for each route whose partitions must stay together.

use std::borrow::Cow;
use std::collections::BTreeMap;

use common::ids::SessionId;

use super::input::{Candidate, Place, PlanInput};
use crate::table::Cause;

/// The input with all partitions of each undivided route pinned to its session.
pub(super) fn with_pins(input: &PlanInput) -> Cow<'_, PlanInput> {
    let mut pinned = Cow::Borrowed(input);
    if input.undivided.is_empty() {
        return pinned;
    }
    let mut counts = BTreeMap::from_iter(input.working().map(|(session, _)| (session, 0)));
    for candidate in input.partitions.iter().filter(|candidate| input.undivided.contains(&candidate.partition.route)) {
        if let Some(count) = owner(candidate).and_then(|session| counts.get_mut(&session)) {
            *count += 1;
        }
    }
    for route in &input.undivided {
        let partitions = &mut pinned.to_mut().partitions;
        let mut partitions = Vec::from_iter(partitions.iter_mut().filter(|one| one.partition.route == *route));
        let is_working = |session: &SessionId| counts.contains_key(session);
        // An operator who pins or moves one partition moves them all.
        let chosen = partitions.iter().filter_map(|one| one.pin).find(is_working);
        let destinations = || partitions.iter().filter_map(|one| one.destination).filter(|(to, _)| is_working(to));
        let sent = destinations().find(|(_, cause)| *cause == Cause::Operator).map(|(to, _)| to);
        let returned = destinations().next().map(|(to, _)| to);
        let mut owned = BTreeMap::<SessionId, usize>::new();
        for session in partitions.iter().filter_map(|one| owner(one)).filter(is_working) {
            *owned.entry(session).or_default() += 1;
        }
        let current = owned.iter().max_by_key(|(_, count)| **count).map(|(session, _)| *session);
        // Other partitions make room for it by balancing.
        let least_full = input.working().min_by_key(|(session, weight)| {
            (counts[session] + partitions.len() as u64) * 1_000_000 / u64::from(weight.number())
        });
        let Some(home) = chosen.or(sent).or(current).or(returned).or(least_full.map(|(session, _)| session)) else {
            continue;
        };
        *counts.entry(home).or_default() += (partitions.len() - owned.get(&home).unwrap_or(&0)) as u64;
        partitions.iter_mut().for_each(|one| one.pin = Some(home));
    }
    pinned
}

fn owner(candidate: &Candidate) -> Option<SessionId> {
    if let Place::On(session) = candidate.place { Some(session) } else { None }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::super::properties_test::{fresh, partition, settle, settled_with_pins};
    use super::*;

    fn owners(input: &PlanInput) -> BTreeSet<Option<SessionId>> {
        input.partitions.iter().map(owner).collect()
    }

    proptest! {
        #![proptest_config(seeded::cases(100))]

        #[test]
        fn a_route_comes_together_and_stays_together(mut input in settled_with_pins(), loses_owner: bool) {
            input.undivided.insert(partition(0, 0).route);
            input.partitions.push(fresh(partition(8, 0)));
            let mut input = settle(input);
            let [Some(home)] = Vec::from_iter(owners(&input))[..] else { panic!("{input:?}") };
            input.partitions.push(fresh(partition(9, 0)));
            if loses_owner && input.sessions.len() > 1 {
                input.sessions.remove(&home);
                input.partitions.iter_mut().for_each(|one| one.place = fresh(partition(0, 0)).place);
                prop_assert!(matches!(Vec::from_iter(owners(&settle(input)))[..], [Some(_)]));
            } else {
                prop_assert_eq!(owners(&settle(input)), BTreeSet::from([Some(home)]));
            }
        }
    }
}
