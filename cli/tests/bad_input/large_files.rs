//! Each flag, key and property that names a file refuses one without an end, and states the limit.

use std::fs::{self, File};
use std::os::unix::fs::symlink;

use crate::{command, fails};

#[test]
fn a_file_without_an_end_is_refused_with_the_limit() {
    let directory = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).expect("written");
    write("controller.toml", "node-id = 1\ndata-dir = 'data'\nlisten = '127.0.0.1:1'");
    write("worker.toml", "id = 'w'\ncontrollers = ['127.0.0.1:1']\ntls = '.'");
    write("producer", "bootstrap.servers=127.0.0.1:2");
    let token = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.client.id=a\n\
                 sasl.oauthbearer.client.secret=b\nsasl.oauthbearer.token.endpoint.url=https://127.0.0.1:1";
    for (name, more) in [
        ("reference", "client.id=${file:/dev/zero}"),
        ("trust", "security.protocol=SSL\nssl.truststore.location=/dev/zero"),
        ("keys", "security.protocol=SSL\nssl.keystore.location=/dev/zero"),
        ("revoked", "security.protocol=SSL\nssl.crl.location=/dev/zero"),
        ("token", &format!("{token}\nhttps.ca.location=/dev/zero")),
    ] {
        write(name, &format!("bootstrap.servers=127.0.0.1:1\ngroup.id=g\n{more}"));
    }
    symlink("/dev/zero", directory.path().join("ca.crt")).expect("a link");
    let mirror = |consumer| format!("mirror --whitelist a --producer.config producer --consumer.config {consumer}");
    for (line, mib) in [
        ("apply -f /dev/zero", 8),
        ("apply -f -", 8),
        ("import mm2 /dev/zero", 8),
        ("cluster add a --properties /dev/zero", 8),
        ("controller run --config /dev/zero", 8),
        ("controller restore --config controller.toml /dev/zero", 128),
        ("worker run --config worker.toml", 16),
        ("status --controllers 127.0.0.1:1 --tls .", 16),
        (&mirror("/dev/zero"), 8),
        (&mirror("reference"), 16),
        (&mirror("trust"), 16),
        (&mirror("keys"), 16),
        (&mirror("revoked"), 16),
        (&mirror("token"), 16),
    ] {
        let mut command = command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(&directory).stdin(File::open("/dev/zero").expect("a device"));
        fails(&command.output().expect("runs"), 2, &[&format!("more than {mib} MiB")]);
    }
}
