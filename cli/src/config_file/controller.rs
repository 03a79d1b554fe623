//! The configuration of a controller, `controller.toml`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use leader::LeaderConfig;
use raft::RaftSettings;
use tls::TlsMode;

use super::certificates::{self, Owner, TLS};
use super::layers::{Key, Layers, key, map};
use super::listen::{self, CONTROLS, HTTP_INSECURE, HTTP_LISTEN};
use crate::input::values::{duration, host_and_port};
use crate::output::failure::Failure;

const NODE_ID: Key = key("node-id");
const DATA_DIR: Key = key("data-dir");
const LISTEN: Key = key("listen");
const ADVERTISE: Key = key("advertise");
const INITIAL_MEMBERS: Key = map("initial-members");
const TLS_UPGRADE: Key = key("tls-upgrade");
const HEARTBEAT: Key = key("timing.heartbeat");
const LEASE: Key = key("timing.lease");
/// A longer lease is probably a mistake.
const LEASE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const RECONNECT_GRACE: Key = key("timing.reconnect-grace");
const MASS_LOSS_HOLD: Key = key("timing.mass-loss-hold");
const LOAD_COOL_DOWN: Key = key("timing.load-cool-down");
pub(super) const KEYS: &[Key] = &[
    NODE_ID,
    DATA_DIR,
    LISTEN,
    ADVERTISE,
    HTTP_LISTEN,
    HTTP_INSECURE,
    INITIAL_MEMBERS,
    TLS,
    TLS_UPGRADE,
    HEARTBEAT,
    LEASE,
    RECONNECT_GRACE,
    MASS_LOSS_HOLD,
    LOAD_COOL_DOWN,
];

#[derive(Clone, Debug)]
pub struct ControllerFile {
    pub node_id: u64,
    /// The directory of the log and the table.
    pub data_dir: PathBuf,
    /// The listen address for operators, workers and other controllers.
    pub listen: SocketAddr,
    /// The address for other controllers.
    pub advertise: String,
    /// The address for metrics and health checks, if any.
    pub http_listen: Option<SocketAddr>,
    /// The initial controllers of a new fleet; empty if this one waits until a fleet adds it.
    pub initial_members: BTreeMap<u64, String>,
    /// Which connections it accepts.
    pub tls_mode: TlsMode,
    /// The interval of workers' heartbeats; `None`: the default.
    pub heartbeat: Option<Duration>,
    /// How long a silent worker keeps its partitions; `None`: the default.
    pub lease: Option<Duration>,
    /// How long a disconnected worker keeps its partitions; `None`: the default.
    pub reconnect_grace: Option<Duration>,
    /// How long missing workers keep their partitions after a mass loss; `None`: the default.
    pub mass_loss_hold: Option<Duration>,
    /// How long a partition stays on its worker before load balancing may move it; `None`: the default.
    pub load_cool_down: Option<Duration>,
    /// Notes for the user.
    pub notes: Vec<String>,
}

impl ControllerFile {
    pub fn raft_settings(&self) -> RaftSettings {
        RaftSettings {
            node: self.node_id,
            dir: self.data_dir.clone(),
            advertise: self.advertise.clone(),
            initial_members: self.initial_members.clone(),
        }
    }

    pub fn leader_config(&self) -> LeaderConfig {
        let defaults = LeaderConfig::default();
        LeaderConfig {
            heartbeat: self.heartbeat.unwrap_or(defaults.heartbeat),
            lease: self.lease.unwrap_or(defaults.lease),
            reconnect_grace: self.reconnect_grace.unwrap_or(defaults.reconnect_grace),
            mass_loss_hold: self.mass_loss_hold.unwrap_or(defaults.mass_loss_hold),
            load_cool_down: self.load_cool_down.unwrap_or(defaults.load_cool_down),
            ..defaults
        }
    }

    /// Loads and validates the configuration.
    pub fn load(path: Option<&Path>, insecure: bool) -> Result<Self, Failure> {
        Self::of(Layers::read(path, KEYS)?, insecure)
    }

