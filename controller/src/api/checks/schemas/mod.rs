//! What operators see of schemas. The leader's task in `leader/schemas` does the work.
//!
//! ```text
//!   admission   refuses routes and cluster updates that cannot work; the rows of a plan
//!   status      problems and metrics
//!   switch      the checks of a switch, and its last pass
//!   summary     the findings of a pass as conditions, for all three
//! ```

mod admission;
mod status;
mod summary;
mod switch;

pub use admission::{admit, check_cluster_update, note_on_registry, note_on_removal, plan, setup_of};
pub use status::{Gauges, gauges, standing};
pub use switch::{check, hand_over};
