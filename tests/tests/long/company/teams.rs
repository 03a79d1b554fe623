//! Runs the applications, restarts one at a time, and checks what they have read.

use std::collections::BTreeMap;
use std::sync::Arc;

use replisome_tests::compare::{assert_equal, assert_equal_in_any_order};
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::jars::Jars;
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::{Difference, Side, wait_for_value};
use replisome_tests::{contents, wait};

use super::applications::{Instance, Journal};
use super::site::Site;
use super::{APPLICATIONS, TOPICS, application, orders};

pub struct Teams<'a> {
    sites: &'a [Site; 2],
    running: BTreeMap<&'static str, (Side, Instance)>,
    journal: Arc<Journal>,
    /// What a shop writes after its next start.
    schema_version: usize,
    classes: Scratch,
}

impl<'a> Teams<'a> {
    pub fn start(sites: &'a [Site; 2]) -> Self {
        let classes = Scratch::new("company-classes");
        Jars::Streams.compile("RegionCounts", include_str!("../../../java/RegionCounts.java"), classes.path());
        let mut teams = Self { sites, running: BTreeMap::new(), journal: Arc::default(), schema_version: 0, classes };
        for application in APPLICATIONS {
            teams.start_at(application.name, Side::West);
        }
        teams
    }

    pub fn side_of(&self, name: &str) -> Side {
        self.running[name].0
    }

    /// All other applications keep running.
    pub fn restart(&mut self, name: &str, side: Side, meanwhile: impl FnOnce()) {
        eprintln!("# {name} stops, to start at {side}");
        self.running.remove(name).expect("it runs").1.stop();
        meanwhile();
        self.start_at(name, side);
    }

    /// Registers the next version in the registry that must assign ids now, and deploys it to one shop.
    pub fn release_schema(&mut self, shop: &str, assigning: Side) {
        self.schema_version += 1;
        let schema = orders::schema(self.schema_version);
        let [registry, other] = [assigning, assigning.other()].map(|side| &self.sites[side as usize].registry);
        if registry.url() != other.url() {
            let refused = other.register_as_producer(orders::SUBJECT, &schema);
            assert!(refused.is_err(), "the registry at {} assigns ids too", assigning.other());
        }
        let id = registry.register_json(orders::SUBJECT, &schema);
        let side = self.side_of(shop);
        let own = &self.sites[side as usize].registry;
        wait_for_value("the id of the new schema", &Ok(id), || own.look_up_as_producer(orders::SUBJECT, &schema));
        self.restart(shop, side, || ());
    }

    /// Returns when it has handled records.
    fn start_at(&mut self, name: &str, side: Side) {
        let application = application(name);
        let site = &self.sites[side as usize];
        let journal = self.journal.clone();
        let before = self.progress(application.name, side);
        let instance = match name {
            "web" | "mobile" => Instance::shop(application.name, site, journal, self.schema_version),
            "crm" => Instance::crm(site, journal),
            "counts" => Instance::streams(site, self.classes.path()),
            _ => Instance::consumer(application, site, journal),
        };
        self.running.insert(application.name, (side, instance));
        wait::until_true(&format!("{name} works at {side}"), 3 * TIMEOUT, || {
            for (name, (_, instance)) in &mut self.running {
                assert!(instance.is_running(), "{name} has failed");
            }
            self.progress(application.name, side) > before
        });
    }

    fn progress(&self, name: &'static str, side: Side) -> usize {
        if name == "counts" {
            return contents::read(self.sites[side as usize].cluster.bootstrap(), "totals").len();
        }
        TOPICS.iter().map(|topic| self.journal.entries_of(&(name, *topic)).len()).sum()
    }

    /// Stops the input, and lets the other applications finish.
    pub fn assert_results(mut self) {
        for name in ["web", "mobile", "crm"] {
            self.running.remove(name).expect("it runs").1.stop();
        }
        let orders = ["web", "mobile"].map(|shop| self.journal.entries_of(&(shop, "orders"))).concat();
        let customers = self.journal.entries_of(&("crm", "customers"));
        for name in ["shipping", "billing", "audit"] {
            for topic in application(name).reads {
                self.assert_read_once(name, topic, if *topic == "customers" { &customers } else { &orders });
            }
        }

        let mut counts = BTreeMap::new();
        for (region, _) in orders.iter().map(|order| split(order)) {
            *counts.entry(region).or_default() += 1;
        }
        let totals = || self.journal.entries_of(&("sink", "totals"));
        wait_for_value("the counts", &counts, || totals().iter().map(|total| split(total)).collect());

        for topic in TOPICS {
            let [west, east] = wait::until(&format!("both clusters have all of {topic}"), TIMEOUT, || {
                let both = self.sites.each_ref().map(|site| contents::read(site.cluster.bootstrap(), topic));
                (both[0].len() == both[1].len()).then_some(both)
            });
            if topic == "orders" {
                assert_equal_in_any_order(&west, &east);
            } else {
                assert_equal(&west, &east);
            }
            let expected = match topic {
                "customers" => customers.len(),
                "totals" => totals().len(),
                _ => orders.len(),
            };
            assert_eq!(west.len(), expected, "the records of {topic}");
        }
        eprintln!("{} orders in {} schema versions; counts: {counts:?}", orders.len(), self.schema_version + 1);
        self.running.into_values().for_each(|(_, instance)| instance.stop());
    }

    fn assert_read_once(&self, name: &'static str, topic: &'static str, written: &[String]) {
        wait_for_value(&format!("what {name} has missed, repeated or invented in {topic}"), &[0; 3], || {
            let difference = Difference::between(written, &self.journal.entries_of(&(name, topic)));
            [difference.missing.len(), difference.repeated.len(), difference.unexpected.len()]
        });
    }
}

fn split(value: &str) -> (String, u64) {
    let (region, number) = value.split_once(' ').expect("a region and a number");
    (region.to_owned(), number.parse().expect("a number"))
}
