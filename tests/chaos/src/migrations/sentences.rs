//! The codes of conditions that release 0.3.0 reports as bare text. Pure.

type Phrases = &'static [(&'static str, &'static str)];

const NOTES: Phrases = &[
    ("loses records that its source keeps", "target-keeps-less"),
    ("can refuse records of its source", "target-accepts-less"),
    ("keeps all versions of a key", "target-not-compacted"),
    ("by the time of the copy", "target-restamps"),
    ("its copy starts after its first record", "start-cuts-keys"),
    ("the existing copies of", "copies-incomplete"),
    ("is the latest at the source", "schema-details"),
    ("send keys to other partitions", "target-wider"),
    ("markers that the source lacks", "extra-markers"),
    ("markers at the target that the source lacks", "extra-markers"),
];

/// A check begins with its name.
const RELEASE_0_3: Phrases = &[
    ("source: unknown", "source-replaced"),
    ("groups: unknown", "group-sync-failed"),
    ("groups: failing", "group-sync-failed"),
    ("groups: behind", "groups-behind"),
    ("groups: the route has no --groups", "groups-left-behind"),
    ("groups: can read records again", "groups-repeat"),
    ("unread record", "unread-records"),
    ("because its retention is shorter", "copies-expired"),
    ("that the source still has", "copies-deleted"),
    ("that the source has deleted", "stale-keys"),
    ("tombstones: unknown", "stale-keys"),
    ("more than half of delete.retention.ms", "tombstones-at-risk"),
    ("not at the target", "records-behind"),
    ("whether all records are at the target", "records-behind"),
    ("uncounted:", "stranded-uncounted"),
    ("stranded record", "stranded-records"),
    ("not identical", "offsets-differ"),
    ("can be beyond the last copy", "offsets-beyond-copies"),
    ("filter:", "records-filtered"),
    ("no subject is named after a topic", "subjects-not-found"),
    ("partitions: unknown", "target-wider"),
    ("settings:", "settings-relaxed"),
    ("readers:", "source-readers"),
    ("the target is shared with", "shared-target"),
    ("the source is still fed by", "fed-source"),
    (" failed (", "copying-failed"),
    (" wait (", "copying-waits"),
    (" waits (", "copying-waits"),
];

/// For a note of a command whose JSON has no notes.
pub fn code_of_earlier_note(text: &str) -> &'static str {
    find(NOTES, text).unwrap_or("note")
}

/// For a check or a problem of that release, which has no codes.
pub fn code_of_release_0_3(text: &str) -> &'static str {
    find(NOTES, text).or_else(|| find(RELEASE_0_3, text)).unwrap_or("no code")
}

fn find(phrases: Phrases, text: &str) -> Option<&'static str> {
    phrases.iter().find(|(phrase, _)| text.contains(phrase)).map(|(_, code)| *code)
}
