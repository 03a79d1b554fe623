//! Warns of a failover whose source responds. On a terminal, it asks first. A script is neither asked nor delayed, and
//! gets the warning with the checks of the leader.

use common::command;
use common::states::CheckResult;
use futures_util::future::join_all;
use model::condition::Code;
use proto::v1::{AdvanceSwitchReply, ListClustersRequest, SwitchCheck};

use super::args::SwitchArgs;
use super::dry_run;
use super::select::Selected;
use crate::client::Fleet;
use crate::input::question::{ask, is_interactive};
use crate::output;
use crate::output::failure::Failure;

pub async fn failover(fleet: &Fleet, args: &SwitchArgs, selected: &mut [Selected]) -> Result<(), Failure> {
    if !args.now || args.yes || !is_interactive() {
        return Ok(());
    }
    let effects = join_all(selected.iter().map(|selected| dry_run::may_have_effect(fleet, selected))).await;
    let open = Vec::from_iter(
        selected.iter_mut().zip(effects).filter_map(|(selected, has_effect)| has_effect.then_some(selected)),
    );
    // All have the same source.
    let Some(first) = open.first() else { return Ok(()) };
    let request = ListClustersRequest { name: first.route.source.clone() };
    let clusters = fleet.client.read(async |mut admin| admin.list_clusters(request.clone()).await).await?.clusters;
    if clusters.iter().all(|cluster| !cluster.reachable && cluster.kafka_id.is_empty()) {
        return Ok(());
    }
    open.into_iter().for_each(warn);
    if ask("fail over anyway?") {
        return Ok(());
    }
    Err(Failure::conflict("nothing was changed; to switch without a loss, use `replisome route switch`"))
}

pub fn warn_if_source_responds(selected: &mut Selected, reply: &AdvanceSwitchReply) {
    let is_source_ok =
        |check: &SwitchCheck| check.code == Code::SourceReplaced.name() && check.result() == CheckResult::Ok;
    if selected.plan.is_failover() && !selected.has_warned && reply.checks.iter().any(is_source_ok) {
        warn(selected);
    }
}

fn warn(selected: &mut Selected) {
    selected.has_warned = true;
    let Selected { route, plan, .. } = selected;
    output::note(format!(
        "warning: cluster {source} responds, but a failover treats it as lost: route {} stops at once, so further records at \
         {source} are stranded, and route {} copies what is written at {} to the consumers at {source}; only another \
         switch takes that back, so rehearse with {}",
        route.name,
        plan.reverse_route,
        route.target,
        command!("replisome drill {}", route.name),
        source = route.source
    ));
}
