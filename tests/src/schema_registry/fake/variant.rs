//! The registries that the fake can imitate.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Variant {
    /// Confluent's registry 8.3, with rules and the keys of encrypted fields.
    #[default]
    Confluent,
    /// Its community edition, which drops rules and has no keys.
    Community,
    /// The community edition 7.6.0, without GUIDs, associations and pages. It stores no second version of a live
    /// schema, and removes the mode and the configuration of a subject with its last live version.
    OldConfluent,
    /// Karapace 6.2. It has no contexts, cannot change modes, ignores ids and metadata, and sorts the keys of JSON.
    Karapace,
    /// Like Redpanda, it has IMPORT mode, but refuses metadata and rules, even empty ones. It has no contexts.
    RefusesMetadata,
}

impl Variant {
    /// Whether it has contexts, metadata, and more settings than the compatibility level.
    pub fn is_confluent(self) -> bool {
        self.is_confluent_8() || self == Self::OldConfluent
    }

    /// Whether it has GUIDs, associations, pages, the global context and `"version":-1`.
    pub fn is_confluent_8(self) -> bool {
        matches!(self, Self::Confluent | Self::Community)
    }

    /// The prefix `:.CONTEXT:` of a subject; empty in the default context.
    pub(super) fn context_of(self, subject: &str) -> &str {
        match subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')) {
            Some((_, name)) if self.is_confluent() => &subject[..subject.len() - name.len()],
            _ => "",
        }
    }

    /// Puts a subject into the context of `parent`, unless it names one.
    pub(super) fn qualify(self, parent: &str, subject: &str) -> String {
        if !self.is_confluent() {
            return subject.to_owned();
        }
        let context = if self.context_of(subject).is_empty() { self.context_of(parent) } else { "" };
        format!("{context}{subject}").trim_start_matches(":.:").to_owned()
    }
}
