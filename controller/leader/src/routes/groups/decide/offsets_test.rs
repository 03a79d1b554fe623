use common::ids::Partition;
use common::offsets::LeaderEpoch;

use super::*;

/// A group at offset 70 whose translated offset is 50, with the metadata `new`.
struct Case {
    position: Position,
    current: StandbyOffsets,
    synced: SyncedOffsets,
    leads: BTreeMap<TopicPartition, Lead>,
    has_members: bool,
}

fn offset(next: i64, metadata: &str) -> GroupOffset {
    GroupOffset { next_offset: NextOffset(next), leader_epoch: None, metadata: metadata.to_owned() }
}

impl Case {
    fn new(current: Option<(i64, &str)>) -> Self {
        let position = Position { metadata: "new".to_owned(), ..Position::translated(70, 50) };
        let known = Offsets::from_iter(current.map(|(next, text)| (position.target.clone(), offset(next, text))));
        let current = StandbyOffsets { known, ..StandbyOffsets::default() };
        Self { position, current, synced: SyncedOffsets::default(), leads: BTreeMap::new(), has_members: false }
    }

    fn at(current: i64) -> Self {
        Self::new(Some((current, "new")))
    }

    fn synced(mut self, at_home: i64, at_standby: i64) -> Self {
        self.synced.at_home.insert(self.position.source.clone(), offset(at_home, "new"));
        self.synced.at_standby.insert(self.position.target.clone(), offset(at_standby, "new"));
        self
    }

    fn lead(mut self, lead: Lead) -> Self {
        self.leads.insert(self.position.target.clone(), lead);
        self
    }

    fn plan(&self, commits: Commits) -> CommitPlan {
        let Self { position, current, synced, leads, has_members } = self;
        let standby = Standby { current, synced, leads, has_members: *has_members };
        let rules = Rules { rewinds: commits, deletes: commits, recommits_unchanged: false, ..Rules::default() };
        plan(std::slice::from_ref(position), &standby, rules)
    }

    fn outcome(&self, commits: Commits) -> (Option<GroupOffset>, GroupState) {
        let plan = self.plan(commits);
        (plan.commits.into_values().next(), plan.state)
    }
}

fn replaced() -> (Option<GroupOffset>, GroupState) {
    (Some(offset(50, "new")), GroupState::Synced)
}

#[test]
fn metadata_arrives_with_the_offset_that_it_belongs_to() {
    for (is_exact, current, expected) in [
        (true, None, Some("new")),
        (true, Some((40, "old")), Some("new")),
        (true, Some((50, "old")), Some("new")),
        (true, Some((50, "new")), None),
        (false, None, Some("")),
        (false, Some((40, "old")), Some("old")),
        (false, Some((50, "old")), None),
        (false, Some((60, "later")), Some("")),
    ] {
        let mut case = Case::new(current);
        case.position.is_exact = is_exact;
        let expected = (expected.map(|metadata| offset(50, metadata)), GroupState::Synced);
        assert_eq!(case.outcome(Commits::All), expected, "{is_exact} {current:?}");
    }
}

#[test]
fn a_new_leader_moves_a_group_past_a_second_purge_unless_it_has_read_at_the_standby() {
    let outcome = |current| {
        let mut case = Case::new(Some(current));
        case.position.purged_from = Some(10);
        case.position.metadata.clear();
        case.outcome(Commits::Known)
    };
    let moved = (Some(offset(50, "replisome: purged before 50")), GroupState::Synced);
    assert_eq!(outcome((10, "")), moved);
    assert_eq!(outcome((30, "replisome: purged before 30")), moved);
    assert_eq!(outcome((31, "replisome: purged before 30")), (None, GroupState::InUse));
    assert_eq!(outcome((30, "")), (None, GroupState::InUse));
    assert_eq!(outcome((50, "replisome: purged before 50")), (None, GroupState::Synced));
    assert_eq!(outcome((50, "")), (None, GroupState::Synced), "share groups have no metadata");
}

#[test]
fn an_offset_among_the_own_records_of_the_target_is_replaced_only_on_request() {
    let outcome = |current, commits| {
        let mut case = Case::at(current);
        case.position.preexisting_offsets = 20;
        case.outcome(commits)
    };
    assert_eq!(outcome(19, Commits::Known), (None, GroupState::InUse));
    assert_eq!(outcome(19, Commits::All), replaced());
    assert_eq!(outcome(20, Commits::Known), replaced());
}

#[test]
fn an_unknown_offset_is_replaced_only_by_the_end_or_on_request() {
    for (end, commits, is_committed) in
        [(60, Commits::Known, false), (50, Commits::Known, true), (60, Commits::All, true)]
    {
        let mut case = Case::new(None);
        case.current.unknown.insert(case.position.target.clone(), NextOffset(end));
        let (commit, state) = case.outcome(commits);
        assert_eq!(commit.is_some(), is_committed, "{end} {commits:?}");
        assert_eq!(matches!(state, GroupState::Failing(_)), !is_committed, "{state:?}");
    }
}

