//! Faults of the network: `[[network]]`. They apply to single packets of real TCP connections.

use std::net::Ipv4Addr;
use std::time::Duration;

use replisome_tests::network::{Effect, Network, Rule};
use serde::Deserialize;

use super::{Context, Fault, Part, Whom, counted};
use crate::faults::site::Side;

#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "fault", deny_unknown_fields, rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Kind {
    /// All packets in one direction are lost.
    Cut {
        from: Vec<End>,
        to: Vec<End>,
    },
    /// The other faults apply in both directions.
    Loss {
        from: Vec<End>,
        to: Vec<End>,
        percent: u64,
    },
    /// Each packet takes `ms`, and up to `jitter-ms` more.
    Delay {
        from: Vec<End>,
        to: Vec<End>,
        ms: u16,
        jitter_ms: u16,
    },
    Slow {
        from: Vec<End>,
        to: Vec<End>,
        bytes_per_second: std::num::NonZeroU32,
    },
    /// Existing connections carry nothing more, and neither end is told. New ones work.
    HalfOpen {
        from: Vec<End>,
        to: Vec<End>,
    },
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged, expecting = "worker, workers, leader, controllers, source or target")]
pub enum End {
    Members(Whom),
    Cluster(Side),
}

impl Fault for Kind {
    fn parts(&self) -> Vec<Part> {
        vec![Part::Network]
    }

    fn inject(&self, cx: &Context<'_>) -> Result<String, String> {
        let millis = |ms: &u16| Duration::from_millis((*ms).into());
        let (from, to, effect, what) = match self {
            Self::Cut { from, to } => (from, to, Effect::Loss { percent: 100 }, "all packets are lost".to_owned()),
            Self::Loss { from, to, percent } => {
                (from, to, Effect::Loss { percent: *percent }, format!("{percent}% of the packets are lost"))
            }
            Self::Delay { from, to, ms, jitter_ms } => {
                let effect = Effect::Delay { time: millis(ms), jitter: millis(jitter_ms) };
                (from, to, effect, format!("packets take {ms} ms, and up to {jitter_ms} ms more"))
            }
            Self::Slow { from, to, bytes_per_second } => {
                let effect = Effect::Rate { bytes_per_second: bytes_per_second.get() };
                (from, to, effect, format!("only {bytes_per_second} bytes pass in a second"))
            }
            Self::HalfOpen { from, to } => (from, to, Effect::Forget, "open connections carry nothing more".to_owned()),
        };
        let both_ways = !matches!(self, Self::Cut { .. });
        let [(from, from_names), (to, to_names)] = [from, to].map(|ends| resolve(ends, cx));
        let link = if both_ways {
            format!("between {from_names} and {to_names}")
        } else {
            format!("from {from_names} to {to_names}")
        };
        cx.note(format_args!("{link}: {what}"));
        let applied = Network::get().apply(Rule { from, to, both_ways, effect });
        cx.hold();
        cx.note(format_args!("{link}: the network works again"));
        counted(
            applied.packets(),
            if matches!(self, Self::Delay { .. } | Self::Slow { .. }) { "packets delayed" } else { "packets dropped" },
        )
    }
}

/// The addresses and the names of some ends.
fn resolve(ends: &[End], cx: &Context<'_>) -> (Vec<Ipv4Addr>, String) {
    let (addresses, names): (Vec<Vec<Ipv4Addr>>, Vec<String>) = ends
        .iter()
        .map(|end| match *end {
            End::Members(whom) => (cx.members(whom).iter().map(|member| member.host.address).collect(), cx.names(whom)),
            End::Cluster(side) => (vec![side.address()], format!("the {side}")),
        })
        .unzip();
    (addresses.concat(), names.join(", "))
}
