//! Six producers and six groups move one by one to a cluster 60 ms away, while members of the fleet are killed.

use std::time::{Duration, Instant};

use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Application, Client, Sites};

const ROUND_TRIP: Duration = Duration::from_millis(60);
/// Producers and groups use these in turn, so each has three of both.
const TOPICS: [&str; 2] = ["teams-orders", "teams-payments"];
const PARTITIONS: i32 = 3;
const CLIENTS: [Client; 6] = [
    Client::Java,
    Client::Transactional,
    Client::Idempotent,
    Client::Java,
    Client::WithoutProducerId,
    Client::Idempotent,
];

/// A producer or a group, across its moves.
struct Team {
    name: String,
    topic: &'static str,
    /// `None` for a group.
    client: Option<Client>,
    running: Option<Application>,
    ids: Vec<String>,
    /// The longest time from a stop to the first record at the other cluster.
    move_max: Duration,
    /// The longest time between two records at one cluster.
    gap_max: Duration,
}

struct Migration {
    producers: Vec<Team>,
    groups: Vec<Team>,
    sites: Sites,
}

#[test]
fn six_producers_and_six_groups_move_one_by_one_while_workers_and_the_leader_are_killed() {
    let mut migration = Migration::start();
    migration.move_group(0, East);
    migration.sites.ok("route switch r --rolling");
    migration.move_group(1, East);
    migration.kill_worker("w1");
    migration.move_group(1, West);
    migration.sites.kill_leader();
    migration.move_group(1, East);

    migration.move_producer(0, East);
    migration.move_producer(1, East);
    migration.move_group(2, East);
    migration.kill_worker("w2");
    migration.move_producer(2, East);
    migration.move_producer(0, West);
    migration.move_producer(3, East);
    migration.move_group(2, West);
    migration.sites.kill_leader();
    migration.move_group(3, East);
    migration.move_producer(1, West);
    migration.kill_worker("w3");
    migration.move_group(2, East);
    for producer in [4, 0, 1, 5] {
        migration.move_producer(producer, East);
    }

    migration.catch_up();
    migration.move_group(4, East);
    migration.kill_worker("w1");
    migration.move_group(5, East);
    migration.sites.ok("route switch r");
    migration.assert_all_continue();
    let repeats = migration.finish();
    assert_eq!([0, 1, 4, 5].map(|group| repeats[group]), [0; 4], "before the first producer, and after the last");
}

impl Migration {
    fn start() -> Self {
        let clusters = shared();
        let sites = Sites::new(Fleet::start(3, 3), clusters);
        sites.proxy(West).delay(ROUND_TRIP);
        for topic in TOPICS {
            sites.create_shifted_topic(topic, PARTITIONS);
        }
        let producers = (0..6).map(|number| Team::start(&sites, number, Some(CLIENTS[number]))).collect();
        let groups = (0..6).map(|number| Team::start(&sites, number, None)).collect();
        sites.add_route("r", "teams", "");
        Self { producers, groups, sites }
    }

    #[track_caller]
    fn move_producer(&mut self, number: usize, to: Side) {
        self.producers[number].move_to(&self.sites, to);
        self.assert_all_continue();
    }

    #[track_caller]
    fn move_group(&mut self, number: usize, to: Side) {
        self.groups[number].move_to(&self.sites, to);
        self.assert_all_continue();
    }

    /// The next move does not wait for its partitions.
    fn kill_worker(&mut self, id: &str) {
        self.sites.fleet.worker(id).kill();
        self.sites.fleet.worker(id).start();
    }

    /// No application needs the move of another one to continue.
    #[track_caller]
    fn assert_all_continue(&self) {
        let all = self.producers.iter().chain(&self.groups).map(Team::running);
        for (application, count) in Vec::from_iter(all.map(|application| (application, application.count()))) {
            application.wait_for_more_than(count);
        }
    }

    /// Waits until each group is past all records that are acknowledged now, in the order of both clusters.
    #[track_caller]
    fn catch_up(&self) {
        for topic in TOPICS {
            self.sites.wait_until_copied(topic);
            let last = self.sites.write(East, topic, PARTITIONS as usize);
            for group in self.groups.iter().filter(|group| group.topic == topic) {
                group.running().wait_for(&last);
            }
        }
    }

    /// Returns how many records each group has repeated.
    fn finish(mut self) -> Vec<usize> {
        self.producers.iter_mut().for_each(Team::stop);
        // A pause after the last producer is no wait.
        self.groups.iter_mut().for_each(Team::stop);
        for topic in TOPICS {
            self.sites.assert_each_once(topic, &[East]);
        }
        self.producers.iter().for_each(|producer| eprintln!("{}", producer.summary()));
        let mut repeats = Vec::new();
        for group in &mut self.groups {
            group.ids.extend(self.sites.unread(East, &group.name, group.topic));
            let repeated = self.sites.assert_none_skipped(&group.name, group.topic, &group.ids);
            eprintln!("{}, 0 skipped, {repeated} repeated", group.summary());
            repeats.push(repeated);
        }
        let waits = self.producers.iter().chain(&self.groups).map(|team| team.move_max.max(team.gap_max));
        eprintln!("the longest wait of an application: {:.1?}", waits.max().unwrap_or_default());
        self.sites.wait_for_no_finding("teams-");
        repeats
    }
}

impl Team {
    fn start(sites: &Sites, number: usize, client: Option<Client>) -> Self {
        let name = match client {
            Some(client) => format!("producer {number} ({client:?})"),
            None => format!("teams-group-{number}"),
        };
        let topic = TOPICS[number % TOPICS.len()];
        let mut team = Self {
            name,
            topic,
            client,
            running: None,
            ids: Vec::new(),
            move_max: Duration::ZERO,
            gap_max: Duration::ZERO,
        };
        team.run_at(sites, West);
        team
    }

    #[track_caller]
    fn move_to(&mut self, sites: &Sites, side: Side) {
        let started = Instant::now();
        self.stop();
        if self.client.is_none() {
            // Some groups move while both clusters have producers. The test counts what each of them repeats.
            let moved = sites.ok(&format!("group move {} --route r --to {side} --accept repeated-records", self.name));
            eprint!("{}", moved.stdout);
        }
        self.run_at(sites, side);
        self.move_max = self.move_max.max(started.elapsed());
    }

    #[track_caller]
    fn run_at(&mut self, sites: &Sites, side: Side) {
        self.running = Some(match self.client {
            Some(client) => sites.start_producer(side, self.topic, client),
            None => sites.start_member(side, &self.name, self.topic),
        });
        self.running().wait_for_more_than(0);
    }

    fn stop(&mut self) {
        let progress = self.running.take().expect("it runs").stop();
        self.gap_max = self.gap_max.max(progress.gap_max);
        self.ids.extend(progress.ids);
    }

    fn running(&self) -> &Application {
        self.running.as_ref().expect("it runs")
    }

    fn summary(&self) -> String {
        let Self { name, ids, move_max, gap_max, .. } = self;
        format!("{name}: {} records, longest move {move_max:.1?}, longest other wait {gap_max:.1?}", ids.len())
    }
}
