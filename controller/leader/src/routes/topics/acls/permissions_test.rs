use common::config::NameFilter;

use super::*;
use crate::fixtures::{settings, topic};

/// ACLs that allow reading, from texts such as `app topic orders`. A name that ends with `+` is a prefix.
pub fn acls(texts: &[&str]) -> BTreeSet<Acl> {
    let acl = |text: &&str| {
        let [user, resource, name] = text.split(' ').collect::<Vec<_>>()[..] else { panic!("{text}") };
        let resource = match resource {
            "topic" => Resource::Topic,
            "group" => Resource::Group,
            _ => Resource::TransactionalId,
        };
        let (principal, host, is_prefix) = (format!("User:{user}"), WILDCARD.to_owned(), name.ends_with('+'));
        Acl {
            resource,
            name: name.trim_end_matches('+').to_owned(),
            is_prefix,
            principal,
            host,
            operation: 3,
            allows: true,
        }
    };
    texts.iter().map(acl).collect()
}

/// A route that copies topic `orders` to `target`, and the groups that start with `bill`. The source has the group `billing`.
pub fn names(target: &str, acls: &BTreeSet<Acl>) -> Names {
    let groups = Some(NameFilter { include: vec!["bill.*|replisome.*".to_owned()], exclude: Vec::new() });
    let existing = ["billing", "other", "replisome.f.r"].map(str::to_owned);
    Names::new(
        &RouteSettings { groups, ..settings() },
        [(&topic("orders"), &topic(target))].into_iter(),
        &existing,
        acls,
    )
}

#[test]
fn acls_follow_the_names_of_copied_topics_and_groups() {
    for (given, target, expected) in [
        ("a topic orders", "west.orders", &["a topic west.orders"][..]),
        ("a topic ord+", "orders", &["a topic ord+"]),
        ("a topic ord+", "west.orders", &["a topic west.ord+"]),
        ("a topic ord+", "orders.dr", &["a topic orders.dr"]),
        ("a topic *", "orders", &["a topic orders"]),
        ("a topic ord", "orders", &[]),
        ("a topic pay+", "orders", &[]),
        ("a group billing", "west.orders", &["a group billing"]),
        ("a group bill-next-year", "orders", &["a group bill-next-year"]),
        ("a group bi+", "west.orders", &["a group bi+"]),
        ("a group *", "orders", &["a group billing"]),
        ("a group other", "orders", &[]),
        ("a group replisome.+", "orders", &[]),
        ("a id orders", "orders", &[]),
    ] {
        let given = acls(&[given]);
        let translated: BTreeSet<Acl> = names(target, &given).translate(&given).into_keys().collect();
        assert_eq!(translated, acls(expected), "{given:?}");
    }
}

#[test]
fn the_other_groups_and_the_transactional_ids_of_an_application_are_lacking_unless_wider_acls_cover_them() {
    let needed = ["app topic orders", "app group other", "app id tx-+"];
    let here = acls(&[&needed[..], &["app topic secret", "app group replisome.+", "stranger id tx-2"]].concat());
    let lacking = |there| names("orders", &here).lacking(&here, &acls(there)).into_keys().collect::<BTreeSet<_>>();
    assert_eq!(lacking(&[]), acls(&needed));
    assert_eq!(lacking(&["* topic ord+", "app group *", "app id t+"]), acls(&[]));
    assert_eq!(lacking(&["stranger topic orders", "app topic other", "app id tx-"]), acls(&needed));
}

#[test]
fn users_are_lacking_unless_their_acls_are_for_other_topics() {
    let user = |name: &str, mechanism| ScramUser { name: name.to_owned(), mechanism };
    let here = BTreeSet::from([user("app", 1), user("app", 2), user("stranger", 1), user("without-acls", 1)]);
    let (there, acls) = (BTreeSet::from([user("app", 1)]), acls(&["app topic orders", "stranger topic other"]));
    assert_eq!(names("orders", &acls).lacking_users(&acls, &here, &there), [&user("app", 2), &user("without-acls", 1)]);
}
