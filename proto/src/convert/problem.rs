//! Reads the severity of a problem.

use common::states::Severity;

use crate::v1::Problem;

impl Problem {
    /// `None` if the controller's release has no severities, or others.
    pub fn severity(&self) -> Option<Severity> {
        Severity::parse(&self.severity)
    }
}
