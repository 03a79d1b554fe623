//! Tests with real brokers and real processes, in one binary because each takes long to link. Each module has shared brokers,
//! so `tools/test.sh` runs one module at a time.

mod apply;
mod command;
mod crashes;
mod discovery;
mod fidelity;
mod fleet_controllers;
mod fleet_failover;
mod fleet_protocol;
mod fleet_raft;
mod fleet_security;
mod fleet_topics;
mod fleet_upgrade;
mod following;
mod groups;
mod harness;
mod kafka_admin;
mod kafka_releases;
mod kafka_room;
mod logins;
mod migration;
mod moves_of_groups;
mod outages;
mod permissions;
mod provenance;
mod switches;
mod tls;
mod trouble;
mod verify;
mod walk_through;
