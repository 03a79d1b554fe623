//! The members of a fleet, and the people and programs that use it.

use std::fmt;
use std::str::FromStr;

use crate::ids::{InvalidName, MemberName, WorkerId};

/// What a member is allowed to do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    Controller,
    Worker,
    /// Changes the fleet.
    Operator,
    /// Reads the fleet's state.
    Viewer,
}

impl Role {
    pub const ALL: [Self; 4] = [Self::Controller, Self::Worker, Self::Operator, Self::Viewer];

    pub fn name(self) -> &'static str {
        match self {
            Self::Controller => "controller",
            Self::Worker => "worker",
            Self::Operator => "operator",
            Self::Viewer => "viewer",
        }
    }
}

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        Self::ALL.into_iter().find(|role| role.name() == text).ok_or_else(|| UnknownRole(text.to_owned()))
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0:?} is not a role: use controller, worker, operator or viewer")]
pub struct UnknownRole(String);

/// A member, written as `ROLE/NAME`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Member {
    pub role: Role,
    pub name: Name,
}

/// The name of a member. Only workers can share one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Name {
    One(MemberName),
    /// `PREFIX-*`: each id that starts with the prefix and a hyphen, like the pods of a StatefulSet.
    Prefix(MemberName),
    /// `*`: each id.
    Any,
}

impl Member {
    /// Whether this member may act as the worker with this id.
    pub fn is_worker(&self, id: &WorkerId) -> bool {
        let rest = |prefix: &MemberName| id.as_str().strip_prefix(prefix.as_str());
        self.role == Role::Worker
            && match &self.name {
                Name::One(name) => rest(name) == Some(""),
                Name::Prefix(prefix) => rest(prefix).is_some_and(|rest| rest.starts_with('-')),
                Name::Any => true,
            }
    }

    /// Whether it stands for many workers.
    pub fn is_shared(&self) -> bool {
        !matches!(self.name, Name::One(_))
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidMember {
    #[error("{0:?} has no role: write ROLE/NAME, such as worker/w1")]
    NoRole(String),
    #[error("{0:?} is not valid: only workers can share a name, written as worker/PREFIX-* or worker/*")]
    Wildcard(String),
    #[error(transparent)]
    Role(#[from] UnknownRole),
    #[error(transparent)]
    Name(#[from] InvalidName),
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.role.name(), self.name)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(name) => write!(f, "{name}"),
            Self::Prefix(prefix) => write!(f, "{prefix}-*"),
            Self::Any => write!(f, "*"),
        }
    }
}

impl FromStr for Member {
    type Err = InvalidMember;

    fn from_str(text: &str) -> Result<Self, InvalidMember> {
        let (role, name) = text.split_once('/').ok_or_else(|| InvalidMember::NoRole(text.to_owned()))?;
        let role = role.parse()?;
        let name = match (role, name.strip_suffix("-*")) {
            (Role::Worker, Some(prefix)) => Name::Prefix(MemberName::new(prefix)?),
            (Role::Worker, None) if name == "*" => Name::Any,
            _ if name.contains('*') => return Err(InvalidMember::Wildcard(text.to_owned())),
            _ => Name::One(MemberName::new(name)?),
        };
        Ok(Self { role, name })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_needs_a_role_and_a_valid_name() {
        assert_eq!("worker/w1".parse::<Member>().unwrap().to_string(), "worker/w1");
        for (text, why) in
            [("w1", "ROLE/NAME"), ("boss/w1", "not a role"), ("worker/", "not valid"), ("worker/a b", "not valid")]
        {
            let error = text.parse::<Member>().unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn only_workers_share_a_name_and_only_within_its_prefix() {
        let ids = ["eu", "eu-0", "eu-west-12", "europe-0", "us-eu-0"];
        let allowed = |member: &str| {
            let member: Member = member.parse().unwrap();
            ids.into_iter().filter(|id| member.is_worker(&id.parse().unwrap())).collect::<Vec<_>>()
        };
        assert_eq!(allowed("worker/eu"), ["eu"]);
        assert_eq!(allowed("worker/eu-*"), ["eu-0", "eu-west-12"]);
        assert_eq!(allowed("worker/*"), ids);
        assert!(allowed("operator/eu").is_empty());
        for text in ["operator/*", "controller/c-*", "worker/eu*", "worker/*-0", "worker/-*", "worker/*-*"] {
            assert!(text.parse::<Member>().is_err(), "{text}");
        }
    }
}
