//! Decides whether a group can change its home now, and with which offsets. Pure.
//!
//! A request for the present home, with the offsets from there, is a *repair*: it replaces what others have committed at
//! the standby.

use std::collections::BTreeSet;

use common::command;
use common::ids::{ClusterName, RouteName};
use common::plural::{counted_with, grouped, listed};
use model::table::Risk;

use super::commits::CommitPlan;
use super::status::{GroupStatus, Position};

/// What an operator has requested.
#[derive(Clone, Debug)]
pub struct Move {
    pub to: ClusterName,
    pub offsets_from: Option<ClusterName>,
    pub accepted: BTreeSet<Risk>,
    pub is_dry_run: bool,
}

/// The result of one sync for a group that is to move.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The standby has the translated offsets. At most so many records are read again there.
    Translated {
        repeated_max: u64,
    },
    /// The standby keeps its own commits.
    Kept,
    /// The group is at home there already.
    Unchanged,
    Waiting(String),
    Refused(String),
}

pub(super) struct Situation<'a> {
    pub route: &'a RouteName,
    pub home: &'a ClusterName,
    pub standby: &'a ClusterName,
    pub group: &'a GroupStatus,
    /// What the sync would do without the request.
    pub plan: &'a CommitPlan,
    /// See `Activity`.
    pub is_quiet: bool,
}

impl Verdict {
    pub fn is_ready(&self) -> bool {
        matches!(self, Self::Translated { .. } | Self::Kept)
    }
}

impl Move {
    pub fn towards(to: ClusterName) -> Self {
        Self { to, offsets_from: None, accepted: BTreeSet::new(), is_dry_run: false }
    }

    pub fn takes_offsets_from(&self, cluster: &ClusterName) -> bool {
        self.offsets_from.as_ref() == Some(cluster)
    }

    /// `Translated` is still to be committed and read back.
    pub(super) fn decide(&self, at: &Situation<'_>) -> Verdict {
        let Situation { home, standby, group, plan, .. } = *at;
        if self.to == *home {
            return self.decide_at_home(at);
        }
        if group.has_members_at(group.home) {
            return Verdict::Waiting(format!("it has members at cluster {home}; stop them"));
        }
        if !at.is_quiet {
            return Verdict::Waiting(format!(
                "its offsets at cluster {home} must stay unchanged for a moment: a consumer that uses assign() commits \
                 without being a member"
            ));
        }
        let has_all_offsets = group.positions.iter().all(|position| position.committed_at_target.is_some());
        if self.takes_offsets_from(standby) && has_all_offsets && !group.positions.is_empty() {
            return Verdict::Kept;
        }
        if let Some(why) = at.untranslated(|position| position.is_copied) {
            return Verdict::Waiting(why);
        }
        if self.takes_offsets_from(standby) {
            return Verdict::Kept;
        }
        if self.offsets_from.is_none() {
            if plan.is_undecided {
                return Verdict::Waiting(format!("its offsets at cluster {standby} are being checked"));
            }
            if plan.has_other_commits && group.has_conflict {
                return Verdict::Refused(at.conflict());
            }
            if plan.has_other_commits || at.has_members_at_standby() && !group.has_conflict {
                return Verdict::Kept;
            }
        }
        if at.has_members_at_standby() {
            return Verdict::Waiting(format!(
                "it has members at cluster {standby}, so its offsets cannot be committed there; stop them, or keep \
                 theirs with --offsets-from {standby}"
            ));
        }
        self.unaccepted_risk(at).map_or_else(|| at.translated(), Verdict::Refused)
    }

    fn decide_at_home(&self, at: &Situation<'_>) -> Verdict {
        let Situation { route, home, standby, group, plan, .. } = *at;
        let there = command!("replisome group move {} --route {} --to {}", group.name, route, standby);
        // Its consumers would start by `auto.offset.reset`.
        if group.positions.is_empty() && !group.standby_only.is_empty() && !self.takes_offsets_from(home) {
            return Verdict::Refused(format!(
                "it has offsets only at cluster {standby}, which is not its home; to discard them, add --offsets-from \
                 {home}; to take them along, first run {there}"
            ));
        }
        // Without such commits, it is the repetition of a move that has succeeded.
        if self.takes_offsets_from(standby) && plan.has_other_commits {
            return Verdict::Refused(format!(
                "its home is cluster {home} already; to take the offsets of cluster {standby}, move it there and back: {}",
                there.with("--offsets-from", [standby])
            ));
        }
        if !self.takes_offsets_from(home) {
            return Verdict::Unchanged;
        }
        if at.has_members_at_standby() {
            return Verdict::Waiting(format!("it has members at cluster {standby}; stop them"));
        }
        at.untranslated(|position| position.next_at_target.is_some()).map_or_else(|| at.translated(), Verdict::Waiting)
    }

    fn unaccepted_risk(&self, at: &Situation<'_>) -> Option<String> {
        let Situation { home, standby, group, .. } = *at;
        if group.missing() > 0 && !self.accepted.contains(&Risk::UnreadRecords) {
            return Some(format!(
                "up to {} not at cluster {standby}; let it read on at cluster {home}, or add --accept unread-records",
                counted_with(grouped(group.missing()), "unread record", ["is", "are"])
            ));
        }
        let until = |position: &Position| Some(format!("offset {} of {}", position.settled_until?, position.source));
        let offsets = Vec::from_iter(group.positions.iter().filter_map(until));
        if offsets.is_empty() || self.accepted.contains(&Risk::RepeatedRecords) {
            return None;
        }
        Some(format!(
            "it would read stranded records at cluster {standby} that were recovered or dismissed; let it read up to {} \
             at cluster {home}, or add --accept repeated-records",
            listed(offsets)
        ))
    }
}

