//! The certificates of a fleet under test, created with its own command.

use std::path::PathBuf;

use super::{Fleet, Node, run_cli};
use crate::scratch::Scratch;

const TLS: &str = "REPLISOME_TLS";

/// The folder of a certificate authority.
#[derive(Debug)]
pub struct Certificates(Scratch);

impl Certificates {
    /// Creates an authority, and certificates for these members, such as `worker/w1`.
    #[track_caller]
    pub fn create(members: &[&str]) -> Self {
        let certificates = Self(Scratch::new("certificates"));
        certificates.run("init", members);
        certificates
    }

    /// Renews the certificates of these members.
    #[track_caller]
    pub fn renew(&self, members: &[&str]) {
        self.run("issue", members);
    }

    #[track_caller]
    fn run(&self, verb: &str, members: &[&str]) {
        let dir = self.0.path().display().to_string();
        run_cli(&[&["tls", verb, &dir], members].concat(), &[]).expect(0, &[]);
    }

    /// Gives a node its certificate.
    pub fn secure(&self, node: &mut Node) {
        let member = match node.name().strip_prefix("controller-") {
            Some(id) => format!("controller/{id}"),
            None => format!("worker/{}", node.name()),
        };
        node.set_environment(TLS, &self.of(&member).display().to_string());
    }

    /// Gives each node its certificate, and commands that of `operator/anna`.
    pub fn secure_all(&self, fleet: Fleet) -> Fleet {
        let mut fleet = fleet.with_environment(TLS, &self.of("operator/anna").display().to_string());
        fleet.controllers.iter_mut().chain(&mut fleet.workers).for_each(|node| self.secure(node));
        fleet
    }

    /// The folder of a member.
    pub fn of(&self, member: &str) -> PathBuf {
        self.0.path().join(member)
    }
}
