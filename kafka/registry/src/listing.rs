//! The source's list of latest versions. It saves a request for each subject, and no other list shows aliases.

use std::collections::{BTreeMap, BTreeSet};

use kafka_core::error::{Error, ErrorKind};

use crate::client::Registry;

/// Empty if the registry has no such list.
#[derive(Clone, Default)]
pub struct Listing {
    /// The number and the id, by subject.
    pub latest: BTreeMap<String, (i32, i32)>,
    pub aliases: BTreeSet<String>,
    /// Why there may be further aliases.
    pub doubt: Option<Error>,
}

impl Listing {
    /// Reads the subjects and aliases whose names begin with `prefix`. After a failure, the known aliases stay.
    pub fn read_again(&self, source: &Registry, prefix: &str) -> Self {
        match source.latest_versions(prefix) {
            Ok(versions) => Self {
                latest: versions.iter().map(|it| (it.subject.clone(), (it.version, it.id))).collect(),
                aliases: versions.into_iter().flat_map(|it| it.aliases).collect(),
                doubt: None,
            },
            Err(error) if matches!(error.kind, ErrorKind::Unsupported | ErrorKind::InvalidConfig) => Self::default(),
            // Aliases were introduced after contexts.
            Err(_) if source.detect_contexts() == Ok(false) => Self::default(),
            Err(error) => Self { aliases: self.aliases.clone(), doubt: Some(error), ..Self::default() },
        }
    }
}

pub fn common_prefix<'a>(names: impl Iterator<Item = &'a str>) -> &'a str {
    let shared = |one: &'a str, other: &'a str| {
        let equal = one.chars().zip(other.chars()).take_while(|(ours, theirs)| ours == theirs);
        &one[..equal.map(|(ours, _)| ours.len_utf8()).sum::<usize>()]
    };
    names.reduce(shared).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_fits_all_names() {
        assert_eq!(common_prefix(["shop.sales", "shop.stock", "shop"].into_iter()), "shop");
        assert_eq!(common_prefix(["sales", "pay"].into_iter()), "");
    }
}
