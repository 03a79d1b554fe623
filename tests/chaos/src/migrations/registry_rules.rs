//! Which rules of real schema registries a migration meets. Pure.
//!
//! They follow from the seed, but are no dimensions: none of them may cause a report or a harm, and a new one leaves the
//! other choices of all seeds as they are.

use super::choices::Choice::*;
use super::choices::{Choices, WAVE};

/// The migrations of a wave share the registries, so each of these must allow `copy` into a context.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RegistryRule {
    /// The fleet reaches followers, whose reads lag.
    Followers,
    /// Lists are cut at a length that is no round number.
    ShortLists,
    /// East has Confluent's registry 7.6.
    OldRegistry,
    /// All registries normalize new schemas.
    Normalizing,
    DefaultRegistries,
}

/// What the subject of the values has besides its versions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SubjectRule {
    OnlyVersions,
    Metadata,
    OwnSettings,
    /// It is an alias of another subject.
    Alias,
}

impl Choices {
    pub fn registry_rule(&self) -> RegistryRule {
        use RegistryRule::*;
        let rules = [Followers, ShortLists, OldRegistry, Normalizing, DefaultRegistries];
        rules[(self.seed / WAVE) as usize % rules.len()]
    }

    pub fn subject_rule(&self) -> SubjectRule {
        match self.seed % 4 {
            1 => SubjectRule::Metadata,
            2 => SubjectRule::OwnSettings,
            3 if !self.has(OtherSubject) => SubjectRule::Alias,
            _ => SubjectRule::OnlyVersions,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::choices::BLOCK;
    use super::*;

    #[test]
    fn a_block_has_each_rule_with_copy_and_with_translate() {
        let block = Choices::of_seeds(0..BLOCK);
        for modes in [[CopySchemas, CopyIntoContext], [TranslateValues, IgnoreId]] {
            let migrations = || block.iter().filter(|choices| choices.has_any(&modes));
            assert_eq!(BTreeSet::from_iter(migrations().map(Choices::registry_rule)).len(), 5, "{modes:?}");
            assert_eq!(BTreeSet::from_iter(migrations().map(Choices::subject_rule)).len(), 4, "{modes:?}");
        }
    }
}
