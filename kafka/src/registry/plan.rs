//! Compares the versions and settings of a subject in both registries, and decides what to write. Pure.

use std::rc::Rc;

use common::record_rules::IdMode;

use super::schema::Version;

/// The versions of a subject, with the soft-deleted ones, by rising number.
pub type History = Vec<Rc<Version>>;

/// One subject in both registries.
pub struct Histories {
    pub mode: IdMode,
    pub source: History,
    pub target: History,
}

impl Histories {
    /// The target's version for one of the source. Of several, the oldest counts, so later ones change no id.
    pub fn copy_of(&self, original: &Version) -> Option<Rc<Version>> {
        let mut equivalent = self.target.iter().filter(|copy| copy.meaning == original.meaning);
        if self.mode == IdMode::Keep {
            return equivalent.find(|copy| copy.id == original.id && copy.number == original.number).cloned();
        }
        // Versions that differ only in layout or metadata keep separate ids, which the reverse route maps back.
        let is_taken = |copy: &Version| self.before(original).any(|earlier| is_verbatim(earlier, copy));
        let verbatim = equivalent.clone().find(|copy| is_verbatim(original, copy));
        let reprinted = || equivalent.find(|copy| copy.schema.has_contract_of(&original.schema) && !is_taken(copy));
        verbatim.or_else(reprinted).cloned()
    }

    /// The versions that the target gets even if no record needs them. A registration appends a live version, so with
    /// `Translate` these are only those that leave the right one as the latest.
    pub fn due(&self) -> &[Rc<Version>] {
        if self.mode == IdMode::Keep {
            return &self.source;
        }
        let end = self.source.iter().rposition(|version| !version.is_deleted).map_or(0, |last| last + 1);
        let start = self.source.iter().rposition(|version| self.copy_of(version).is_some()).unwrap_or(0);
        self.source.get(start..end).unwrap_or_default()
    }

    /// Whether the target has a live version that the source lacks. Then the subject is the target's own.
    /// `reprinted_ids` are the target's ids of copies whose text it has changed.
    pub fn has_own_versions(&self, reprinted_ids: &[i32]) -> bool {
        let is_copy = |copy: &Version| {
            reprinted_ids.contains(&copy.id) || self.source.iter().any(|original| original.meaning == copy.meaning)
        };
        self.target.iter().any(|version| !version.is_deleted && !is_copy(version))
    }

    fn before(&self, version: &Version) -> impl Iterator<Item = &Rc<Version>> {
        self.source.iter().take_while(move |earlier| earlier.number < version.number)
    }
}

fn is_verbatim(original: &Version, copy: &Version) -> bool {
    original.meaning == copy.meaning
        && original.schema.text == copy.schema.text
        && copy.schema.has_contract_of(&original.schema)
}

/// The compatibility levels of a subject. With `None`, the registry's default applies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Levels {
    pub source: Option<String>,
    pub target: Option<String>,
}

impl Levels {
    /// Whether the target's level may be replaced: it has none, or still the one that both had when they last agreed.
    pub fn is_replaceable(&self, agreed: Option<&str>) -> bool {
        self.target.is_none() || self.target.as_deref() == agreed
    }
}

#[cfg(test)]
mod tests {
    use super::super::schema::Schema;
    use super::*;

    /// A text that ends with `!` is soft-deleted.
    fn history(first_id: i32, texts: &[&str]) -> History {
        let version = |(index, text): (i32, &&str)| {
            let schema = Schema { text: text.trim_end_matches('!').to_owned(), ..Schema::default() };
            let meaning = schema.meaning(&[]);
            let is_deleted = text.ends_with('!');
            Rc::new(Version {
                number: index + 1,
                id: first_id + index,
                subject: None,
                guid: None,
                schema,
                is_deleted,
                meaning,
            })
        };
        (0..).zip(texts).map(version).collect()
    }

    fn translating(source: &[&str], target: &[&str]) -> Histories {
        Histories { mode: IdMode::Translate, source: history(1, source), target: history(11, target) }
    }

    fn target_ids(histories: &Histories) -> Vec<Option<i32>> {
        histories.source.iter().map(|version| Some(histories.copy_of(version)?.id)).collect()
    }

    #[test]
    fn a_translated_id_is_that_of_the_oldest_equal_version_even_if_it_is_deleted() {
        assert_eq!(target_ids(&translating(&["1", "2", "3"], &["2!", "2", " 1"])), [Some(13), Some(11), None]);
    }

    #[test]
    fn versions_with_another_layout_keep_separate_ids() {
        assert_eq!(target_ids(&translating(&["1", " 1"], &["1"])), [Some(11), None]);
        assert_eq!(target_ids(&translating(&["1", " 1"], &["1", " 1"])), [Some(11), Some(12)]);
    }

    #[test]
    fn an_imported_version_has_the_same_id_and_meaning() {
        let keeping = |target| target_ids(&Histories { mode: IdMode::Keep, source: history(1, &["1", "2"]), target });
        assert_eq!(keeping(history(1, &["1", "9"])), [Some(1), None]);
        assert_eq!(keeping(history(2, &["1", "2"])), [None, None]);
    }

    #[test]
    fn neither_an_old_nor_a_deleted_version_becomes_the_latest_unasked() {
        let due = |target| {
            let histories = translating(&["1", "2!", "3", "4!"], target);
            Vec::from_iter(histories.due().iter().map(|version| version.number))
        };
        assert_eq!(due(&[]), [1, 2, 3]);
        assert_eq!(due(&["3"]), [3]);
        assert!(due(&["4"]).is_empty());
    }

    #[test]
    fn a_subject_with_another_live_version_is_the_targets_own() {
        assert!(translating(&["1"], &["1", "9"]).has_own_versions(&[]));
        assert!(!translating(&["1"], &["1", "9!"]).has_own_versions(&[]));
        assert!(!translating(&["1"], &["9"]).has_own_versions(&[11]));
    }
}
