//! What operators see when workers report foreign or lost records at a target topic.

use common::assignment::{Incident, Phase, Progress};
use common::clock::now_ms;
use proto::v1;

use super::served_test::{Served, add_cluster, add_route, add_topic, until};

/// The foreign and the lost records of the topic, and the problems that name a target topic.
async fn shown(served: &Served) -> ((u64, u64), Vec<String>) {
    let mut admin = served.admin().await;
    let request = v1::ListTopicsRequest { route: "r".into(), topic: "orders".into(), ..Default::default() };
    let topic = admin.list_topics(request).await.unwrap().into_inner().topics.remove(0);
    let status = admin.get_status(v1::GetStatusRequest::default()).await.unwrap().into_inner();
    let problems = status.problems.into_iter().map(|problem| problem.what).filter(|what| what.starts_with("route r: "));
    ((topic.foreign_records, topic.lost_records), problems.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_and_lost_records_are_events_and_problems_unless_a_second_route_explains_them() {
    let (served, worker, snapshot) = Served::with_granted_topic().await;
    worker.run(&snapshot, Phase::Copying).await;
    let grant = &snapshot.grants[0];
    let now_ms = now_ms();
    let incident = |records, age_ms| Some(Incident { records, at_ms: now_ms - age_ms });
    let reports = [
        (incident(1, 7_200_000), None),
        (incident(3, 0), None),
        (incident(3, 0), None),
        (incident(5, 0), incident(2, 0)),
    ];
    for (foreign, lost) in reports {
        worker.report(Progress { foreign, lost, ..Progress::unknown(grant.partition.clone(), grant.epoch) }).await;
    }
    let events = until(|| async {
        let texts: Vec<String> = served.events().await.into_iter().map(|event| event.text).collect();
        texts.iter().any(|text| text.starts_with("the target has lost 2 records")).then_some(texts)
    })
    .await;
    let foreign: Vec<&String> = events.iter().filter(|text| text.contains("another producer")).collect();
    assert_eq!(foreign, ["another producer has written 3 records to the target topic"]);
    let lost = "route r: target topic orders has lost 2 records that it had acknowledged".to_owned();
    let foreign = "route r: another producer has written 5 records to target topic orders".to_owned();
    assert_eq!(shown(&served).await, ((5, 2), vec![lost.clone(), foreign]));

    let mut admin = served.admin().await;
    admin.add_cluster(add_cluster("third")).await.unwrap();
    admin.add_route(v1::AddRouteRequest { source: "third".into(), ..add_route("second") }).await.unwrap();
    admin.add_topic(v1::AddTopicRequest { route: "second".into(), ..add_topic("orders") }).await.unwrap();
    assert_eq!(shown(&served).await, ((0, 2), vec![lost]));
}
