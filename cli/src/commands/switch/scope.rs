//! The part of a route that a switch moves. Pure.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{Group, Route, Topic};

pub struct Scope {
    pub route: Route,
    /// The source topics that the operator has named. Empty for the whole route.
    pub named: BTreeSet<String>,
}

impl Scope {
    pub fn whole(route: Route) -> Self {
        Self { route, named: BTreeSet::new() }
    }

    /// Whether the topic is still to be switched.
    pub fn moves(&self, topic: &Topic) -> bool {
        !self.route.switched && !topic.switched && (self.named.is_empty() || self.named.contains(&topic.topic))
    }

    /// Leaves the groups with their offsets in the moving topics. Returns those that also read topics which stay, with these topics.
    pub fn narrow(&self, groups: &mut Vec<Group>, topics: &[Topic]) -> BTreeMap<String, BTreeSet<String>> {
        let switched: BTreeSet<&String> =
            topics.iter().filter(|topic| topic.switched).map(|topic| &topic.topic).collect();
        let mut split = BTreeMap::new();
        groups.retain_mut(|group| {
            group.left_out.retain(|topic| !switched.contains(topic));
            let staying =
                group.offsets.extract_if(.., |offset| !self.named.is_empty() && !self.named.contains(&offset.topic));
            let staying: BTreeSet<String> = staying.map(|offset| offset.topic).collect();
            if staying.is_empty() || group.offsets.is_empty() {
                return staying.is_empty();
            }
            // The state can be due to the topics that stay.
            let is_level = group
                .offsets
                .iter()
                .all(|offset| offset.target_offset.is_some() && offset.stored_offset == offset.target_offset);
            if is_level && ["copying", "ahead"].contains(&group.state.as_str()) {
                "synced".clone_into(&mut group.state);
            }
            split.insert(group.name.clone(), staying);
            true
        });
        split
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::GroupOffset;

    use super::*;

    /// A group that is behind in topic `b`.
    fn group(name: &str, topics: &[&str]) -> Group {
        let offset = |topic: &&str| {
            let target_offset = (*topic != "b").then_some(5);
            GroupOffset { topic: (*topic).to_owned(), target_offset, stored_offset: Some(5), ..GroupOffset::default() }
        };
        let state = if topics.contains(&"b") { "copying" } else { "synced" }.to_owned();
        Group { name: name.to_owned(), state, offsets: topics.iter().map(offset).collect(), ..Group::default() }
    }

    #[test]
    fn only_the_groups_of_the_named_topics_count_and_those_that_would_be_split_are_found() {
        let all = vec![group("moves", &["a"]), group("stays", &["b"]), group("split", &["a", "b"])];
        let (mut groups, scope) = (all.clone(), Scope { route: Route::default(), named: ["a".to_owned()].into() });
        assert_eq!(scope.narrow(&mut groups, &[]), [("split".to_owned(), ["b".to_owned()].into())].into());
        assert_eq!(groups, [group("moves", &["a"]), group("split", &["a"])]);
        let mut groups = all.clone();
        assert!(Scope::whole(Route::default()).narrow(&mut groups, &[]).is_empty() && groups == all);
    }
}
