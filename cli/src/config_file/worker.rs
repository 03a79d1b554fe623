//! The configuration of a worker, `worker.toml`.

use std::net::SocketAddr;
use std::path::Path;

use common::ids::{PoolName, WorkerId};
use common::rack::Rack;
use common::weight::{WEIGHT_MAX, Weight};
use tls::{Credentials, Member, Name};
use worker::{Bounds, WorkerConfig};

use super::certificates::{self, Owner, TLS};
use super::layers::{Key, Layers, key};
use super::listen::{self, HTTP_INSECURE, HTTP_LISTEN};
use crate::client::host;
use crate::input::values::{host_and_port, memory_bytes};
use crate::output::failure::Failure;

const ID: Key = key("id");
const CONTROLLERS: Key = key("controllers");
const LANES: Key = key("lanes");
const MEMORY: Key = key("memory");
const TOTAL_MEMORY: Key = key("total-memory");
const WEIGHT: Key = key("weight");
const POOL: Key = key("pool");
const RACK: Key = key("rack");
const KEYS: &[Key] =
    &[ID, CONTROLLERS, TLS, HTTP_LISTEN, HTTP_INSECURE, LANES, MEMORY, TOTAL_MEMORY, WEIGHT, POOL, RACK];

const LANES_DEFAULT: u64 = 2;
/// Each lane has a thread and its own connections.
const LANES_MAX: u64 = 256;
const MEMORY_BYTES_DEFAULT: usize = 96 << 20;
const TOTAL_MEMORY_BYTES_DEFAULT: usize = 1 << 30;

#[derive(Clone, Debug)]
pub struct WorkerFile {
    /// The worker id, which is the same after each restart.
    pub id: WorkerId,
    /// The addresses of controllers; never empty.
    pub controllers: Vec<String>,
    /// Its certificate, if connections to controllers use TLS.
    pub credentials: Option<Credentials>,
    /// The address for metrics and health checks, if any.
    pub http_listen: Option<SocketAddr>,
    pub bounds: Bounds,
    /// How many partitions it gets in proportion to other workers.
    pub weight: Weight,
    /// The pool, which selects the routes that it copies.
    pub pool: PoolName,
    pub rack: Option<Rack>,
    /// Notes for the user.
    pub notes: Vec<String>,
}

impl WorkerFile {
    /// `address` is for display only.
    pub fn worker_config(&self, address: String) -> WorkerConfig {
        let Self { id, bounds, weight, pool, rack, .. } = self.clone();
        WorkerConfig { id, address, bounds, weight, pool, rack }
    }

    /// Loads and validates the configuration.
    pub fn load(path: Option<&Path>, insecure: bool) -> Result<Self, Failure> {
        let mut layers = Layers::read(path, KEYS)?;
        let id = layers.parsed(&ID, |text| {
            WorkerId::new(text).map_err(|error| format!("a worker id consists of {}", error.rule))
        })?;
        let pool = layers.parsed(&POOL, |text| {
            PoolName::new(text).map_err(|error| format!("a pool name consists of {}", error.rule))
        })?;
        let rack = layers.parsed(&RACK, Self::parse_rack)?.flatten();
        let controllers = layers.list(&CONTROLLERS)?.filter(|controllers| !controllers.is_empty());
        for address in controllers.iter().flatten() {
            host_and_port(address)
                .map_err(|remedy| layers.wrong(&CONTROLLERS, format_args!("{address:?}: {remedy}")))?;
        }
        let http_listen = listen::http_address(&layers, insecure)?;
        let own = http_listen.map(|address| address.to_string());
        if let Some(address) = own.filter(|own| controllers.iter().flatten().any(|controller| controller == own)) {
            let text = "is also the address of a controller: give it a port of its own";
            return Err(layers.wrong(&HTTP_LISTEN, format_args!("{address:?} {text}")));
        }
        let credentials = certificates::read(&layers, Owner::Worker(id.as_ref()))?;
        let id = match id {
            Some(id) => id,
            None => {
                let (id, origin) = default_id(credentials.as_ref().and_then(Credentials::member), &host())
                    .map_err(|why| layers.wrong(&ID, format_args!("is not set, and {why}: set id or REPLISOME_ID")))?;
                layers.notes.push(format!("id is not set, so this worker is {id}, after its {origin}"));
                id
            }
        };
        let lanes = layers.whole(&LANES, 1, LANES_MAX)?.unwrap_or(LANES_DEFAULT);
        let memory = layers.parsed(&MEMORY, memory_bytes)?.unwrap_or(MEMORY_BYTES_DEFAULT);
        let total_memory_bytes =
            layers.parsed(&TOTAL_MEMORY, memory_bytes)?.unwrap_or(TOTAL_MEMORY_BYTES_DEFAULT.max(memory));
        let weight = layers.whole(&WEIGHT, 1, u64::from(WEIGHT_MAX))?;
        let weight = weight.map(|weight| u32::try_from(weight).expect("at most WEIGHT_MAX"));
        Ok(Self {
            id,
            controllers: layers.needed(&CONTROLLERS, controllers, "[\"127.0.0.1:7401\"]")?,
            credentials,
            http_listen,
            bounds: Bounds {
                lanes: usize::try_from(lanes).expect("at most LANES_MAX"),
                memory_bytes: memory,
                total_memory_bytes,
            },
            weight: weight.map(Weight::try_from).transpose().expect("in these bounds").unwrap_or_default(),
            pool: pool.unwrap_or_default(),
            rack,
            notes: layers.notes,
        })
    }

    /// An empty text means no rack, because templates fill in the zone whether they know it or not.
    pub fn parse_rack(text: &str) -> Result<Option<Rack>, String> {
        if text.is_empty() {
            return Ok(None);
        }
        let remedy = |rule| format!("give the broker.rack of the brokers in this worker's zone: {rule}");
        Rack::new(text).map(Some).map_err(|error| remedy(error.rule))
    }
}

/// The id of a worker whose configuration names none, and where it comes from.
fn default_id(owner: Option<Member>, host: &str) -> Result<(WorkerId, &'static str), String> {
    if let Some(Member { name: Name::One(name), .. }) = &owner {
        return Ok((WorkerId::new(name.as_str()).expect("all names have the same rule"), "certificate"));
    }
    let id = WorkerId::new(host).map_err(|_| format!("the host name {host:?} is not a valid id"))?;
    match owner.filter(|owner| !owner.is_worker(&id)) {
        Some(owner) => Err(format!("the certificate of {owner} does not cover the host name {host:?}")),
        None => Ok((id, "host name")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_id_is_the_name_in_the_certificate_or_the_host_name() {
        let id = |owner: Option<&str>, host| {
            default_id(owner.map(|owner| owner.parse().unwrap()), host).map(|(id, _)| id.to_string())
        };
        assert_eq!(id(None, "eu-0").unwrap(), "eu-0");
        assert_eq!(id(Some("worker/w1"), "eu-0").unwrap(), "w1");
        assert_eq!(id(Some("worker/eu-*"), "eu-0").unwrap(), "eu-0");
        assert!(id(Some("worker/us-*"), "eu-0").unwrap_err().contains("worker/us-* does not cover"));
        assert!(id(None, "(none)").unwrap_err().contains("not a valid id"));
    }
}
