//! Runs the processes of a fleet. `config_file/` loads their configuration, and `daemon/` has their shared code.

pub mod controller;
pub mod worker;
