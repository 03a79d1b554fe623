//! Logins on a real broker with both engines: SCRAM over TLS, and tokens of an identity provider.

use std::sync::OnceLock;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::certificates::{Certificate, VALID};
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::identity_provider::IdentityProvider;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::scratch::Scratch;
use replisome_tests::{contents, kafka_tools, ports, wait};

const DEADLINE: Duration = Duration::from_secs(60);
/// The password for all logins. It must never appear in any output.
const SECRET: &str = "canary-7c211433f0";
const CLIENT: &str = "replisome";

struct Scene {
    files: Scratch,
    source: KafkaCluster,
    target: &'static KafkaCluster,
    provider: IdentityProvider,
    scram: u16,
    tokens: u16,
}

fn scene() -> &'static Scene {
    static SCENE: OnceLock<Scene> = OnceLock::new();
    SCENE.get_or_init(Scene::new)
}

impl Scene {
    fn new() -> Self {
        let files = Scratch::new("logins");
        let root = Certificate::authority("Test Root");
        files.write("root.pem", &root.pem());
        let keys = files.write("broker.pem", &root.issue("broker", &["127.0.0.1"], VALID).identity());
        let (scram, tokens) = (ports::free(), ports::free());
        let keys = keys.display().to_string();
        let properties = [
            ("listener.name.scram.ssl.keystore.type", "PEM"),
            ("listener.name.scram.ssl.keystore.location", keys.as_str()),
            ("listener.name.scram.sasl.enabled.mechanisms", "SCRAM-SHA-512"),
            (
                "listener.name.scram.scram-sha-512.sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            ),
            ("listener.name.tokens.sasl.enabled.mechanisms", "OAUTHBEARER"),
            (
                "listener.name.tokens.oauthbearer.sasl.jaas.config",
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                 unsecuredLoginStringClaim_sub=\"broker\";",
            ),
        ];
        let listeners = [("SCRAM", "SASL_SSL", scram), ("TOKENS", "SASL_PLAINTEXT", tokens)];
        let options = Options { listeners: &listeners, properties: &properties, ..Options::default() };
        let (source, target) = (KafkaCluster::start("logins", options), shared().1);
        let password = format!("SCRAM-SHA-512=[password={SECRET}]");
        let user = ["--alter", "--entity-type", "users", "--entity-name", CLIENT, "--add-config", &password];
        kafka_tools::configs(source.bootstrap(), &user);
        Self { files, source, target, provider: IdentityProvider::start(CLIENT, SECRET), scram, tokens }
    }

    /// A mirror of one topic that logs in at the source with SCRAM.
    fn with_scram(&self, topic: &str, password: &str) -> Mirror {
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let mirror = Mirror::new(&format!("127.0.0.1:{}", self.scram), self.target.bootstrap(), topic, topic);
        mirror
            .consumer("security.protocol", "SASL_SSL")
            .consumer("ssl.truststore.location", &self.files.path().join("root.pem").display().to_string())
            .consumer("sasl.mechanism", "SCRAM-SHA-512")
            .consumer("sasl.jaas.config", &format!("{module} required username=\"{CLIENT}\" password=\"{password}\";"))
    }

    /// The same with tokens.
    fn with_tokens(&self, topic: &str, secret: &str) -> Mirror {
        let module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
        let mirror = Mirror::new(&format!("127.0.0.1:{}", self.tokens), self.target.bootstrap(), topic, topic);
        mirror
            .consumer("security.protocol", "SASL_PLAINTEXT")
            .consumer("sasl.mechanism", "OAUTHBEARER")
            .consumer("sasl.oauthbearer.token.endpoint.url", &self.provider.url())
            .consumer(
                "sasl.jaas.config",
                &format!("{module} required clientId=\"{CLIENT}\" clientSecret=\"{secret}\";"),
            )
    }
}

#[test]
fn a_topic_is_copied_with_each_login_and_both_engines() {
    let scene = scene();
    let (source, target) = (scene.source.bootstrap(), scene.target.bootstrap());
    for engine in ["records", "batches"] {
        let topics = [format!("scram-{engine}"), format!("tokens-{engine}")];
        let mirrors = [scene.with_scram(&topics[0], SECRET), scene.with_tokens(&topics[1], SECRET)];
        for (topic, mirror) in topics.iter().zip(mirrors) {
            Admin::new(source).create_topic(topic, 1, &[]);
            Producer::new(source).send_all(topic, &[NewRecord::new(0, "k", "v")]);
            let mut running = mirror.flags(["--until-end", "--engine", engine]).start();
            running.wait_for_code(0, DEADLINE);
            assert!(!running.stderr().contains(SECRET), "{}", running.stderr());
            assert_equal(&contents::read(source, topic), &contents::read(target, topic));
        }
    }
}

#[test]
fn a_wrong_password_ends_a_mirror_with_the_reason() {
    let scene = scene();
    for (mirror, why) in [
        (scene.with_scram("refused", "wrong-password"), "Authentication failed"),
        (scene.with_tokens("refused", "wrong-password"), "401 Unauthorized invalid_client"),
    ] {
        let mut running = mirror.start();
        running.wait_for_code(1, DEADLINE);
        let said = running.stderr();
        assert!(said.contains(why) && !said.contains("wrong-password"), "{said}");
    }
}

#[test]
fn a_fleet_with_a_wrong_secret_says_so_asks_rarely_and_continues_when_it_is_corrected() {
    let scene = scene();
    let (topic, admin) = ("corrected", Admin::new(scene.source.bootstrap()));
    admin.create_topic(topic, 1, &[]);
    let provider = IdentityProvider::start(CLIENT, SECRET);
    let secret = scene.files.write("secret.txt", "wrong-password");
    let fleet = Fleet::start(1, 1);
    let properties = [
        "security.protocol=SASL_PLAINTEXT".to_owned(),
        "sasl.mechanism=OAUTHBEARER".to_owned(),
        format!("sasl.oauthbearer.token.endpoint.url={}", provider.url()),
        format!("sasl.oauthbearer.client.id={CLIENT}"),
        format!("sasl.oauthbearer.client.secret=${{file:{}}}", secret.display()),
    ];
    let bootstrap = format!("127.0.0.1:{}", scene.tokens);
    let mut add = vec!["cluster", "add", "source", "--bootstrap", &bootstrap];
    properties.iter().for_each(|property| add.extend(["--property", property.as_str()]));
    fleet.ok(&add);
    fleet.ok(&["cluster", "add", "target", "--bootstrap", scene.target.bootstrap()]);
    fleet.ok(&["route", "add", "r", "--source", "source", "--target", "target", "--include", topic]);
    wait::until_true("the status names the refusal", TIMEOUT, || {
        fleet.ok(&["status"]).stdout.contains("invalid_client")
    });
    let asked = provider.requests();
    wait::pass(Duration::from_secs(5));
    let again = provider.requests() - asked;
    eprintln!("{again} requests for a token in five seconds");
    assert!(again <= 10, "the identity provider is flooded: {again}");

    scene.files.write("secret.txt", SECRET);
    fleet.wait_until_copying(1);
    fleet.assert_absent(&[SECRET, "wrong-password"]);
}

#[test]
fn a_target_gets_records_of_both_engines_after_its_password_is_corrected_and_after_it_is_replaced() {
    let scene = scene();
    // The routes lead to the cluster with logins.
    let (source, target) = (scene.target.bootstrap(), scene.source.bootstrap());
    let set_password = |password: &str| {
        let config = format!("SCRAM-SHA-512=[password={password}]");
        kafka_tools::configs(
            target,
            &["--alter", "--entity-type", "users", "--entity-name", "writer", "--add-config", &config],
        );
    };
    let (file, root) = (scene.files.write("writer.txt", "wrong-password"), scene.files.path().join("root.pem"));
    let properties = format!(
        "security.protocol=SASL_SSL\nssl.ca.location={}\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=writer\nsasl.password=${{file:{}}}",
        root.display(),
        file.display()
    );
    let properties: Vec<&str> = properties.lines().flat_map(|property| ["--property", property]).collect();
    let (mut fleet, engines) = (Fleet::start(1, 1), ["records", "batches"]);
    set_password(SECRET);
    fleet.ok(&["cluster", "add", "a", "--bootstrap", source]);
    let added =
        fleet
            .ok(&[&["cluster", "add", "b", "--bootstrap", &format!("127.0.0.1:{}", scene.scram)], &properties[..]]
                .concat());
    assert!(added.stderr.contains("Authentication failed"), "{added}");

    scene.files.write("writer.txt", SECRET);
    for engine in engines {
        Admin::new(source).create_topic(engine, 1, &[]);
        fleet.ok(&["route", "add", engine, "--source", "a", "--target", "b", "--include", engine, "--engine", engine]);
    }
    let copy = |fleet: &Fleet| {
        engines.iter().for_each(|topic| fill(source, topic, 1, 100, 0));
        fleet.wait_until_caught_up(source, &engines);
        engines.iter().for_each(|topic| assert_equal(&contents::read(source, topic), &contents::read(target, topic)));
    };
    fleet.wait_until_copying(2);
    copy(&fleet);

    set_password("canary-second");
    scene.files.write("writer.txt", "canary-second");
    let worker = fleet.worker("w1");
    wait::until_true("both routes restart", TIMEOUT, || worker.output().matches("were replaced").count() >= 2);
    copy(&fleet);
    fleet.assert_absent(&[SECRET, "canary-second", "wrong-password"]);
}