#[test]
fn commits_of_others_are_replaced_only_on_request() {
    for (current, state) in
        [((60, ""), GroupState::Ahead), ((30, "new"), GroupState::InUse), ((50, "newer"), GroupState::InUse)]
    {
        let case = Case::new(Some(current)).synced(70, 50).lead(Lead::No);
        assert_eq!(case.outcome(Commits::Presumed), (None, state), "{current:?}");
        assert_eq!(case.outcome(Commits::All), replaced(), "{current:?}");
    }
}

#[test]
fn a_reset_at_home_follows_only_while_the_standby_has_a_known_commit_and_no_members() {
    let known = Case::at(80).synced(100, 80);
    assert_eq!(known.outcome(Commits::Known), replaced());
    assert_eq!(known.outcome(Commits::None), (None, GroupState::Ahead));
    assert_eq!(Case { has_members: true, ..known }.outcome(Commits::All), (None, GroupState::InUse));
    assert_eq!(Case::at(80).lead(Lead::Yes).outcome(Commits::Presumed), (None, GroupState::Ahead));
}

#[test]
fn the_last_commit_at_a_former_home_is_no_conflict_also_for_a_new_leader() {
    assert_eq!(Case::at(53).outcome(Commits::Known), (None, GroupState::Copying));
    let known = Case::at(53).synced(70, 53).lead(Lead::No);
    let unknown = Case::at(53).lead(Lead::No);
    for case in [&known, &unknown] {
        assert_eq!(case.outcome(Commits::Known), (None, GroupState::Synced));
        assert!(!case.plan(Commits::Known).has_other_commits);
    }
    assert_eq!(known.outcome(Commits::Presumed), (None, GroupState::Synced));
    assert_eq!(unknown.outcome(Commits::Presumed), replaced(), "a rollback relies on no presumption");
}

#[test]
fn a_commit_from_before_a_failover_is_no_conflict_and_goes_back_when_the_group_returns() {
    for case in [Case::at(60), Case::at(60).synced(70, 50)] {
        let case = case.lead(Lead::BeforeFailover);
        assert_eq!(case.outcome(Commits::Known), (None, GroupState::Synced));
        assert!(!case.plan(Commits::Known).has_other_commits);
        assert_eq!(case.outcome(Commits::Presumed), replaced());
    }
}

#[test]
fn a_new_leader_sets_a_group_back_before_the_original_of_an_unread_late_copy() {
    for (lead, expected) in
        [(Lead::No, replaced()), (Lead::BeforeFailover, replaced()), (Lead::Yes, (None, GroupState::Ahead))]
    {
        let mut case = Case::at(53).lead(lead);
        case.position.has_unread_late_copy = true;
        assert_eq!(case.outcome(Commits::Known), expected, "{lead:?}");
    }
}

#[test]
fn the_last_commit_at_a_former_home_is_repeated_without_its_leader_epoch() {
    let mut case = Case::at(50).synced(70, 50);
    assert_eq!(case.outcome(Commits::Known), (None, GroupState::Synced));
    case.current.known.values_mut().for_each(|offset| offset.leader_epoch = Some(LeaderEpoch(0)));
    assert_eq!(case.outcome(Commits::Known), replaced());
}

#[test]
fn the_home_has_commits_of_its_own_unless_it_is_known_to_be_unchanged() {
    let cases = [Case::at(60).synced(70, 50), Case::at(60).synced(65, 45), Case::at(60).lead(Lead::Yes)];
    let plans = cases.map(|case| case.plan(Commits::Known));
    assert!(plans.iter().all(|plan| plan.has_other_commits));
    assert_eq!(plans.map(|plan| plan.has_home_commits), [false, true, true]);
}

#[test]
fn an_offset_that_the_home_lacks_is_deleted_only_if_all_commits_are_known() {
    for (current, extra, commits, deletions) in [
        (50, 9, Commits::Known, 1),
        (50, 9, Commits::None, 0),
        (50, 10, Commits::Presumed, 0),
        (60, 9, Commits::Known, 0),
        (60, 10, Commits::All, 1),
    ] {
        let mut case = Case::at(current).synced(70, 50);
        let partition = TopicPartition::new(case.position.target.topic.clone(), Partition(1));
        case.synced.at_standby.insert(partition.clone(), offset(9, ""));
        case.current.extra.insert(partition, offset(extra, ""));
        assert_eq!(case.plan(commits).deletions.len(), deletions, "{current} {extra} {commits:?}");
    }
}
