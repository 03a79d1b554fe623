//! Copies an alias, which is a name that stands for another subject.

use kafka_core::client::schemas::TopicPair;
use kafka_core::error::Error;
use kafka_core::schema_names::{SubjectPair, subject_of};
use kafka_core::transform::Field;

use crate::replication::Replication;
use crate::settings::{ALIAS, SubjectConfig};
use crate::{is_outage, settings_sync};

pub enum AliasState {
    Present,
    /// Nothing speaks against a write, but none was allowed.
    Missing,
    /// Why it cannot be written.
    Refused(String),
}

impl Replication<'_> {
    /// For a worker: consumers in a context find an id only through the alias. The leader reports any obstacle.
    pub(super) fn replicate_alias_of(&self, topics: &TopicPair, field: Field) -> Result<(), Error> {
        let name = SubjectPair::new(&subject_of(&topics.source, field), Some(topics));
        let result = self.registries.source.alias(&name.source).and_then(|alias| match alias {
            Some(alias) => self.replicate_alias(&name, &SubjectPair::new(&alias, Some(topics)), None).map(drop),
            None => Ok(()),
        });
        match result {
            Err(error) if is_outage(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Lets `name` stand for `subject` at the target too. Another alias is replaced only if it is the `agreed` one.
    pub(super) fn replicate_alias(
        &self,
        name: &SubjectPair,
        subject: &SubjectPair,
        agreed: Option<&str>,
    ) -> Result<AliasState, Error> {
        let target = &self.registries.target;
        let refused = |why: &str| Ok(AliasState::Refused(why.to_owned()));
        if subject.source.starts_with(":.") {
            return refused("that is in another context, which is not supported");
        }
        match target.alias(&name.target)? {
            Some(found) if found == subject.target => return Ok(AliasState::Present),
            Some(found) if Some(found.as_str()) == agreed => {}
            Some(found) => return refused(&format!("of {found} at the target")),
            None if name.target == subject.target => return Ok(AliasState::Present),
            None if target.version_numbers(&name.target, false)?.is_empty() => {}
            None => {
                return refused(
                    "has versions at the target, which an alias would hide; if they are copies, set it there",
                );
            }
        }
        if !(self.may_write)() {
            return Ok(AliasState::Missing);
        }
        match settings_sync::put(target, &name.target, &SubjectConfig::default().with(ALIAS, &subject.target)) {
            Ok(written) if written.stored.alias().is_some() => Ok(AliasState::Present),
            Ok(_) => refused(&format!("{target} has not stored it")),
            Err(error) if is_outage(&error) => Err(error),
            Err(error) => refused(&format!("the target refuses that: {error}")),
        }
    }
}
