//! Lets lanes read from the source's replicas in the worker's rack (KIP-392). It does no I/O.
//!
//! Only the records to copy come from followers. End offsets, commits and all reads at the target use leaders, because
//! decisions rest on them.

use std::sync::Arc;

use common::config::RouteConfig;
use common::rack::Rack;

const PROPERTY: &str = "client.rack";

/// The route with the worker's rack as the default for its source.
pub(super) fn with_rack(route: &Arc<RouteConfig>, rack: Option<&Rack>) -> Arc<RouteConfig> {
    let mut route = route.clone();
    if let Some(rack) = rack {
        Arc::make_mut(&mut route).source.properties.0.entry(PROPERTY.to_owned()).or_insert_with(|| rack.to_string());
    }
    route
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world_test::route;

    #[test]
    fn only_a_source_without_a_rack_of_its_own_gets_that_of_the_worker() {
        let plain = Arc::new(route());
        assert_eq!(with_rack(&plain, None), plain);
        let in_a = with_rack(&plain, Some(&Rack::new("a").unwrap()));
        assert_eq!((in_a.source.properties.0[PROPERTY].as_str(), &in_a.target), ("a", &plain.target));
        assert_eq!(with_rack(&in_a, Some(&Rack::new("b").unwrap())), in_a);
    }
}
