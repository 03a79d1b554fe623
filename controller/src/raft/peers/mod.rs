//! Requests between controllers: `network` sends them, `service` receives them, `append` converts log entries in them, and
//! `heard` remembers the recent ones.

pub mod append;
pub mod heard;
pub mod network;
pub mod service;
