//! A proxy in front of each broker of a [`ReplicatedCluster`]. A client that starts at one of them learns only their addresses, so
//! its link to the whole cluster can be delayed and cut.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::{
    DescribeClusterRequest, FetchRequest, FindCoordinatorRequest, MetadataRequest, ProduceRequest,
};
use kafka_protocol::protocol::Request;

use crate::proxy::Proxy;
use crate::replicated_cluster::{BROKERS, ReplicatedCluster};

pub struct DistantCluster {
    proxies: [Proxy; 3],
    /// The port of each proxy, by that of its broker.
    ports: BTreeMap<i32, i32>,
}

impl DistantCluster {
    pub fn to(cluster: &ReplicatedCluster, round_trip: Duration) -> Self {
        let brokers = BROKERS.map(|id| cluster.broker(id).bootstrap());
        let proxies = brokers.map(Proxy::to);
        proxies.iter().for_each(|proxy| proxy.delay(round_trip));
        let ports = brokers.iter().zip(&proxies).map(|(broker, proxy)| (port(broker), port(proxy.bootstrap())));
        let distant = Self { ports: ports.collect(), proxies };
        distant.replace_ports::<MetadataRequest>(|it| it.brokers.iter_mut().map(|node| &mut node.port).collect());
        distant
            .replace_ports::<DescribeClusterRequest>(|it| it.brokers.iter_mut().map(|node| &mut node.port).collect());
        distant.replace_ports::<FindCoordinatorRequest>(|it| {
            it.coordinators.iter_mut().map(|node| &mut node.port).chain([&mut it.port]).collect()
        });
        // A former leader names the new one.
        distant.replace_ports::<FetchRequest>(|it| it.node_endpoints.iter_mut().map(|node| &mut node.port).collect());
        distant.replace_ports::<ProduceRequest>(|it| it.node_endpoints.iter_mut().map(|node| &mut node.port).collect());
        distant
    }

    pub fn bootstrap(&self) -> String {
        self.proxies.each_ref().map(Proxy::bootstrap).join(",")
    }

    /// Whether each request ends its connection, as if the site were lost.
    pub fn set_down(&self, is_down: bool) {
        self.proxies.iter().for_each(|proxy| proxy.set_down(is_down));
    }

    fn replace_ports<R: Request + 'static>(&self, ports_in: fn(&mut R::Response) -> Vec<&mut i32>) {
        for proxy in &self.proxies {
            let ports = self.ports.clone();
            proxy.on_response::<R>(move |response, _| {
                for port in ports_in(response) {
                    *port = ports.get(port).copied().unwrap_or(*port);
                }
            });
        }
    }
}

fn port(address: &str) -> i32 {
    address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("an address with a port")
}
