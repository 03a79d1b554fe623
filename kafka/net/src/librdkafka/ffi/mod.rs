//! The calls of the C library that the safe API of `rdkafka` lacks. Configuration, creation and destruction of a
//! client, partition lists and metadata use the safe API.
//!
//! `BaseConsumer` and `BaseProducer` create the C configuration internally, so they can have no callbacks and no
//! interceptors. Therefore [`Client`] wraps `rdkafka::client::Client`, which accepts a configuration but cannot assign,
//! poll or produce.
//!
//! | file | what the safe API would lose | test |
//! | --- | --- | --- |
//! | `event` | topic and offset of an EOF event | `the_end_lies_behind_the_markers_of_an_aborted_transaction` |
//! | `event` | partition of an error | `an_offset_that_does_not_exist_fails_its_partition_alone` |
//! | `event`, `client` | header names that are not UTF-8 | `a_header_name_may_be_any_bytes` |
//! | `event`, `client` | leader epochs | `a_broker_restart_loses_nothing_and_a_stalled_broker_blocks_no_caller_timed` |
//! | `event`, `failure` | error codes that its enum lacks | `an_unknown_error_code_is_reported_as_it_is` |
//! | `timestamp` | timestamp 0 | `a_record_arrives_unchanged` |
//! | `callbacks` | backoff | `a_broker_that_ends_every_connection_is_not_flooded` |
//! | `callbacks` | throttle times | `a_target_that_enforces_a_quota_is_waited_for` |
//! | `callbacks` | background token refresh | `a_silent_identity_provider_blocks_neither_poll_nor_drop_timed` |
//! | `callbacks`, `tcp` | silent connections | `a_connection_that_gives_no_answer_is_replaced_within_seconds_timed` |
//! | `tls` | the cause of a rejected certificate | `a_rejected_certificate_is_explained` |
//! | `tls` | non-root trust anchors | `a_topic_is_copied_whatever_trust_store_holds_a_certificate_of_the_chain` |
//!
//! `handle` frees the C objects of the other modules.
//! `the_safe_api_loses_timestamp_0_header_names_and_the_position_of_an_end` shows three of these losses on
//! `BaseConsumer` and `BaseProducer` themselves.
//!
//! If the creation of a client fails, `rdkafka` leaks its configuration.
#![allow(unsafe_code)]

mod callbacks;
mod client;
mod event;
mod failure;
mod handle;
mod tcp;
mod timestamp;
mod tls;

pub use client::{Client, Operation, Topic, TransactionCall, add_position};
pub use event::{ErrorEvent, ErrorLocation, Event, Message, Report};
pub use failure::Failure;
pub use tls::start_openssl;
