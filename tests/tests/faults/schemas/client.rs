//! Replisome as a client of hosted registries: OAuth, pages and rate limits.

use std::thread;
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::ClusterName;
use kafka_core::client::Clients;
use kafka_core::properties::registry::{RATE, URL};
use kafka_net::clients::KafkaClients;
use kafka_registry::Registry;
use replisome_tests::identity_provider::IdentityProvider;
use replisome_tests::scratch::Scratch;

use super::*;

const SECRET: &str = "client-s3cret";
const TOKEN: &str = "issued-t0ken";
const SECOND: Duration = Duration::from_secs(1);

/// Sends a few requests with a new client that has default settings.
fn describe(url: &str) -> Result<String, String> {
    let name = ClusterName::new("west").expect("a valid name");
    let cluster = ClusterConfig { name: name.clone(), properties: [(URL, url)].into_iter().collect() };
    let transport = KafkaClients.registry_transport(&cluster).expect("it sends no request");
    Registry::new(name, transport).unnamed().describe().map_err(|error| error.text)
}

#[test]
fn all_clients_of_a_process_together_leave_a_part_of_the_quota() {
    let registry = FakeRegistry::start();
    registry.set_rate_limit(75, SECOND);
    let url = registry.url();
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while registry.request_count() < 350 {
                    describe(&url).unwrap();
                }
            });
        }
    });
    assert!(registry.throttled_count() <= 4, "each thread is refused at most once");
}

#[test]
fn a_short_retry_after_is_awaited_and_a_long_one_stops_all_clients() {
    let registry = FakeRegistry::start();
    registry.set_rate_limit(10, 3 * SECOND);
    while registry.throttled_count() == 0 {
        describe(&registry.url()).unwrap();
    }
    assert_eq!(registry.throttled_count(), 1);

    registry.set_rate_limit(0, 60 * SECOND);
    for _ in 0..3 {
        let error = describe(&registry.url()).unwrap_err();
        assert!(error.starts_with("the schema registry: ") && error.contains(RATE), "{error}");
    }
    assert_eq!(registry.throttled_count(), 1);
}

#[test]
fn a_route_switches_between_registries_with_oauth_short_pages_and_quotas() {
    let setup = Setup::start_as("schemas-hosted", [Variant::default(); 2]);
    let Setup { topic, subject, fleet, west, east } = &setup;
    let provider = IdentityProvider::issuing("copier", SECRET, || TOKEN.to_owned());
    let files = Scratch::new("registry-oauth");
    let secret = files.write("secret", SECRET);
    let others = Vec::from_iter((0..4).map(|number| format!("shop.Event{number}")));
    for other in &others {
        west.registry.register(other, &avro(other));
    }
    setup.evolve(west, "Order");
    // No record uses these, so only the list of versions leads to them.
    west.registry.ok("PUT", &format!("/config/{subject}"), &json!({"compatibility": "NONE"}));
    for number in 2..=5 {
        west.registry.register(subject, &avro(&format!("Order{number}")));
    }
    for (name, site) in [("west", west), ("east", east)] {
        site.registry.set_list_limit(3);
        // For the controller and the worker.
        site.registry.set_rate_limit(120, SECOND);
        site.registry.require_authorization(&format!("Bearer {TOKEN}"));
        site.registry.require_header("target-sr-cluster", name);
        site.registry.require_header("Confluent-Identity-Pool-Id", "pool-1");
        let properties = [
            format!("{RATE}=50"),
            "bearer.auth.credentials.source=OAUTHBEARER".to_owned(),
            format!("bearer.auth.issuer.endpoint.url={}", provider.url()),
            "bearer.auth.client.id=copier".to_owned(),
            format!("bearer.auth.client.secret=${{file:{}}}", secret.display()),
            format!("bearer.auth.logical.cluster={name}"),
            "bearer.auth.identity.pool.id=pool-1".to_owned(),
        ];
        let mut command = vec!["cluster", "update", name];
        command.extend(properties.iter().flat_map(|property| ["--property", property.as_str()]));
        fleet.ok(&command);
    }

    setup.add_route("copy", &["--subjects", "shop.*"]);
    setup.wait_until_copied();
    fleet.ok(&["route", "switch", topic]);
    setup.assert_same_meaning(topic);
    for subject in others.iter().chain([subject]) {
        let latest =
            |site: &Site| site.registry.ok("GET", &format!("/subjects/{subject}/versions/latest"), &Value::Null);
        assert_eq!(latest(east)["schema"], latest(west)["schema"]);
    }
    assert_eq!([west, east].map(|site| site.registry.throttled_count()), [0, 0]);
    assert_eq!(provider.requests(), 2, "one token for each process");
    fleet.assert_absent(&[SECRET, TOKEN]);
}
