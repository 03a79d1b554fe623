//! Runs the rounds of a route's passes: waits for the turn of the route, gets a new plan, and compares on another thread.

use std::time::Duration;

use common::clock::now_ms;
use common::ids::RouteName;
use common::plural::listed_up_to;
use proto::v1::Route;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::info;

use super::context::{Context, INTERVAL, SharedAudit};
use super::partition::Pass;
use super::round::{Round, Summary};
use super::scope::Scope;
use crate::cache::Cache;
use crate::failure::Failure;
use crate::fleet::Fleet;
use crate::plan::Plan;

/// How long the settings of topics and the responses of schema registries are used.
const CACHE_AGE_MAX: Duration = Duration::from_secs(600);

pub struct Passes<'a, F> {
    pub context: &'a Context<F>,
    pub name: &'a RouteName,
    pub route: &'a Route,
    pub audit: &'a SharedAudit,
}

/// What a pass keeps for its next round.
struct KeptCache {
    cache: Cache,
    created_at: Instant,
}

impl<F: Fleet> Passes<'_, F> {
    pub async fn run(&self, pass: Pass) -> ! {
        let mut cache = None;
        loop {
            let mut has_more = false;
            let mut notes = Vec::new();
            if self.audit.lock().is_due(pass, now_ms()) {
                match self.run_round(pass, &mut cache).await {
                    Ok(summary) => {
                        has_more = summary.has_more;
                        notes = summary.notes();
                    }
                    Err(failure) => notes.push(failure.text),
                }
            }
            if self.audit.lock().set_notes(pass, notes.clone()) && !notes.is_empty() {
                info!(route = %self.name, reasons = listed_up_to(2, notes), "some records are not compared");
            }
            if !has_more {
                sleep(INTERVAL).await;
            }
        }
    }

    async fn run_round(&self, pass: Pass, kept: &mut Option<KeptCache>) -> Result<Summary, Failure> {
        let mut reader = self.context.clusters.reader(self.route, pass).await;
        let round = self.plan_round(pass).await?;
        let KeptCache { mut cache, created_at } = match kept.take() {
            Some(kept) if kept.created_at.elapsed() < CACHE_AGE_MAX => kept,
            _ => KeptCache { cache: Cache::default(), created_at: Instant::now() },
        };
        let audit = self.audit.clone();
        let compare = move || {
            let result = round.run(&mut reader, &mut cache, &audit);
            // The other passes are mostly idle, and hold no connections meanwhile.
            let continues_soon = result.as_ref().is_ok_and(|summary| pass == Pass::New || summary.has_more);
            if !continues_soon {
                reader.close();
            }
            (result, continues_soon.then_some(cache))
        };
        let (result, cache) = spawn_blocking(compare).await.expect("a comparison does not panic");
        let summary = result?;
        // A second comparison must not repeat an outdated assumption.
        if !summary.is_incomplete {
            *kept = cache.map(|cache| KeptCache { cache, created_at });
        }
        Ok(summary)
    }

    /// `Pass::New` updates the state to the plan. The other passes reduce the plan to the topics that are due.
    async fn plan_round(&self, pass: Pass) -> Result<Round, Failure> {
        let time_ms = now_ms();
        let mut plan = Plan::of(&self.context.fleet, self.name, None).await?;
        let scope = Scope::of(&mut plan);
        let mut audit = self.audit.lock();
        if pass == Pass::New {
            // Only this thread holds two locks at once.
            let audits = self.context.audits.borrow();
            let partner = plan.replies.partner.as_ref().filter(|partner| partner.name != self.route.name);
            let opposite = partner.and_then(|partner| audits.get(&partner.name)).map(|opposite| opposite.lock());
            audit.update(&scope, opposite.as_deref());
        } else {
            let due = audit.topics.iter().filter(|(_, topic)| topic.is_due(pass, time_ms));
            let due = Vec::from_iter(due.map(|(name, _)| name.as_str()));
            plan.retain_topics(|topic| due.binary_search(&topic).is_ok());
        }
        Ok(Round { pass, time_ms, plan, scope })
    }
}
