//! The names, the topology, the topic settings and the route flags that follow from the choices. Pure.

use std::collections::BTreeSet;

use replisome_tests::proxy::Profile;
use replisome_tests::random::Random;

use super::choices::Choice::*;
use super::choices::{BLOCK, Choice, Choices, PURGES};
use super::filter;
use super::mistakes::Mistake::{CommaList, MisspeltGroup, RenameRoute, SplitRoute};
use super::mistakes::REDEPLOYMENTS;
use super::model::Consumer;
use super::schemas::UNKNOWN_ID;
use super::site::Site::{East, North, West};
use super::site::{Route, Site};
use super::variations::TOPICS_AT_TARGET;

pub type Setting = (&'static str, &'static str);

pub const PARTITIONS: i32 = 2;
/// Twenty minutes: far less than the age of old records, and far more than the duration of a migration.
pub const SHORT_RETENTION: Setting = ("retention.ms", "1200000");
pub const OLD_RECORD_AGE_MS: i64 = 2_400_000;
/// Each write closes a segment, which is then cleaned.
pub const COMPACTION: [Setting; 3] =
    [("cleanup.policy", "compact"), ("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0.0001")];
/// East keeps no old record and accepts no large one, unless a topic says so. The other brokers have no retention.
pub const EAST_DEFAULTS: [Setting; 3] =
    [("log.retention.ms", "1800000"), ("log.roll.ms", "600000"), ("message.max.bytes", SMALL_SIZE.1)];
const SMALL_SIZE: Setting = ("max.message.bytes", "65536");
pub const LARGE_RECORD_BYTES: usize = 70_000;
/// What a topic at east needs to be like one at the other sites.
const WEST_DEFAULTS: [Setting; 2] = [("retention.ms", "-1"), ("max.message.bytes", "1048588")];
pub const POOL: &str = "migrations";

/// A topic that a variation adds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SideTopic {
    /// Only the second route copies it.
    Payments,
    /// It begins at east. Only the patterns of the main route match it.
    DeadLetters,
}

impl Choices {
    /// The beginning of each name. No name of another migration contains it.
    pub fn prefix(&self) -> String {
        format!("mig{}-", self.seed)
    }

    pub fn topic(&self, site: Site) -> String {
        self.prefix() + if site == East && self.has(Renamed) { "new-" } else { "" } + self.base_name()
    }

