//! The rules that the contract suite cannot try: those of global settings, of a server's options, and of other releases.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Client, FakeRegistry, Variant, avro, framed};

const FOR_EVER: Duration = Duration::from_secs(3_600);

#[test]
fn a_context_inherits_from_the_global_one_and_not_from_the_default_one() {
    let registry = FakeRegistry::start_as(Variant::Confluent);
    registry.ok("PUT", "/mode", &json!({"mode": "IMPORT"}));
    assert_eq!([registry.mode("a"), registry.mode(":.west:a")], ["IMPORT", "READWRITE"]);
    registry.ok("PUT", "/mode/:.__GLOBAL:", &json!({"mode": "READONLY"}));
    assert_eq!([registry.mode("a"), registry.mode(":.west:a")], ["IMPORT", "READONLY"]);
}

#[test]
fn a_consumer_gets_the_schema_and_the_references_of_its_subjects_context() {
    let registry = FakeRegistry::start_as(Variant::Confluent);
    registry.register("customer", &avro("Stranger"));
    let id = registry.register("refunds-value", &avro("Refund"));
    let team = registry.in_context(".team");
    team.register("customer", &avro("Customer"));
    let payment =
        json!({"schema": avro("Payment"), "references": [{"name": "Customer", "subject": "customer", "version": 1}]});
    assert_eq!(team.register_as_producer("pay-value", &payment), Ok(id));
    assert_eq!(team.look_up_as_producer("pay-value", &payment), Ok(id));

    let bytes = framed(id, b"data");
    let schema = registry.decode_as_consumer("pay-value", &bytes).unwrap().schema;
    assert!(schema.contains("Payment") && schema.contains("Customer"), "{schema}");
    assert!(registry.decode_as_consumer("other-value", &bytes).unwrap().schema.contains("Refund"));
    assert_eq!(team.decode_as_consumer("other-value", &bytes), Err(40403));
    assert_eq!(registry.get("/subjects").unwrap()[0], ":.team:customer");
}

#[test]
fn a_follower_forwards_a_write_but_shows_and_deletes_it_only_after_its_lag() {
    for (lag, expected) in [(FOR_EVER, Err(40401)), (Duration::ZERO, Ok(json!({"mode": "IMPORT"})))] {
        let leader = FakeRegistry::start_as(Variant::Confluent);
        leader.set_lag(lag);
        let follower = Client::at(&leader.url());
        follower.ok("PUT", "/mode/a", &json!({"mode": "IMPORT"}));
        assert_eq!(leader.mode("a"), "IMPORT");
        assert_eq!(follower.get("/mode/a"), expected.clone().ok());
        assert_eq!(follower.call("DELETE", "/mode/a", &Value::Null), expected);
    }
}

#[test]
fn a_list_ends_at_the_limit_of_the_server() {
    let registry = FakeRegistry::start_as(Variant::Confluent);
    for subject in ["a", "b", "c"] {
        registry.register(subject, &avro("A"));
    }
    registry.set_list_limit(2);
    assert_eq!(registry.get("/subjects?limit=9"), Some(json!(["a", "b"])));
    assert_eq!(registry.get("/subjects?offset=2"), Some(json!(["c"])));
    assert_eq!(registry.get("/schemas/ids/1/subjects"), Some(json!(["a", "b"])));
}

#[test]
fn the_rate_limit_and_required_headers_concern_only_the_product() {
    let registry = FakeRegistry::start_as(Variant::Confluent);
    let product = Client::at(&registry.url());
    registry.set_rate_limit(0, FOR_EVER);
    let response = product.send_text("GET", "/subjects", "").unwrap();
    assert_eq!((response.status, response.header("Retry-After")), (429, Some("3600")));
    registry.require_header("target-sr-cluster", "east");
    assert_eq!(product.call("GET", "/subjects", &Value::Null), Err(401));
    assert_eq!(registry.get("/subjects"), Some(json!([])));
    assert_eq!(registry.throttled_count(), 1);
}

#[test]
fn an_old_release_stores_no_second_version_and_ends_the_mode_with_the_last_one() {
    let registry = FakeRegistry::start_as(Variant::OldConfluent);
    registry.ok("PUT", "/mode/a", &json!({"mode": "IMPORT"}));
    for version in [1, 2] {
        assert_eq!(registry.register_json("a", &json!({"schema": avro("A"), "id": 7, "version": version})), 7);
    }
    assert_eq!(registry.get("/subjects/a/versions"), Some(json!([1])));
    registry.ok("DELETE", "/subjects/a/versions/1", &Value::Null);
    assert_eq!(registry.mode("a"), "READWRITE");
}

#[test]
fn one_variant_refuses_even_empty_metadata() {
    let registry = FakeRegistry::start_as(Variant::RefusesMetadata);
    assert_eq!(registry.register_as_producer("a", &json!({"schema": avro("A"), "metadata": {}})), Err(422));
    assert_eq!(registry.register_as_producer("a", &json!({"schema": avro("A")})), Ok(1));
}
