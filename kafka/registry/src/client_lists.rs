//! Lists subjects and versions, page by page.

use std::collections::BTreeSet;

use kafka_core::error::{Error, ErrorKind};

use crate::client::{ListedVersion, Registry, SUBJECTS_MAX, SubjectList, VERSIONS_MAX};
use crate::contexts::ForeignSubject;
use crate::paging::{self, List};

/// With 40 kB for each schema, a page still fits into a response.
const SCHEMAS_PER_PAGE: usize = 200;

impl Registry {
    /// With the soft-deleted ones.
    pub(super) fn subjects(&self) -> Result<SubjectList, Error> {
        let contexts = if self.context_prefix.is_empty() { "" } else { "&subjectPrefix=:*:" };
        let path = format!("/subjects?deleted=true{contexts}");
        let page_at = |offset| {
            let response = self.send("GET", &paging::with_offset(&path, offset), None)?;
            if response.status == 404 {
                let remedy = "check the path in schema.registry.url, such as /apis/ccompat/v6 for Apicurio";
                return Err(Error::new(ErrorKind::Config, format_args!("{self} responds with HTTP 404; {remedy}")));
            }
            self.decode::<Vec<String>>(&response)
        };
        let List { items: all, is_complete, .. } = paging::read(page_at, |all| all.len() > SUBJECTS_MAX)?;
        if all.len() > SUBJECTS_MAX {
            return Err(Error::new(ErrorKind::Other, format_args!("{self} has more than {SUBJECTS_MAX} subjects")));
        }
        let names = all.iter().filter_map(|name| self.unqualified(name)).collect();
        let foreign = all.iter().filter(|name| self.unqualified(name).is_none()).map(|name| ForeignSubject::new(name));
        Ok(SubjectList { names, foreign: foreign.collect(), is_complete })
    }

    pub(super) fn version_numbers(&self, subject: &str, with_deleted: bool) -> Result<BTreeSet<i32>, Error> {
        Ok(self.list_versions(subject, with_deleted, |_| false)?.items)
    }

    /// Soft-deleted ones count.
    pub(super) fn detect_versions(&self, subject: &str) -> Result<bool, Error> {
        Ok(!self.list_versions(subject, true, |found| !found.is_empty())?.items.is_empty())
    }

    /// Those of these versions that are not soft-deleted.
    pub(super) fn live_among(&self, subject: &str, numbers: &BTreeSet<i32>) -> Result<BTreeSet<i32>, Error> {
        let list = || self.list_versions(subject, false, |found| found.is_superset(numbers));
        let mut live = list()?;
        // A deletion between two pages hides a live version.
        if live.pages > 1 && !live.items.is_superset(numbers) {
            live.items.extend(list()?.items);
        }
        Ok(numbers & &live.items)
    }

    fn list_versions(
        &self,
        subject: &str,
        with_deleted: bool,
        has_enough: impl Fn(&BTreeSet<i32>) -> bool,
    ) -> Result<List<i32>, Error> {
        let query = if with_deleted { "?deleted=true" } else { "" };
        let path = format!("/subjects/{}/versions{query}", self.encoded(subject));
        let page_at = |offset| self.get::<Vec<i32>>(&paging::with_offset(&path, offset)).map(Option::unwrap_or_default);
        let list = paging::read(page_at, |found| found.len() > VERSIONS_MAX || has_enough(found))?;
        if list.items.len() > VERSIONS_MAX {
            let text = format!("a subject in {self} has more than {VERSIONS_MAX} versions");
            return Err(Error::new(ErrorKind::Other, text));
        }
        Ok(list)
    }

    /// Of each subject whose name or alias begins with `prefix`. Some registries list the others too.
    pub(super) fn latest_versions(&self, prefix: &str) -> Result<Vec<ListedVersion>, Error> {
        self.listed_versions(prefix, "aliases=true&latestOnly=true")
    }

    /// With the soft-deleted ones. A list of more than `SUBJECTS_MAX` is incomplete.
    pub(super) fn all_versions(&self) -> Result<Vec<ListedVersion>, Error> {
        self.listed_versions("", "deleted=true")
    }

    fn listed_versions(&self, prefix: &str, query: &str) -> Result<Vec<ListedVersion>, Error> {
        let prefix = self.encoded(prefix);
        let path = format!("/schemas?subjectPrefix={prefix}&{query}&limit={SCHEMAS_PER_PAGE}");
        let page_at =
            |offset| self.get::<Vec<ListedVersion>>(&paging::with_offset(&path, offset)).map(Option::unwrap_or_default);
        let localized = |listed: ListedVersion| ListedVersion {
            subject: self.unqualified(&listed.subject).unwrap_or_default(),
            aliases: listed.aliases.iter().filter_map(|alias| self.unqualified(alias)).collect(),
            ..listed
        };
        Ok(paging::read(page_at, |all| all.len() > SUBJECTS_MAX)?.items.into_iter().map(localized).collect())
    }
}
