//! What several crates use: ids, offsets, their identity, offset syncs, lag, the messages between leader and worker and their
//! connection, blocking calls, metrics, logging, reading files, and the form of messages.
//!
//! Contains only the rules on which `controller` and `worker` must agree. Depends on no library for Kafka, Raft or
//! gRPC. Data is validated when it is created (`TopicName::new`) and trusted afterwards.

pub mod allocator;
pub mod assignment;
pub mod backoff;
pub mod batch_filter;
pub mod blocking;
pub mod bug;
pub mod by_side;
pub mod clock;
pub mod config;
pub mod continuation;
pub mod failover;
pub mod file;
pub mod id_ranges;
pub mod identity;
pub mod ids;
pub mod known_clusters;
pub mod lag;
pub mod member;
pub mod net;
pub mod offset_syncs;
pub mod offsets;
mod option_value;
pub mod origin_tag;
pub mod pace;
pub mod plural;
pub mod printable;
pub mod protection;
pub mod rack;
pub mod reason;
pub mod record_rules;
pub mod repair;
mod replication_factor;
pub mod route_options;
pub mod schema_id;
pub mod scrape;
pub mod shell;
pub mod states;
pub mod streams;
pub mod switch_mark;
pub mod telemetry;
pub mod text;
pub mod version;
pub mod weight;
