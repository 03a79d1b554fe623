//! The ACLs of a history: who grants them, and what the target may have.

use std::collections::BTreeSet;

use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::socket_client::Operation::Read;
use replisome_tests::socket_client::{Resource, SocketClient};
use replisome_tests::wait;

use crate::history::{History, OTHER_GROUP, OTHER_TOPIC, PATIENCE};
use crate::plan::{Acls, Mistake};
use crate::violation::Kind;

const WITHDRAWAL: &str = "deny User:guest Read orders";

impl History {
    pub fn grant_first_acls(&self) {
        if self.plan.acls == Acls::NoAuthorizer {
            return;
        }
        self.grant("shop", true);
        self.grant("guest", true);
        self.client(West).allow("accounts", &[Read], Resource::Topic, &[OTHER_TOPIC]);
        self.client(West).allow("accounts", &[Read], Resource::Group, &[OTHER_GROUP]);
    }

    /// Lets a user read the route's topics with its groups.
    pub fn grant(&self, user: &str, remembers_standby: bool) {
        let sides: &[Side] = if remembers_standby && self.plan.acls == Acls::ByHand { &[East, West] } else { &[West] };
        for client in sides.iter().map(|side| self.client(*side)) {
            client.allow(user, &[Read], Resource::Topic, self.plan.topics);
            client.allow(user, &[Read], Resource::Group, &self.groups.each_ref().map(|group| group.name));
        }
    }

    pub fn withdraw_read(&mut self) {
        let topic = self.plan.topics[0];
        self.client(West).deny_read("guest", topic);
        // A route copies ACLs in rounds, and promises nothing for the records in between.
        if self.plan.acls == Acls::ByRoute {
            let is_copied = wait::until_or_none(PATIENCE, || self.route_acls(East).contains(WITHDRAWAL).then_some(()));
            self.oracle.check(Kind::Exposed, is_copied.is_some(), "--acls on has not copied a denial");
        }
        let secret = self.write(West, topic);
        self.oracle.on_mistake(Mistake::WithdrawnRead, &secret);
    }

    pub fn check_exposure(&mut self) {
        if self.plan.acls == Acls::NoAuthorizer {
            return;
        }
        let east = self.client(East);
        let foreign = &east.acls(Resource::Topic, OTHER_TOPIC) | &east.acls(Resource::Group, OTHER_GROUP);
        self.oracle.check(Kind::ForeignAcl, foreign.is_empty(), &format!("east has {foreign:?}"));

        let topic = self.plan.topics[0];
        let is_denied = self.route_acls(East).contains(WITHDRAWAL);
        let readable = if is_denied { Vec::new() } else { self.cluster(East).log(topic) };
        let mut exposed = self.oracle.touched_by(Mistake::WithdrawnRead);
        exposed.retain(|id| readable.contains(id));
        self.oracle.check_records(Kind::Exposed, topic, &exposed);
    }

    /// After a planned switch in which the operator has accepted nothing.
    pub fn check_access(&mut self) {
        if self.plan.acls != Acls::NoAuthorizer {
            let lacking = self.lacking_rights();
            self.oracle.check(Kind::LockedOut, lacking.is_empty(), &format!("east lacks {lacking:?}"));
        }
    }

    /// A right that a lost site has not passed on looks like a withdrawn one later, and rightly stops the switch back.
    pub fn wait_for_copied_acls(&mut self) {
        if self.plan.acls == Acls::ByRoute {
            wait::until_or_none(PATIENCE, || self.lacking_rights().is_empty().then_some(()));
            self.check_access();
        }
    }

    fn lacking_rights(&self) -> Vec<String> {
        let lacking = &self.route_acls(West) - &self.route_acls(East);
        lacking.into_iter().filter(|acl| acl.starts_with("allow")).collect()
    }

    fn route_acls(&self, side: Side) -> BTreeSet<String> {
        let client = self.client(side);
        let of_topics = self.plan.topics.iter().flat_map(|topic| client.acls(Resource::Topic, topic));
        of_topics.chain(self.groups.iter().flat_map(|group| client.acls(Resource::Group, group.name))).collect()
    }

    fn client(&self, side: Side) -> SocketClient {
        SocketClient::connect(self.operator.sites.bootstrap(side))
    }
}
