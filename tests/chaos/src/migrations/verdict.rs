//! Compares the harms of a migration with the reports of Replisome, in both directions. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::choices::Choices;
use super::model::{Harm, RecordId};
use super::reports::{Meaning, Report};
use super::site::{Route, Site};

type Harms = BTreeMap<(Site, Harm), BTreeSet<RecordId>>;

/// How many records a failure names.
const NAMED_MAX: usize = 8;

#[derive(Default)]
pub struct Verdict {
    /// All routes that the migration has had.
    pub routes: Vec<Route>,
    announced: BTreeSet<(Site, Harm)>,
    /// The reports that state a harm as a fact. The applications must find one of these harms.
    claims: BTreeMap<String, Vec<(Site, Harm)>>,
    failures: Vec<String>,
}

impl Verdict {
    /// A report without a cause fails the migration, and excuses nothing.
    pub fn on_report(&mut self, choices: &Choices, report: &Report) {
        let Some(Meaning { at_target, at_source, is_fact, .. }) = report.meaning(choices) else {
            self.fail(format!("report without a cause: {}", report.text));
            return;
        };
        let mut harms = Vec::from_iter(at_source.iter().map(|harm| (report.route.source, *harm)));
        for site in report.route.downstream(&self.routes) {
            harms.extend(at_target.iter().map(|harm| (site, *harm)));
        }
        self.announced.extend(&harms);
        if *is_fact {
            self.claims.insert(report.text.clone(), harms);
        }
    }

    pub fn is_all_announced(&self, harms: &Harms) -> bool {
        harms.keys().all(|harm| self.announced.contains(harm))
    }

    /// Fails once for each harm at these sites that no report has announced so far.
    pub fn check_harms(&mut self, harms: &Harms, sites: &[Site]) {
        for (&(site, harm), ids) in harms.iter().filter(|((site, _), _)| sites.contains(site)) {
            if self.announced.insert((site, harm)) {
                let named = Vec::from_iter(ids.iter().take(NAMED_MAX));
                self.fail(format!("unreported harm at {site}: {harm:?}, {} records, such as {named:?}", ids.len()));
            }
        }
    }

    pub fn fail(&mut self, failure: String) {
        if !self.failures.contains(&failure) {
            self.failures.push(failure);
        }
    }

    pub fn into_failures(mut self, harms: &Harms) -> Vec<String> {
        for (text, claimed) in self.claims {
            if !claimed.iter().any(|harm| harms.contains_key(harm)) {
                self.failures.push(format!("report of a harm that no application has found: {text}"));
            }
        }
        self.failures
    }
}

#[cfg(test)]
mod tests {
    use super::super::choices::Choice::{self, CutTarget, NoChange};
    use super::Site::{East, West};
    use super::*;

    const DELETED: &str = "records: the target has deleted 9 records that the source still has";

    /// The kinds of failures.
    fn judge(choice: Choice, before: &[&str], harms: &[(Site, Harm)], after: &[&str]) -> Vec<String> {
        let choices = Choices { seed: 0, all: vec![choice] };
        let harms: Harms = harms.iter().map(|harm| (*harm, [1].into())).collect();
        let mut verdict = Verdict::default();
        for texts in [before, after] {
            for text in texts {
                verdict.on_report(&choices, &Report::new(Route::MAIN, *text));
            }
            verdict.check_harms(&harms, &Site::ALL);
        }
        verdict.into_failures(&harms).iter().map(|failure| failure.split(':').next().unwrap().to_owned()).collect()
    }

    #[test]
    fn only_an_earlier_report_of_that_harm_at_that_site_excuses_it() {
        let lost = (East, Harm::Lost);
        assert!(judge(CutTarget, &[DELETED], &[lost], &[]).is_empty());
        assert_eq!(judge(CutTarget, &[], &[lost], &[DELETED]), ["unreported harm at east"]);
        assert_eq!(judge(CutTarget, &[DELETED], &[lost, (East, Harm::Duplicated)], &[]), ["unreported harm at east"]);
        assert_eq!(judge(CutTarget, &[DELETED], &[lost, (West, Harm::Lost)], &[]), ["unreported harm at west"]);
    }

    #[test]
    fn a_warning_about_a_healthy_migration_fails() {
        assert_eq!(judge(NoChange, &["something may be wrong"], &[], &[]), ["report without a cause"]);
        assert_eq!(judge(CutTarget, &[DELETED], &[], &[]), ["report of a harm that no application has found"]);
    }

    #[test]
    fn a_report_does_not_excuse_a_loss_that_nobody_else_has_caused() {
        let failures = judge(NoChange, &[DELETED], &[(East, Harm::Lost)], &[]);
        assert_eq!(failures, ["report without a cause", "unreported harm at east"]);
    }
}
