//! A move away from a cluster that does not respond. No sync can run, so the groups keep their offsets at the destination.

use std::collections::BTreeSet;

use common::ids::RouteName;
use common::states::MoveState;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::probes::TIMEOUT;
use leader::routes::groups::MoveOptions;
use leader::routes::groups::homes::Homes;

use super::Mover;
use super::outcome::GroupOutcome;

impl Mover<'_> {
    /// Only a request for the offsets of the new home, or for the present home, can do without the other cluster.
    pub(super) async fn is_other_cluster_lost(&self, routes: &BTreeSet<RouteName>) -> Result<bool, RequestError> {
        let errors = self.leading.handle.group_errors();
        let has_failed = routes.iter().any(|route| errors.contains_key(route));
        let MoveOptions { to, offsets_from, .. } = &self.options;
        let are_at_home = |homes: &Homes<'_>| {
            let has_run_elsewhere =
                |group: &String| homes.whole(group).parts.iter().any(|part| part.is_taken_along(&self.options));
            !self.groups.iter().any(has_run_elsewhere)
                && self
                    .groups
                    .iter()
                    .all(|group| homes.selecting(group).iter().all(|(_, route)| route.home_of(group) == to))
        };
        if !has_failed || offsets_from.as_ref() != Some(to) && !self.with_homes(are_at_home)? {
            return Ok(false);
        }
        let other = self.other_cluster()?;
        let other = lookup::cluster(&self.leading.handle.state(), &other)?;
        let response = self.server.probes.send(other, TIMEOUT, |admin| admin.cluster_id()).await;
        Ok(response.is_err_and(|error| error.is_outage()))
    }

    pub(super) async fn without_other_cluster(&self) -> Result<Vec<GroupOutcome>, RequestError> {
        if self.switches_topics {
            return Err(RequestError::Conflict(format!(
                "--with-topics needs cluster {}, which does not respond; if it is lost, see docs/failover.md",
                self.other_cluster()?
            )));
        }
        let to = &self.options.to;
        let cluster = lookup::cluster(&self.leading.handle.state(), to)?;
        let names = Vec::from_iter(self.groups.iter().cloned());
        let offsets = self.server.probes.send(cluster, TIMEOUT, move |admin| admin.offsets_of_groups(&names)).await;
        let offsets = offsets.unwrap_or_else(|error| vec![Err(error); self.groups.len()]);
        self.with_homes(|homes| {
            let outcomes = self.groups.iter().zip(offsets).map(|(group, offsets)| match offsets {
                Ok(offsets) if offsets.is_empty() => GroupOutcome::new(
                    group,
                    MoveState::Unknown,
                    format!("it has no offsets at cluster {to}; check the name"),
                ),
                Ok(_) => GroupOutcome::without_other_cluster(homes, to, group),
                Err(error) => GroupOutcome::new(group, MoveState::Waiting, format!("cluster {to} fails too: {error}")),
            });
            outcomes.collect()
        })
    }
}
