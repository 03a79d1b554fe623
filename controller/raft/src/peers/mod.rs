//! Requests between controllers: `peer` takes them from openraft, `network` sends them, and `service` receives them.
//! `messages`, `append` and `chunks` define their payloads, and `heard` remembers recent requests.

pub mod append;
mod chunks;
pub mod heard;
pub mod messages;
pub mod network;
mod peer;
pub mod service;
