//! Range queries on the table: the topics and partitions of a route, the partitions of a topic. All maps are ordered by route
//! first and topic second, so these are contiguous ranges.

use common::ids::{Partition, RouteName, RoutePartition, TopicName};

use crate::table::rows::{PartitionRow, State, Topic};

impl State {
    /// The topics of one route, by source name.
    pub fn topics_of(&self, route: &RouteName) -> impl Iterator<Item = (&TopicName, &Topic)> {
        let of_route = move |entry: &(&(RouteName, TopicName), &Topic)| entry.0.0 == *route;
        self.topics.range((route.clone(), first_topic())..).take_while(of_route).map(|((_, name), topic)| (name, topic))
    }

    /// Every partition with its topic, in the table's order.
    pub fn partitions_with_topics(&self) -> impl Iterator<Item = (&RoutePartition, &PartitionRow, &Topic)> {
        self.routes.keys().flat_map(|route| self.partitions_with_topics_of(route))
    }

    /// The partitions of one route with their topics, in the table's order.
    pub fn partitions_with_topics_of(
        &self,
        route: &RouteName,
    ) -> impl Iterator<Item = (&RoutePartition, &PartitionRow, &Topic)> {
        let mut topics = self.topics_of(route);
        let mut current = topics.next();
        self.partitions_of_route(route).map(move |(id, row)| {
            loop {
                // Partitions and topics have the same order.
                let (name, topic) = current.expect("C4: a slot's topic is known");
                if *name == id.topic {
                    return (id, row, topic);
                }
                current = topics.next();
            }
        })
    }

    /// The partitions of one route, in the table's order.
    pub fn partitions_of_route(&self, route: &RouteName) -> impl Iterator<Item = (&RoutePartition, &PartitionRow)> {
        let first = RoutePartition { route: route.clone(), topic: first_topic(), partition: Partition(0) };
        let of_route = move |entry: &(&RoutePartition, &PartitionRow)| entry.0.route == *route;
        self.partitions.range(first..).take_while(of_route)
    }

    /// The partitions of one topic, in ascending order.
    pub fn partitions_of(
        &self,
        route: &RouteName,
        topic: &TopicName,
    ) -> impl Iterator<Item = (&RoutePartition, &PartitionRow)> {
        let at = |partition| RoutePartition { route: route.clone(), topic: topic.clone(), partition };
        self.partitions.range(at(Partition(0))..=at(Partition(u32::MAX)))
    }
}

/// The topic name that sorts first: "-" is the lowest character that is allowed in a name.
fn first_topic() -> TopicName {
    TopicName::new("-").expect("legal")
}
