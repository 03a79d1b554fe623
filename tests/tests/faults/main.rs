//! `make test-faults`: faults, refusals and rare paths on real Kafka. All tests run in one process and share three brokers.
//! A test that disturbs a broker starts its own.

mod broker_outages;
mod console;
mod controller_membership;
mod controller_storage;
mod engine_change;
mod fleet_changes;
mod fleet_protocol;
mod fleet_tls;
mod foreign_writers;
mod held_partitions;
mod identical_offsets;
mod kafka_admin;
mod kafka_clients;
mod kafka_logins;
mod kafka_permissions;
mod lost_source;
mod mirror_command;
mod mirror_crashes;
mod mirror_discovery;
mod mirror_groups;
mod offset_translation;
mod other_brokers;
mod provenance;
mod rate_limit;
mod refused_producers;
mod same_configuration;
mod switch;
mod switch_checks;
mod switch_interruptions;
mod switch_topics;
mod target_settings;
mod target_topics;
mod test_helpers;
mod three_brokers;
mod way_back;