impl Situation<'_> {
    fn has_members_at_standby(&self) -> bool {
        self.group.has_members_at(self.group.home.other())
    }

    fn untranslated(&self, is_done: impl Fn(&Position) -> bool) -> Option<String> {
        if let Some(error) = self.group.failure() {
            return Some(format!("its sync fails: {error}"));
        }
        let open = self.group.positions.iter().filter(|position| !is_done(position));
        let topics = BTreeSet::from_iter(open.map(|position| &position.source.topic));
        (!topics.is_empty()).then(|| {
            format!(
                "records that it has read in {} are not copied or not found yet; if this lasts, see {}",
                listed(&topics),
                command!("replisome route describe {}", self.route)
            )
        })
    }

    /// A presumed commit is replaced, so the records between it and the translation count too.
    fn translated(&self) -> Verdict {
        let mut repeated_max = 0;
        for position in &self.group.positions {
            repeated_max += position.repeated_max;
            if self.plan.kept.contains(&position.target) && !self.plan.current.contains_key(&position.target) {
                let offsets = position.committed_at_target.zip(position.next_at_target);
                repeated_max += offsets.map_or(0, |(current, translated)| current.abs_diff(translated));
            }
        }
        Verdict::Translated { repeated_max }
    }

    fn conflict(&self) -> String {
        let Self { home, standby, group, .. } = *self;
        let differing = group.positions.iter().filter_map(|position| {
            let translated = position.next_at_target?;
            let current = position.committed_at_target.filter(|current| *current != translated)?;
            Some(format!(
                "{} is at {} at {home} ({translated} if translated) and at {current} at {standby}",
                position.source, position.next_at_source
            ))
        });
        let extra = group.standby_only.iter().map(|partition| format!("{partition} has an offset only at {standby}"));
        format!(
            "both clusters have commits of their own: {}; choose with --offsets-from {home} or --offsets-from {standby}",
            listed(differing.chain(extra))
        )
    }
}

#[cfg(test)]
mod tests {
    use common::reason::Side;

    use super::*;

    const EXACT: Verdict = Verdict::Translated { repeated_max: 0 };

    fn request(to: &str, offsets_from: Option<&str>) -> Move {
        Move { offsets_from: offsets_from.map(|name| name.parse().unwrap()), ..Move::towards(to.parse().unwrap()) }
    }

    /// For a stopped group whose home is west.
    fn verdict(request: &Move, change: fn(&mut GroupStatus, &mut CommitPlan)) -> Verdict {
        let mut group = GroupStatus::new("g", Side::Source);
        group.positions.push(Position::translated(70, 50));
        let mut plan = CommitPlan::default();
        change(&mut group, &mut plan);
        request.decide(&Situation {
            route: &"r".parse().unwrap(),
            home: &"west".parse().unwrap(),
            standby: &"east".parse().unwrap(),
            group: &group,
            plan: &plan,
            is_quiet: true,
        })
    }

    fn conflict(group: &mut GroupStatus, plan: &mut CommitPlan) {
        group.positions[0].committed_at_target = Some(60);
        group.has_conflict = true;
        plan.has_other_commits = true;
    }

    #[test]
    fn a_move_waits_for_members_and_copies_and_a_repair_does_not() {
        let changes: [fn(&mut GroupStatus, &mut CommitPlan); 2] =
            [|group, _| group.has_members.source = true, |group, _| group.positions[0].is_copied = false];
        for change in changes {
            assert!(matches!(verdict(&request("east", None), change), Verdict::Waiting(_)));
            assert_eq!(verdict(&request("west", Some("west")), change), EXACT);
        }
    }

    #[test]
    fn commits_in_both_clusters_need_a_choice() {
        let refused = verdict(&request("east", None), conflict);
        assert!(matches!(&refused, Verdict::Refused(why) if why.contains("70 at west") && why.contains("60 at east")));
        assert_eq!(verdict(&request("east", Some("west")), conflict), EXACT);
        assert_eq!(verdict(&request("east", Some("east")), conflict), Verdict::Kept);
        assert_eq!(verdict(&request("east", None), |_, plan| plan.has_other_commits = true), Verdict::Kept);
    }

    #[test]
    fn a_repeated_move_never_replaces_the_offsets_at_home() {
        assert_eq!(verdict(&request("west", None), conflict), Verdict::Unchanged);
        assert_eq!(verdict(&request("west", Some("east")), |_, _| {}), Verdict::Unchanged);
        assert!(matches!(verdict(&request("west", Some("east")), conflict), Verdict::Refused(_)));
    }

    #[test]
    fn missing_and_settled_records_must_be_accepted() {
        let changes: [fn(&mut GroupStatus, &mut CommitPlan); 2] =
            [|group, _| group.positions[0].missing = 3, |group, _| group.positions[0].settled_until = Some(90)];
        for (change, risk) in changes.into_iter().zip([Risk::UnreadRecords, Risk::RepeatedRecords]) {
            let refused = verdict(&request("east", None), change);
            assert!(matches!(&refused, Verdict::Refused(why) if why.ends_with(risk.name())), "{refused:?}");
            assert_eq!(verdict(&Move { accepted: [risk].into(), ..request("east", None) }, change), EXACT);
        }
    }

    #[test]
    fn a_group_with_offsets_only_at_the_standby_is_not_ready_at_home() {
        fn begun_at_east(group: &mut GroupStatus, _: &mut CommitPlan) {
            group.standby_only = group.positions.drain(..).map(|position| position.target).collect();
        }
        let refused = verdict(&request("west", None), begun_at_east);
        assert!(matches!(&refused, Verdict::Refused(why) if why.contains("--route r --to east")), "{refused:?}");
        assert_eq!(verdict(&request("west", Some("west")), begun_at_east), EXACT);
    }
}
