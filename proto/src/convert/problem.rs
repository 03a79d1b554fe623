//! Creates the problems of the status, and reads their severity.

use common::states::Severity;

use crate::v1::Problem;

impl Problem {
    pub fn new(severity: Severity, what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { what: what.into(), remedy: remedy.into(), severity: severity.to_string(), ..Self::default() }
    }

    /// See [`Severity::Critical`].
    pub fn critical(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(Severity::Critical, what, remedy)
    }

    /// See [`Severity::Warning`].
    pub fn warning(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(Severity::Warning, what, remedy)
    }

    /// See [`Severity::Info`].
    pub fn info(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(Severity::Info, what, remedy)
    }

    /// Adds a route that the problem affects.
    pub fn on_route(self, route: impl ToString) -> Self {
        self.on_routes([route])
    }

    pub fn on_routes(mut self, routes: impl IntoIterator<Item = impl ToString>) -> Self {
        self.routes.extend(routes.into_iter().map(|route| route.to_string()));
        self.routes.sort();
        self.routes.dedup();
        self
    }

    /// `None` if the controller's release has no severities, or others.
    pub fn severity(&self) -> Option<Severity> {
        Severity::parse(&self.severity)
    }
}
