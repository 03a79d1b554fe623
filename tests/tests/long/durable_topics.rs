//! New topics are as durable as their sources, whatever the target's defaults are, and also while its brokers are down.

use kafka_protocol::messages::{BrokerId, MetadataRequest};
use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT, problems_of};
use replisome_tests::groups::each;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::proxy::{Profile, Proxy};
use replisome_tests::wait;

const MIN_IN_SYNC: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";

struct Scene {
    fleet: Fleet,
    source: Admin,
    target: Admin,
}

#[test]
fn copies_on_three_brokers_are_as_durable_as_their_sources() {
    let properties = |factor| {
        [
            ("default.replication.factor", factor),
            (MIN_IN_SYNC, "2"),
            (UNCLEAN, "true"),
            ("broker.session.timeout.ms", "60000"),
        ]
    };
    let controller =
        KafkaCluster::start_controller("durable", Options { properties: &properties("2"), ..Options::default() });
    let brokers =
        each(&[1, 2, 3], |id| controller.join(*id, Options { properties: &properties("1"), ..Options::default() }));
    let west = shared().0.bootstrap();
    let east = brokers[0].bootstrap();
    let doubling = Proxy::to(west);
    doubling.on_response::<MetadataRequest>(|response, _| {
        for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.replica_nodes.push(BrokerId(9));
        }
    });
    let fleet = Fleet::start(1, 0);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", doubling.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east]);
    let scene = Scene { fleet, source: Admin::new(west), target: Admin::new(east) };

    // One replica more than the minimum, or a lower minimum.
    scene.assert_copy("durable-spare", "auto", 3, None);
    scene.assert_copy("durable-lower", "source", 2, Some("1"));
    // The default is that of the controller.
    scene.assert_copy("durable-default", "target", 2, None);
    scene.an_existing_topic_is_reported_until_it_is_changed();

    brokers[2].stop();
    scene.assert_copy("durable-restart", "auto", 3, None);
    scene.assert_copy("durable-exact", "3", 3, None);
    brokers[1].stop();
    scene.assert_copy("durable-alone", "target", 2, None);
    scene.source.create_topic("durable-many", 1, &[]);
    let plan = scene.route("plan", "durable-many", "4");
    assert!(plan.contains("it needs 4 replicas, and the target has only 3 brokers"), "{plan}");

    let hiding =
        Proxy::with_profile(east, Profile { broker_configs: Profile::EVENT_HUBS.broker_configs, ..Profile::KAFKA });
    scene.fleet.ok(&["cluster", "update", "east", "--bootstrap", hiding.bootstrap()]);
    scene.assert_copy("durable-hidden", "auto", 3, None);
}

impl Scene {
    /// The output of a command for the route of this topic.
    fn route(&self, verb: &str, topic: &str, factor: &str) -> String {
        let flags = format!("--source west --target east --include {topic} --replication-factor {factor} -o json");
        let output = self.fleet.ok(&Vec::from_iter(["route", verb, topic].into_iter().chain(flags.split(' '))));
        output.stdout + &output.stderr
    }

    /// Copies a new topic with two replicas. The plan must name the same result.
    #[track_caller]
    fn assert_copy(&self, topic: &str, option: &str, replicas: usize, min_in_sync: Option<&str>) {
        self.source.create_topic(topic, 1, &[]);
        let said = self.route("plan", topic, option) + &self.route("add", topic, option);
        assert!(said.contains(&format!("replication factor {replicas},")), "{said}");
        assert!(!said.contains("cannot be created"), "{said}");
        let created =
            wait::until("the copy exists", TIMEOUT, || self.target.replicas().into_iter().find(|it| it.topic == topic));
        assert_eq!(created.replicas.len(), replicas);
        self.fleet.wait_for_table("the topic is ready", TIMEOUT, |table| table.of_route(topic).rows.len() == 1);
        let configs = self.target.topic_configs(topic);
        assert_eq!(configs.get(MIN_IN_SYNC).map(String::as_str), min_in_sync);
        assert_eq!(configs.get(UNCLEAN).map(String::as_str), Some("false"));
    }

    fn an_existing_topic_is_reported_until_it_is_changed(&self) {
        let topic = "durable-existing";
        let codes = ["target-min-insync", "target-unclean-elections"];
        self.source.create_topic(topic, 1, &[]);
        self.target.create_topic(topic, 1, &[]);
        self.target.wait_for_logs(&[topic.to_owned()], TIMEOUT);
        let plan = self.route("plan", topic, "auto");
        assert!(codes.iter().all(|code| plan.contains(code)), "{plan}");
        self.route("add", topic, "auto");
        let reported = || {
            let problems = problems_of(&self.fleet.json(&["status"]));
            codes.map(|code| problems.iter().any(|problem| problem["code"] == code))
        };
        wait::until_true("status has both warnings", TIMEOUT, || reported() == [true; 2]);
        self.target.replace_topic_configs(topic, &[(MIN_IN_SYNC, "1"), (UNCLEAN, "false")]);
        wait::until_true("no topic has a warning", TIMEOUT, || reported() == [false; 2]);
    }
}
