//! Sessions of workers: which are connected, and which are lost.
//!
//! ```text
//!  Net --accept--> serve: Hello -> RegisterSession -> inventories, progress, heartbeats --> registry
//!                    |                                                                        |
//!                    | stream ends: deadline = now + grace        leases: deadline passed -> ExpireSession + moves
//! ```
//!
//! A worker that was killed and restarted gets its own partitions back at once: its new session replaces the
//! disconnected one, up to a few times a minute (`quick_returns`). A worker that announces its shutdown is not waited
//! for. If it starts again soon, balancing returns its partitions to it (`previous_assignments`).
//!
//! Heartbeats, inventories and progress stay in the leader's memory. Only the start and the end of a session are
//! replicated. If many sessions are lost at once, they keep their partitions for a while (`mass_loss`).
//!
//! A new leader gives each session in the table a full lease. Once most have reconnected, the others are declared lost
//! at once (`inherited`). If the leader itself was paused, it extends all deadlines by that time, because it cannot know
//! whether the workers were silent.

mod inherited;
pub mod leases;
mod leave;
mod mass_loss;
pub mod serve;
mod worker_events;
