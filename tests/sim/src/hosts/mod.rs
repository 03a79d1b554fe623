//! The hosts of the simulated network: processes of the product, each with its own network, disk and clusters, and the
//! operator.

pub mod asker;
pub mod caller;
pub mod clock;
pub mod controller;
pub mod operator;
pub mod relay;
pub mod requests;
pub mod stops;
pub mod switch_client;
pub mod tasks;
pub mod worker;
