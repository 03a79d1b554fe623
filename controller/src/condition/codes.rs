//! The table of codes. The comment of a row is its text in `docs/reference/conditions.md`. Scripts and alerts compare
//! the names, so a name never changes.

use common::states::Severity::Warning;

use super::rule::Area::Topics;
use super::rule::Rule;

macro_rules! codes {
    ($($(#[doc = $meaning:literal])+ $variant:ident = $name:literal => $rule:expr,)+) => {
        common::named_enums! {
            /// What a condition says if it has failed.
            Code { $($(#[doc = $meaning])+ $variant = $name,)+ }
        }

        impl Code {
            pub const fn rule(self) -> Rule {
                match self { $(Self::$variant => $rule,)+ }
            }

            pub fn meaning(self) -> &'static str {
                match self { $(Self::$variant => concat!($($meaning),+).trim(),)+ }
            }
        }
    };
}

codes! {
    // Settings of target topics

    /// A target topic has more partitions than its source, so producers send keys to other partitions after a switch.
    TargetWider = "target-wider" => Rule::new(Topics, Warning).warns("partitions").action("differs"),

    // Purged and deleted topics

    // Switches and failovers

    // Permissions and quotas

    // Schemas and filters
}
