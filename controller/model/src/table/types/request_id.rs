//! The id of an operator's request.

use serde::{Deserialize, Serialize};

/// Identifies one request of an operator, which makes it safe to repeat.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RequestId(pub ulid::Ulid);
