//! `make test`: each main job on real Kafka. All tests run in one process and share two brokers.

mod apply;
mod copying;
mod demo;
mod failover;
mod fleet_tls;
mod group_offsets;
mod identical_offsets;
mod import;
mod kafka_tls;
mod switch;
mod verify;
mod watching;
