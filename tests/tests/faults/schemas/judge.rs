//! How `verify` and the leader judge a pair of schema ids. These tests need no Kafka.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use common::config::ClusterConfig;
use common::reason::Side;
use common::route_options::{RouteOptions, Schemas};
use kafka_core::client::Clients;
use kafka_core::client::schemas::{RegistryTransport, Response, TopicPair};
use kafka_core::error::Error;
use kafka_core::transform::{Field, FoundId, SchemaId};
use kafka_net::clients::KafkaClients;
use kafka_registry::{Judge, Registries, Registry, Verdict};
use replisome_tests::schema_registry::{FakeRegistry, Variant, avro};
use serde_json::json;

use super::referring_to;

#[test]
fn ids_and_guids_are_equal_only_if_their_references_are() {
    let west = FakeRegistry::start();
    let east = FakeRegistry::start();
    east.occupy_ids(3);
    let register = |registry: &FakeRegistry, subject: &str, fields: [&str; 2]| {
        let referenced = format!("shop.{}", fields[0]);
        let fields = fields.map(|name| json!({"name": name, "type": "string"}));
        registry.register(&referenced, &json!({"type": "record", "name": "Customer", "fields": fields}).to_string());
        let id = registry.register_json(subject, &referring_to(&referenced, 1));
        let version = registry.get(&format!("/subjects/{subject}/versions/latest")).expect("just registered");
        let guid = version["guid"].as_str().map(|guid| SchemaId::Guid(guid.parse().unwrap()));
        Vec::from_iter([SchemaId::Number(id)].into_iter().chain(guid))
    };
    let originals = register(&west, "pay-value", ["payer", "payee"]);
    let same = register(&east, "pay-value", ["payer", "payee"]);
    let swapped = register(&east, "refunds-value", ["payee", "payer"]);
    let mut judge = judge_of(&west, &east, Field::Value);
    for (copies, expected) in [(same, Verdict::Same), (swapped, Verdict::Wrong)] {
        for (&id, copy) in originals.iter().zip(copies) {
            let original = FoundId { field: Field::Value, id, may_be_integer: true };
            assert_eq!(judge.compare(original, copy), Ok(expected), "{id} and {copy}");
        }
    }
}

#[test]
fn numbers_are_equal_only_if_they_are_unchanged_and_need_few_requests() {
    let west = FakeRegistry::start();
    let east = FakeRegistry::start();
    east.occupy_ids(3);
    let original = west.register("shop.Buyer", &avro("Buyer"));
    let translated = east.register("shop.Buyer", &avro("Buyer"));
    for (field, requests_max) in [(Field::Key, 5), (Field::Value, 50)] {
        let requests_before = west.request_count() + east.request_count();
        let mut judge = judge_of(&west, &east, field);
        let mut comparable = |side: Side, number: i32| {
            judge.comparable_id(side, FoundId { field, id: SchemaId::Number(number), may_be_integer: true }).unwrap()
        };
        assert_ne!(comparable(Side::Source, original), comparable(Side::Target, translated));
        for number in 1..20_000 {
            assert_eq!(comparable(Side::Source, number), comparable(Side::Target, number));
        }
        let requests = west.request_count() + east.request_count() - requests_before;
        assert!(requests <= requests_max, "{requests} requests for {field}s");
        assert_eq!(judge.has_skipped_ids(), field == Field::Value);
    }
}

#[test]
fn a_follower_that_lags_makes_no_copy_wrong() {
    let [west, east] = [Variant::Confluent; 2].map(FakeRegistry::start_as);
    let original = found(Field::Value, west.register("pay-value", &avro("Payment")));
    let mut judge = judge_of(&west, &east, Field::Value).waiting_for_followers(Arc::default());
    east.set_lag(Duration::from_secs(1));
    let copy = SchemaId::Number(east.register("pay-value", &avro("Payment")));
    assert_eq!(judge.compare(original, copy), Ok(Verdict::Same));
}

#[test]
fn keys_without_a_subject_show_a_missing_record_name_and_the_end_of_lookups() {
    let [west, east] = [Variant::Confluent; 2].map(FakeRegistry::start_as);
    assert_eq!(west.register("shop.Key", &avro("Key")), east.register("shop.Key", &avro("Key")));
    west.register("sales-value", &avro("Sale"));
    let missing = west.register("shop.NewKey", &avro("NewKey"));
    let options = RouteOptions { schemas: Schemas::Copy, ..RouteOptions::default() };
    let mut judge = judge_with(&west, &east, Field::Key, &options);
    for (ids, has_skipped) in [(1..10, false), (10..100, true)] {
        for id in ids {
            judge.inspect_key(found(Field::Key, id)).unwrap();
        }
        assert_eq!(judge.missing_key_ids(), [SchemaId::Number(missing)]);
        assert_eq!(judge.has_skipped_ids(), has_skipped);
    }
}