    fn of(layers: Layers, insecure: bool) -> Result<Self, Failure> {
        let node_id = layers.whole_or_name(&NODE_ID, "the name of a pod such as \"controller-0\"", node_of_pod)?;
        let node_id = layers.needed(&NODE_ID, node_id, "1")?;
        let data_dir = data_dir(&layers)?;
        let tls_mode = tls_mode(&layers)?;
        let is_guarded = matches!(tls_mode, TlsMode::Guarded { upgrade: false, .. });
        let listen_text = layers.needed(&LISTEN, layers.text(&LISTEN)?, "\"127.0.0.1:7401\"")?;
        let listen =
            layers.needed(&LISTEN, listen::address(&layers, &LISTEN, CONTROLS, insecure || is_guarded)?, "")?;
        if listen.port() == 0 {
            return Err(
                layers.wrong(&LISTEN, format_args!("{listen_text:?}: use a port above 0, so that others can connect"))
            );
        }
        let http_listen = listen::http_address(&layers, insecure)?;
        if http_listen == Some(listen) {
            let text = "is also the address of listen: give it a port of its own";
            return Err(layers.wrong(&HTTP_LISTEN, format_args!("{:?} {text}", listen.to_string())));
        }
        let advertise = layers.parsed(&ADVERTISE, host_and_port)?.unwrap_or(listen_text);
        if is_nowhere(&advertise) {
            let text = "is no address that others reach; set advertise to the one they do, such as 10.0.0.1:7401";
            return Err(layers.wrong(&ADVERTISE, format_args!("{advertise:?} {text}")));
        }
        let initial_members = members(&layers, node_id, &advertise)?;
        let timing = |key| layers.parsed(key, duration);
        let (heartbeat, lease) = (timing(&HEARTBEAT)?, timing(&LEASE)?);
        let defaults = LeaderConfig::default();
        let (beat, kept) = (heartbeat.unwrap_or(defaults.heartbeat), lease.unwrap_or(defaults.lease));
        if kept <= beat * 2 {
            let key = if lease.is_some() { &LEASE } else { &HEARTBEAT };
            let text = format!("timing.lease ({kept:?}) must be longer than two of timing.heartbeat ({beat:?})");
            return Err(layers.wrong(key, text));
        }
        if kept > LEASE_MAX {
            return Err(layers.wrong(&LEASE, format_args!("{kept:?}: give at most a day")));
        }
        Ok(Self {
            node_id,
            data_dir,
            listen,
            advertise,
            http_listen,
            initial_members,
            tls_mode,
            heartbeat,
            lease,
            reconnect_grace: timing(&RECONNECT_GRACE)?,
            mass_loss_hold: timing(&MASS_LOSS_HOLD)?,
            load_cool_down: timing(&LOAD_COOL_DOWN)?,
            notes: layers.notes,
        })
    }
}

/// The node id of a StatefulSet's pod. Their ordinals start at 0, node ids at 1.
fn node_of_pod(name: &str) -> Option<u64> {
    let (_, ordinal) = name.rsplit_once('-').filter(|(set, _)| set.contains(char::is_alphabetic))?;
    let number: u64 = ordinal.parse().ok()?;
    number.checked_add(1).filter(|_| number.to_string() == ordinal)
}

/// Which connections are accepted.
fn tls_mode(layers: &Layers) -> Result<TlsMode, Failure> {
    let upgrade = layers.switch(&TLS_UPGRADE)?;
    match certificates::read(layers, Owner::Controller)? {
        Some(credentials) => Ok(TlsMode::Guarded { credentials, upgrade }),
        None if upgrade => {
            Err(layers.wrong(&TLS_UPGRADE, "has no effect without tls: set tls to the folder with the certificate"))
        }
        None => Ok(TlsMode::Open),
    }
}

