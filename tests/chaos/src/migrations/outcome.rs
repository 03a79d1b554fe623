//! The results of migrations, as text and as JSON.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use super::choices::{Choices, feasible_pairs};

#[derive(Serialize)]
pub struct Outcome {
    pub seed: u64,
    choices: Vec<String>,
    ending: Ending,
    transcript: Vec<String>,
    failures: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    Unharmed,
    HarmReported,
    /// Replisome has refused a route or held a topic, for a good reason. The later steps were not taken.
    Refused,
    Failed,
}

impl Outcome {
    pub fn new(choices: &Choices, ending: Ending, transcript: Vec<String>, failures: Vec<String>) -> Self {
        let names = choices.all.iter().map(|choice| format!("{choice:?}")).collect();
        Self { seed: choices.seed, choices: names, ending, transcript, failures }
    }

    pub fn has_failed(&self) -> bool {
        self.ending == Ending::Failed
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.has_failed() {
            return write!(f, "migration {} passed: {:?}", self.seed, self.ending);
        }
        writeln!(f, "=== migration {}: {}", self.seed, self.choices.join(" "))?;
        for line in &self.transcript {
            writeln!(f, "  {line}")?;
        }
        for failure in &self.failures {
            writeln!(f, "FAILED: {failure}")?;
        }
        writeln!(f, "repeat with: make chaos SCENARIOS=migrations ARGS='--seed {} --rounds 1'", self.seed)
    }
}

pub fn summary(migrations: &[Choices], outcomes: &[Outcome]) -> String {
    let [unharmed, reported, refused, failed] =
        [Ending::Unharmed, Ending::HarmReported, Ending::Refused, Ending::Failed]
            .map(|ending| outcomes.iter().filter(|outcome| outcome.ending == ending).count());
    let covered: BTreeSet<_> = migrations.iter().flat_map(Choices::pairs).collect();
    format!(
        "{} migrations: {unharmed} without harm, {reported} with reported harm, {refused} rightly refused, \
         {failed} failed; they cover {} of {} feasible pairs of choices",
        outcomes.len(),
        covered.len(),
        feasible_pairs().len()
    )
}
