//! What a drill needs to know before it starts: the real route, its clusters and its workers.

use std::sync::Arc;
use std::thread;

use common::by_side::BySide;
use common::command;
use common::config::ClusterConfig;
use common::ids::{DRILL_PREFIX, RouteName};
use common::states::WorkerState;
use kafka_core::client::Clients;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::engines::check_records;
use kafka_core::error::Error;
use kafka_net::clients::KafkaClients;
use proto::v1::{KnownCluster, ListClustersRequest, ListRoutesRequest, Route, Worker};

use crate::client::{self, Fleet};
use crate::output::failure::Failure;
use crate::output::print;

pub struct Plan {
    /// The name of this drill, and of its route, group and transactional id.
    pub name: String,
    pub fleet_id: String,
    /// The real route.
    pub route: Route,
    pub sites: BySide<Site>,
    /// How many live workers its pool has.
    pub workers: usize,
}

pub struct Site {
    pub config: ClusterConfig,
    pub admin: Arc<dyn ClusterAdmin>,
}

impl Plan {
    pub async fn read(fleet: &mut Fleet, name: &RouteName) -> Result<Self, Failure> {
        let request = ListRoutesRequest { name: name.to_string(), ..Default::default() };
        let reply = fleet.client.read(async |mut admin| admin.list_routes(request.clone()).await).await?;
        let route = print::only(reply.routes, &format!("route {name}"))?;
        if route.switched {
            let routes = client::lasting_routes(fleet).await?;
            let reverse =
                routes.iter().find(|other| other.way_back_of == route.name || other.name == route.way_back_of);
            let drill = command!("replisome drill {}", reverse.map_or("ROUTE", |reverse| &reverse.name));
            return Err(Failure::conflict(format!(
                "route {name} is switched; rehearse the route that copies now: {drill}"
            )));
        }
        if route.is_leaving() || route.is_temporary() {
            return Err(Failure::conflict(format!("route {name} is about to end; name another one")));
        }
        let status = client::status(fleet).await?;
        // The operator may stop the controllers that were given.
        fleet.client.learn(&status.controllers);
        let workers = live_workers(&status.workers, &route).count();
        if workers == 0 {
            return Err(Failure::conflict(format!("pool {} has no live worker; start one", route.pool)));
        }
        let sites =
            BySide { source: Site::open(fleet, &route.source).await?, target: Site::open(fleet, &route.target).await? };
        let name = format!("{DRILL_PREFIX}{}", ulid::Ulid::generate());
        Ok(Self { name, fleet_id: status.fleet, route, sites, workers })
    }

    pub fn both_sites(&self) -> [&Site; 2] {
        [&self.sites.source, &self.sites.target]
    }
}

impl Site {
    async fn open(fleet: &Fleet, name: &str) -> Result<Self, Failure> {
        let request = ListClustersRequest { name: name.to_owned() };
        let reply = fleet.client.read(async |mut admin| admin.list_clusters(request.clone()).await).await?;
        KafkaClients.set_known_clusters(&KnownCluster::parse_list(reply.known_clusters).map_err(Failure::failed)?);
        let cluster = print::only(reply.clusters, &format!("cluster {name}"))?.cluster.unwrap_or_default();
        let config = ClusterConfig::try_from(cluster).map_err(Failure::failed)?;
        if check_records(&config).is_err() {
            return Err(Failure::conflict(format!("cluster {name} uses Kerberos, which the clients of a drill lack")));
        }
        Ok(Self { admin: KafkaClients.admin(&config)?, config })
    }

    /// Blocks. The admin client has its own runtime, so it needs another thread than that of the command.
    pub fn request<T: Send>(&self, request: impl FnOnce() -> Result<T, Error> + Send) -> Result<T, Failure> {
        let result = thread::scope(|scope| scope.spawn(request).join().expect("a request does not panic"));
        result.map_err(|error| Failure::failed(format!("cluster {}: {error}", self.config.name)))
    }
}

pub fn live_workers<'a>(workers: &'a [Worker], route: &Route) -> impl Iterator<Item = &'a Worker> {
    workers.iter().filter(|worker| worker.pool == route.pool && worker.state == WorkerState::Live.name())
}
