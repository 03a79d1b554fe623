//! What plans, events and waiting topics say about existing copies. Pure.

use std::collections::BTreeMap;

use common::command;
use common::ids::{Partition, TopicName};
use common::plural::counted;
use common::reason::Reason;
use kafka_core::error::Error;
use logs::compare::existing::{Ambiguity, Beginning, ExistingCopies};
use model::condition::{Code, Condition};

use crate::routes::topics::settings::gap_report::Reporter;

/// The partitions of a topic whose targets have copies.
pub(crate) type TopicCopies = BTreeMap<Partition, ExistingCopies>;

/// How many records of a target are copies.
#[derive(Clone, Copy)]
pub(crate) struct CopyCount {
    pub records: u64,
    /// Whether a worker has yet to compare the records. It copies again from the first difference on.
    pub is_unconfirmed: bool,
}

pub(crate) fn continues(CopyCount { records, is_unconfirmed }: CopyCount) -> String {
    let condition = if is_unconfirmed { ", unless a worker finds that a record differs or is missing" } else { "" };
    format!("continues after {} that the target already has{condition}", counted(records, "record"))
}

pub(crate) fn records(copies: &TopicCopies) -> u64 {
    copies.values().map(|copies| copies.records).sum()
}

/// Which earlier records the target certainly lacks.
pub(crate) fn known_gap(topic: &TopicName, copies: &TopicCopies) -> Option<String> {
    let is_known = |copies: &ExistingCopies| {
        copies.ambiguity.is_none() && (matches!(copies.beginning, Beginning::Late(_)) || copies.is_middle_short)
    };
    copies.iter().filter(|(_, copies)| is_known(copies)).find_map(|(partition, copies)| gap(topic, *partition, copies))
}

/// Which earlier records the target lacks, or may lack.
pub(crate) fn incomplete(reporter: &Reporter<'_>, copies: &TopicCopies) -> Option<String> {
    let Reporter { view, topic, is_mirror, .. } = *reporter;
    let text = copies.iter().find_map(|(partition, copies)| gap(topic, *partition, copies))?;
    if is_mirror {
        return Some(text);
    }
    Some(format!("{text}; to compare all copies: {}", command!("replisome verify --route {}", view.route)))
}

fn gap(topic: &TopicName, partition: Partition, copies: &ExistingCopies) -> Option<String> {
    let lack = match copies.beginning {
        Beginning::Late(offset) => format!("begin later than the source, at its offset {offset}"),
        _ if copies.is_middle_short => "have gaps: they have fewer offsets than the source".to_owned(),
        Beginning::Deleted => "begin later than the source, because the target has deleted records".to_owned(),
        Beginning::Unknown => "may begin later than the source".to_owned(),
        Beginning::Complete => return None,
    };
    Some(format!("the existing copies of {topic}/{partition} {lack}, and missing records are not copied"))
}

/// For a topic whose start an operator has chosen, as a file does that a new fleet gets from a lost one.
pub(crate) fn ignored(reporter: &Reporter<'_>) -> Condition {
    let detail = format!(
        "topic {} has a late start, so it does not continue after the copies that its target already has, and records \
         can be skipped or arrive twice",
        reporter.topic
    );
    reporter.failed(Code::CopiesIncomplete, detail, "to continue after them, leave out the start".to_owned())
}

/// Why the topic waits for an operator, with the choices.
pub(crate) fn ambiguous(reporter: &Reporter<'_>, copies: &TopicCopies) -> Option<Reason> {
    let Reporter { view, topic, name, is_mirror } = *reporter;
    let (partition, next_offset, ambiguity) =
        copies.iter().find_map(|(partition, copies)| Some((partition, copies.next_offset, copies.ambiguity?)))?;
    let cause = match ambiguity {
        Ambiguity::EqualRecords => "later source records have the same keys, values and timestamps".to_owned(),
        Ambiguity::MissingCopy { offset } => {
            format!("source offset {offset} has no copy but later ones do, as with a filter or another partitioner")
        }
        Ambiguity::Scattered => {
            "they begin late and are mixed with other records, as with another partitioner".to_owned()
        }
        Ambiguity::Altered => "they have other headers or timestamps than the source's records".to_owned(),
        Ambiguity::EndNotFound => "later source records may have copies among its other records".to_owned(),
    };
    let choices = if is_mirror {
        let reset = command!(
            "kafka-consumer-groups --bootstrap-server SOURCE --group {} --topic {} --reset-offsets --to-offset {} --execute",
            view.settings.group,
            format!("{topic}:{partition}"),
            next_offset
        );
        format!("{reset}; to copy all records again: --existing-copies copy-again")
    } else {
        format!(
            "{}; to copy all records again: {}",
            command!("replisome topic resume --route {} {} --continue", view.route, topic),
            command!("replisome topic resume --route {} {} --from-start", view.route, topic)
        )
    };
    let detail = format!(
        "target partition {name}/{partition}: {cause}; to continue after the last copy that was found, at source offset \
         {next_offset}: {choices}"
    );
    Some(Reason::AmbiguousCopies { detail })
}

/// The warning about a cluster that refuses the search.
pub(crate) fn unreadable(reporter: &Reporter<'_>, error: &Error) -> String {
    format!(
        "the records in target topic {} cannot be compared with the source ({error}), so topic {} is copied from its \
         first record, and earlier copies would be there twice",
        reporter.name, reporter.topic
    )
}
