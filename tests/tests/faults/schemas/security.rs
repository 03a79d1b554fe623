//! Registries with TLS and authentication.

use openssl::base64::encode_block;
use replisome_tests::certificates::{Certificate, VALID};
use replisome_tests::scratch::Scratch;

use super::*;

const PASSWORD: &str = "registry-pa55:w@rd";
const TOKEN: &str = "registry-t0ken";
const NEXT_TOKEN: &str = "rotated-t0ken";

#[test]
fn tls_basic_and_bearer_authentication_work_and_no_secret_is_shown() {
    let mut setup = Setup::start("schemas-secure");
    let authority = Certificate::authority("registries");
    setup.east.registry = FakeRegistry::start_with_tls(&authority.issue("east", &["127.0.0.1"], VALID));
    let Setup { topic, fleet, west, east, .. } = &setup;
    let user_info = format!("copier:{PASSWORD}");
    let encoded = encode_block(user_info.as_bytes());
    west.registry.require_authorization(&format!("Basic {encoded}"));
    east.registry.require_authorization(&format!("Bearer {TOKEN}"));
    let files = Scratch::new("registry-secrets");
    let set = |cluster: &str, property: String| fleet.ok(&["cluster", "update", cluster, "--property", &property]);

    fleet.ok(&["cluster", "update", "east", "--schema-registry", &east.registry.url()]);
    setup.evolve(west, "Order");
    setup.add_route("translate", &[]);
    setup.wait_until_held(topic, 0, &["401"]);
    set("west", format!("basic.auth.user.info=${{file:{}}}", files.write("user", &user_info).display()));
    setup.wait_until_held(topic, 0, &["certificate"]);
    assert_eq!(east.registry.request_count(), 0);
    set("east", format!("schema.registry.ssl.ca.location={}", files.write("ca.pem", &authority.pem()).display()));
    set("east", format!("bearer.auth.token=${{file:{}}}", files.write("token", TOKEN).display()));
    east.wait_for_records(topic, 10);

    east.registry.require_authorization(&format!("Bearer {NEXT_TOKEN}"));
    setup.evolve(west, "AfterTheRotation");
    setup.wait_until_held(topic, 0, &["401"]);
    fleet.assert_absent(&[PASSWORD, &encoded, TOKEN]);
    files.write("token", NEXT_TOKEN);
    east.wait_for_records(topic, 20);
    setup.assert_same_meaning(topic);

    let url_with_password = west.registry.url().replace("//", &format!("//copier:{TOKEN}@"));
    let refused = fleet.cli(&["cluster", "update", "west", "--schema-registry", &url_with_password]);
    refused.expect(2, &["basic.auth.user.info"]);
    assert!(!refused.stderr.contains(TOKEN), "{refused}");
}
