//! The groups that would miss records at the target, as of their last sync. Pure.

use common::command;
use common::ids::RouteName;

use crate::condition::{Code, Condition};
use crate::leader::groups::{GroupState, GroupStatus};

pub fn conditions(route: &RouteName, groups: &[GroupStatus]) -> Vec<Condition> {
    let describe = |code: Code, detail: &str, applies: fn(&GroupStatus) -> bool| {
        let names = Vec::from_iter(groups.iter().filter(|group| applies(group)).map(|group| &group.name));
        if names.is_empty() {
            return None;
        }
        let remedy = format!("for details: {}", command!("replisome group list --route {}", route));
        Some(Condition::failed(code, detail, remedy).on_route(route).about(names))
    };
    let ahead = describe(Code::GroupsAhead, "groups are ahead at the target, and can skip records", |group| {
        group.state == GroupState::Ahead
    });
    // A group that has moved has read further than the source knows.
    let unread = describe(Code::UnreadRecords, "the target lacks records that groups have not read", |group| {
        group.state != GroupState::InUse && group.missing() > 0
    });
    ahead.into_iter().chain(unread).collect()
}
