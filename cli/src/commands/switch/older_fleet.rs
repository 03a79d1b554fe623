//! Executes the steps of a switch for a fleet without data format 12, by the calls of earlier releases. So a route can
//! switch in the middle of an upgrade. The decisions are those of `model::switch`, but the state is only in this process.

use std::collections::BTreeSet;
use std::time::Instant;

use common::states::SwitchState;
use model::switch::{Listing, Machine, Observation, Stage, Step, reverse};
use model::table::Feature;
use proto::v1::advance_switch_reply::Obstacle;
use proto::v1::{
    AdvanceSwitchReply, ChangeReply, PauseRouteRequest, PauseTopicRequest, ResumeRouteRequest, ResumeTopicRequest,
    Route, SwitchRouteRequest, Topic,
};

use super::observe::{check_clusters, listing};
use super::select::Selected;
use crate::client::{Admin, Fleet, check_recent_leader, topics};
use crate::commands::apply::{self, Change, TopicFile};
use crate::output::failure::Failure;

pub struct OlderFleet {
    machine: Machine,
    stage: Stage,
    /// What this command has paused.
    paused: Vec<Subject>,
    /// Earlier releases forget the lag and the positions of paused partitions.
    before_pause: Option<Observation>,
}

#[derive(Clone)]
enum Subject {
    Route,
    Topic(String),
}

impl OlderFleet {
    pub async fn start(fleet: &Fleet, selected: &Selected) -> Result<Self, Failure> {
        if selected.plan.detached {
            return Err(Failure::conflict(format!(
                "--detach needs data format {}: leave it out, or upgrade all members and run \
                 `replisome controller upgrade-format`",
                Feature::SwitchesInProgress.format()
            )));
        }
        if !only_adds_a_route(selected) {
            check_recent_leader(fleet).await?;
        }
        Ok(Self { machine: Machine::default(), stage: Stage::Draining, paused: Vec::new(), before_pause: None })
    }

    /// Like `AdvanceSwitch`.
    pub async fn step(
        &mut self,
        fleet: &Fleet,
        selected: &Selected,
        keep_draining: bool,
    ) -> Result<AdvanceSwitchReply, Failure> {
        let Selected { route, plan, .. } = selected;
        let listing = listing(fleet, &route.name).await?;
        let mut observed = Observation::of(&listing, plan);
        let mut obstacle = None;
        let step = self.machine.next(self.stage, plan, &observed, Instant::now());
        match step {
            Step::Stay(why) => obstacle = Some(why),
            Step::CheckClusters => {
                self.machine.on_cluster_checks(check_clusters(fleet, &route.name, plan).await?, Instant::now())
            }
            Step::Pause if keep_draining => obstacle = Some(Obstacle::Ready(true)),
            Step::Pause => {
                self.pause(fleet, selected, &listing).await?;
                self.before_pause = Some(observed.clone());
            }
            Step::Drain => self.resume(fleet, route).await?,
            // Such a fleet cannot keep late copies from travelling back.
            Step::Complete if observed.has_workers => {
                obstacle = Some(Obstacle::WaitingFor(format!("not all workers have released route {}", route.name)));
            }
            Step::Complete => {
                let notes = hand_over(fleet, selected, &listing).await?;
                observed = self.before_pause.take().unwrap_or(observed);
                return Ok(AdvanceSwitchReply {
                    notes,
                    ..self.machine.report(SwitchState::Done, None, plan, observed)
                });
            }
        }
        let state = if self.stage == Stage::Draining { SwitchState::Draining } else { SwitchState::Paused };
        Ok(self.machine.report(state, obstacle, plan, observed))
    }

