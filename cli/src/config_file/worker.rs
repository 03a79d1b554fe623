//! The configuration of a worker, `worker.toml`.

use std::net::SocketAddr;
use std::path::Path;

use common::ids::{PoolName, WorkerId};
use common::weight::{WEIGHT_MAX, Weight};
use tls::Credentials;

use super::certificates::{self, Owner, TLS};
use super::layers::{Key, Layers, key};
use super::listen::{self, HTTP_INSECURE, HTTP_LISTEN};
use crate::failure::Failure;
use crate::values::{host_and_port, memory_bytes};

const ID: Key = key("id");
const CONTROLLERS: Key = key("controllers");
const LANES: Key = key("lanes");
const MEMORY: Key = key("memory");
const WEIGHT: Key = key("weight");
const POOL: Key = key("pool");
const KEYS: &[Key] = &[ID, CONTROLLERS, TLS, HTTP_LISTEN, HTTP_INSECURE, LANES, MEMORY, WEIGHT, POOL];

const LANES_DEFAULT: u64 = 2;
/// Each lane has two Kafka clients with their own threads.
const LANES_MAX: u64 = 256;
const MEMORY_BYTES_DEFAULT: usize = 96 << 20;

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
    /// The number of copying threads per route.
    pub lanes: usize,
    /// The memory limit for all lanes of a route in bytes.
    pub memory_bytes: usize,
    /// How many partitions it gets in proportion to other workers.
    pub weight: Weight,
    /// The pool, which selects the routes that it copies.
    pub pool: PoolName,
    /// Notes for the user.
    pub notes: Vec<String>,
}

impl WorkerFile {
    /// Loads and validates the configuration.
    pub fn load(path: Option<&Path>, insecure: bool) -> Result<Self, Failure> {
        let layers = Layers::read(path, KEYS)?;
        let id = layers.parsed(&ID, |text| {
            WorkerId::new(text).map_err(|error| format!("a worker id consists of {}", error.rule))
        })?;
        let pool = layers.parsed(&POOL, |text| {
            PoolName::new(text).map_err(|error| format!("a pool name consists of {}", error.rule))
        })?;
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
        let lanes = layers.whole(&LANES, 1, LANES_MAX)?.unwrap_or(LANES_DEFAULT);
        let weight = layers.whole(&WEIGHT, 1, u64::from(WEIGHT_MAX))?;
        let weight = weight.map(|weight| u32::try_from(weight).expect("at most WEIGHT_MAX"));
        Ok(Self {
            id: layers.needed(&ID, id, "\"w1\"")?,
            controllers: layers.needed(&CONTROLLERS, controllers, "[\"127.0.0.1:7401\"]")?,
            credentials,
            http_listen,
            lanes: usize::try_from(lanes).expect("at most LANES_MAX"),
            memory_bytes: layers.parsed(&MEMORY, memory_bytes)?.unwrap_or(MEMORY_BYTES_DEFAULT),
            weight: weight.map(Weight::try_from).transpose().expect("in these bounds").unwrap_or_default(),
            pool: pool.unwrap_or_default(),
            notes: layers.notes,
        })
    }
}
