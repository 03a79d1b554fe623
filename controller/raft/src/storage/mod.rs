//! The data directory of a controller.
//!
//! ```text
//! data_dir (opens and checks it) ─> store_id        whose directory it is
//!                                   disk            the log and the vote
//!                                   snapshot_file   the table at one log index
//!                                     └─ medium (trait) <─ sled_dir (sled, files, `sync_counter`) | the simulation's disk
//! watched   measures each access of the medium: `sync_times`, free space, the first error
//! repair    opens a log that sled refuses, if no data is lost
//! ```

pub mod backend;
pub mod checksum;
#[cfg(test)]
mod damage_test;
pub mod data_dir;
pub mod disk;
mod durable_file;
pub mod repair;
#[cfg(test)]
mod repair_test;
pub mod sled_dir;
pub mod snapshot_file;
pub mod store_id;
#[cfg(test)]
pub mod store_test;
mod sync_counter;
mod sync_times;
pub mod watched;
