//! The rules that a history can break. Their names appear in the table of a search.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A cluster lacks a record that it had, or that a switch should have brought.
    Lost,
    Duplicated,
    /// A planned switch has passed although the target has records of a test, or a feed has copied what it should drop.
    ForeignRecords,
    /// A topic is not copied, although nothing is in its way.
    Stalled,
    /// The target lacks a record from before the reported recovery point.
    FalseRecoveryPoint,
    /// `route recover` has not brought a stranded record.
    Unrecovered,
    GroupSkips,
    /// More than the reported group age allows.
    GroupRepeats,
    /// A failover has undone what a group did at the standby during the outage.
    OutageWorkRepeats,
    /// A new application at an aggregate starts behind records, because a group of its sources has its name.
    NamesakeSkips,
    /// A user can read records at the target that the source denies them.
    Exposed,
    /// The target has an ACL of a topic or group that the route has nothing to do with.
    ForeignAcl,
    /// An application lacks its ACL at the target after a planned switch, or `--acls on` does not copy it.
    LockedOut,
    /// A standby is no standby any more.
    VerdictLost,
    VerdictUnknown,
    /// A standby is ready, although one of its topics is not copied.
    FalseReady,
    /// A standby is not ready, although nothing is wrong with it.
    FalseNotReady,
    FeedIsStandby,
    /// The failover of a site has reversed a feed.
    FeedSwitched,
    /// The dry run of a failover exits with 0 for a standby that is not ready.
    DryRunPasses,
    /// A planned switch passes for a standby that is not ready.
    SwitchPasses,
    /// `status` has a problem or a note, although nobody has made a mistake.
    FalseFinding,
    /// A command fails, although no mistake explains that.
    Refused,
}

impl Kind {
    /// Such as `group-skips`.
    pub fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            name.extend((letter.is_uppercase() && !name.is_empty()).then_some('-'));
            name.push(letter.to_ascii_lowercase());
        }
        name
    }
}
