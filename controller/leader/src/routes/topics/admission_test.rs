use std::collections::BTreeSet;

use common::by_side::BySide;
use common::ids::RouteName;
use kafka_core::client::acl::{Acl, Resource, WILDCARD};
use model::topology::fixtures::{Table, name};

use super::*;
use crate::routes::topics::acls::exposure::Readers;

fn view() -> RouteView {
    let table = Table::copying(&[("ab", "copied")]);
    let route: RouteName = name("ab");
    RouteView::of(table.state(), &route, table.state().routes()[&route].incarnation).unwrap()
}

/// `+a:t` lets user `a` read topic `t`, and `-a:t` denies it.
fn acls(text: &str) -> BTreeSet<Acl> {
    let acl = |word: &str| {
        let (user, topic) = word[1..].split_once(':').unwrap();
        Acl {
            resource: Resource::Topic,
            name: topic.to_owned(),
            is_prefix: false,
            principal: format!("User:{user}"),
            host: WILDCARD.to_owned(),
            operation: 3,
            allows: word.starts_with('+'),
        }
    };
    text.split_whitespace().map(acl).collect()
}

#[test]
fn a_copy_is_exposed_only_if_it_has_a_reader_that_its_original_lacks() {
    let view = view();
    let first = |text| acls(text).pop_first().unwrap();
    for (source, target, may_allow_everyone, expected) in [
        ("", None, true, None),
        ("+a:other", None, true, None),
        ("+*:t", None, true, None),
        ("+a:t", None, false, Some(Exposure::NoAuthorizer)),
        ("+*:t -c:t", None, false, Some(Exposure::NoAuthorizer)),
        ("+a:t", Some(""), true, Some(Exposure::NoAcl)),
        ("+a:t", Some(""), false, None),
        ("+a:t", Some("+a:t"), true, None),
        ("+a:*", Some("+a:*"), true, None),
        ("+a:t", Some("+a:t +*:*"), true, Some(Exposure::Broad(first("+*:*")))),
        ("+a:t", Some("+c:*"), false, Some(Exposure::Broad(first("+c:*")))),
        ("+a:t", Some("+c:* -c:t"), false, None),
        ("+a:t", Some("+c:t"), false, Some(Exposure::Specific(first("+c:t")))),
        ("+*:t -c:t", Some("+*:t"), false, Some(Exposure::Broad(first("+*:t")))),
        ("+*:t -c:t", Some("+*:t -c:t"), false, None),
    ] {
        let here = acls(source);
        let there = target.map(acls);
        let may_allow_everyone = BySide { source: true, target: may_allow_everyone };
        let readers = Readers::new(&view.settings, &here, (&view.target, there.as_ref()), may_allow_everyone);
        assert_eq!(readers.exposure(&name("t"), &name("t")), expected, "{source} to {target:?}");
    }
    let none = acls("");
    let from_closed = Readers::new(&view.settings, &none, (&view.target, None), BySide::default());
    assert_eq!(from_closed.exposure(&name("t"), &name("t")), Some(Exposure::NoAuthorizer));
}

#[test]
fn all_objections_are_named_and_neither_a_mirror_nor_a_copied_topic_waits() {
    let mut view = view();
    view.settings.engine = Engine::Batches;
    let described = |partitions| TopicDescription {
        id: Default::default(),
        partitions,
        may_read: false,
        may_write: true,
        replication_factor: None,
        reports_authorized_operations: true,
        leader_racks: Default::default(),
    };
    let evidence = Evidence {
        contents: Contents { foreign: Some(Foreign::Found(Partition(0))), ..Contents::default() },
        exposure: Some(Exposure::NoAuthorizer),
        restamps: true,
        ..Evidence::new(&described(3), Some(&described(6)))
    };
    let verdict = |view: &RouteView, topic: &str, is_mirror| {
        admit(&Reporter { view, is_mirror, topic: &name(topic), name: &name(topic) }, &evidence)
    };
    let reason = verdict(&view, "new", false).unwrap();
    assert_eq!(reason.stop_cause(), Some(StopCause::OpenTarget));
    for text in ["no authorizer", "no copies", "6 at the target", "CreateTime", "at-least-once", "new --continue"] {
        assert!(reason.to_string().contains(text), "{text}: {reason}");
    }
    assert_eq!(verdict(&view, "new", true), None);
    assert_eq!(verdict(&view, "copied", false), None);
    view.settings.declined.extend([Protection::Acls, Protection::ExactlyOnce]);
    let reason = verdict(&view, "new", false).unwrap();
    assert_eq!(reason.stop_cause(), Some(StopCause::ForeignRecords));
    assert!(!reason.to_string().contains("at-least-once"), "{reason}");
}
