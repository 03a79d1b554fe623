//! Routes that are added again, and the reverse route of a switch to a cluster that has changed.

use kafka_core::fake::FakeCluster;
use model::table::stored::{NEWEST, PREVIOUS};
use proto::v1::{self, CheckOutcome};
use tonic::Code;

use super::served_test::{Served, add_cluster, add_route, context, until};

async fn with_clusters() -> Served {
    let served = Served::start().await;
    for name in ["source", "target"] {
        served.admin().await.add_cluster(add_cluster(name)).await.unwrap();
    }
    served
}

fn fill(cluster: &FakeCluster, topic: &str, records: usize) {
    for _ in 0..records {
        cluster.append_text(topic, 0, "k", "v", 1);
    }
}

/// Waits until a topic has a partition or a reason to wait, and returns the reason.
async fn settled(served: &Served, route: &str, topic: &str, waits: bool) -> String {
    let (admin, request) = (
        served.admin().await,
        v1::ListTopicsRequest { route: route.into(), topic: topic.into(), ..Default::default() },
    );
    until(|| async {
        let topic = admin.clone().list_topics(request.clone()).await.ok()?.into_inner().topics.pop()?;
        let is_settled = if waits { topic.state == "waiting" } else { topic.partitions > 0 && topic.reason.is_none() };
        is_settled.then(|| topic.reason.unwrap_or_default().text)
    })
    .await
}

/// Route `r` has copied ten records of each topic and was switched while its source was lost.
async fn switched(topics: &[&str]) -> Served {
    let served = with_clusters().await;
    let (mut admin, include) = (served.admin().await, vec![".*".to_owned()]);
    for topic in topics {
        served.source.create_topic(topic, 1);
    }
    admin.add_route(v1::AddRouteRequest { include, ..add_route("r") }).await.unwrap();
    for topic in topics {
        settled(&served, "r", topic, false).await;
        fill(&served.source, topic, 10);
        fill(&served.target, topic, 10);
    }
    served.source.set_unreachable(true);
    let failover = v1::StartSwitchRequest {
        context: context(),
        name: "r".into(),
        back: "back".into(),
        now: true,
        ..Default::default()
    };
    admin.start_switch(failover).await.unwrap();
    until(|| async {
        let step = v1::AdvanceSwitchRequest { context: context(), name: "r".into(), ..Default::default() };
        (admin.clone().advance_switch(step).await.unwrap().into_inner().state == "done").then_some(())
    })
    .await;
    served
}

/// Where the reverse route continues with a topic.
async fn stored(served: &Served, topic: &str) -> i64 {
    let request = v1::ListRoutesRequest { name: "back".into(), ..Default::default() };
    let group = served.admin().await.list_routes(request).await.unwrap().into_inner().routes.remove(0).group;
    served.target.group_offset(&group, topic, 0).unwrap().next_offset.0
}

async fn check(served: &Served, route: &str, subject: &str) -> (CheckOutcome, Vec<String>) {
    let reply = served
        .admin()
        .await
        .check_route(v1::CheckRouteRequest { name: route.into(), ..Default::default() })
        .await
        .unwrap();
    let check = reply.into_inner().checks.into_iter().find(|check| check.subject == subject).unwrap();
    (check.outcome(), check.findings)
}

fn from_start(topic: &str) -> v1::ResumeTopicRequest {
    let (route, topic) = ("back".into(), topic.into());
    v1::ResumeTopicRequest { context: context(), route, topic, from_start: true, ..Default::default() }
}

