//! Derives from the findings of a check which guarantees and options a target supports. Pure.

use super::findings::Probe::{
    AddPartitions, AlterConfigs, Batches, Brokers, CommitOffsets, CreateTopic, DeleteRecords, DeleteTopic,
    DescribeConfigs, Gzip, IdsAccepted, IdsReturned, Lz4, Markers, Read, RecordsUnchanged, RepeatDropped, RepeatMarked,
    SkipRefused, Snappy, Uncompressed, Write, Zstd,
};
use super::findings::{Finding, Findings, Outcome, Probe};

/// A guarantee or an option.
#[derive(Debug)]
pub struct Feature {
    /// A stable name for scripts.
    pub name: &'static str,
    needs: &'static [Probe],
    /// The consequence if the feature is unavailable.
    otherwise: &'static str,
}

pub const AT_LEAST_ONCE: Feature =
    Feature { name: "at-least-once", needs: &[Brokers, Write], otherwise: "routes cannot copy to this cluster" };

pub(crate) const EXACTLY_ONCE: Feature = Feature {
    name: "exactly-once",
    needs: &[Brokers, Batches, Write, Read, RecordsUnchanged, IdsAccepted, IdsReturned, RepeatDropped, SkipRefused],
    otherwise: "records can arrive twice after a failure",
};

pub const GROUPS: Feature = Feature {
    name: "groups",
    needs: &[Batches, Read, IdsAccepted, CommitOffsets],
    otherwise: "--groups does not work",
};

pub const FEATURES: &[Feature] = &[
    AT_LEAST_ONCE,
    EXACTLY_ONCE,
    Feature {
        name: "overlapping-workers",
        needs: &[IdsAccepted, RepeatMarked],
        otherwise: "a batch can be repeated or missing if two workers copy a partition at once while its source is \
                    compacted or truncated",
    },
    Feature { name: "engine-batches", needs: &[Batches, Write, IdsAccepted], otherwise: "use --engine records" },
    Feature {
        name: "original-codecs",
        needs: &[Uncompressed, Gzip, Snappy, Lz4, Zstd],
        otherwise: "such batches are rebuilt with a codec that is accepted, which costs CPU time",
    },
    Feature {
        name: "offsets-identical",
        needs: &[Batches, Read, IdsAccepted, IdsReturned, RepeatDropped, Markers, DeleteRecords],
        otherwise: "use --offsets translated",
    },
    GROUPS,
    Feature {
        name: "manage-topics",
        needs: &[CreateTopic, DescribeConfigs, AlterConfigs, AddPartitions],
        otherwise: "create and change topics yourself, with --manage-topics off",
    },
    Feature { name: "on-delete-delete", needs: &[DeleteTopic], otherwise: "use --on-delete stop or keep" },
];

impl Feature {
    /// A feature is available if all probes that it needs have succeeded. One failed probe rules it out, even if others
    /// are unknown.
    pub fn conclude(&self, findings: &Findings) -> Finding {
        let is_untested = |probe: &Probe| *probe == CommitOffsets && findings.is_group_denied;
        let outcome_of =
            |probe: &Probe| if is_untested(probe) { Outcome::Unknown } else { findings.get(*probe).outcome };
        let worst = self.needs.iter().map(outcome_of).min().unwrap_or(Outcome::Unknown);
        let causes = self.needs.iter().filter(|probe| outcome_of(probe) == worst).map(|probe| probe.name());
        let causes = Vec::from_iter(causes).join(", ");
        match worst {
            Outcome::Yes => Finding::yes(),
            Outcome::No => Finding::no(format!("needs {causes}; {}", self.otherwise)),
            Outcome::Unknown if self.needs.iter().any(is_untested) => Finding::unknown(format!(
                "needs {causes}; ACLs deny the scratch group, but --groups needs Read only on the groups that it selects"
            )),
            Outcome::Unknown => Finding::unknown(format!("needs {causes}")),
        }
    }
}

/// The name of the strongest guarantee that is known to hold.
pub fn delivery(findings: &Findings) -> Option<&'static str> {
    let holds = |feature: &Feature| feature.conclude(findings).outcome == Outcome::Yes;
    [EXACTLY_ONCE, AT_LEAST_ONCE].into_iter().find(holds).map(|feature| feature.name)
}