#[test]
fn a_record_name_beside_the_subject_of_a_topic_is_wrong_in_a_context() {
    let [west, east] = [Variant::Confluent; 2].map(FakeRegistry::start_as);
    let options =
        RouteOptions { schemas: Schemas::Copy, schema_context: ".west".to_owned(), ..RouteOptions::default() };
    for (subject, name, verdict) in [("pay-value", "Payment", Verdict::Same), ("shop.Refund", "Refund", Verdict::Wrong)]
    {
        let id = west.register(subject, &avro(name));
        assert_eq!(east.register(&format!(":.west:{subject}"), &avro(name)), id);
        let mut judge = judge_with(&west, &east, Field::Value, &options);
        assert_eq!(judge.compare(found(Field::Value, id), SchemaId::Number(id)), Ok(verdict));
    }
}

#[test]
fn prefetched_ids_need_no_further_request_and_count_only_once_they_are_compared() {
    let [west, east] = [Variant::Confluent; 2].map(FakeRegistry::start_as);
    let original = found(Field::Value, west.register("pay-value", &avro("Payment")));
    let [other, copy] = ["Refund", "Payment"].map(|name| SchemaId::Number(east.register(name, &avro(name))));
    let mut judge = judge_of(&west, &east, Field::Value);
    for (side, id) in [(Side::Source, original.id), (Side::Target, other), (Side::Target, copy)] {
        judge.prefetch(side, id).unwrap();
    }
    let requests = west.request_count() + east.request_count();
    assert_eq!(judge.compare(original, copy), Ok(Verdict::Same));
    assert!(judge.unmatched_target_ids().is_empty());
    assert_eq!(judge.compare(original, other), Ok(Verdict::Wrong));
    assert_eq!(west.request_count() + east.request_count(), requests);
}

fn found(field: Field, id: i32) -> FoundId {
    FoundId { field, id: SchemaId::Number(id), may_be_integer: false }
}

/// Has one schema under each id, and lacks its reference.
struct DanglingReference;

impl RegistryTransport for DanglingReference {
    fn send(&self, _method: &str, path: &str, _body: Bytes) -> Result<Response, Error> {
        if path.starts_with("/schemas/ids/") {
            return Ok(Response { status: 200, body: referring_to("shop.Gone", 1).to_string().into() });
        }
        Ok(Response { status: 404, body: json!({"error_code": 40401, "message": "no subject"}).to_string().into() })
    }
}

#[test]
fn a_reference_that_the_source_lacks_makes_the_result_unknown() {
    let registry = |name: &str| Registry::new(name.parse().unwrap(), Box::new(DanglingReference));
    let registries = Registries::new(registry("west"), registry("east"), &RouteOptions::default()).unwrap();
    let topics = TopicPair { source: "pay".parse().unwrap(), target: "pay".parse().unwrap() };
    let original = FoundId { field: Field::Value, id: SchemaId::Number(1), may_be_integer: false };
    let error = Judge::new(Arc::new(registries), topics, Field::Value).compare(original, original.id).unwrap_err();
    assert!(error.text.contains("shop.Gone"), "{error}");
}

/// For the topic `pay` of a route with `--schemas translate`.
fn judge_of(west: &FakeRegistry, east: &FakeRegistry, field: Field) -> Judge {
    judge_with(west, east, field, &RouteOptions { schemas: Schemas::Translate, ..RouteOptions::default() })
}

fn judge_with(west: &FakeRegistry, east: &FakeRegistry, field: Field, options: &RouteOptions) -> Judge {
    let connect = |name: &str, registry: &FakeRegistry| {
        let url = registry.url();
        let properties = [("schema.registry.url", url.as_str())].into_iter().collect();
        let cluster = ClusterConfig { name: name.parse().expect("a valid name"), properties };
        Registry::new(cluster.name.clone(), KafkaClients.registry_transport(&cluster).expect("it sends no request"))
    };
    let registries = Registries::new(connect("west", west), connect("east", east), options).expect("valid options");
    let topic = || "pay".parse().expect("a valid name");
    Judge::new(Arc::new(registries), TopicPair { source: topic(), target: topic() }, field)
}
