//! The deprecated calls still switch a route, and record a warning.
#![expect(deprecated, reason = "these tests are older clients")]

use proto::v1;

use super::served_test::{Served, add_cluster, add_route, context};

/// Adds the clusters and the paused route `r`.
async fn add_paused_route(served: &Served) {
    let mut admin = served.admin().await;
    for name in ["source", "target"] {
        admin.add_cluster(add_cluster(name)).await.unwrap();
    }
    admin.add_route(add_route("r")).await.unwrap();
    let pause = v1::PauseRouteRequest { context: context(), name: "r".into(), reason: String::new() };
    admin.pause_route(pause).await.unwrap();
}

fn reverse_route() -> v1::AddRouteRequest {
    v1::AddRouteRequest {
        source: "target".into(),
        target: "source".into(),
        way_back_of: "r".into(),
        ..add_route("back")
    }
}

async fn is_switched(served: &Served) -> bool {
    let request = v1::ListRoutesRequest { name: "r".into(), ..Default::default() };
    served.admin().await.list_routes(request).await.unwrap().into_inner().routes[0].switched
}

async fn warnings(served: &Served) -> Vec<v1::Event> {
    served.events().await.into_iter().filter(|event| event.text.contains("is deprecated")).collect()
}

async fn assert_one_warning(served: &Served, call: &str) {
    let warnings = warnings(served).await;
    let [warning] = warnings.as_slice() else { panic!("{warnings:?}") };
    assert!(warning.text.starts_with(&format!("warning: {call} is deprecated")), "{warning:?}");
    assert_eq!((warning.route.as_str(), warning.actor.as_str()), ("r", "me@here"));
}

#[tokio::test]
async fn switch_route_records_one_warning_even_if_the_request_is_repeated() {
    let served = Served::start().await;
    add_paused_route(&served).await;
    let back = Some(reverse_route());
    let request = v1::SwitchRouteRequest { context: context(), name: "r".into(), topics: Vec::new(), back };
    for _ in 0..2 {
        served.admin().await.switch_route(request.clone()).await.unwrap();
    }
    assert!(is_switched(&served).await);
    assert_one_warning(&served, "SwitchRoute").await;
}

#[tokio::test]
async fn only_an_added_route_with_way_back_of_records_a_warning() {
    let served = Served::start().await;
    add_paused_route(&served).await;
    assert_eq!(warnings(&served).await, []);
    let request = reverse_route();
    for _ in 0..2 {
        served.admin().await.add_route(request.clone()).await.unwrap();
    }
    assert!(is_switched(&served).await);
    assert_one_warning(&served, "way_back_of in AddRoute").await;
}

#[tokio::test]
async fn a_fleet_that_refuses_start_switch_records_no_warning() {
    let served = Served::start_upgraded().await;
    add_paused_route(&served).await;
    served.admin().await.add_route(reverse_route()).await.unwrap();
    assert!(is_switched(&served).await);
    assert_eq!(warnings(&served).await, []);
}
