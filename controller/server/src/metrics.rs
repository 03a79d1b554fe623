//! The names and descriptions of the controller's metrics. Those that always exist go through the recorder, which the caller
//! installs. The families at the end exist only on the leader, and `status/leader_metrics.rs` writes them.

use common::scrape::Family;
use metrics::{describe_counter, describe_gauge, describe_histogram};

/// The gauges that each controller has.
pub mod node {
    common::families! {
        /// 1 on the leader, else 0
        IS_LEADER = gauge("replisome_controller_is_leader");
        /// 1 while this controller knows a leader with a quorum, else 0
        HAS_QUORUM = gauge("replisome_controller_has_quorum");
        /// Revision of the last change of this controller's table
        REVISION = gauge("replisome_controller_revision");
        /// Number of leaderships so far
        EPOCH = gauge("replisome_controller_epoch");
        /// Raft term
        TERM = gauge("replisome_controller_term");
        /// Last log index that this controller has applied
        APPLIED = gauge("replisome_controller_applied_index");
        /// Registered worker sessions by state, on the leader; 0 elsewhere
        /// The states are `connected`, `disconnected` and `draining`.
        SESSIONS = gauge("replisome_controller_sessions", state);
        /// 1 while moves are held because many workers are missing, else 0
        MOVES_HELD = gauge("replisome_controller_moves_held");
        /// Partitions by state, on the leader; 0 elsewhere
        PARTITIONS = gauge("replisome_controller_partitions", state);
    }
}

/// The families that go through the recorder.
pub const RECORDED: [&[Family]; 3] = [node::FAMILIES, raft::metrics::FAMILIES, leader::metrics::FAMILIES];

/// Registers the descriptions with the recorder.
pub fn describe() {
    for Family { name, kind, help, .. } in RECORDED.concat() {
        match kind {
            "counter" => describe_counter!(name, help),
            "summary" => describe_histogram!(name, help),
            _ => describe_gauge!(name, help),
        }
    }
}

