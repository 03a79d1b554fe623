//! The two engines of the product, for tests that run with each.

use std::fmt::{self, Display, Formatter};

/// An engine that copies records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// Whole batches, exactly once.
    Batches,
    /// Single records, at least once.
    Records,
}

impl Engine {
    /// Both engines.
    pub const BOTH: [Self; 2] = [Self::Batches, Self::Records];

    /// The value of `--engine`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Batches => "batches",
            Self::Records => "records",
        }
    }

    /// The flag that selects this engine.
    pub fn flag(self) -> [&'static str; 2] {
        ["--engine", self.name()]
    }

    /// A name or pattern with this engine as its prefix. The tests of both engines share their clusters.
    pub fn prefixed(self, name: &str) -> &'static str {
        format!("{self}-{name}").leak()
    }

    /// Asserts what the engine promises about duplicates after a crash: whole batches have none.
    #[track_caller]
    pub fn assert_duplicates_after_crash(self, duplicates: usize) {
        assert!(duplicates == 0 || self == Self::Records, "{duplicates} records of whole batches arrived twice");
    }
}

impl Display for Engine {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Makes the tests `NAME::batches` and `NAME::records` of a function `NAME(Engine)`.
#[macro_export]
macro_rules! with_both_engines {
    ($name:ident) => {
        mod $name {
            #[test]
            fn batches() {
                super::$name($crate::engine::Engine::Batches);
            }

            #[test]
            fn records() {
                super::$name($crate::engine::Engine::Records);
            }
        }
    };
}
