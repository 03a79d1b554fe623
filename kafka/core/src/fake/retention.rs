//! Deletes old records by whole segments, as a broker does (`UnifiedLog.deleteOldSegments`). For a cluster that keeps its batches.

use crate::client::admin::TopicConfigs;
use crate::fake::admin::configs;
use crate::fake::cluster::FakeCluster;
use crate::fake::log::Log;

struct Segment {
    end: i64,
    bytes: u64,
    first_timestamp: i64,
    max_timestamp: i64,
}

impl FakeCluster {
    /// Applies `retention.ms` and `retention.bytes` of all topics.
    pub fn apply_retention(&self, now_ms: i64) {
        let mut state = self.state();
        let all_configs = Vec::from_iter(state.topics.values().map(|topic| configs(&state, &topic.configs)));
        for (topic, configs) in state.topics.values_mut().zip(all_configs) {
            if configs.retention_ms().is_some() || configs.retention_bytes().is_some() {
                topic.logs.iter_mut().for_each(|log| log.apply_retention(&configs, now_ms));
            }
        }
    }
}

impl Log {
    fn apply_retention(&mut self, configs: &TopicConfigs, now_ms: i64) {
        let segments = self.segments(configs);
        let mut bytes: u64 = segments.iter().map(|segment| segment.bytes).sum();
        for segment in segments {
            bytes -= segment.bytes;
            let is_old = configs.retention_ms().is_some_and(|limit| now_ms - segment.max_timestamp > limit);
            if !is_old && configs.retention_bytes().is_none_or(|limit| bytes < limit) {
                return;
            }
            self.delete_before(segment.end);
            self.whole_batches = self.whole_batches.split_off(&(segment.end + 1));
        }
    }

    /// Where the current `segment.bytes` and `segment.ms` would have cut the log.
    fn segments(&self, configs: &TopicConfigs) -> Vec<Segment> {
        let limit = |key| configs.value(key).and_then(|value| value.parse().ok()).unwrap_or(i64::MAX);
        let mut segments: Vec<Segment> = Vec::new();
        for (&end, batch) in &self.whole_batches {
            let bytes = batch.size() as u64;
            let time = batch.header.max_timestamp;
            match segments.last_mut() {
                Some(last)
                    if last.bytes + bytes <= limit("segment.bytes") as u64
                        && time - last.first_timestamp <= limit("segment.ms") =>
                {
                    last.end = end;
                    last.bytes += bytes;
                    last.max_timestamp = last.max_timestamp.max(time);
                }
                _ => segments.push(Segment { end, bytes, first_timestamp: time, max_timestamp: time }),
            }
        }
        segments
    }
}
