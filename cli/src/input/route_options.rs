//! The flags that `route add`, `route update` and `route plan` have in common, and their values in files and in output.

use std::time::Duration;

use clap::ValueEnum;
use common::config::ON_DELETE_AFTER;
use jiff::SignedDuration;
use proto::v1::{self, RouteOptions};
use serde::{Deserialize, Serialize};

use super::values::{self, Switch};

#[derive(clap::Args)]
pub struct OptionArgs {
    /// header: add a header with the clusters that a record came through, and send no record back. Routes in both directions can
    /// then copy topics with equal names [default: none]
    #[arg(long, value_enum, value_name = "none|header", hide_possible_values = true)]
    provenance: Option<Provenance>,

    /// What to do when a source topic is deleted. stop: wait for an operator. keep: forget the topic. delete: also delete the
    /// target topic [default: stop]
    #[arg(long, value_enum, value_name = "stop|keep|delete", hide_possible_values = true)]
    on_delete: Option<OnDelete>,

    /// How long a source topic must be missing before --on-delete applies [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = values::long_duration)]
    on_delete_after: Option<Duration>,

    /// Give target topics the ACLs of their source topics [default: off]
    #[arg(long, value_name = "on|off", hide_possible_values = true)]
    acls: Option<Switch>,

    /// Let the offsets of groups without members at the target go back, too [default: off]
    #[arg(long, value_name = "on|off", hide_possible_values = true)]
    rewind_groups: Option<Switch>,

    /// Also write the offsets of groups to the topics of MirrorMaker 2, for its RemoteClusterUtils [default: off]
    #[arg(long, value_name = "on|off", hide_possible_values = true)]
    mm2_checkpoints: Option<Switch>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Provenance {
    #[default]
    None,
    Header,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnDelete {
    #[default]
    Stop,
    Keep,
    Delete,
}

/// The value of `--on-delete-after`, written with its unit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Grace(Duration);

/// The options of a route in JSON output.
#[derive(Serialize)]
pub struct Options {
    pub provenance: Provenance,
    pub on_delete: OnDelete,
    pub on_delete_after: Grace,
    pub acls: bool,
    pub rewind_groups: bool,
    pub mm2_checkpoints: bool,
}

impl OptionArgs {
    /// `None` if no flag is given.
    pub fn given(self) -> Option<RouteOptions> {
        let is_on = |switch| switch == Switch::On;
        let options = RouteOptions {
            provenance_header: self.provenance.map(|provenance| provenance == Provenance::Header),
            on_delete: self.on_delete.map(Into::into),
            on_delete_after_ms: self.on_delete_after.map(|after| Grace(after).millis()),
            acls: self.acls.map(is_on),
            rewind_groups: self.rewind_groups.map(is_on),
            mm2_checkpoints: self.mm2_checkpoints.map(is_on),
        };
        Some(options).filter(|options| *options != RouteOptions::default())
    }
}

impl Options {
    pub fn of(route: &v1::Route) -> Self {
        let options = route.options.unwrap_or_default();
        Self {
            provenance: if options.provenance_header() { Provenance::Header } else { Provenance::None },
            on_delete: match options.on_delete() {
                v1::OnDelete::Stop => OnDelete::Stop,
                v1::OnDelete::Keep => OnDelete::Keep,
                v1::OnDelete::Delete => OnDelete::Delete,
            },
            on_delete_after: options.on_delete_after_ms.map(Duration::from_millis).map(Grace).unwrap_or_default(),
            acls: options.acls(),
            rewind_groups: options.rewind_groups(),
            mm2_checkpoints: options.mm2_checkpoints(),
        }
    }

    /// The lines for `route describe`.
    pub fn lines(&self) -> [(&'static str, String); 5] {
        let switch = |is_on| if is_on { "on" } else { "off" }.to_owned();
        let after = String::from(self.on_delete_after);
        let on_delete = match self.on_delete {
            OnDelete::Stop => "stop".to_owned(),
            OnDelete::Keep => format!("keep, after {after}"),
            OnDelete::Delete => format!("delete, after {after}"),
        };
        [
            ("Provenance", if self.provenance == Provenance::Header { "header" } else { "none" }.to_owned()),
            ("On delete", on_delete),
            ("ACLs", switch(self.acls)),
            ("Rewind groups", switch(self.rewind_groups)),
            ("MM2 checkpoints", switch(self.mm2_checkpoints)),
        ]
    }
}

impl From<OnDelete> for i32 {
    fn from(on_delete: OnDelete) -> Self {
        match on_delete {
            OnDelete::Stop => v1::OnDelete::Stop.into(),
            OnDelete::Keep => v1::OnDelete::Keep.into(),
            OnDelete::Delete => v1::OnDelete::Delete.into(),
        }
    }
}

impl Grace {
    pub fn millis(self) -> u64 {
        u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX)
    }
}

impl Default for Grace {
    fn default() -> Self {
        Self(ON_DELETE_AFTER)
    }
}

impl TryFrom<String> for Grace {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        values::long_duration(&text).map(Self).map_err(|why| format!("on-delete-after {text:?}: {why}"))
    }
}

impl From<Grace> for String {
    fn from(grace: Grace) -> Self {
        format!("{:#}", SignedDuration::try_from(grace.0).unwrap_or(SignedDuration::MAX))
    }
}