common::families! {
    /// Problems that `replisome status` lists, by kind
    /// The kinds are the sections of the [conditions](conditions.md), in lower case.
    PROBLEMS = gauge("replisome_problems", kind);
    /// Problems that `replisome status` lists, by kind and severity
    PROBLEMS_BY_SEVERITY = gauge("replisome_problems_by_severity", kind, severity);
    /// 1 for each code and route among the problems that `replisome status` lists
    /// The notes of `status` have `severity="note"`.
    CONDITION = gauge("replisome_condition", code, route, kind, state, severity);
    /// 1 if the voting controller responds to the leader, works and has the whole log, else 0
    /// The leader checks that every 5 s.
    VOTER_AVAILABLE = gauge("replisome_voter_available", controller);
    /// 1 if the leader reaches all brokers of the cluster, else 0
    /// The leader checks that every 5 s.
    CLUSTER_REACHABLE = gauge("replisome_cluster_reachable", cluster);
    /// 1 while a route lags and the cluster slows it down because of a quota, else 0
    CLUSTER_THROTTLED = gauge("replisome_cluster_throttled", cluster);
    /// Always 1; the labels have the settings of the route
    ROUTE_INFO = gauge("replisome_route_info", route, source, target, pool, engine, purpose);
    /// 1 for the current state of the route, 0 for all others
    ROUTE_STATE = gauge("replisome_route_state", route, state);
    /// Topics of the route
    ROUTE_TOPICS = gauge("replisome_route_topics", route);
    /// Partitions of the route by state
    ROUTE_PARTITIONS = gauge("replisome_route_partitions", route, state);
    /// Source records of the route that are not at the target; NaN while unknown
    /// It includes partitions that no worker copies.
    ROUTE_LAG_RECORDS = gauge("replisome_route_lag_records", route);
    /// Lag in seconds of the partition that is furthest behind; NaN while unknown
    /// If records wait for a worker, it is how long they have waited. It is 0 only without lag.
    ROUTE_LAG_SECONDS = gauge("replisome_route_lag_seconds", route);
    /// 1 if the route is ready for a failover, and 0 if not; NaN while unknown
    /// Only standbys have it.
    FAILOVER_READY = gauge("replisome_route_failover_ready", route);
    /// Records that a failover of the route would lose, as of the source's last response; NaN while unknown
    /// While applications write, it is an estimate. It is 0 only if nothing has been written lately.
    FAILOVER_LOSS_RECORDS = gauge("replisome_route_failover_loss_records", route);
    /// Seconds of writes that a failover would lose at most (the RPO); NaN while unknown
    /// It keeps growing while the source does not respond.
    FAILOVER_LOSS_SECONDS = gauge("replisome_route_failover_loss_seconds", route);
    /// Consumer groups of the route whose offsets at the target are not current; NaN while unknown
    FAILOVER_LOSS_GROUPS = gauge("replisome_route_failover_loss_groups", route);
    /// Seconds of work that the oldest consumer group of the route would repeat after a failover; NaN while unknown
    FAILOVER_GROUP_AGE = gauge("replisome_route_failover_group_age_seconds", route);
    /// When the source of the route last responded, in seconds since the Unix epoch; NaN while unknown
    SOURCE_SEEN = gauge("replisome_route_source_seen_timestamp_seconds", route);
    /// Bytes copied per second during the last ten seconds; NaN while unknown
    ROUTE_BYTES_PER_SECOND = gauge("replisome_route_bytes_per_second", route);
    /// Records copied per second during the last ten seconds; NaN while unknown
    ROUTE_RECORDS_PER_SECOND = gauge("replisome_route_records_per_second", route);
    /// Consumer groups that the route keeps at the target, by state; NaN until they are read
    /// It is also NaN while the leader cannot list the groups.
    ROUTE_GROUPS = gauge("replisome_route_groups", route, state);
    /// Consumer groups whose home is the route's target; NaN until they are read
    ROUTE_GROUPS_AT_TARGET = gauge("replisome_route_groups_at_target", route);
    /// How long ago the offsets of the route's consumer groups were read; NaN until they are read
    ROUTE_GROUPS_AGE = gauge("replisome_route_groups_age_seconds", route);
    /// 1 for the current state of the consumer group
    /// At most 1,000 groups have a series, first those that are not `synced`.
    GROUP_STATE = gauge("replisome_group_state", route, group, state);
    /// Source records of the topic that are not at the target, whether a worker copies them or not; NaN while unknown
    TOPIC_LAG_RECORDS = gauge("replisome_topic_lag_records", route, topic);
    /// 1 while the topic, or source partitions that its target lacks, wait for this reason
    TOPIC_WAITING = gauge("replisome_topic_waiting", route, topic, reason);
    /// Records of other producers in the target topic, until an hour after the last one
    TOPIC_FOREIGN_RECORDS = gauge("replisome_topic_foreign_records", route, topic);
    /// Acknowledged records that the target topic has lost and does not get again, until a day after the last loss
    TOPIC_LOST_RECORDS = gauge("replisome_topic_lost_records", route, topic);
    /// Records that switches have left at the source of the route; NaN if none is counted, but there may be some
    ROUTE_STRANDED_RECORDS = gauge("replisome_route_stranded_records", route);
    /// The audit has compared all records that the source had at this time, in seconds since the Unix epoch; NaN until then
    /// It does not advance while the route does not copy its lag. A switched route has no series.
    AUDIT_VERIFIED = gauge("replisome_audit_verified_timestamp_seconds", route);
    /// When the audit last reported, in seconds since the Unix epoch
    /// After an election, it can be ten minutes too early until the next report.
    AUDIT_REPORT = gauge("replisome_audit_report_timestamp_seconds", route);
    /// The audit has compared each partition from its start again since this time, in seconds since the Unix epoch; NaN until then
    AUDIT_PASS = gauge("replisome_audit_pass_timestamp_seconds", route);
    /// Seconds since the audit had last compared all copies, as of its last report
    AUDIT_BEHIND = gauge("replisome_audit_behind_seconds", route);
    /// Records that the audit has found equal
    AUDIT_EQUAL = gauge("replisome_audit_equal_records", route);
    /// Records that the audit has found different, and that are neither repaired nor dismissed
    AUDIT_DIFFERING = gauge("replisome_audit_differing_records", route);
    /// Bytes that the process of the audit has read from both clusters, for new records and for old ones
    /// The label `records` is `new` or `old`.
    AUDIT_READ = counter("replisome_audit_read_bytes_total", route, records);
    /// Seconds since the start of the last complete round of a task of the leader; 0 while it has nothing to do
    TASK_AGE = gauge("replisome_controller_task_age_seconds", task, route);
    /// Seconds that the last round of a task of the leader took
    /// That includes the wait for a thread.
    TASK_DURATION = gauge("replisome_controller_task_duration_seconds", task, route);
    /// Subjects that a route with --schemas covers; NaN if a registry does not tell
    ROUTE_SCHEMA_SUBJECTS = gauge("replisome_route_schema_subjects", route);
    /// Schema versions that are missing or different at the target; NaN if none is known, but there may be some
    ROUTE_SCHEMAS_MISSING = gauge("replisome_route_schemas_missing", route);
    /// 1 for the current state of the worker
    WORKER_STATE = gauge("replisome_worker_state", worker, state);
    /// Partitions that are assigned to the worker
    WORKER_PARTITIONS = gauge("replisome_worker_partitions", worker);
    /// Load of the worker's partitions in bytes per second, as used for balancing; NaN while unknown
    WORKER_BYTES_PER_SECOND = gauge("replisome_worker_bytes_per_second", worker);
    /// When the token was created, in seconds since the Unix epoch
    TOKEN_START = gauge("replisome_token_start_timestamp_seconds", token, role);
    /// When the token expires, in seconds since the Unix epoch
    TOKEN_EXPIRY = gauge("replisome_token_expiry_timestamp_seconds", token, role);
}