/// The data directory, which need not exist yet.
fn data_dir(layers: &Layers) -> Result<PathBuf, Failure> {
    let example = "\"data/controller-1\"";
    let named = |text: &str| match text.trim() {
        "" => Err(format!("name a directory, such as {example}")),
        _ => Ok(PathBuf::from(text)),
    };
    let path = layers.needed(&DATA_DIR, layers.parsed(&DATA_DIR, named)?, example)?;
    if path.exists() && !path.is_dir() {
        let text = "exists and is no directory: name another place, or move the file away";
        return Err(layers.wrong(&DATA_DIR, format_args!("{path:?} {text}")));
    }
    Ok(path)
}

/// Whether no one can connect to this address, because it means all interfaces or has no port.
fn is_nowhere(address: &str) -> bool {
    let parsed = address.parse::<SocketAddr>();
    parsed.is_ok_and(|address| address.ip().is_unspecified() || address.port() == 0)
}

/// The initial members. They must include this controller with its advertised address. Empty if the key is missing.
fn members(layers: &Layers, node_id: u64, advertise: &str) -> Result<BTreeMap<u64, String>, Failure> {
    let Some(given) = layers.map(&INITIAL_MEMBERS)? else { return Ok(BTreeMap::new()) };
    let wrong = |text: String| layers.wrong(&INITIAL_MEMBERS, text);
    let mut members = BTreeMap::new();
    for (id, address) in given {
        let number = id.parse().ok().filter(|id| *id >= 1);
        let number: u64 = number.ok_or_else(|| wrong(format!("{id:?}: a node id is a whole number from 1")))?;
        host_and_port(&address).map_err(|remedy| wrong(format!("node {id} at {address:?}: {remedy}")))?;
        if is_nowhere(&address) {
            return Err(wrong(format!("node {id} at {address:?}: use the address under which the others reach it")));
        }
        if let Some((other, _)) = members.iter().find(|(_, given)| **given == address) {
            return Err(wrong(format!("nodes {other} and {id} have the same address {address:?}")));
        }
        members.insert(number, address);
    }
    if ![1, 3, 5].contains(&members.len()) {
        let count = members.len();
        return Err(wrong(format!("has {count} entries: use 1, 3 or 5")));
    }
    match members.get(&node_id) {
        Some(address) if address == advertise => Ok(members),
        Some(address) => Err(wrong(format!(
            "lists node {node_id} at {address:?}, but advertise is {advertise:?}: use the same address"
        ))),
        None => Err(wrong(format!(
            "lacks node-id {node_id}: add this controller, or omit the key if it will join an existing \
             fleet"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_id_can_be_the_name_of_a_pod() {
        let id = |text: &str| {
            let file = ("c.toml".to_owned(), "data-dir = 'd'\nlisten = '127.0.0.1:1'".to_owned());
            let layers = Layers::of(Some(file), [("REPLISOME_NODE_ID".to_owned(), text.to_owned())].into_iter(), KEYS)?;
            ControllerFile::of(layers, false).map(|file| file.node_id)
        };
        assert_eq!(["2", "c-0", "eu-1-controller-12"].map(|text| id(text).unwrap()), [2, 1, 13]);
        for text in ["0", "-1", "1-2", "c", "c-", "c-01", "c-+1", "c-0.fleet", "$(POD_NAME)", "c-18446744073709551615"]
        {
            assert!(id(text).unwrap_err().text.contains("or the name of a pod"), "{text}");
        }
    }

    #[test]
    fn http_insecure_opens_only_the_port_for_metrics() {
        let load = |more: &str| {
            let text = format!("node-id = 1\ndata-dir = 'd'\nhttp-listen = '0.0.0.0:2'\n{more}");
            let layers = Layers::of(Some(("c.toml".to_owned(), text)), std::iter::empty(), KEYS)?;
            ControllerFile::of(layers, false)
        };
        assert!(load("listen = '127.0.0.1:1'").unwrap_err().text.contains("http-insecure = true"));
        assert!(load("listen = '127.0.0.1:1'\nhttp-insecure = true").is_ok());
        assert!(load("listen = '0.0.0.0:1'\nhttp-insecure = true").unwrap_err().text.contains("controls the fleet"));
    }
}
