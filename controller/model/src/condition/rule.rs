//! The columns of the table of codes.

use common::states::Severity;

use super::ConditionState;
use crate::table::Risk;

/// What follows from a condition that is not ok.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rule {
    pub area: Area,
    /// If it has failed. An unknown state is at most a warning. `None` if it matters only when applications move.
    pub severity: Option<Severity>,
    /// Whether `status` has a note, and no problem, if the state is unknown or there is no severity.
    pub is_noted: bool,
    /// Whether it matters only to applications that move, so that `status` and plans leave it out for a feed.
    pub is_for_standbys: bool,
    /// Whether the names of its conditions are sentences, which follow the detail.
    pub has_sentences: bool,
    pub if_failed: Effect,
    pub if_unknown: Effect,
    /// A failover accepts each obstacle unless this is `Stop`. With `Warn`, it warns even if the state is ok.
    pub in_failover: Effect,
    /// Which switch reports it.
    pub occasion: Occasion,
    /// Whether its line in a switch is worth reading even if the state is ok, because it names a limit or a next step.
    pub is_remark: bool,
    /// Whether it only informs, so that a planned switch neither warns nor stops because of it.
    pub is_informational: bool,
    /// While one of these clusters does not respond, a switch reports that, and not that this is unknown.
    pub needs: Needs,
    /// Whether `--accept` with its code lets a switch pass.
    pub is_acceptable: bool,
    /// The value of `--accept` that stands for it and for similar codes.
    pub risk: Option<Risk>,
    /// The name of its line in a switch. Several codes can share one.
    pub check: &'static str,
    /// The action of its row in a plan.
    pub action: &'static str,
}

/// The kind of switch that reports a condition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Occasion {
    Any,
    Failover,
    Rolling,
    RollingCancel,
}

/// The clusters without which the state of a condition is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Needs {
    /// None, or the condition says more than that they do not respond.
    Nothing,
    Target,
    BothClusters,
}

common::named_enums! {
    /// What a condition does to a planned switch.
    Effect {
        Stop = "stops",
        Wait = "waits",
        Warn = "warns",
        /// It is not about the applications, or another code has its effect on them.
        None = "",
    }

    /// The label `kind` of the metrics of problems.
    Area {
        Controllers = "controllers",
        Workers = "workers",
        Routes = "routes",
        Partitions = "partitions",
        Topics = "topics",
        Quotas = "quotas",
        Balancing = "balancing",
        Groups = "groups",
        Clusters = "clusters",
        Versions = "versions",
        Certificates = "certificates",
    }
}

impl Rule {
    pub const fn new(area: Area, severity: Severity) -> Self {
        Self { severity: Some(severity), ..Self::at_switch(area) }
    }

    /// For what is no problem while the applications use the source.
    pub const fn at_switch(area: Area) -> Self {
        Self {
            area,
            severity: None,
            is_noted: false,
            is_for_standbys: false,
            has_sentences: false,
            if_failed: Effect::None,
            if_unknown: Effect::None,
            in_failover: Effect::None,
            occasion: Occasion::Any,
            is_remark: false,
            is_informational: false,
            needs: Needs::Nothing,
            is_acceptable: false,
            risk: None,
            check: "",
            action: "warning",
        }
    }

    pub const fn noted(self) -> Self {
        Self { is_noted: true, ..self }
    }

    /// Like `noted`, but not for a feed.
    pub const fn noted_for_standbys(self) -> Self {
        Self { is_for_standbys: true, ..self.noted() }
    }

    pub const fn only_at(self, occasion: Occasion) -> Self {
        Self { occasion, ..self }
    }

    pub const fn remark(self) -> Self {
        Self { is_remark: true, ..self }
    }

    pub const fn informational(self) -> Self {
        Self { is_informational: true, ..self.remark() }
    }

    pub const fn needs(self, needs: Needs) -> Self {
        Self { needs, ..self }
    }

    pub const fn with_sentences(self) -> Self {
        Self { has_sentences: true, ..self }
    }

    pub const fn warns(self, check: &'static str) -> Self {
        Self { check, if_failed: Effect::Warn, if_unknown: Effect::Warn, ..self }
    }

    pub const fn waits(self, check: &'static str) -> Self {
        Self { check, if_failed: Effect::Wait, if_unknown: Effect::Wait, ..self }
    }

    /// The switch waits while the state is unknown.
    pub const fn stops(self, check: &'static str, risk: Risk) -> Self {
        Self { risk: Some(risk), ..self.stops_until_named(check) }
    }

    /// For what applications need at the target. It can stay unknown for good, so that only warns.
    pub const fn needed_by_applications(self, check: &'static str) -> Self {
        self.stops_until_named(check).if_unknown(Effect::Warn).noted_for_standbys()
    }

    /// Like `stops`, for a harm that no risk stands for.
    pub const fn stops_until_named(self, check: &'static str) -> Self {
        Self { is_acceptable: true, ..self.refuses(check) }
    }

    /// Like `stops`, for what an operator cannot accept.
    pub const fn refuses(self, check: &'static str) -> Self {
        Self { if_failed: Effect::Stop, ..self.waits(check) }
    }

    pub const fn if_unknown(self, effect: Effect) -> Self {
        Self { if_unknown: effect, ..self }
    }

    pub const fn action(self, action: &'static str) -> Self {
        Self { action, ..self }
    }

    pub const fn in_failover(self, effect: Effect) -> Self {
        Self { in_failover: effect, ..self }
    }

    pub fn effect(self, state: ConditionState) -> Effect {
        match state {
            ConditionState::Failed => self.if_failed,
            ConditionState::Unknown => self.if_unknown,
            ConditionState::Ok => Effect::None,
        }
    }

    /// The risk, if there is something to accept in this state.
    pub fn risk_in(self, state: ConditionState) -> Option<Risk> {
        match self.effect(state) {
            Effect::Stop | Effect::Wait => self.risk,
            Effect::Warn | Effect::None => None,
        }
    }
}