    async fn pause(
        &mut self,
        fleet: &Fleet,
        Selected { route, plan, .. }: &Selected,
        listing: &Listing,
    ) -> Result<(), Failure> {
        let topics = listing.moving_topics(plan).map(|topic| Subject::Topic(topic.topic.clone()));
        let subjects = if plan.is_whole() { vec![Subject::Route] } else { topics.collect() };
        for subject in subjects {
            let call = async |mut admin: Admin, context| {
                let context = Some(context);
                let name = route.name.clone();
                let reason = format!("switch to cluster {}", route.target);
                match subject.clone() {
                    Subject::Route => admin.pause_route(PauseRouteRequest { context, name, reason }).await,
                    Subject::Topic(topic) => {
                        admin
                            .pause_topic(PauseTopicRequest { context, route: name, topic, partition: None, reason })
                            .await
                    }
                }
            };
            let reply: ChangeReply = fleet.client.change("replisome route list", call).await?;
            if !reply.existed {
                self.paused.push(subject);
            }
        }
        self.stage = Stage::Paused;
        Ok(())
    }

    pub async fn resume(&mut self, fleet: &Fleet, route: &Route) -> Result<(), Failure> {
        for subject in std::mem::take(&mut self.paused) {
            let call = async |mut admin: Admin, context| {
                let context = Some(context);
                let name = route.name.clone();
                match subject.clone() {
                    Subject::Route => admin.resume_route(ResumeRouteRequest { context, name }).await,
                    Subject::Topic(topic) => {
                        admin
                            .resume_topic(ResumeTopicRequest { context, route: name, topic, ..Default::default() })
                            .await
                    }
                }
            };
            fleet.client.change("replisome route list", call).await?;
        }
        self.stage = Stage::Draining;
        Ok(())
    }
}

/// The first switch of a whole route needs no `SwitchRoute`, which release 8be27c3 lacks.
fn only_adds_a_route(selected: &Selected) -> bool {
    !selected.has_reverse && selected.plan.is_whole()
}

/// Starts the reverse route. Returns notes.
async fn hand_over(fleet: &Fleet, selected: &Selected, listing: &Listing) -> Result<Vec<String>, Failure> {
    let Selected { route, plan, .. } = selected;
    let reverse = reverse::request(listing, plan);
    if only_adds_a_route(selected) {
        let note = reverse::note_on_patterns(&reverse);
        let reply = apply::add_route(fleet, reverse).await?;
        add_named_topics(fleet, selected, |topic| topic.by_name).await?;
        return Ok(note.into_iter().chain(reply.notes).collect());
    }
    let topics = listing.moving_topics(plan).filter(|_| !plan.is_whole()).map(|topic| topic.topic.clone()).collect();
    let request = SwitchRouteRequest { context: None, name: route.name.clone(), topics, back: Some(reverse) };
    #[expect(deprecated, reason = "this fleet refuses `StartSwitch`")]
    let call = async |mut admin: Admin, context| {
        admin.switch_route(SwitchRouteRequest { context: Some(context), ..request.clone() }).await
    };
    Ok(fleet.client.change("replisome topic list", call).await?.notes)
}

/// A switch that only adds a route can have been interrupted before it has added the topics.
pub async fn complete_earlier_switch(fleet: &Fleet, selected: &Selected) -> Result<(), Failure> {
    if selected.route.switched && selected.has_reverse {
        add_named_topics(fleet, selected, |_| true).await
    } else {
        Ok(())
    }
}

/// Adds the topics that the patterns of the reverse route do not select, except those that it has and that are `is_added`.
async fn add_named_topics(fleet: &Fleet, selected: &Selected, is_added: fn(&Topic) -> bool) -> Result<(), Failure> {
    let back = selected.plan.back.as_str();
    let added: BTreeSet<String> =
        topics(fleet, back).await?.into_iter().filter(is_added).map(|topic| topic.topic).collect();
    for Topic { topic, target_topic, by_name, .. } in topics(fleet, &selected.route.name).await? {
        if (by_name || topic != target_topic) && !added.contains(&target_topic) {
            let file = TopicFile { target: Some(topic), start: None };
            apply::make(fleet, Change::AddTopic(back.to_owned(), target_topic, file)).await?;
        }
    }
    Ok(())
}
