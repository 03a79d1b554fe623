//! Helpers for the tests that need real processes: Kafka brokers, MirrorMaker 1 and the `replisome` binary.
//!
//! The helpers start, stop and measure these processes, alone or as a fleet. They fill topics and compare the copies.
//! They never use the project's own Kafka code, because a checker must be independent of the code that it checks.
//!
//! A test uses the shared clusters or starts its own. It fills a topic with `produce`, starts the binary with
//! `process`, waits with `wait`, reads both clusters with `contents`, and compares them with `compare`.
//!
//! In a scenario, the same helpers use the clusters and processes of [`simulated`].
//!
//! Every wait has a deadline and a name. Every child process ends with the test process. Scratch directories are
//! removed. If a test panics, `tests/logs/` keeps the logs of that run.

pub mod admin;
pub mod arrivals;
pub mod audit;
pub mod browser;
pub mod certificates;
pub mod child;
pub mod cluster_check;
pub mod compare;
pub mod consumer;
pub mod contents;
pub mod difference;
pub mod distant_cluster;
pub mod dns_name;
pub mod drill;
pub mod engine;
pub mod fence;
pub mod filters;
pub mod fleet;
pub mod flow;
pub mod go;
pub mod groups;
pub mod identical;
pub mod identity_provider;
pub mod jars;
pub mod java;
pub mod journal;
pub mod kafka_cluster;
pub mod kafka_tools;
pub mod kdc;
pub mod load;
pub mod manual;
pub mod mirror;
pub mod mirror_maker;
pub mod mirror_maker_2;
pub mod network;
pub mod ports;
pub mod probe;
pub mod process;
pub mod produce;
pub mod prometheus;
pub mod proxy;
pub mod python;
pub mod random;
pub mod replicated_cluster;
pub mod rolling;
pub mod schema_registry;
pub mod scratch;
pub mod simulated;
pub mod sites;
pub mod small_routes;
pub mod socket_client;
mod sockets;
pub mod threads;
pub mod three_brokers;
pub mod tiered_storage;
pub mod wait;
