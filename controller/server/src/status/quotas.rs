//! The routes that lag because a cluster enforces a quota, or because of their own rate limit. Pure.

use std::collections::BTreeSet;

use common::assignment::Progress;
use common::command;
use common::ids::{ClusterName, RouteName};
use common::reason::Side;
use model::condition::{Code, Condition};
use model::table::State;
use proto::v1::Route;

/// Each route, and whether the quota is at its source.
#[derive(Default)]
pub struct Quotas(BTreeSet<(RouteName, bool)>);

impl Quotas {
    pub fn note(&mut self, progress: &Progress) {
        let sides = progress.throttled().filter(|_| progress.lag().records() > 0);
        self.0.extend(sides.map(|side| (progress.partition.route.clone(), side == Side::Source)));
    }

    /// The clusters with these quotas.
    pub fn clusters(&self, state: &State) -> BTreeSet<ClusterName> {
        let cluster = |(route, is_source): &(RouteName, bool)| {
            let settings = &state.routes().get(route)?.settings;
            Some(if *is_source { settings.source.clone() } else { settings.target.clone() })
        };
        self.0.iter().filter_map(cluster).collect()
    }

    pub fn conditions(self, state: &State) -> Vec<Condition> {
        let describe = |(route, is_source): (RouteName, bool)| {
            let settings = &state.routes().get(&route)?.settings;
            let (cluster, side, quota) = match is_source {
                true => (&settings.source, "SOURCE", "consumer_byte_rate"),
                false => (&settings.target, "TARGET", "producer_byte_rate"),
            };
            let list = command!("kafka-configs --bootstrap-server {} --describe --entity-type users", side);
            let detail = format!("route {route} lags, and cluster {cluster} slows it down because of a quota");
            let remedy = format!(
                "wait, or raise {quota} or request_percentage of its user or client id; to list the quotas of users: \
                 {list}"
            );
            Some(Condition::failed(Code::Throttled, detail, remedy).affecting([route]))
        };
        self.0.into_iter().filter_map(describe).collect()
    }
}

/// `limited` are the routes whose partitions wait for their limit.
pub fn of_rate_limits(routes: &[Route], limited: &BTreeSet<RouteName>) -> Vec<Condition> {
    let describe = |name: &RouteName| {
        let route = routes.iter().find(|route| route.name == name.as_str() && route.lag_records > 0)?;
        let limit = route.spec().options.rate_limit?;
        Some(
            Condition::failed(
                Code::RateLimited,
                format!("route {name} lags because of its rate limit of {limit} per second"),
                format!("wait, or raise the limit: {}", command!("replisome route update {} --rate-limit SIZE", name)),
            )
            .affecting([name]),
        )
    };
    limited.iter().filter_map(describe).collect()
}
