//! Reads the offset commits in `__consumer_offsets`, and selects those of a route's groups. Pure.
//!
//! The formats are Kafka's `OffsetCommitKey` and `OffsetCommitValue`.

use bytes::Buf;
use common::config::NameFilter;
use common::ids::TopicName;
use fancy_regex::Regex;
use kafka_core::batch::{Batch, Damaged};
use kafka_core::error::{Error, ErrorKind};

/// Routes and mirrors keep their own offsets in groups with this prefix.
const OWN_GROUPS: &str = "replisome.";

pub fn offsets_topic() -> TopicName {
    TopicName::new("__consumer_offsets").expect("the name is legal")
}

/// One record of `__consumer_offsets`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OffsetCommit {
    pub group: String,
    pub topic: String,
    pub partition: u32,
    /// `None` for a tombstone.
    pub offset: Option<i64>,
    pub metadata: String,
    pub written_at: i64,
}

/// The groups whose offsets a route keeps.
#[derive(Clone, Debug)]
pub struct Groups {
    include: Vec<Regex>,
    exclude: Vec<Regex>,
    route_group: String,
}

impl Groups {
    pub fn new(filter: &NameFilter, route_group: &str) -> Result<Self, Error> {
        let compile = |patterns: &[String]| -> Result<Vec<Regex>, Error> {
            let regexes = patterns.iter().map(|pattern| Regex::new(&format!(r"\A(?:{pattern})\z")));
            regexes.collect::<Result<_, _>>().map_err(|error| Error::new(ErrorKind::Config, error).context("--groups"))
        };
        Ok(Self {
            include: compile(&filter.include)?,
            exclude: compile(&filter.exclude)?,
            route_group: route_group.into(),
        })
    }

    pub fn selects(&self, group: &str) -> bool {
        let matches = |regexes: &[Regex]| regexes.iter().any(|regex| regex.is_match(group).unwrap_or(false));
        !group.starts_with(OWN_GROUPS) && group != self.route_group && matches(&self.include) && !matches(&self.exclude)
    }

    /// The commits in a batch: those of these groups, and all of a transaction.
    pub fn commits_in(&self, batch: &Batch) -> Result<Vec<OffsetCommit>, Damaged> {
        let mut commits = Vec::new();
        let is_wanted = |group: &str| batch.header.is_transactional() || self.selects(group);
        batch.each_record(|record| {
            let decoded = record.read(|fields| decode(fields.key?, fields.value, record.offset, is_wanted)).flatten();
            commits.extend(decoded.ok_or_else(|| Damaged::new(record.offset, "an offset commit cannot be read"))?);
            Ok::<(), Damaged>(())
        })?;
        Ok(commits)
    }
}

/// `Some(None)` for the records of other groups, and those about members.
fn decode(
    mut key: &[u8],
    value: Option<&[u8]>,
    written_at: i64,
    is_wanted: impl Fn(&str) -> bool,
) -> Option<Option<OffsetCommit>> {
    if !matches!(key.try_get_i16().ok()?, 0 | 1) {
        return Some(None);
    }
    let group = string(&mut key)?;
    if !is_wanted(&group) {
        return Some(None);
    }
    let (topic, partition) = (string(&mut key)?, key.try_get_u32().ok()?);
    let mut commit = OffsetCommit { group, topic, partition, offset: None, metadata: String::new(), written_at };
    if let Some(mut value) = value {
        let version = value.try_get_i16().ok()?;
        commit.offset = Some(value.try_get_i64().ok()?).filter(|offset| *offset >= 0);
        if version >= 3 {
            let _leader_epoch = value.try_get_i32().ok()?;
        }
        commit.metadata = if version >= 4 { compact_string(&mut value)? } else { string(&mut value)? };
    }
    Some(Some(commit))
}

fn string(bytes: &mut &[u8]) -> Option<String> {
    let length = bytes.try_get_i16().ok()?;
    text(bytes, usize::try_from(length).unwrap_or(0))
}

/// Its length is an unsigned varint, as in protobuf, and one too high.
fn compact_string(bytes: &mut &[u8]) -> Option<String> {
    let length = prost::decode_length_delimiter(&mut *bytes).ok()?;
    text(bytes, length.saturating_sub(1))
}

fn text(bytes: &mut &[u8], length: usize) -> Option<String> {
    Some(String::from_utf8_lossy(bytes.split_off(..length)?).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &[u8] = b"\0\x01\0\x06ledger\0\x02in\0\0\0\x03";

    fn groups(include: &str, exclude: &[&str]) -> Groups {
        let exclude = exclude.iter().map(ToString::to_string).collect();
        Groups::new(&NameFilter { include: vec![include.into()], exclude }, "own").unwrap()
    }

    #[test]
    fn each_version_of_a_commit_is_read() {
        let offset = 70_i64.to_be_bytes();
        for value in [
            [b"\0\x01", &offset[..], b"\0\x02hi"].concat(),
            [b"\0\x03", &offset[..], b"\0\0\0\x05\0\x02hi"].concat(),
            [b"\0\x04", &offset[..], b"\0\0\0\x05\x03hi"].concat(),
        ] {
            let commit = decode(KEY, Some(&value), 9, |_| true).unwrap().unwrap();
            assert_eq!((&*commit.topic, commit.partition, commit.offset, &*commit.metadata), ("in", 3, Some(70), "hi"));
            for length in 0..value.len() {
                assert_eq!(decode(KEY, Some(&value[..length]), 9, |_| true), None, "{length}");
            }
        }
        assert_eq!(decode(KEY, None, 9, |_| true).unwrap().unwrap().offset, None);
    }

    #[test]
    fn other_groups_and_other_records_are_left_out() {
        assert_eq!(decode(KEY, None, 9, |_| false), Some(None));
        assert_eq!(decode(b"\0\x02\0\x06ledger", None, 9, |_| true), Some(None));
        assert!(groups("led.*", &[]).selects("ledger"));
        assert!(!groups("led", &[]).selects("ledger") && !groups(".*", &["l(?!x).*"]).selects("ledger"));
        assert!(!groups(".*", &[]).selects("own") && !groups(".*", &[]).selects("replisome.fleet.route"));
    }
}
