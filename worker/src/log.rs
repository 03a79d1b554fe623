//! Logs messages about one partition, always with the same fields.

/// `log!(warn, partition_id, epoch, %reason, "text")` logs with the fields `route`, `topic`, `partition` and `epoch`.
macro_rules! log {
    ($level:ident, $partition:expr, $epoch:expr, $($rest:tt)+) => {{
        let common::ids::RoutePartition { route, topic, partition } = &$partition;
        tracing::$level!(%route, %topic, %partition, epoch = %$epoch, $($rest)+)
    }};
}

pub(crate) use log;
