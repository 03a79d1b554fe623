//! A member of a group in a cluster in memory. It takes all partitions of its topic, so a group can have only one for each topic.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use kafka_core::client::admin::{ClusterAdmin, GroupMember};
use replisome_tests::admin::Administration;
use replisome_tests::consumer::Consume;
use replisome_tests::contents::Record;

use super::admin::{Admin, group_offset};
use crate::turns;

pub struct Consumer {
    admin: Admin,
    group: String,
    topic: String,
    member_id: String,
    /// Where the next fetch of each partition begins.
    positions: BTreeMap<i32, i64>,
    fetched: VecDeque<Record>,
}

impl Consumer {
    pub fn join(bootstrap: &str, group: &str, topic: &str) -> Self {
        let admin = Admin::new(bootstrap);
        let client_id = format!("{group}-client");
        let member_id = format!("{client_id}-{topic}");
        let member =
            GroupMember { member_id: member_id.clone(), instance_id: None, client_id, host: "/127.0.0.1".to_owned() };
        admin.cluster.join_group(group, member, topic);
        let positions = admin
            .committed(group, topic)
            .into_iter()
            .map(|(partition, committed)| (partition, committed.offset))
            .collect();
        Self { admin, group: group.to_owned(), topic: topic.to_owned(), member_id, positions, fetched: VecDeque::new() }
    }

    fn fetch(&mut self) {
        for partition in 0..self.admin.partitions(&self.topic) {
            let position = self.positions.entry(partition).or_default();
            // `auto.offset.reset`
            if *position > self.admin.offsets(&self.topic, partition, true).1 {
                *position = 0;
            }
            let records = self.admin.read_from(&self.topic, partition, *position, |_| true);
            *position = records.last().map_or(*position, |last| last.offset + 1);
            self.fetched.extend(records);
        }
    }
}

impl Consume for Consumer {
    fn poll(&mut self, timeout: Duration) -> Option<Record> {
        if self.fetched.is_empty() {
            turns::sleep(timeout);
            self.fetch();
        }
        self.fetched.pop_front()
    }

    fn commit(&self, offsets: &BTreeMap<i32, i64>) {
        let members = self.admin.client.group_members(&self.group).expect("describe the group");
        assert!(members.iter().any(|member| member.member_id == self.member_id), "it was removed from its group");
        for (partition, offset) in offsets {
            self.admin.cluster.set_group_offset(&self.group, &self.topic, *partition as u32, group_offset(*offset));
        }
    }

    fn has_partitions(&self) -> bool {
        self.admin.partitions(&self.topic) > 0
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.admin.cluster.leave_group(&self.group, &self.member_id);
    }
}
