//! The calls under `/mode`.

use kafka_core::error::Error;
use serde::Deserialize;
use serde_json::json;

use crate::client::Registry;
use crate::modes::{self, ImportSupport};

/// An error code of Confluent's API.
const SUBJECT_MODE_NOT_CONFIGURED: i64 = 40_409;

#[derive(Deserialize)]
struct WithMode {
    mode: String,
}

impl Registry {
    /// `None` if the registry has no modes.
    pub(super) fn default_mode(&self) -> Result<Option<String>, Error> {
        let of_default_context = || Ok::<_, Error>(self.get_if_supported("/mode")?.map(|found: WithMode| found.mode));
        if self.context_prefix.is_empty() {
            return of_default_context();
        }
        match self.inherited_mode("")? {
            // A named context inherits nothing from the default one.
            None => Ok(of_default_context()?.and(Some(modes::READWRITE.to_owned()))),
            mode => Ok(mode),
        }
    }

    /// The subject's own mode, or else that of its context.
    fn inherited_mode(&self, subject: &str) -> Result<Option<String>, Error> {
        let path = format!("/mode/{}?defaultToGlobal=true", self.encoded(subject));
        Ok(self.get_if_supported(&path)?.map(|found: WithMode| found.mode))
    }

    /// Only reads. A registry that imports has a mode for a subject without versions. Karapace has none, and no contexts.
    pub(super) fn import_support(&self) -> Result<ImportSupport, Error> {
        let path = format!("/mode/{}?defaultToGlobal=true", self.encoded(modes::SCRATCH_SUBJECT));
        let response = self.send("GET", &path, None)?;
        if response.is_success() || response.error_code() == SUBJECT_MODE_NOT_CONFIGURED {
            return Ok(ImportSupport::Likely);
        }
        if response.status == 403 {
            return Ok(ImportSupport::Unknown);
        }
        let is_absent = self.default_mode()?.is_none()
            || (response.is_absence() && self.get_if_supported::<Vec<String>>("/contexts")?.is_none());
        Ok(if is_absent { ImportSupport::Absent } else { ImportSupport::Unknown })
    }

    /// The subject's own mode.
    pub(super) fn mode(&self, subject: &str) -> Result<Option<String>, Error> {
        Ok(self.get_if_supported(&format!("/mode/{}", self.encoded(subject)))?.map(|found: WithMode| found.mode))
    }

    pub(super) fn set_mode(&self, subject: &str, mode: Option<&str>) -> Result<(), Error> {
        // Without `force`, IMPORT erases soft-deleted versions for good.
        let query = if mode.is_some() { "?force=true" } else { "" };
        self.change(&format!("/mode/{}{query}", self.encoded(subject)), mode.map(|mode| json!({ "mode": mode })))
    }
}
