//! Recognises the stranded records that an operator has recovered or dismissed. Only one cluster has them in the live topic.
//! The fleet counts the other ones, which no route will copy.

use std::time::{Duration, Instant};

use common::command;
use common::ids::{RouteName, TopicName};
use common::origin_tag::OriginTag;
use common::plural::{counted, grouped, listed};
use common::reason::Side;
use proto::v1::{ListStrandedReply, ListStrandedRequest, SettledRange};
use tokio::time::sleep;

use super::failure::Failure;
use super::fleet::Fleet;
use super::plan::is_pair;

/// As long as `route recover` waits for a count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Those of one partition.
#[derive(Clone, Copy)]
pub struct Stranded<'a>(pub &'a [SettledRange]);

impl Stranded<'_> {
    pub fn contains(self, side: Side, producer: i64, offset: i64) -> bool {
        self.0.iter().any(|range| {
            range.at_target == (side == Side::Target)
                && (range.start_offset..range.end_offset).contains(&offset)
                && !range.copy_producers.contains(&producer)
                && range.copied_ahead.get(&producer).is_none_or(|until| offset >= *until)
                && !range.copy_tag.is_some_and(|tag| OriginTag::from(tag).is_on(producer))
        })
    }
}

/// The stranded records of a route and its reverse route that are neither recovered nor dismissed.
#[derive(Default)]
pub struct Unsettled {
    pub records: u64,
    /// One for each route that has such records, or may have some.
    pub failures: Vec<String>,
    /// Why a count is incomplete, if waiting does not help.
    pub doubts: Vec<String>,
}

impl Unsettled {
    pub async fn of(fleet: &impl Fleet, name: &RouteName, only: Option<&TopicName>) -> Result<Self, Failure> {
        let started = Instant::now();
        let routes = fleet.lasting_routes().await?;
        let own = routes.iter().find(|route| route.name == name.as_str());
        let mut unsettled = Self::default();
        for route in routes.iter().filter(|route| own.is_some_and(|own| own.name == route.name || is_pair(own, route)))
        {
            let mut account = count(fleet, &route.name, started).await?;
            if let Some(only) = only.map(TopicName::as_str) {
                let topics = fleet.lasting_topics(&route.name).await?;
                let is_copied_to_it =
                    |topic: &str| topics.iter().any(|row| row.topic == topic && row.target_topic == only);
                account.topics.retain(|row| row.topic == only || is_copied_to_it(&row.topic));
            }
            unsettled.add(&route.name, &account);
        }
        Ok(unsettled)
    }

    fn add(&mut self, route: &str, ListStrandedReply { cluster, topics, unknown, counting, .. }: &ListStrandedReply) {
        let records = topics.iter().map(|topic| topic.records).sum();
        self.records += records;
        let recover = command!("replisome route recover {}", route);
        if records > 0 {
            self.failures.push(format!(
                "cluster {cluster} has {} that no route will copy, in {}; to recover or dismiss them: {recover}",
                counted(grouped(records), "stranded record"),
                listed(topics.iter().filter(|topic| topic.records > 0).map(|topic| &topic.topic))
            ));
        } else if *counting {
            self.failures.push(format!(
                "it is not known yet whether cluster {cluster} has stranded records: {unknown}; repeat the command"
            ));
        } else if !unknown.is_empty() {
            self.doubts.push(format!("cluster {cluster} may have stranded records: {unknown}"));
        }
    }
}

/// The count includes all records from before `started`.
async fn count(fleet: &impl Fleet, route: &str, started: Instant) -> Result<ListStrandedReply, Failure> {
    loop {
        let request =
            || ListStrandedRequest { route: route.to_owned(), age_max_ms: started.elapsed().as_millis() as u64 };
        let account = fleet.stranded(request).await?;
        if !account.counting || started.elapsed() >= COUNT_TIMEOUT {
            return Ok(account);
        }
        sleep(POLL_INTERVAL).await;
    }
}
