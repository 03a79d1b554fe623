//! The Helm chart on a real control plane. Helm installs it, Kubernetes' own controllers create and replace the pods, and the test
//! runs their containers.
//!
//! ```text
//! helm, kubectl ──> API server <── controller manager
//!                       ^ │ pods, Secrets, ConfigMaps
//!                status │ v
//!                      node ──> pod, pod, … ──> two Kafka clusters
//! ```

mod api;
mod cluster;
mod node;
mod pod;
mod release;
mod tools;

use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use serde_json::json;

use cluster::{Cluster, TIMEOUT};
use release::{Release, USER};

#[test]
fn the_api_server_accepts_each_variant_and_helm_refuses_mistakes() {
    tools::isolated(|| {
        let mut cluster = Cluster::start();
        cluster.ok("kubectl label namespace default pod-security.kubernetes.io/warn=restricted");
        for (group, kind) in [
            ("cert-manager.io", "Certificate"),
            ("cert-manager.io", "Issuer"),
            ("monitoring.coreos.com", "ServiceMonitor"),
            ("monitoring.coreos.com", "PrometheusRule"),
        ] {
            define(&mut cluster, group, kind);
        }
        let route = "--set clusters.a.bootstrap.servers=a:1,routes.r.source=a,routes.r.target=b";
        let secret =
            "--set clusters.a.ssl.ca.location.secretKeyRef.name=a,clusters.a.ssl.ca.location.secretKeyRef.key=ca.crt";
        let cert_manager = "--set tls.certManager.enabled=true";
        for (flags, part) in [
            ("", concat!("replisome:", env!("CARGO_PKG_VERSION"))),
            ("--set tls.insecure=true,controller.replicas=1", "REPLISOME_INSECURE"),
            ("--set tls.secrets.worker=own,controller.replicas=5", "secretName: \"own\""),
            (&format!("{cert_manager},serviceMonitor.enabled=true"), "*.x-replisome-worker.worker.replisome"),
            (&format!("{cert_manager},tls.certManager.issuerRef.name=vault"), "name: vault"),
            (&format!("{route},apply.prune=true {secret}"), "location = \"/etc/replisome/secrets/a/ca.crt\""),
            ("--set pools.eu.totalMemoryMiB=960,pools.eu.nodeSelector.zone=eu", "memory: 1120Mi"),
            (&secret.replace("ssl.ca.location", "basic.auth.user.info"), "info = \"${file:/etc/replisome/secrets/a/"),
            ("--set worker.zones=null", "metadata.labels['topology.kubernetes.io/zone']"),
            ("--set worker.zones[0].zone=a,worker.zones[1].zone=b,worker.zones[1].rack=r", "RACK, value: \"r\""),
            ("--set pools.eu.zones[0].zone=a", "topology.kubernetes.io/zone: a"),
            ("--set kerberos.configMap=realms", "KRB5_CONFIG"),
            (&secret.replace("ssl.ca.location", "sasl.kerberos.keytab"), "keytab = \"/etc/replisome/secrets/a/"),
            ("--set prometheusRule.enabled=true", "- alert: ReplisomeNoLeader"),
            ("--set serviceAccount.annotations.role=copier", "role: copier"),
            ("--set serviceAccount.name=own", "serviceAccountName: \"own\""),
            ("--set controller.minReadySeconds=45", "minReadySeconds: 45"),
            (route, "activeDeadlineSeconds: 270"),
            ("--set audit.enabled=true,audit.route=r,audit.rate=50MiB", "- --rate=50MiB"),
            ("--set audit.enabled=true,tls.insecure=true,audit.storage=null,audit.podLabels=null", "x-replisome-audit"),
            // What `--reuse-values` gives after an earlier release.
            ("--set audit=null", "name: x-replisome-worker"),
            ("--set serviceAccount=null,prometheusRule=null,kerberos=null", "unhealthyPodEvictionPolicy: AlwaysAllow"),
        ] {
            cluster.ok(&format!("helm lint --strict CHART {flags}"));
            let rendered = cluster.ok(&format!("helm template x CHART {flags}"));
            assert!(rendered.contains(part), "{flags}\n{rendered}");
            assert_eq!(rendered.contains("REPLISOME_INSECURE"), flags.contains("insecure"), "{flags}");
            assert_eq!(rendered.contains("--follow"), flags.contains("audit.enabled"), "{flags}");
            cluster.scratch.write("rendered.yaml", &rendered);
            let accepted =
                cluster.ok("kubectl create --dry-run=server --validate=strict --warnings-as-errors -f rendered.yaml");
            eprintln!("linted, and {} objects accepted: {flags}", accepted.lines().count());
        }
        for (flags, text) in [
            ("--set controller.replicas=2", "replicas"),
            ("--set worker.replica=2", "replica"),
            ("--set audit.rate=50MB", "rate"),
            (&format!("{cert_manager},tls.insecure=true"), "tls.insecure turns TLS off"),
            ("--set clusters.a.sasl.password=canary", "clusters.a.sasl.password is a secret"),
            ("--set clusters.a.basic.auth.user.info=user:canary", "clusters.a.basic.auth.user.info is a secret"),
        ] {
            cluster.fails(&format!("helm template x CHART {flags}"), text);
        }
    });
}

