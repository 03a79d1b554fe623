//! What operators see of schemas. The leader's task in `leader/schemas` does the work.
//!
//! ```text
//!   admission   refuses routes and cluster updates that cannot work; the rows of a plan
//!   status      problems and metrics
//!   switch      the checks of a switch, and its last pass
//!   summary     the findings of a pass as conditions, for all three
//!   keys        the same for topics whose keys have other ids at the target
//!   reverse_mode   what the reverse route does about schemas
//! ```

mod admission;
pub mod ids;
mod reverse_mode;
pub mod subjects;
mod switch;

pub use admission::{admit, check_cluster_update, note_on_registry, note_on_removal, plan, setup_of};
pub use reverse_mode::can_hold_ambiguous_ids;
pub use subjects::conditions::{Gauges, gauges, without_repeated_remedy};
pub use switch::{check, hand_over};
