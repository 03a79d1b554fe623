//! `make test-long`: tests at scale, and with other programs: old brokers, tiered storage, Kafka Streams, both MirrorMakers and the
//! previous release.

mod backlogs;
mod compacted_transactions;
mod disaster_manual;
mod fillers;
mod filters;
mod flink;
mod grpc_manual;
mod identical_offsets;
mod kafka_connect;
mod kafka_streams;
mod kerberos;
mod kubernetes;
mod many_groups;
mod many_keys;
mod many_routes;
mod many_subjects;
mod many_topics;
mod memory;
mod migration_manual;
mod mirror_maker_1;
mod mirror_maker_1_command;
mod mirror_maker_2;
mod monitoring;
mod nearest_replica;
mod old_brokers;
mod other_targets;
mod previous_release;
mod rebuilt_cluster;
mod rolling;
mod schema_evolution;
mod stalls;
mod three_brokers;
mod tiered_storage;
mod upgraded_switch;
mod upgraded_targets;
