//! The programs of Kubernetes, and the namespaces in which the test runs them.

use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use replisome_tests::child;
use replisome_tests::jars::{self, Jars};
use replisome_tests::network::{self, shell};

const PACKAGES: [&str; 5] =
    ["kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm=4", "etcd=3", "bubblewrap"];
const TEST_DEADLINE: Duration = Duration::from_secs(1_800);

/// The path of a program. Installs all of them from conda-forge the first time.
pub fn tool(name: &str) -> PathBuf {
    let directory = jars::cache().join("kubernetes-1.34");
    jars::make_once(&directory, |partial| {
        let mut install = Command::new("micromamba");
        install.args(["create", "-qy", "-c", "conda-forge", "-p"]).arg(partial.join("tools")).args(PACKAGES);
        assert!(install.status().expect("run micromamba (is it installed?)").success(), "cannot install {PACKAGES:?}");
    });
    directory.join("tools/bin").join(name)
}

/// Runs the current test again in user, mount and network namespaces of its own, and there calls `test`. Nothing that it starts
/// can reach another network, or be reached from one.
pub fn isolated(test: fn()) {
    if network::is_isolated() {
        shell("mount -t tmpfs tmpfs /run; ip link set lo up");
        return test();
    }
    // Downloads need the network.
    let _ = (tool("helm"), Jars::Kafka.directory());
    let mut again = network::isolated_command();
    again.args(["--exact", thread::current().name().expect("the test's name"), "--nocapture"]);
    let exit = child::spawn(again).expect("run unshare (is util-linux installed?)").wait(TEST_DEADLINE);
    assert_eq!(
        exit.and_then(|exit| exit.code),
        Some(0),
        "the test needs user namespaces and iproute2; see its output above"
    );
}
