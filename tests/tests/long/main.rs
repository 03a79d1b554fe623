//! `make test-long`: tests with other programs, namely old brokers, both MirrorMakers and the previous release.

mod many_topics;
mod memory;
mod migration_manual;
mod mirror_maker_1;
mod mirror_maker_1_cost;
mod mirror_maker_2;
mod nearest_replica;
mod old_brokers;
mod previous_release;
mod stalls;
