//! Requests between controllers: `peer` takes them from openraft, `network` sends them, `service` receives them, and
//! `append` converts log entries in them. `followers` remembers recent responses, and `heard` recent requests.

pub mod append;
pub mod followers;
pub mod heard;
pub mod network;
mod peer;
pub mod service;
