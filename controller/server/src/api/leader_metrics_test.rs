//! What a route's row, its history and the pages of lists show of the reports of workers.

use std::time::Duration;

use common::assignment::{Heartbeat, Phase, Progress, Up};
use common::offsets::NextOffset;
use proto::v1;
use tonic::Code;

use crate::api::served_test::{Served, add_topic, until};

#[tokio::test(flavor = "multi_thread")]
async fn a_route_and_its_history_show_what_was_copied_under_this_leader() {
    let (served, worker, snapshot) = Served::with_granted_topic().await;
    worker.run(&snapshot, Phase::Copying).await;
    let route = || async {
        served.admin().await.list_routes(v1::ListRoutesRequest::default()).await.unwrap().into_inner().routes.remove(0)
    };
    assert_eq!(route().await.records_per_second, None, "nothing was reported");
    let grant = &snapshot.grants[0];
    for records in [1_000_000, 1_000_100] {
        let progress = Progress {
            next_offset: Some(NextOffset(5)),
            source_end: Some(NextOffset(12)),
            lag_time: Duration::from_secs(90),
            records,
            bytes: records * 10,
            ..Progress::unknown(grant.partition.clone(), grant.epoch)
        };
        worker.report(progress).await;
    }
    let history = |route: &str| {
        let (served, request) = (&served, v1::GetHistoryRequest { route: route.into() });
        async move { served.admin().await.get_history(request).await }
    };
    let sample = until(|| async {
        worker.say(Up::Heartbeat(Heartbeat::default())).await;
        history("r").await.unwrap().into_inner().routes[0].samples.pop().filter(|last| last.bytes_per_second > Some(0))
    })
    .await;
    assert_eq!(sample.lag, Some(7));
    assert!((Some(10)..=Some(50)).contains(&sample.records_per_second), "100 records in 2 to 10 s: {sample:?}");
    let copied = served.listed_worker(|_| true).await.copied_bytes_per_second;
    assert!((Some(100)..=Some(500)).contains(&copied), "1,000 bytes in 2 to 10 s: {copied:?}");
    assert_eq!(route().await.lag_seconds, Some(90.0));
    assert_eq!(history("other").await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_has_some_rows_and_the_number_of_all() {
    let served = Served::with_route().await;
    for topic in ["a", "b", "c"] {
        served.source.create_topic(topic, 2);
        served.admin().await.add_topic(add_topic(topic)).await.unwrap();
    }
    let assignments = until(|| async {
        let request = v1::ListAssignmentsRequest { skip: 1, limit: 2, ..Default::default() };
        Some(served.admin().await.list_assignments(request).await.unwrap().into_inner()).filter(|page| page.total == 6)
    })
    .await;
    let partitions = assignments.assignments.into_iter().flat_map(|row| row.partition);
    assert_eq!(Vec::from_iter(partitions.map(|id| format!("{}/{}", id.topic, id.partition))), ["a/1", "b/0"]);
    let request = v1::ListTopicsRequest { skip: 2, ..Default::default() };
    let topics = served.admin().await.list_topics(request).await.unwrap().into_inner();
    assert_eq!((topics.total, Vec::from_iter(topics.topics.iter().map(|row| &*row.topic))), (3, vec!["c"]));
}
