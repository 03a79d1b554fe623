//! Runs the applications of `Ledger.java`, at one cluster at a time. All names of topics and groups begin with that of the ledger.
//!
//! ```text
//! four producers ─┬─> debits ──┬─> Kafka Streams ─> repartition topic ─> changelog, balances
//!                 └─> credits ─┴─> a service with sendOffsetsToTransaction ─> receipts
//! ```
//!
//! | topic | key | value |
//! | --- | --- | --- |
//! | debits, credits | the id of a transfer, such as `west-17` | an account and an amount |
//! | balances | an account | the sum of its amounts |
//! | receipts | the id of a transfer | the site that has written the receipt |
//!
//! The producers and the service abort every tenth transaction. The transfers of those have the id [`ABORTED`].

use std::collections::BTreeMap;
use std::fs;

use replisome_tests::jars::Jars;
use replisome_tests::java::{Program, Running};
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::Side;

pub const TOPICS: [&str; 4] = ["debits", "credits", "balances", "receipts"];
/// Each group with a topic that it reads. No topic is written by the reader of a later one.
pub const READERS: [(&str, &str); 4] =
    [("service", "credits"), ("streams", "debits"), ("streams", "credits"), ("streams", "streams-sums-repartition")];
pub const ACCOUNTS: u64 = 100;
pub const ABORTED: &str = "aborted";
/// Only the batches of debits and credits have it.
pub const TRANSFER_CODEC: &str = "lz4";

/// The ids of transfers, with the time at which their commit returned, in milliseconds since 1970.
pub type Acknowledged = BTreeMap<String, i64>;

pub struct Applications {
    java: Running,
    files: Scratch,
    _program: Program,
}

impl Applications {
    pub fn prepare() -> Self {
        let program = Program::compile(Jars::Streams, "Ledger", include_str!("../../../java/Ledger.java"));
        Self { java: program.start(&[]), files: Scratch::new("ledger"), _program: program }
    }

    /// Groups and transactional ids are the same at both sites.
    #[track_caller]
    pub fn start(&mut self, ledger: &str, site: Side, bootstrap: &str) {
        self.request(&format!("start {bootstrap} {ledger} {site}"));
    }

    /// Keeps changing the leaders of the ledger's topics and the coordinators, until the load stops.
    #[track_caller]
    pub fn change_leaders(&mut self) {
        self.request("change-leaders");
    }

    #[track_caller]
    pub fn wait_for_more_transfers(&mut self, count: u64) {
        self.request(&format!("await-transfers {count}"));
    }

    #[track_caller]
    pub fn wait_for_more_leader_changes(&mut self, count: u64) {
        self.request(&format!("await-leader-changes {count}"));
    }

    /// Lets the producers finish their transactions, so each transfer is either acknowledged or aborted.
    #[track_caller]
    pub fn stop_load(&mut self) -> Acknowledged {
        let file = self.files.path().join("acknowledged");
        self.request(&format!("stop-load {}", file.display()));
        let entry = |line: &str| {
            let (id, time) = line.split_once(' ').expect("two words");
            (id.to_owned(), time.parse().expect("a time"))
        };
        fs::read_to_string(file).expect("read the acknowledged transfers").lines().map(entry).collect()
    }

    /// The readers leave their groups.
    #[track_caller]
    pub fn stop_readers(&mut self) {
        self.request("stop");
    }

    #[track_caller]
    fn request(&mut self, command: &str) {
        self.java.request(command, "done");
    }
}