    /// One purge stands for the regular ones of Kafka Streams.
    pub fn base_name(&self) -> &'static str {
        if self.has_any(PURGES) { "orders-repartition" } else { "orders" }
    }

    /// The topic of `OwnTopic`, `DeletedTopic` and some mistakes. Only the patterns of the main route match it.
    pub fn other_topic(&self, site: Site) -> String {
        self.topic(site).replace(self.base_name(), "audit")
    }

    pub fn side_topic(&self, topic: SideTopic, site: Site) -> String {
        match topic {
            SideTopic::Payments => format!("shop-{}payments", self.prefix()),
            SideTopic::DeadLetters => self.topic(site).replace(self.base_name(), "dead-letters"),
        }
    }

    pub fn value_subject(&self, site: Site) -> String {
        if self.has(OtherSubject) { self.prefix() + "shared-value" } else { self.topic(site) + "-value" }
    }

    /// `None` for the default context.
    pub fn schema_context(&self, site: Site) -> Option<String> {
        (site == East && self.has(CopyIntoContext)).then(|| format!(".mig{}", self.seed))
    }

    pub fn group(&self, consumer: Consumer) -> String {
        let name = match consumer {
            Consumer::Mover => "search",
            Consumer::Newcomer => "fraud",
            Consumer::Group | Consumer::External => "billing",
        };
        self.prefix() + name
    }

    /// The group of an earlier replicator, which has copied nothing.
    pub fn mirror_group(&self) -> String {
        self.prefix() + "mirror"
    }

    pub fn route_name(&self, route: Route) -> String {
        format!("{}{}-{}", self.prefix(), route.source, route.target)
    }

    /// The name with which the main route is added.
    pub fn first_main_name(&self) -> String {
        self.route_name(Route::MAIN) + if self.makes_any(&[RenameRoute, SplitRoute]) { "-old" } else { "" }
    }

    /// The route that gets the second topic of the main route.
    pub fn split_route_name(&self) -> String {
        self.prefix() + "split"
    }

    /// The route of `SideTopic::Payments` in this direction.
    pub fn second_route_name(&self, route: Route) -> String {
        self.route_name(route) + "-payments"
    }

    pub fn second_route_flags(&self) -> String {
        let topic = self.side_topic(SideTopic::Payments, West);
        let groups = if self.names_groups() { self.groups_flag() } else { String::new() };
        format!("--source west --target east --pool {POOL} --include {topic} {groups}")
    }

    /// Whether the operator gives the flags that the defaults make needless. It has a random stream of its own.
    pub fn is_explicit(&self) -> bool {
        Random::new(self.seed ^ u64::from_be_bytes(*b"explicit")).one_in(4)
    }

    /// A shared topic keeps only named groups.
    pub fn names_groups(&self) -> bool {
        !self.has(NoGroups) && (self.is_explicit() || self.makes(MisspeltGroup) || self.has(Aggregate))
    }

    /// Whether the routes compare or copy schemas, although the records have none.
    pub fn has_needless_schemas(&self) -> bool {
        self.has(NoSchemas) && !self.is_explicit()
    }

    /// The first routes, in the order in which records pass them.
    pub fn routes(&self) -> Vec<Route> {
        match self.all[0] {
            FanOut => vec![Route::MAIN, West.to(North)],
            ChainHead => vec![Route::MAIN, East.to(North)],
            ChainTail => vec![North.to(West), Route::MAIN],
            Aggregate => vec![Route::MAIN, North.to(East)],
            BothDirections => vec![Route::MAIN, East.to(West)],
            _ => vec![Route::MAIN],
        }
    }

    pub fn sites(&self) -> &'static [Site] {
        if self.has_any(&[Pair, BothDirections]) { &[West, East] } else { &Site::ALL }
    }

    /// Where producers start.
    pub fn origins(&self) -> &'static [Site] {
        match self.all[0] {
            ChainTail => &[North],
            Aggregate => &[West, North],
            BothDirections => &[West, East],
            _ => &[West],
        }
    }

    /// Where the owner of the first producer changes its topic. With both directions, one application has both topics.
    pub fn owned_sites(&self) -> &'static [Site] {
        if self.has(BothDirections) { self.origins() } else { &self.origins()[..1] }
    }

    /// The limits that the fleet and the operator meet at a site.
    pub fn profile(&self, site: Site) -> Profile {
        let profiles = [
            (Redpanda, Profile::REDPANDA),
            (MskServerless, Profile::MSK_SERVERLESS),
            (ConfluentCloud, Profile::CONFLUENT_CLOUD),
            (EventHubs, Profile::EVENT_HUBS),
        ];
        let chosen = profiles.into_iter().find(|(service, _)| site == East && self.has(*service));
        chosen.map_or(Profile::KAFKA, |(_, profile)| profile)
    }

    /// Those of a topic that exists before the routes. Of two values of a key, the later one counts.
    pub fn first_settings(&self, site: Site) -> Vec<Setting> {
        let mut settings = self.topic_settings(site);
        for choice in &self.all {
            match (site, choice) {
                (East, DefaultTarget) => settings.clear(),
                (East, NarrowTarget) => settings.extend([SHORT_RETENTION, SMALL_SIZE]),
                (East, ShorterTarget) => settings.push(SHORT_RETENTION),
                _ => {}
            }
        }
        settings
    }

    /// With these, topics have the same limits at all sites.
    pub fn common_settings(&self, site: Site) -> Vec<Setting> {
        let mut settings = if site == East { WEST_DEFAULTS.to_vec() } else { Vec::new() };
        if self.has(EventHubs) {
            // It refuses an unlimited retention.
            settings.push(("retention.ms", "604800000"));
        }
        settings
    }

    /// Those that the applications need.
    pub fn topic_settings(&self, site: Site) -> Vec<Setting> {
        let mut settings = self.common_settings(site);
        // Old and new records get different segments.
        settings.push(("segment.ms", "600000"));
        if self.is_compacted() {
            settings.extend(COMPACTION);
        }
        for choice in &self.all {
            match choice {
                ShortTombstones => settings.push(("delete.retention.ms", "1000")),
                SmallRetention => {
                    settings.extend([("cleanup.policy", "compact,delete"), ("retention.bytes", "32768")]);
                }
                ShortRetention => settings.push(SHORT_RETENTION),
                LogAppendTime if self.origins().contains(&site) => {
                    settings.push(("message.timestamp.type", "LogAppendTime"));
                }
                _ => {}
            }
        }
        settings
    }

    pub fn include_flag(&self) -> String {
        format!("--include '{}(?:new-)?(.+)'", self.prefix())
    }

    pub fn groups_flag(&self) -> String {
        format!("--groups {}.+", self.prefix())
    }

    /// The flags of the first `route add`, with the operator's typo.
    pub fn typed_flags(&self, route: Route) -> Vec<String> {
        let flags = self.route_flags(route);
        match self.typo() {
            Some(typo) if route == Route::MAIN => {
                flags.into_iter().map(|flag| if flag == typo.meant { typo.typed.clone() } else { flag }).collect()
            }
            _ => flags,
        }
    }

    /// The flags of `route add`, each with its value.
    pub fn route_flags(&self, route: Route) -> Vec<String> {
        let Route { source, target } = route;
        let mut flags = vec![
            format!("--source {source} --target {target} --pool {POOL}"),
            if route == Route::MAIN && self.makes(CommaList) { self.comma_list() } else { self.include_flag() },
            "--exclude .+-recovered".to_owned(),
        ];
        if route != Route::MAIN {
            flags.push(format!("--exclude {}", self.other_topic(source)));
            if self.varies_any(TOPICS_AT_TARGET) {
                flags.push(format!("--exclude {}", self.side_topic(SideTopic::DeadLetters, source)));
            }
        }
        if self.topic(source) != self.topic(target) {
            flags.push(format!("--rename {}", self.topic(target).replace(self.base_name(), "{1}")));
        }
        if self.names_groups() {
            flags.push(self.groups_flag());
        } else if !self.has(NoGroups) && (self.has(Renamed) || !self.has(NoFilter)) {
            flags.push("--purpose standby".to_owned());
        }
        if self.has(TakeOverGroup) && !self.has(NoGroups) {
            flags.push(format!("--exclude-groups {}", self.mirror_group()));
        }
        for choice in &self.all {
            let flag = match choice {
                NoGroups => "--no-groups",
                RewindGroups => "--rewind-groups on",
                Mm2Checkpoints => "--mm2-checkpoints on",
                Identical => "--offsets identical",
                Provenance => "--provenance header",
                EngineRecords => "--engine records",
                StartLatest if route == Route::MAIN => "--start latest",
                TakeOverGroup if route == Route::MAIN => &format!("--take-over-group {}", self.mirror_group()),
                Unmanaged => "--manage-topics off",
                FixedSettings => "--follow-settings off",
                KeepOnDelete => "--on-delete keep --on-delete-after 1s",
                DeleteOnDelete => "--on-delete delete --on-delete-after 1s",
                ShorterTarget if route == Route::MAIN => &format!("--shorter-retention {}", self.topic(source)),
                FollowPurge => "--on-purge delete",
                KeepOnPurge => "--on-purge keep",
                NoWidening => "--widen-topics off",
                SourceReplicas => "--replication-factor source",
                ExactlyOnce if self.is_explicit() => "--delivery exactly-once",
                Acls => "--acls on",
                RateLimit => "--rate-limit 64KiB",
                Continue if route == Route::MAIN => &format!("--continue --group-id {}copier", self.prefix()),
                Continue => "--continue",
                NoSchemas if self.is_explicit() => "--schemas none",
                CheckSchemas => "--schemas check",
                CopySchemas | CopyIntoContext if self.is_explicit() => "--schemas copy",
                TranslateValues => "--schemas translate",
                TranslateKeys => "--schemas translate --translate-keys on",
                OtherSubject => &format!(
                    "--schemas translate --subjects {} --schema-topics {}",
                    self.value_subject(source),
                    self.topic(source)
                ),
                Schemaless => &format!("--schemas translate --schemaless-topics {}", self.topic(source)),
                IgnoreId => &format!("--schemas translate --ignore-schema-id {UNKNOWN_ID}"),
                _ => continue,
            };
            flags.push(flag.to_owned());
        }
        flags.extend(self.schema_context(source).map(|context| format!("--schema-context {context}:.")));
        flags.extend(self.schema_context(target).map(|context| format!("--schema-context {context}")));
        if route == Route::MAIN {
            flags.extend(self.all.iter().copied().filter_map(filter::flag));
            // It must change nothing for a target without copies, and nothing at a switch or a switch back.
            if self.seed.is_multiple_of(3) && !self.makes_any(REDEPLOYMENTS) {
                flags.push("--existing-copies copy-again".to_owned());
            }
            // It must change nothing for a migration either.
            if self.seed % 2 == 1 && !self.has_any(NOT_CONSISTENT) {
                flags.push("--consistent on".to_owned());
            }
        }
        flags
    }
}

