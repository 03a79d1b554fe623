//! Compares the versions of a subject in both registries, and decides what to write. Pure.

use std::rc::Rc;

use common::record_rules::IdMode;

use crate::schema::Version;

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
        let repetition = self.repetition(original);
        if repetition > 0 {
            return occurrences(&self.target, original).into_iter().nth(repetition);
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

    /// The target's versions that the source does not have in that form.
    pub fn only_at_target(&self) -> History {
        let is_at_source = |copy: &Version| self.source.iter().any(|original| is_equivalent(original, copy));
        self.target.iter().filter(|copy| !is_at_source(copy)).cloned().collect()
    }

    /// Whether `original` repeats an earlier version, whose `copy` the target has not repeated as often.
    pub fn lacks_repetition(&self, original: &Version, copy: &Version) -> bool {
        occurrences(&self.target, copy).len() <= self.repetition(original)
            && latest(&self.target).is_some_and(|latest| !is_equivalent(latest, copy))
    }

    /// How many earlier versions differ from this one only by the version number in their metadata.
    fn repetition(&self, version: &Version) -> usize {
        let all = occurrences(&self.source, version);
        all.iter().position(|other| other.schema.metadata == version.schema.metadata).unwrap_or(0)
    }

    pub fn before(&self, version: &Version) -> impl Iterator<Item = &Rc<Version>> {
        self.source.iter().take_while(move |earlier| earlier.number < version.number)
    }
}

/// The last live version.
pub fn latest(history: &[Rc<Version>]) -> Option<&Rc<Version>> {
    history.iter().rfind(|version| !version.is_deleted)
}

/// Whether an application can take one for the other.
pub fn is_equivalent(one: &Version, other: &Version) -> bool {
    one.meaning == other.meaning && one.schema.has_contract_of(&other.schema)
}

fn is_verbatim(original: &Version, copy: &Version) -> bool {
    is_equivalent(original, copy) && original.schema.text == copy.schema.text
}

/// The first version with this schema, and its repetitions.
fn occurrences(history: &[Rc<Version>], version: &Version) -> History {
    let mut found = History::from_iter(history.iter().filter(|other| is_verbatim(version, other)).cloned());
    found.dedup_by(|one, other| one.schema.metadata == other.schema.metadata);
    found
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
                schema,
                is_deleted,
                meaning,
                ..Version::default()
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
    fn a_repeated_version_has_a_copy_of_its_own() {
        let mut histories = translating(&["1", "2", "1"], &["9", "1", "2", "1"]);
        for history in [&mut histories.source, &mut histories.target] {
            let last = Rc::make_mut(history.last_mut().unwrap());
            last.schema.metadata = Some(serde_json::json!({"properties": {"confluent:version": last.number}}));
        }
        assert_eq!(target_ids(&histories), [Some(12), Some(13), Some(14)]);
        assert!(!histories.lacks_repetition(&histories.source[2], &histories.target[1]));
        histories.target.pop();
        assert!(histories.lacks_repetition(&histories.source[2], &histories.target[1]));
        assert!(!histories.lacks_repetition(&histories.source[0], &histories.target[1]));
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
