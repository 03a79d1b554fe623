use kafka::fake::FakeCluster;
use tokio::time::advance;

use super::*;

fn alone(mode: Mode) -> Rules {
    Rules { mode, peers: Vec::new(), keeps_offsets: false }
}

#[tokio::test(start_paused = true)]
async fn every_altering_target_topic_is_found_however_many_topics_there_are() {
    let (source, target) = (FakeCluster::new("source"), FakeCluster::new("target"));
    let topics: Vec<TopicName> = (0..3 * TOPICS_MAX).map(|n| TopicName::new(format!("t{n}")).unwrap()).collect();
    for topic in &topics {
        source.create_topic(topic.as_str(), 1);
        target.create_topic(topic.as_str(), 1);
        target.set_config(topic.as_str(), "message.timestamp.type", "LogAppendTime");
    }
    let (mut config_sync, mut warned) = (ConfigSync::default(), 0);
    for _ in 0..3 {
        warned += config_sync
            .inspect(&Cluster::from(&source), &Cluster::from(&target), topics.iter().zip(&topics), None, |_| {
                alone(Mode::Follow)
            })
            .warnings
            .len();
        advance(GOOD_FOR).await;
    }
    assert_eq!((warned, config_sync.restamped().len()), (topics.len(), topics.len()));
}

#[tokio::test(start_paused = true)]
async fn an_alteration_is_reported_once_although_the_clusters_do_not_always_answer() {
    let (source, target) = (FakeCluster::new("source"), FakeCluster::new("target"));
    let topic = TopicName::new("t").unwrap();
    for cluster in [&source, &target] {
        cluster.create_topic("t", 1);
    }
    target.set_config("t", "cleanup.policy", "compact");
    target.set_config("t", "message.timestamp.type", "LogAppendTime");
    let mut config_sync = ConfigSync::default();
    let mut warned = Vec::new();
    for (source_answers, target_answers) in [(true, false), (false, true), (true, true), (false, false), (true, true)] {
        source.set_unreachable(!source_answers);
        target.set_unreachable(!target_answers);
        warned.push(
            config_sync
                .inspect(
                    &Cluster::from(&source),
                    &Cluster::from(&target),
                    std::iter::once((&topic, &topic)),
                    None,
                    |_| alone(Mode::Follow),
                )
                .warnings
                .len(),
        );
        advance(GOOD_FOR).await;
    }
    assert_eq!(warned, [0, 1, 1, 0, 0]);
    assert!(config_sync.restamped().contains(&topic));
}

#[tokio::test(start_paused = true)]
async fn a_target_topic_follows_its_source_except_where_somebody_has_set_it() {
    let (source, target) = (FakeCluster::new("source"), FakeCluster::new("target"));
    let topic = TopicName::new("t").unwrap();
    for cluster in [&source, &target] {
        cluster.create_topic("t", 1);
        cluster.set_config("t", "retention.ms", "1");
        cluster.set_config("t", "segment.ms", "1");
        cluster.set_config("t", "min.insync.replicas", "1");
    }
    let mut config_sync = ConfigSync::default();
    let mut inspection = |follows| {
        let news = config_sync.inspect(
            &Cluster::from(&source),
            &Cluster::from(&target),
            std::iter::once((&topic, &topic)),
            None,
            |_| alone(if follows { Mode::Follow } else { Mode::Watch }),
        );
        assert!(news.warnings.is_empty(), "{news:?}");
        news.followed
    };
    assert!(inspection(true).is_empty());
    target.set_config("t", "segment.ms", "5");
    for (key, value) in [("retention.ms", "2"), ("segment.ms", "2"), ("min.insync.replicas", "2")] {
        source.set_config("t", key, value);
    }
    advance(GOOD_FOR).await;
    let followed = inspection(true);
    assert_eq!(followed.len(), 1);
    assert!(followed[0].1.ends_with("follows its source: retention.ms=2"), "{followed:?}");
    let configs = Cluster::from(&target).topic_configs(std::slice::from_ref(&topic)).unwrap().remove(0).unwrap();
    let value = |key| configs.value(key).unwrap().to_owned();
    assert_eq!(["retention.ms", "segment.ms", "min.insync.replicas"].map(value), ["2", "5", "1"]);
    source.set_config("t", "retention.ms", "3");
    advance(GOOD_FOR).await;
    assert!(inspection(false).is_empty(), "the route leaves target topics alone");
    advance(GOOD_FOR).await;
    assert!(inspection(true)[0].1.ends_with("retention.ms=3"), "a change during a pause is made after it");
}
