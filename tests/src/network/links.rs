//! Decides whether and when a packet arrives. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use crate::random::Random;

/// A slow link drops a packet that would wait longer than this.
const QUEUED_MAX: Duration = Duration::from_millis(500);
/// Places in the headers of IPv4 (RFC 791) and TCP (RFC 9293).
const ADDRESSES_AT: usize = 12;
const FLAGS_AT: usize = 13;
const SYN: u8 = 2;

/// What happens to the packets between some addresses.
#[derive(Clone, Debug)]
pub struct Rule {
    pub from: Vec<Ipv4Addr>,
    pub to: Vec<Ipv4Addr>,
    /// Whether it also applies in the opposite direction.
    pub both_ways: bool,
    pub effect: Effect,
}

#[derive(Clone, Copy, Debug)]
pub enum Effect {
    Loss {
        percent: u64,
    },
    /// Each packet takes `time`, and a random part of `jitter`. So packets can overtake each other.
    Delay {
        time: Duration,
        jitter: Duration,
    },
    Rate {
        bytes_per_second: u32,
    },
    /// Drops the packets of existing connections, as a firewall does that has lost its state. New connections work.
    Forget,
}

#[derive(Default)]
pub(super) struct Links {
    rules: BTreeMap<u64, Active>,
    added: u64,
}

struct Active {
    rule: Rule,
    random: Random,
    affected: u64,
    /// When a slow link has sent all its packets.
    idle_at: Option<Instant>,
    /// The ends of the connections that began under this rule, in ascending order.
    connections: BTreeSet<[SocketAddrV4; 2]>,
}

struct Header {
    from: SocketAddrV4,
    to: SocketAddrV4,
    opens: bool,
}

impl Links {
    /// Returns the id of the rule.
    pub fn add(&mut self, rule: Rule) -> u64 {
        self.added += 1;
        let (random, connections) = (Random::new(self.added), BTreeSet::new());
        self.rules.insert(self.added, Active { rule, random, affected: 0, idle_at: None, connections });
        self.added
    }

    pub fn remove(&mut self, id: u64) {
        self.rules.remove(&id);
    }

    pub fn affected(&self, id: u64) -> u64 {
        self.rules[&id].affected
    }

    /// When a packet arrives. `None` if it is lost.
    pub fn arrival(&mut self, packet: &[u8], now: Instant) -> Option<Instant> {
        let header = Header::read(packet)?;
        self.rules.values_mut().filter(|active| active.rule.applies(&header)).try_fold(now, |at, active| {
            let arrival = active.arrival(&header, packet.len(), at);
            active.affected += u64::from(arrival != Some(at));
            arrival
        })
    }
}

impl Rule {
    fn applies(&self, Header { from, to, .. }: &Header) -> bool {
        let leads = |from: &SocketAddrV4, to: &SocketAddrV4| self.from.contains(from.ip()) && self.to.contains(to.ip());
        leads(from, to) || self.both_ways && leads(to, from)
    }
}

impl Active {
    fn arrival(&mut self, header: &Header, bytes: usize, now: Instant) -> Option<Instant> {
        match self.rule.effect {
            Effect::Loss { percent } => (self.random.below(100) >= percent).then_some(now),
            Effect::Delay { time, jitter } => Some(now + time + jitter * self.random.below(101) as u32 / 100),
            Effect::Rate { bytes_per_second } => {
                let begins = self.idle_at.map_or(now, |at| at.max(now));
                let ends = begins + Duration::from_secs(bytes as u64) / bytes_per_second;
                (begins - now <= QUEUED_MAX).then(|| *self.idle_at.insert(ends))
            }
            Effect::Forget => {
                let ends = [header.from.min(header.to), header.from.max(header.to)];
                self.connections.extend(header.opens.then_some(ends));
                self.connections.contains(&ends).then_some(now)
            }
        }
    }
}

impl Header {
    /// `None` for other packets than those of IPv4.
    fn read(packet: &[u8]) -> Option<Self> {
        let words = packet.first().filter(|first| **first >> 4 == 4)? & 0xf;
        let segment = packet.get(usize::from(words) * 4..)?;
        let end = |side: usize| {
            let port = u16::from_be_bytes(*segment.get(2 * side..)?.first_chunk()?);
            Some(SocketAddrV4::new(address(packet, side)?, port))
        };
        Some(Self { from: end(0)?, to: end(1)?, opens: segment.get(FLAGS_AT)? & SYN != 0 })
    }
}

fn address(packet: &[u8], side: usize) -> Option<Ipv4Addr> {
    Some(Ipv4Addr::from(*packet.get(ADDRESSES_AT + 4 * side..)?.first_chunk::<4>()?))
}

pub(super) fn destination(packet: &[u8]) -> Option<Ipv4Addr> {
    address(packet, 1)
}

/// Swaps both addresses. The checksums are sums, so they stay valid.
pub(super) fn turn_around(packet: &mut [u8]) {
    packet[ADDRESSES_AT..ADDRESSES_AT + 8].rotate_left(4);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(effect: Effect, both_ways: bool) -> Links {
        let mut links = Links::default();
        links.add(Rule { from: vec![[10, 0, 0, 1].into()], to: vec![[10, 0, 0, 2].into()], both_ways, effect });
        links
    }

    /// A packet of 1,000 bytes between two hosts, each with its port.
    fn packet((from, from_port): (u8, u8), (to, to_port): (u8, u8), flags: u8) -> Vec<u8> {
        let mut packet = vec![0; 1_000];
        packet[0] = 0x45;
        packet[12..24].copy_from_slice(&[10, 0, 0, from, 10, 0, 0, to, 0, from_port, 0, to_port]);
        packet[20 + FLAGS_AT] = flags;
        packet
    }

    #[test]
    fn a_cut_in_one_direction_leaves_the_other_one_and_other_hosts_alone() {
        let mut links = links(Effect::Loss { percent: 100 }, false);
        let arrives = [(1, 2), (2, 1), (1, 3)]
            .map(|(from, to)| links.arrival(&packet((from, 1), (to, 1), 0), Instant::now()).is_some());
        assert_eq!((arrives, links.affected(1)), ([false, true, true], 1));
    }

    #[test]
    fn a_slow_link_queues_packets_and_then_drops_them() {
        let (mut links, now) = (links(Effect::Rate { bytes_per_second: 5_000 }, false), Instant::now());
        let delays = [(); 4].map(|()| Some((links.arrival(&packet((1, 1), (2, 1), 0), now)? - now).as_millis()));
        assert_eq!(delays, [Some(200), Some(400), Some(600), None]);
    }

    #[test]
    fn only_new_connections_pass_a_firewall_that_has_lost_its_state() {
        let mut links = links(Effect::Forget, true);
        let packets = [packet((1, 7), (2, 9), 0), packet((1, 8), (2, 9), SYN), packet((2, 9), (1, 8), 0)];
        assert_eq!(packets.map(|packet| links.arrival(&packet, Instant::now()).is_some()), [false, true, true]);
    }
}
