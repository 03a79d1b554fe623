//! The table of codes. The comment of a row is its meaning in `replisome explain` and `docs/reference/conditions.md`.
//! Scripts and alerts compare the names, so renaming or removing one needs an upgrade step in the changelog.

use common::states::Severity::{Critical, Info, Warning};

use super::rule::Area::{
    Balancing, Certificates, Clusters, Controllers, Groups, Partitions, Quotas, Routes, Topics, Versions, Workers,
};
use super::rule::Needs::{BothClusters, Target};
use super::rule::Occasion::{Failover, Rolling, RollingCancel};
use super::rule::{Effect, Rule};
use crate::table::Risk;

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
    // Controllers

    /// No controller leads. Workers continue to copy, but nothing can be changed.
    NoLeader = "no-leader" => Rule::new(Controllers, Critical),
    /// The controller that has responded does not lead, so the status is incomplete.
    NotLeader = "not-leader" => Rule::new(Controllers, Warning),
    /// The controllers of `initial-members` have not all started yet.
    FleetNotCreated = "fleet-not-created" => Rule::new(Controllers, Warning),
    /// A controller runs, but does not work.
    ControllerFailed = "controller-failed" => Rule::new(Controllers, Warning),
    /// A controller does not respond.
    ControllerUnreachable = "controller-unreachable" => Rule::new(Controllers, Warning),
    /// A voter stays behind the leader's log, so it cannot take over.
    ControllerBehind = "controller-behind" => Rule::new(Controllers, Warning),
    /// The disk of a controller is slow or nearly full.
    ControllerDisk = "controller-disk" => Rule::new(Controllers, Warning),
    /// A controller has no vote.
    ControllerLearner = "controller-learner" => Rule::new(Controllers, Info),
    /// An even number of controllers vote, which tolerates no more failures than one controller fewer would.
    EvenVoters = "even-voters" => Rule::new(Controllers, Info),
    /// A controller or a worker runs an older release than others.
    OlderRelease = "older-release" => Rule::new(Versions, Info),

    // Workers

    /// A pool has lost many workers at once, so the leader waits before it gives their partitions to others.
    MovesHeld = "moves-held" => Rule::new(Workers, Critical),
    /// Partitions wait, and no worker of their pool takes work.
    PoolUnserved = "pool-unserved" => Rule::new(Workers, Critical),
    /// Workers are lost.
    WorkersLost = "workers-lost" => Rule::new(Workers, Warning),
    /// Workers do not respond, and still have their partitions.
    WorkersUnreachable = "workers-unreachable" => Rule::new(Workers, Warning),
    /// A connected worker does not release partitions.
    ReleaseOverdue = "release-overdue" => Rule::new(Workers, Warning),
    /// A worker restarts again and again.
    WorkerFlapping = "worker-flapping" => Rule::new(Workers, Warning),
    /// Workers of another fleet try to register.
    ForeignWorkers = "foreign-workers" => Rule::new(Workers, Warning),
    /// The certificate of a connected worker expires soon.
    CertificateExpiring = "certificate-expiring" => Rule::new(Certificates, Warning),
    /// An operator has frozen balancing.
    BalancingFrozen = "balancing-frozen" => Rule::new(Balancing, Info),

    // Clusters

    /// Neither the leader nor a worker reaches a cluster that routes need.
    ClusterLost = "cluster-lost" => Rule::new(Clusters, Critical),
    /// The leader does not reach a cluster, but workers still do, or no route has records to copy from or to it.
    ClusterUnreachable = "cluster-unreachable" => Rule::new(Clusters, Warning),
    /// A client property of an unused cluster is wrong.
    ClusterMisconfigured = "cluster-misconfigured" => Rule::new(Clusters, Warning),
    /// The source lacks topics that the route knew.
    SourceReplaced = "source-replaced" => Rule::at_switch(Clusters).stops("source", Risk::OtherCluster),
    /// The target lacks topics that the route knew. This also stops a failover.
    TargetReplaced = "target-replaced" =>
        Rule::at_switch(Clusters).stops("target", Risk::OtherCluster).in_failover(Effect::Stop),
    /// Applications have moved to the target in a switch that the table lacks.
    UnknownSwitch = "unknown-switch" => Rule::new(Routes, Critical).refuses("records"),

    // What a route covers

    /// How many topics and groups of its source a route covers. It never fails, but it can be unknown.
    Coverage = "coverage" => Rule::at_switch(Routes).warns("coverage").needs(BothClusters).remark(),
    /// A route selects no topic of its source.
    NoTopics = "no-topics" => Rule::at_switch(Routes).refuses("records").noted().needs(BothClusters),
    /// The source denies access to a topic that a route names.
    TopicsDenied = "topics-denied" => Rule::new(Topics, Warning).refuses("records").needs(BothClusters),
    /// The source denies access to a group that a route names.
    GroupsDenied = "groups-denied" => Rule::new(Groups, Warning).refuses("coverage").needs(BothClusters),
    /// A pattern matches no topic, or is a glob that misses some.
    TopicsUnmatched = "topics-unmatched" => Rule::at_switch(Topics).warns("coverage").noted(),
    /// A pattern matches no group, or is a glob that misses some.
    GroupsUnmatched = "groups-unmatched" => Rule::at_switch(Groups).warns("coverage").noted(),

    // Copying

    /// The leader cannot read the topics of a route.
    InspectionFailed = "inspection-failed" => Rule::new(Routes, Warning).waits("records"),
    /// A task of the leader has panicked or cannot start. Workers continue to copy.
    TaskFailed = "task-failed" => Rule::new(Routes, Warning).waits("tasks"),
    /// The leader cannot tell a lost worker to stop copying partitions that are paused, waiting or removed.
    ClaimsFailed = "claims-failed" => Rule::new(Routes, Warning),
    /// The committed offsets of a removed route cannot be deleted.
    OffsetsNotDeleted = "offsets-not-deleted" => Rule::new(Routes, Warning),
    /// The target does not return producer ids, so records can be repeated after a failure.
    AtLeastOnce = "at-least-once" => Rule::new(Routes, Info),
    /// Topics or partitions are not copied until an operator decides.
    CopyingFailed = "copying-failed" => Rule::new(Partitions, Critical).waits("records").action("wait"),
    /// Topics or partitions are not copied until the cause ends.
    CopyingWaits = "copying-waits" => Rule::new(Partitions, Warning).waits("records").action("wait"),
    /// Producers still write to the source, or workers are copying records that are not at the target yet.
    RecordsInFlight = "records-in-flight" => Rule::at_switch(Partitions).waits("records"),
    /// Records may be missing at the target, and not all partitions are being copied.
    RecordsBehind = "records-behind" => Rule::at_switch(Partitions).waits("records").needs(BothClusters),
    /// Source partitions lack replicas, so they can have acknowledged records that nobody can read yet.
    ReplicasMissing = "replicas-missing" => Rule::at_switch(Partitions).waits("records").needs(BothClusters),
    /// A route lags because of a cluster's quota.
    Throttled = "throttled" => Rule::new(Quotas, Warning),
    /// A route lags because of its own rate limit.
    RateLimited = "rate-limited" => Rule::new(Quotas, Info),
    /// Old records slow down the first copy, and a setting of the target would speed it up.
    OldRecords = "old-records" => Rule::at_switch(Topics).action("slow"),

    // Contents of the target

    /// The target has lost records that it had acknowledged.
    CopiesLost = "copies-lost" => Rule::new(Topics, Critical).stops("records", Risk::LostRecords),
    /// The target has deleted records that the source still has, and its retention does not explain that.
    CopiesDeleted = "copies-deleted" =>
        Rule::new(Topics, Critical).stops("records", Risk::LostRecords).noted().needs(Target),
    /// The retention of the target has deleted records that the source still has.
    CopiesExpired = "copies-expired" => Rule::at_switch(Topics).warns("records").needs(Target).remark(),
    /// A cluster refuses the requests that would show deleted copies.
    ContentsUnreadable = "contents-unreadable" => Rule::at_switch(Topics).warns("records").noted().needs(Target),
    /// A route continues after existing copies, which lack some of the source's earlier records.
    CopiesIncomplete = "copies-incomplete" => Rule::at_switch(Topics).stops("start", Risk::LostRecords).noted().needs(BothClusters),
    /// A plan cannot compare new topics with their targets.
    CopiesNotSearched = "copies-not-searched" => Rule::at_switch(Topics),
    /// The audit has found records that differ between the clusters. It lasts until they are repaired or dismissed.
    AuditDifference = "audit-difference" => Rule::new(Topics, Critical).refuses("audit").remark(),
    /// The audit of a route has stopped reporting, and nobody has retired it.
    AuditStopped = "audit-stopped" => Rule::new(Routes, Warning).warns("audit"),
    /// The audit has not caught up with the copies for five minutes, because of its rate or because it cannot read.
    AuditBehind = "audit-behind" => Rule::new(Routes, Warning).warns("audit"),
    /// Another producer writes to a target topic.
    OtherProducer = "other-producer" => Rule::new(Topics, Warning).warns("writers"),
    /// A target topic had records before the route began. Groups that move skip them.
    PreexistingRecords = "preexisting-records" => Rule::at_switch(Topics).warns("writers").informational(),
    /// The target has keys with missed tombstones or stranded values, and the fleet cannot repair them.
    StaleKeys = "stale-keys" =>
        Rule::new(Topics, Critical).stops("tombstones", Risk::StaleKeys).needs(BothClusters),
    /// A partition may have stale keys, and is too large for the leader to compare. `verify` can tell.
    KeysNotCompared = "keys-not-compared" =>
        Rule::at_switch(Topics).stops("tombstones", Risk::StaleKeys).if_unknown(Effect::Stop).noted(),
    /// The source may remove tombstones before they are copied.
    TombstonesAtRisk = "tombstones-at-risk" =>
        Rule::new(Topics, Warning).warns("tombstones").needs(BothClusters),
    /// Offsets differ although the route has `--offsets identical`.
    OffsetsDiffer = "offsets-differ" =>
        Rule::new(Topics, Warning).stops("offsets", Risk::OffsetsDiffer).if_unknown(Effect::Stop),
    /// Target partitions are being filled for identical offsets.
    OffsetsPreparing = "offsets-preparing" => Rule::new(Topics, Info),
    /// With identical offsets, partitions get transactions faster than they can be copied.
    GapsTooSlow = "gaps-too-slow" => Rule::new(Topics, Warning),
    /// In a failover, an offset that an application keeps outside Kafka can be beyond the last copy.
    OffsetsBeyondCopies = "offsets-beyond-copies" => Rule::at_switch(Topics).warns("offsets").only_at(Failover),
    /// For identical offsets, the target has transaction markers that the source lacks.
    ExtraMarkers = "extra-markers" => Rule::at_switch(Topics).warns("markers").action("markers"),
    /// The target takes no transaction markers, so offsets differ from the first gap on.
    MarkersRefused = "markers-refused" => Rule::at_switch(Topics).action("lacks"),
    /// A target topic is less strict than its source in a setting that the switch does not set.
    SettingsRelaxed = "settings-relaxed" => Rule::at_switch(Topics).warns("settings").remark(),

    // Consumer groups

    /// The offsets of consumer groups do not reach the target.
    GroupSyncFailed = "group-sync-failed" => Rule::new(Groups, Warning).waits("groups"),
    /// The latest committed offsets of a group are not at the target yet.
    GroupsBehind = "groups-behind" => Rule::at_switch(Groups).waits("groups"),
    /// A group is further at the target than at the source, and would skip records.
    GroupsAhead = "groups-ahead" => Rule::at_switch(Groups).stops("groups", Risk::GroupsAhead).noted().remark(),
    /// A group would miss records that it has not read.
    UnreadRecords = "unread-records" =>
        Rule::at_switch(Groups).stops("groups", Risk::UnreadRecords).noted(),
    /// A group reads both topics that move and topics that stay.
    SplitGroups = "split-groups" => Rule::at_switch(Groups).stops("groups", Risk::SplitGroups),
    /// A group is in use at the cluster that is not its home, so the route leaves its offsets there alone.
    GroupsInUse = "groups-in-use" =>
        Rule::at_switch(Groups).stops("groups", Risk::RepeatedRecords).noted(),
    /// At the target, a group would read the copies of a source topic that was deleted and created again.
    GroupsReadDeleted = "groups-read-deleted" =>
        Rule::at_switch(Groups).stops("deleted-topics", Risk::RepeatedRecords).noted(),
    /// A group has members or offsets of its own at the cluster that is not its home.
    GroupsDiverged = "groups-diverged" => Rule::new(Groups, Warning),
    /// A group has committed offsets only at the cluster that is not its home, in some or all partitions.
    GroupsOnlyAtStandby = "groups-only-at-standby" => Rule::at_switch(Groups).warns("other-groups").noted(),
    /// A group stays before records that another producer has written to the target, and would repeat the later copies.
    GroupsHeld = "groups-held" => Rule::new(Groups, Warning).stops("groups", Risk::RepeatedRecords),
    /// A group does not move with a switch, because it has members at the source, reads topics that are not switched, or
    /// would repeat records.
    GroupsStayed = "groups-stayed" => Rule::at_switch(Groups).warns("groups").noted().remark(),
    /// After the switch, a group would get stranded records that were recovered or dismissed, or would repeat records
    /// that it has processed.
    RepeatedRecords = "repeated-records" => Rule::at_switch(Groups).stops("groups", Risk::RepeatedRecords),
    /// Groups read the topics of a route that does not keep their offsets, or may not.
    GroupsUnselected = "groups-unselected" =>
        Rule::at_switch(Groups).stops("other-groups", Risk::UnreadRecords).noted_for_standbys().needs(BothClusters),
    /// A group can read records again.
    GroupsRepeat = "groups-repeat" => Rule::at_switch(Groups).stops("groups", Risk::RepeatedRecords),
    /// The route copies the offsets of no group, or not all offsets of a group.
    GroupsLeftBehind = "groups-left-behind" => Rule::at_switch(Groups).warns("groups"),

    // Other routes, and stranded records

    /// A switch does not continue, and the route still copies.
    SwitchInterrupted = "switch-interrupted" => Rule::new(Routes, Warning),
    /// A switch has paused the route and does not continue, so new records of its topics are not copied.
    SwitchLeftPaused = "switch-left-paused" => Rule::new(Routes, Critical),
    /// Other routes write the target, and the reverse route would copy their records.
    SharedTarget = "shared-target" => Rule::at_switch(Routes).stops("routes", Risk::SharedTarget),
    /// Another route still writes the source.
    FedSource = "fed-source" => Rule::at_switch(Routes).stops("routes", Risk::FedSource),
    /// Other routes read the source, and get nothing while it is lost. Only a failover warns.
    SourceReaders = "source-readers" => Rule::at_switch(Routes).warns("readers").in_failover(Effect::Warn).informational(),
    /// The old source of a switch or failover has records that were never copied.
    StrandedRecords = "stranded-records" =>
        Rule::new(Topics, Critical).stops("stranded", Risk::StrandedRecords),
    /// The old source has lost stranded records.
    StrandedLost = "stranded-lost" => Rule::new(Topics, Critical),
    /// The old source may have stranded records that cannot be counted, as with the engine `records`.
    StrandedUncounted = "stranded-uncounted" => Rule::at_switch(Topics).warns("uncounted"),

    // Settings of target topics

    /// A target topic has more partitions than its source, so producers send keys to other partitions after a switch.
    TargetWider = "target-wider" => Rule::at_switch(Topics).stops("partitions", Risk::StaleKeys).needs(Target).action("differs").noted_for_standbys(),
    /// A target topic deletes or compacts records that its source keeps.
    TargetKeepsLess = "target-keeps-less" =>
        Rule::new(Topics, Critical).stops("retention", Risk::LostRecords).action("differs").needs(BothClusters),
    /// After a switch, the topic at the old source keeps fewer records than the one that the applications use now.
    OriginalKeepsLess = "original-keeps-less" => Rule::new(Topics, Warning).stops("retention", Risk::LostRecords).action("differs"),
    /// A target topic is not compacted although its source is, so it grows with each update of a key.
    TargetNotCompacted = "target-not-compacted" => Rule::new(Topics, Warning).warns("retention").action("differs"),
    /// A target topic refuses records that its source has accepted, for their size or their timestamps.
    TargetAcceptsLess = "target-accepts-less" => Rule::new(Topics, Warning).warns("limits").action("differs"),
    /// A target topic replaces the timestamps of the records by the time of the copy.
    TargetRestamps = "target-restamps" => Rule::new(Topics, Warning).stops_until_named("timestamps").action("differs"),
    /// A target topic has fewer replicas than its source, or than `--replication-factor`.
    TargetFewerReplicas = "target-fewer-replicas" => Rule::new(Topics, Warning).warns("replicas").action("differs"),
    /// The `min.insync.replicas` of a target topic is too high for its replicas, or is needlessly below that of its
    /// source.
    TargetMinInSync = "target-min-insync" => Rule::new(Topics, Warning).warns("replicas").action("differs"),
    /// A target topic allows unclean leader elections although its source does not, so it can lose acknowledged records.
    TargetUncleanElections = "target-unclean-elections" =>
        Rule::new(Topics, Warning).warns("replicas").action("differs"),
    /// A target topic keeps on the brokers' disks what its source moves to tiered storage.
    TargetNotTiered = "target-not-tiered" => Rule::new(Topics, Warning).warns("retention").action("differs"),
    /// A cluster refuses to show the settings of a topic, so the target may keep less than the source.
    SettingsHidden = "settings-hidden" =>
        Rule::new(Topics, Warning).warns("retention").action("unknown").needs(BothClusters),
    /// A target topic does not follow a setting that would delete records which are in use there, or leave too little
    /// room for the markers of identical offsets.
    LimitNotFollowed = "limit-not-followed" => Rule::new(Topics, Warning).warns("retention"),
    /// The copy of a compacted topic starts after its first record, so it lacks the keys that were not written since.
    StartCutsKeys = "start-cuts-keys" => Rule::new(Topics, Warning).stops("start", Risk::LostRecords).needs(BothClusters),

    // Purged and deleted topics

    /// The source regularly purges a topic without a retention. Nothing ever deletes the copies.
    TargetGrows = "target-grows" => Rule::new(Topics, Warning).warns("purges"),
    /// With `--on-purge delete`, the target still has purged records: it refuses to delete them, or other records
    /// precede them.
    PurgeBlocked = "purge-blocked" => Rule::new(Topics, Warning).stops("purges", Risk::StaleKeys),
    /// The target has records that the source has deleted before they expired, and the route has no `--on-purge`.
    PurgedRecords = "purged-records" => Rule::at_switch(Topics).stops("purges", Risk::StaleKeys).needs(BothClusters),
    /// The source has deleted a topic that was fully copied.
    TopicDeleted = "topic-deleted" => Rule::new(Topics, Info),
    /// With `--on-delete delete`, the route is going to delete the copy of a deleted topic.
    CopyToBeDeleted = "copy-to-be-deleted" => Rule::new(Topics, Warning),
    /// The source has deleted a topic before its last records were known to be copied.
    TopicDeletedEarly = "topic-deleted-early" =>
        Rule::new(Topics, Warning).stops("records", Risk::LostRecords).if_unknown(Effect::Warn),

    // Switches and failovers

    /// An option, a topic, a permission, a worker or another route rules out a rolling switch.
    RollingRefused = "rolling-refused" => Rule::at_switch(Routes).refuses("rolling").only_at(Rolling),
    /// A worker is lost at the start of a rolling switch. If it is only frozen, it can later duplicate records.
    RollingLostWorkers = "rolling-lost-workers" => Rule::at_switch(Routes).warns("rolling").only_at(Rolling),
    /// A cluster does not return the producer ids by which a rolling switch recognises copies. Only a dry run can pass
    /// while that is unknown.
    ProducerIdsHidden = "producer-ids-hidden" =>
        Rule::at_switch(Clusters).refuses("producer-ids").if_unknown(Effect::Warn).only_at(Rolling),
    /// The check of producer ids could not delete its topic.
    ScratchTopicLeft = "scratch-topic-left" => Rule::at_switch(Clusters).warns("producer-ids").only_at(Rolling),
    /// A rolling switch copies some topics in one direction only, so their producers must stay where they are until
    /// those topics are switched.
    OneWayTopics = "one-way-topics" => Rule::at_switch(Topics).warns("one-way").remark().only_at(Rolling),
    /// After a failover, the state of a Kafka Streams application may not match its offsets and its input.
    StreamsState = "streams-state" => Rule::at_switch(Topics).warns("streams").only_at(Failover),
    /// A route keeps the group of a Kafka Streams application, but leaves out changelogs with its state.
    ChangelogsExcluded = "changelogs-excluded" => Rule::at_switch(Topics).needed_by_applications("streams"),
    /// After a failover, the target can have only a part of a transaction, and transactional applications can repeat output.
    TransactionsTorn = "transactions-torn" => Rule::at_switch(Topics).warns("transactions").only_at(Failover),
    /// A route with `--consistent on` has no consistent point, so its failover would be an ordinary one.
    NotConsistent = "not-consistent" => Rule::at_switch(Topics).warns("consistent").noted().remark().only_at(Failover),
    /// A route with `--consistent on` has copied nothing for a minute, because it waits for one partition.
    ConsistencyWaits = "consistency-waits" => Rule::new(Routes, Warning),
    /// An open transaction makes no progress, and blocks consumers at the cluster that applications would move or
    /// return to.
    BlockingTransaction = "blocking-transaction" =>
        Rule::new(Topics, Warning).stops("transactions", Risk::OpenTransactions).needs(Target),
    /// The target has topics of its own that match the route's patterns, and the reverse route leaves them out.
    OwnTopics = "own-topics" => Rule::at_switch(Topics).warns("own-topics").in_failover(Effect::Warn).needs(Target).remark(),

    // During a rolling switch

    /// One direction of a rolling switch is paused, or more than 10 s behind.
    RollingLag = "rolling-lag" => Rule::new(Routes, Warning),
    /// A cancel would leave records at the target of the rolling switch, in matching topics that no route copies back.
    TopicsLeftBehind = "topics-left-behind" =>
        Rule::at_switch(Topics).stops("own-topics", Risk::UnreadRecords).needs(BothClusters).only_at(RollingCancel),
    /// One cluster has deleted a rolling topic, or has created it again.
    RollingTopicLost = "rolling-topic-lost" => Rule::new(Topics, Critical),
    /// A rolling topic has become compacted, so the clusters can keep different values of a key.
    RollingCompacted = "rolling-compacted" => Rule::new(Topics, Warning).stops("retention", Risk::StaleKeys),

    // Permissions and quotas

    /// The fleet may not write to the source or read the target, so the reverse route of a switch would wait.
    ReverseDenied = "reverse-denied" => Rule::at_switch(Clusters).warns("reverse-route").needs(BothClusters),
    /// With `--acls on`, the ACLs of the target do not follow the source.
    AclsNotSynced = "acls-not-synced" => Rule::new(Topics, Warning),
    /// The target lacks ACLs that applications have at the source.
    AclsMissing = "acls-missing" => Rule::at_switch(Clusters).needed_by_applications("permissions").action("lacks"),
    /// The route has not copied the newest ACLs of the source yet.
    AclsPending = "acls-pending" => Rule::at_switch(Clusters).waits("permissions"),
    /// The target has ACLs that the source has withdrawn or never had.
    AclsExtra = "acls-extra" => Rule::at_switch(Clusters).warns("withdrawn-permissions").action("extra").noted(),
    /// Somebody can read copies who may not read their originals.
    TopicsExposed = "topics-exposed" =>
        Rule::at_switch(Topics).stops_until_named("readers-of-copies").action("extra").noted().needs(BothClusters),
    /// The target lacks SCRAM users of the source.
    UsersMissing = "users-missing" => Rule::at_switch(Clusters).needed_by_applications("users").action("lacks"),
    /// The target lacks quotas that applications have at the source.
    QuotasMissing = "quotas-missing" => Rule::at_switch(Clusters).warns("quotas").action("lacks").noted_for_standbys(),

    // The fence

    /// With `--fence on`, the standby still accepts the writes of applications.
    FenceOpen = "fence-open" => Rule::new(Topics, Warning),
    /// The fence still denies writes to topics that it should have opened.
    FenceNotLifted = "fence-not-lifted" => Rule::new(Topics, Critical),
    /// The fleet cannot close the source or open the target of a route with `--fence on`.
    FenceRefused = "fence-refused" => Rule::at_switch(Clusters).refuses("fence").action("lacks").needs(BothClusters).remark(),
    /// ACLs keep applications from writing to the target, and a switch does not change them.
    WritesDenied = "writes-denied" => Rule::at_switch(Clusters).stops_until_named("denied-writes").needs(BothClusters),

    // Schemas and filters

    /// A pattern matches a topic with the state of a tool, such as `_schemas`, and the target has its own.
    StateTopicLeftOut = "state-topic-left-out" => Rule::at_switch(Topics).warns("state-topics").action("skip").noted(),
    /// A schema is in conflict with the target's registry.
    SchemaConflict = "schema-conflict" =>
        Rule::new(Routes, Critical).stops("schemas", Risk::MissingSchemas).action("differs").with_sentences(),
    /// The subject of a topic is in another context of the source's registry than the one that the route reads.
    SubjectInOtherContext = "subject-in-other-context" =>
        Rule::new(Routes, Critical).stops("schemas", Risk::MissingSchemas).action("lacks").with_sentences(),
    /// Because of a context, the consumers of a topic may get no schema at the target, or another one.
    SchemaContext = "schema-context" =>
        Rule::new(Routes, Warning).stops("schemas", Risk::MissingSchemas).action("differs").with_sentences(),
    /// The target's registry lacks schemas.
    SchemasMissing = "schemas-missing" =>
        Rule::new(Routes, Warning).stops("schemas", Risk::MissingSchemas).action("lacks").with_sentences(),
    /// Schemas are not compared or copied yet.
    SchemasPending = "schemas-pending" =>
        Rule::new(Routes, Info).warns("schemas").action("schemas").with_sentences(),
    /// The source lists no subject of the route's topics, or not all its subjects.
    SubjectsNotFound = "subjects-not-found" => Rule::at_switch(Routes).warns("schemas"),
    /// The schema ids in keys are not translated.
    SchemaKeys = "schema-keys" =>
        Rule::new(Routes, Warning).stops("schema-keys", Risk::MissingSchemas).action("differs").with_sentences(),
    /// A setting, an alias, an association, the rules or the latest version of a subject are different at the target.
    SchemaSettings = "schema-settings" =>
        Rule::new(Routes, Warning).stops("schema-settings", Risk::MissingSchemas).action("differs").with_sentences(),
    /// A subject differs in a way that few applications notice, such as its metadata or the number of a version.
    SchemaDetails = "schema-details" =>
        Rule::new(Routes, Info).warns("schema-settings").action("differs").with_sentences(),
    /// A rule of a schema encrypts, and the target's registry lacks its data keys.
    EncryptionKeys = "encryption-keys" =>
        Rule::new(Routes, Warning).stops("schemas", Risk::MissingSchemas).action("lacks").with_sentences(),
    /// A schema has another GUID at the target, so `--schemas copy` holds records that have the GUID in a header.
    SchemaGuids = "schema-guids" =>
        Rule::new(Routes, Info).warns("schemas").action("differs").with_sentences(),
    /// Copies have schema ids for which consumers at the target get another schema than at the source, or none.
    WrongSchemaIds = "wrong-schema-ids" =>
        Rule::new(Topics, Critical).stops("schema-ids", Risk::MissingSchemas).needs(BothClusters),
    /// The schema ids in some copies were only sampled, or a dry run has ended before they were checked.
    SchemaIds = "schema-ids" => Rule::at_switch(Routes).warns("schema-ids").remark(),
    /// The keys of a compacted topic have other schema ids at the target, so producers could not replace or delete them.
    TableKeys = "table-keys" =>
        Rule::new(Routes, Warning).stops("schema-keys", Risk::MissingSchemas).action("differs"),
    /// Translated keys hash to other partitions than those with their copies.
    KeysMove = "keys-move" => Rule::at_switch(Routes).warns("schema-keys"),
    /// The reverse route would hold the records of a new schema.
    ReverseSchemas = "reverse-schemas" => Rule::at_switch(Routes).warns("reverse-schemas").remark(),
    /// The route has `--schemas copy`, but its reverse route will get `--schemas translate`.
    ReverseTranslates = "reverse-translates" => Rule::at_switch(Routes).action("schemas"),
    /// Both schema registries can assign ids in a rolling switch, so one id can get two meanings.
    TwoRegistries = "two-registries" => Rule::new(Routes, Warning).stops("registries", Risk::MissingSchemas).remark(),
    /// Subjects of the target's registry are still in IMPORT mode, or in another mode that refuses new schemas.
    ImportMode = "import-mode" => Rule::new(Routes, Critical).warns("import-mode"),
    /// The target lacks the records that a filter has dropped.
    RecordsFiltered = "records-filtered" => Rule::at_switch(Routes).warns("filter"),
    /// The filter drops all records of a topic.
    FilterDropsAll = "filter-drops-all" => Rule::new(Routes, Warning).stops_until_named("filter-matches").if_unknown(Effect::Warn),
    /// A filter selects by keys that have a schema, so it sees their encoded bytes.
    FilterEncodedKeys = "filter-encoded-keys" => Rule::at_switch(Routes).action("filter"),
    /// `--keep-header` names several headers, of which a record needs only one.
    FilterAlternatives = "filter-alternatives" => Rule::at_switch(Routes).action("filter"),
}
