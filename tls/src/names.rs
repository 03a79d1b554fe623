//! The names of members in certificates. Pure.
//!
//! A certificate has the DNS name `NAME.ROLE.replisome`. Controllers also have `controller.replisome`: this is what others expect
//! when they connect. So certificates do not depend on addresses.
//!
//! A wildcard must be a whole label. So `worker/PREFIX-*` is `*.PREFIX.worker.replisome`, and `worker/*` is `*.worker.replisome`.

use common::ids::MemberName;
use common::member::{Member, Name, Role};

/// The last part of the names.
const DOMAIN: &str = ".replisome";

/// The name that each controller has.
pub const CONTROLLER: &str = "controller.replisome";

/// The DNS names in the certificate of a member.
pub fn names_of(Member { role, name }: &Member) -> Vec<String> {
    let name = match name {
        Name::Prefix(prefix) => format!("*.{prefix}"),
        name => name.to_string(),
    };
    let own = format!("{name}.{}{DOMAIN}", role.name());
    if *role == Role::Controller { vec![CONTROLLER.to_owned(), own] } else { vec![own] }
}

/// The member with these DNS names. `None` if there is none, or several.
pub fn member_of<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<Member> {
    let mut members: Vec<Member> = names.into_iter().filter_map(find).collect();
    members.sort();
    members.dedup();
    // The name that all controllers have says less than a name of their own.
    if members.len() == 2 && members.iter().all(|member| member.role == Role::Controller) {
        members.retain(|member| *member != some_controller());
    }
    if members.len() == 1 { members.pop() } else { None }
}

fn find(name: &str) -> Option<Member> {
    if name == CONTROLLER {
        return Some(some_controller());
    }
    let (name, role) = name.strip_suffix(DOMAIN)?.rsplit_once('.')?;
    let role = role.parse().ok()?;
    let name = match (role, name.strip_prefix("*.")) {
        (Role::Worker, Some(prefix)) => Name::Prefix(MemberName::new(prefix).ok()?),
        (Role::Worker, None) if name == "*" => Name::Any,
        _ => Name::One(MemberName::new(name).ok()?),
    };
    Some(Member { role, name })
}

fn some_controller() -> Member {
    Member { role: Role::Controller, name: Name::One(MemberName::new("controller").expect("legal")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_names_one_member() {
        let found = |names: &[&str]| member_of(names.iter().copied()).map(|member| member.to_string());
        for member in ["controller/1", "worker/eu.w-1_a", "worker/eu-*", "worker/*", "operator/anna", "viewer/grafana"]
        {
            let names = names_of(&member.parse().unwrap());
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            assert_eq!(found(&names).as_deref(), Some(member));
        }
        assert_eq!(found(&["*.eu.worker.replisome"]).as_deref(), Some("worker/eu-*"));
        assert_eq!(found(&["controller.replisome", "10.example.com"]).as_deref(), Some("controller/controller"));
        for names in [
            &["w1.worker.replisome", "w2.worker.replisome"][..],
            &["controller.replisome", "1.controller.replisome", "w1.worker.replisome"],
            &["controller.replisome", "w1.worker.replisome"],
            &["*.operator.replisome"],
            &["*.eu.controller.replisome"],
            &["*.replisome"],
            &["eu-*.worker.replisome"],
            &["w1.replisome"],
            &["worker.replisome"],
            &["w1.worker.replisome.example.com"],
            &["w1.admin.replisome"],
            &[],
        ] {
            assert_eq!(found(names), None, "{names:?}");
        }
    }
}
