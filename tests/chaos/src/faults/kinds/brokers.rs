//! Faults of the brokers: `[[brokers]]`. Each one ends when all replicas are in sync again.

use replisome_tests::admin::{Admin, Replicas};
use replisome_tests::child::Signal;
use replisome_tests::kafka_tools;
use replisome_tests::replicated_cluster::BROKERS;
use serde::Deserialize;

use super::{Context, Fault, Part, counted};
use crate::faults::site::{Side, USER};
use crate::faults::world::until;

#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "fault", deny_unknown_fields, rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Kind {
    /// SIGKILL, and later a start.
    Kill { cluster: Side, whom: Whom },
    /// SIGSTOP, and later SIGCONT.
    Freeze { cluster: Side, whom: Whom },
    /// SIGTERM and a start, one broker after the other.
    RollingRestart { cluster: Side },
    /// Each partition gets another leader, twice.
    MoveLeaders { cluster: Side },
    /// Each partition is removed from its leader, and then copied to that broker again.
    Reassign { cluster: Side },
    /// Each broker limits what the fleet reads at the source, or writes at the target.
    Quota { cluster: Side, bytes_per_second: u32 },
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Whom {
    One,
    /// The coordinator of all consumer groups.
    Coordinator,
    /// Too few replicas are left to accept records.
    Two,
}

/// One of the clusters during a fault.
pub struct Cluster<'a>(pub &'a Context<'a>, pub Side);

impl Kind {
    fn side(&self) -> Side {
        let (Self::Kill { cluster, .. }
        | Self::Freeze { cluster, .. }
        | Self::RollingRestart { cluster }
        | Self::MoveLeaders { cluster }
        | Self::Reassign { cluster }
        | Self::Quota { cluster, .. }) = self;
        *cluster
    }
}

impl Fault for Kind {
    fn parts(&self) -> Vec<Part> {
        vec![Part::Cluster(self.side())]
    }

    fn inject(&self, cx: &Context<'_>) -> Result<String, String> {
        let cluster = Cluster(cx, self.side());
        cluster.wait_until_healthy();
        let effect = match *self {
            Self::Kill { whom, .. } => cluster.take_down(whom, false),
            Self::Freeze { whom, .. } => cluster.take_down(whom, true),
            Self::RollingRestart { .. } => cluster.restart_each(),
            Self::MoveLeaders { .. } => {
                let rotated = |replicas: &[i32]| [&replicas[1..], &replicas[..1]].concat();
                counted(
                    cluster.reassign("gets another leader", rotated)
                        + cluster.reassign("gets the next leader", rotated),
                    "changes of a leader",
                )
            }
            Self::Reassign { .. } => {
                let moved = cluster.reassign("is removed from its leader", |replicas| replicas[1..].to_vec());
                let with_missing = |replicas: &[i32]| {
                    BROKERS.iter().filter(|id| !replicas.contains(id)).chain(replicas).copied().collect()
                };
                counted(
                    moved + cluster.reassign("is copied to a third broker, which then leads", with_missing),
                    "changes of a leader",
                )
            }
            Self::Quota { bytes_per_second, .. } => Ok(cluster.limit(bytes_per_second)),
        };
        cluster.wait_until_healthy();
        effect
    }
}

impl Cluster<'_> {
    /// Waits until each broker says that all replicas are in sync, and that the preferred ones lead.
    pub fn wait_until_healthy(&self) {
        for id in BROKERS {
            let admin = Admin::new(self.0.world.site.cluster(self.1).broker(id).bootstrap());
            let is_healthy = |one: &Replicas| one.in_sync.len() == one.replicas.len() && one.leader == one.replicas[0];
            until(&format!("all replicas of the {} are in sync", self.1), || {
                admin.replicas().iter().all(is_healthy).then_some(())
            });
        }
    }

    /// The partitions of the application, as a broker knows them.
    fn partitions(&self, broker: i32) -> Vec<Replicas> {
        let mut all = Admin::new(self.0.world.site.cluster(self.1).broker(broker).bootstrap()).replicas();
        all.retain(|one| self.0.world.topics.copied().contains(&one.topic.as_str()));
        all.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        all
    }

    fn take_down(&self, whom: Whom, freezes: bool) -> Result<String, String> {
        let (Self(cx, side), cluster) = (self, self.0.world.site.cluster(self.1));
        let ids = match whom {
            Whom::One => vec![cx.broker],
            Whom::Coordinator => vec![cluster.coordinator()],
            Whom::Two => BROKERS.into_iter().filter(|id| *id != cx.broker).collect(),
        };
        let other = BROKERS.into_iter().find(|id| !ids.contains(id)).expect("one broker is left");
        let led = || self.partitions(other).iter().filter(|one| ids.contains(&one.leader)).count();
        let before = led();
        for &id in &ids {
            cx.note(format_args!("broker {id} of the {side} is {}", if freezes { "frozen" } else { "killed" }));
            if freezes { cluster.broker(id).signal(Signal::Stop) } else { cluster.broker(id).kill() }
        }
        cx.hold();
        until("other brokers lead", || (led() == 0).then_some(()));
        replisome_tests::groups::each(&ids, |&id| {
            if freezes {
                cluster.broker(id).signal(Signal::Continue)
            } else {
                cluster.broker(id).start_again()
            }
            cx.note(format_args!("broker {id} of the {side} runs again"));
        });
        counted(before, "partitions lost their leader")
    }

    fn restart_each(&self) -> Result<String, String> {
        let (Self(cx, side), mut led) = (self, 0);
        for id in BROKERS {
            led += self.partitions(id).iter().filter(|one| one.leader == id).count();
            cx.note(format_args!("broker {id} of the {side} is restarted"));
            cx.world.site.cluster(*side).broker(id).restart();
            self.wait_until_healthy();
        }
        counted(led, "partitions lost their leader")
    }

    /// Changes the replicas of each partition. Returns how many have another leader afterwards.
    fn reassign(&self, what: &str, change: impl Fn(&[i32]) -> Vec<i32>) -> usize {
        let (Self(cx, side), before) = (self, self.partitions(self.0.broker));
        cx.note(format_args!("each partition of the {side} {what}"));
        cx.world.site.cluster(*side).reassign(before.clone(), &change);
        let after = until("the reassignment is complete", || {
            let after = self.partitions(cx.broker);
            let is_complete = |(old, new): (&Replicas, &Replicas)| {
                new.replicas == change(&old.replicas) && new.leader == new.replicas[0]
            };
            before.iter().zip(&after).all(is_complete).then_some(after)
        });
        cx.hold();
        before.iter().zip(after).filter(|(old, new)| old.leader != new.leader).count()
    }

    fn limit(&self, bytes_per_second: u32) -> String {
        let Self(cx, side) = self;
        let key = if *side == Side::Source { "consumer_byte_rate" } else { "producer_byte_rate" };
        let alter = |flag, value| {
            kafka_tools::configs(cx.world.site.bootstrap(*side), &["--alter", "--user", USER.0, flag, value])
        };
        let setting = format!("{key}={bytes_per_second}");
        alter("--add-config", &setting);
        cx.note(format_args!("the {side} sets the quota {setting} for the fleet"));
        until("status names the quota", || {
            cx.world.fleet.ask(&["status"])?["problems"].to_string().contains("quota").then_some(())
        });
        cx.hold();
        alter("--delete-config", key);
        cx.note(format_args!("the {side} removes the quota"));
        "`status` names the quota".to_owned()
    }
}
