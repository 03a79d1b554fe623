//! Pure decisions about the members of the fleet. `node/` acts on them.
//!
//! ```text
//! steps     the next step to add or remove a controller
//! removal   whether a controller was removed
//! lag       whether a follower stays behind
//! status    who leads, and what prevents this controller from taking part
//! ```

pub mod lag;
pub mod removal;
pub mod status;
pub mod steps;