/// What `--consistent on` refuses. An open transaction would hold back the other partitions, which the model does not know.
const NOT_CONSISTENT: &[Choice] = &[
    Aggregate,
    BothDirections,
    Identical,
    Provenance,
    EngineRecords,
    FollowPurge,
    Purge,
    PurgeUncopied,
    KeepHeader,
    DropHeader,
    KeepKey,
    DropKey,
    DropTombstones,
    TranslateValues,
    TranslateKeys,
    OtherSubject,
    Schemaless,
    IgnoreId,
    Rolling,
    EarlyProducer,
    TryUnsupported,
    OpenTransaction,
];

/// These need clusters with users and an authorizer. `tests/tests/faults/fence.rs` runs its own migrations on such.
const WITH_ACLS_ONLY: [&str; 2] = ["--fence", "--fleet-principal"];

/// The route options in the help of `route add` that no migration uses.
pub fn unknown_options(help: &str) -> Vec<&str> {
    let flags = Vec::from_iter(Choices::of_seeds(0..BLOCK).iter().flat_map(|choices| choices.route_flags(Route::MAIN)));
    let known: BTreeSet<&str> = flags.iter().flat_map(|flag| flag.split(' ')).chain(WITH_ACLS_ONLY).collect();
    let lines = help.lines().take_while(|line| *line != "Fleet options:");
    // A long flag begins in the seventh column, after the short one.
    let words = lines.filter_map(|line| line.get(6..)?.split(' ').next());
    let options = Vec::from_iter(words.filter(|word| word.starts_with("--") && *word != "--help"));
    assert!(options.contains(&"--source"), "the help has another layout:\n{help}");
    options.into_iter().filter(|option| !known.contains(option)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_operators_give_flags_for_safety() {
        let mut migrations = Choices::of_seeds(0..100);
        migrations.retain(|choices| !choices.has(Aggregate));
        for flag in ["--groups", "--schemas copy", "--schemas none", "--delivery"] {
            let has_flag = |choices: &&Choices| choices.route_flags(Route::MAIN).join(" ").contains(flag);
            assert!((1..34).contains(&migrations.iter().filter(has_flag).count()), "{flag}");
        }
    }

    #[test]
    fn a_new_route_option_is_unknown() {
        let help = [
            "Options:",
            "      --source <CLUSTER>  Source cluster",
            "  -s, --shuffle <on|off>  Mix the records, unlike",
            "                          --sort",
            "      --acls <on|off>     Copy ACLs",
            "Fleet options:",
            "      --tls <DIR>         Certificates",
        ];
        assert_eq!(unknown_options(&help.join("\n")), ["--shuffle"]);
    }
}