#[tokio::test]
async fn the_last_worker_of_a_pool_is_drained_only_if_its_routes_are_paused() {
    let served = with_clusters().await;
    served.source.create_topic("a", 1);
    let mut admin = served.admin().await;
    admin.add_route(v1::AddRouteRequest { include: vec![".*".to_owned()], ..add_route("r") }).await.unwrap();
    settled(&served, "r", "a", false).await;
    let _workers = [served.worker("w1").await, served.worker("w2").await];
    until(|| async {
        let workers = admin.clone().list_workers(v1::ListWorkersRequest::default()).await.unwrap().into_inner().workers;
        (workers.iter().filter(|worker| worker.state == "live").count() == 2).then_some(())
    })
    .await;
    let drain = async |id: &str| {
        served.admin().await.drain_worker(v1::DrainWorkerRequest { context: context(), id: id.into() }).await
    };
    let (drained, last, refusal) = match tokio::join!(drain("w1"), drain("w2")) {
        (Ok(_), Err(refusal)) => ("w1", "w2", refusal),
        (Err(refusal), Ok(_)) => ("w2", "w1", refusal),
        both => panic!("exactly one drain must be refused: {both:?}"),
    };
    assert_eq!(refusal.code(), Code::FailedPrecondition);
    assert!(refusal.message().contains("`replisome route pause r`"), "{refusal:?}");
    assert!(drain(drained).await.unwrap().into_inner().existed);

    // A client repeats a request whose response was lost, and the worker has become the last one meanwhile.
    let undrain = async |id: &str| {
        served.admin().await.undrain_worker(v1::UndrainWorkerRequest { context: context(), id: id.into() }).await
    };
    undrain(drained).await.unwrap();
    let request = v1::DrainWorkerRequest { context: context(), id: last.into() };
    let revision = admin.drain_worker(request.clone()).await.unwrap().into_inner().revision;
    undrain(last).await.unwrap();
    drain(drained).await.unwrap();
    assert_eq!(admin.drain_worker(request).await.unwrap().into_inner().revision, revision);

    admin
        .pause_route(v1::PauseRouteRequest { context: context(), name: "r".into(), ..Default::default() })
        .await
        .unwrap();
    drain(last).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancellation_that_came_too_late_is_refused_each_time() {
    let served = switched(&["a"]).await;
    let request = v1::CancelSwitchRequest { context: context(), name: "r".into(), topics: Vec::new() };
    for _ in 0..2 {
        let refusal = served.admin().await.cancel_switch(request.clone()).await.unwrap_err();
        assert!(refusal.message().contains("is done and cannot be cancelled"), "{refusal:?}");
    }
}

#[tokio::test]
async fn a_client_that_expects_a_switch_adds_no_route() {
    let served = with_clusters().await;
    let mut admin = served.admin().await;
    let refused =
        admin.add_route(v1::AddRouteRequest { refused_switch: "r".into(), ..add_route("back") }).await.unwrap_err();
    assert!(refused.code() == Code::InvalidArgument && refused.message().contains("StartSwitch"), "{refused:?}");
}

#[tokio::test]
async fn a_reverse_route_skips_the_copies_only_if_its_target_has_their_originals() {
    let served = switched(&["intact", "missing", "empty", "used"]).await;
    assert_eq!(check(&served, "r", "source").await.0, CheckOutcome::Unknown);
    assert_eq!(check(&served, "r", "target").await.0, CheckOutcome::Passed);
    ["missing", "empty", "used"].iter().for_each(|topic| served.source.delete_topic(topic));
    for topic in ["empty", "used"] {
        served.source.create_topic(topic, 1);
    }
    fill(&served.source, "used", 1);
    served.source.set_unreachable(false);
    for (topic, expected) in [("intact", 10), ("missing", 0), ("empty", 0)] {
        settled(&served, "back", topic, false).await;
        assert_eq!(stored(&served, topic).await, expected, "{topic}");
    }
    let reason = settled(&served, "back", "used", true).await;
    assert!(reason.contains("`replisome topic resume --route back used --from-start`"), "{reason}");
    assert_eq!(
        check(&served, "back", "target").await,
        (CheckOutcome::Failed, vec!["topic used was created again".into()])
    );

    let mut admin = served.admin().await;
    assert_eq!(admin.resume_topic(from_start("intact")).await.unwrap_err().code(), Code::FailedPrecondition);
    admin.resume_topic(from_start("used")).await.unwrap();
    settled(&served, "back", "used", false).await;
    assert_eq!((stored(&served, "used").await, stored(&served, "intact").await), (0, 10));
    assert_eq!(check(&served, "back", "target").await.0, CheckOutcome::Passed);

    served.source.delete_topic("intact");
    assert!(settled(&served, "back", "intact", true).await.contains("--route back intact --from-start"));
    admin.resume_topic(from_start("intact")).await.unwrap();
    settled(&served, "back", "intact", false).await;
    assert_eq!(stored(&served, "intact").await, 0);
}

#[tokio::test]
async fn without_the_switched_route_a_reverse_route_does_not_guess_that_a_topic_is_the_original() {
    let served = switched(&["orders"]).await;
    let dismiss = v1::DismissStrandedRequest { context: context(), route: "r".into() };
    served.admin().await.dismiss_stranded(dismiss).await.unwrap();
    let remove = v1::RemoveRouteRequest { context: context(), name: "r".into(), keep_offsets: true };
    served.admin().await.remove_route(remove).await.unwrap();
    // An inspection that began before the removal would still know the original.
    let served = served.restart().await;
    served.source.set_unreachable(false);
    let reason = settled(&served, "back", "orders", true).await;
    assert!(reason.contains("cannot be recognised") && reason.contains("--continue"), "{reason}");
}

#[tokio::test]
async fn a_repeated_route_matches_in_what_it_does_not_give_and_a_conflict_names_the_differences() {
    let served = with_clusters().await;
    let (mut admin, records) = (served.admin().await, v1::Engine::Records.into());
    let first =
        v1::AddRouteRequest { engine: records, include: vec!["a.*".into()], leave_topics: true, ..add_route("r") };
    admin.add_route(first).await.unwrap();
    assert!(admin.add_route(add_route("r")).await.unwrap().into_inner().existed);
    let batches = v1::Engine::Batches.into();
    let other =
        v1::AddRouteRequest { engine: batches, include: vec!["b".into()], manage_topics: true, ..add_route("r") };
    let refused = admin.add_route(other).await.unwrap_err();
    let differences =
        ": --include is 'a.*', not b; --engine is records, not batches; --manage-topics is off, not on; to";
    assert!(refused.code() == Code::FailedPrecondition && refused.message().contains(differences), "{refused}");
}

#[tokio::test]
async fn only_an_upgraded_fleet_needs_a_command_for_the_newest_data_format() {
    let notes = async |served: &Served| {
        served.admin().await.get_status(v1::GetStatusRequest {}).await.unwrap().into_inner().notes
    };
    assert!(notes(&Served::start().await).await.is_empty());

    let served = Served::start_upgraded().await;
    let mut admin = served.admin().await;
    let has_new_format = NEWEST > PREVIOUS;
    assert_eq!(notes(&served).await.concat().contains("replisome controller upgrade-format"), has_new_format);
    for existed in [!has_new_format, true] {
        let reply = admin.upgrade_format(v1::UpgradeFormatRequest { context: context() }).await.unwrap();
        assert_eq!(reply.into_inner().existed, existed);
    }
    assert!(notes(&served.restart().await).await.is_empty());
}
