//! The identity of a data directory: a random store id, and the node to which the directory belongs.

use std::path::Path;

use ulid::Ulid;

use super::backend::Storage;
use super::checksum;
use super::data_dir::lost;
use crate::types::settings::OpenError;

const FILE: &str = "store";
const FIRST_LINE: &str = "replisome-store 2";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct StoreId {
    /// The node to which the directory belongs.
    pub node: u64,
    /// The id of the directory. A new directory is a new store, even with the same node id.
    pub store: String,
}

impl StoreId {
    /// Whether the directory contains this file.
    pub fn exists(dir: &Path) -> bool {
        dir.join(FILE).exists()
    }

    /// Reads the identity, if the file exists.
    pub fn read(storage: &dyn Storage, dir: &Path, node: u64) -> Result<Option<Self>, OpenError> {
        let bytes = storage.read_file(FILE).map_err(|error| OpenError::Io {
            dir: dir.into(),
            doing: "reading the file `store`",
            error,
        })?;
        let Some(bytes) = bytes else { return Ok(None) };
        match parse(&String::from_utf8_lossy(&bytes)) {
            Some(id) => Ok(Some(id)),
            None => Err(OpenError::Refused {
                dir: dir.into(),
                problem: format!(
                    "its file `{FILE}` is damaged, or was written by another version (it must start with \
                     `{FIRST_LINE}`): restore it, or use the version that wrote it; {}",
                    lost(node)
                ),
            }),
        }
    }

    pub fn generate(node: u64) -> Self {
        Self { node, store: Ulid::generate().to_string() }
    }

    fn text(&self) -> String {
        let Self { node, store } = self;
        let content = format!("{FIRST_LINE}\nnode {node}\nid {store}\n");
        let sum = u32::from_le_bytes(checksum::of(content.as_bytes()));
        format!("{content}sum {sum:08x}\n")
    }

    /// Writes the identity to the directory.
    pub fn save(&self, storage: &dyn Storage, dir: &Path) -> Result<(), OpenError> {
        storage.replace_file(FILE, &[self.text().as_bytes()]).map_err(|error| OpenError::Io {
            dir: dir.into(),
            doing: "writing the file `store`",
            error,
        })
    }
}

fn parse(text: &str) -> Option<StoreId> {
    let mut lines = text.lines();
    if lines.next()? != FIRST_LINE {
        return None;
    }
    let node = lines.next()?.strip_prefix("node ")?.parse().ok()?;
    let store = lines.next()?.strip_prefix("id ")?;
    Ulid::from_string(store).ok()?;
    let id = StoreId { node, store: store.to_owned() };
    // Compare the whole text, because a damaged number can still be a valid number.
    (id.text() == text).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_never_changes_the_identity_of_a_directory() {
        let id = StoreId::generate(1);
        let text = id.text();
        assert_eq!(parse(&text), Some(id));
        for place in 0..text.len() {
            assert_eq!(parse(&text[..place]), None, "cut at {place}");
            for bit in 0..7 {
                let mut damaged = text.clone().into_bytes();
                damaged[place] ^= 1 << bit;
                let damaged = String::from_utf8(damaged).expect("it is ASCII");
                assert_eq!(parse(&damaged), None, "{damaged}");
            }
        }
    }
}