#[test]
fn a_fleet_that_has_tls_survives_restarts_and_a_lost_volume_and_grows() {
    tools::isolated(|| {
        let (kafka, mut cluster) = (start_kafka(), Cluster::start());
        let mut release = Release::prepare(&mut cluster, "secure", &kafka);
        release.create_certificates();
        release.helm("--wait");
        release.restart_each();
        let fleet = release.wait_until_healthy()["fleet"].clone();

        release.lose_volume(0);
        release.cluster.ok("kubectl wait pdb/replisome-controller --for jsonpath={.status.disruptionsAllowed}=0");
        release.cli("controller remove 1").expect(0, &[]);
        release.add_controller(0);
        assert_eq!(release.wait_until_healthy()["fleet"], fleet);
        eprintln!("secure: the founder's volume was replaced");

        release.helm("--set controller.replicas=5,worker.replicas=3,routes.secure.groups[0]=billing");
        release.add_controller(3);
        release.add_controller(4);
        let status = release.wait_until_healthy();
        assert_eq!(status["fleet"], fleet);
        assert_eq!(["controllers", "workers"].map(|key| api::items(&status[key]).len()), [5, 3]);
        assert!(release.cli("route export").stdout.contains("billing"));
        eprintln!("secure: grown to five controllers and three workers, with a changed route");
        release.finish();
    });
}

#[test]
fn the_audit_verifies_a_fleet_and_continues_in_a_new_pod() {
    tools::isolated(|| {
        let (kafka, mut cluster) = (start_kafka(), Cluster::start());
        let mut release = Release::prepare(&mut cluster, "audited", &kafka);
        release.create_certificates();
        // It starts before the controllers are ready, and before the route exists.
        release.helm("--set audit.enabled=true --wait");
        release.wait_until_verified();
        release.replace(&["replisome-audit-0".to_owned()]);
        release.wait_until_verified();
        release.wait_until_healthy();
        release.finish();
    });
}

#[test]
fn a_fleet_that_lost_most_volumes_is_restored_from_a_backup() {
    tools::isolated(|| {
        let (kafka, mut cluster) = (start_kafka(), Cluster::start());
        let mut release = Release::prepare(&mut cluster, "restored", &kafka);
        release.create_certificates();
        release.helm("--wait");
        let fleet = release.wait_until_healthy()["fleet"].clone();
        let backup = release.cluster.scratch.path().join("fleet.backup").display().to_string();
        release.cli(&format!("controller backup {backup}")).expect(0, &[]);
        release.lose_volume(0);
        release.lose_volume(1);

        let (directory, copy) =
            (("REPLISOME_DATA_DIR", "/var/lib/replisome/restored"), "/var/lib/replisome/fleet.backup");
        let first = release.cluster.node.pod("replisome-controller-0");
        let mut restore = first.exec(directory, (&backup, copy), &["controller", "restore", copy]);
        assert_eq!(restore.wait(TIMEOUT).and_then(|exit| exit.code), Some(0), "{}", first.tail());
        release.helm("--reuse-values --no-hooks --set controller.storage.directory=restored");
        release.cluster.ok("kubectl delete pod --selector app.kubernetes.io/component=controller");
        release.add_controller(1);
        release.add_controller(2);
        assert_eq!(release.wait_until_healthy()["fleet"], fleet);
        release.finish();
    });
}

#[test]
fn a_fleet_that_has_no_tls_survives_restarts_and_moves_to_tls() {
    tools::isolated(|| {
        let (kafka, mut cluster) = (start_kafka(), Cluster::start());
        let mut release = Release::prepare(&mut cluster, "plain", &kafka);
        // Without --wait, the Job starts before the controllers are ready.
        release.helm("--set tls.insecure=true");
        release.restart_each();

        release.create_certificates();
        release.helm("--set tls.upgrade=true --wait");
        release.helm("--wait");
        release.wait_until_healthy();
        let tls = std::mem::take(&mut release.tls);
        release.cli("route list").expect(1, &["requires TLS"]);
        release.tls = tls;
        eprintln!("plain: moved to TLS");
        release.finish();
    });
}

fn start_kafka() -> (KafkaCluster, KafkaCluster) {
    let allowed = format!("User:ANONYMOUS;User:{}", USER.0);
    let properties = [("super.users", allowed.as_str()), ("broker.session.timeout.ms", "60000")];
    KafkaCluster::start_pair("kubernetes", Options { users: &[USER], properties: &properties, ..Options::default() })
}

/// Defines a custom resource that accepts any content.
fn define(cluster: &mut Cluster, group: &str, kind: &str) {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{group}")},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    });
    cluster.scratch.write("definition.json", &definition.to_string());
    cluster.ok("kubectl create -f definition.json");
    cluster.ok("kubectl wait -f definition.json --for condition=established");
}
