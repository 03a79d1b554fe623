use super::*;

const HEARTBEAT: Duration = Duration::from_secs(1);

fn session(number: usize) -> SessionId {
    SessionId::from_number(number as u128 + 1)
}

/// The guard, and the sessions of a fleet.
struct Scene {
    guard: MassLossGuard,
    observed: PoolSessions,
    now: Instant,
}

impl Scene {
    fn new(registered: usize) -> Self {
        let observed = PoolSessions { registered, ..PoolSessions::default() };
        Self { guard: MassLossGuard::new(LeaderConfig::default()), observed, now: Instant::now() }
    }

    /// Disconnects sessions. Those that are also lost are lost since now.
    fn miss(&mut self, missing: impl IntoIterator<Item = usize>, lost: impl IntoIterator<Item = usize>) {
        self.observed.missing = missing.into_iter().map(session).collect();
        let lost: BTreeSet<_> = lost.into_iter().map(session).collect();
        self.observed.overdue.retain(|session, _| lost.contains(session));
        for session in lost {
            self.observed.overdue.entry(session).or_insert(self.now);
            self.observed.missing.insert(session);
        }
    }

    fn decide(&mut self) -> LossDecision {
        self.guard.decide(&self.observed, self.now)
    }

    /// Ends the overdue sessions, as `Act` requires.
    fn act(&mut self) {
        assert_eq!(self.decide(), LossDecision::Act);
        for session in std::mem::take(&mut self.observed.overdue).into_keys() {
            self.guard.ended(session, self.now);
            self.observed.missing.remove(&session);
            self.observed.registered -= 1;
        }
    }

    fn hold(&mut self) {
        assert!(matches!(self.decide(), LossDecision::Hold { .. }));
        self.guard.hold(self.now);
        self.observed.held = true;
    }
}

#[test]
fn a_hold_needs_more_than_one_and_more_than_a_third_lost_workers() {
    for (registered, lost, acts) in
        [(1, 1, true), (2, 1, true), (3, 1, true), (2, 2, false), (3, 2, false), (4, 2, false), (5, 2, false)]
            .into_iter()
            .chain([(6, 2, true), (6, 3, false), (9, 3, true), (9, 4, false), (10, 3, true), (10, 4, false)])
    {
        let mut scene = Scene::new(registered);
        scene.miss([], 0..lost);
        let expected = if acts { LossDecision::Act } else { LossDecision::Hold { lost, registered } };
        assert_eq!(scene.decide(), expected, "{lost} of {registered}");
    }
}

#[test]
fn only_losses_within_one_lease_count_together() {
    let lease = LeaderConfig::default().lease;
    for (pause, acts) in [(lease / 2, false), (lease, true)] {
        let mut scene = Scene::new(6);
        scene.miss([], 0..2);
        scene.act();
        scene.now += pause;
        scene.miss([], [3]);
        let expected = if acts { LossDecision::Act } else { LossDecision::Hold { lost: 3, registered: 6 } };
        assert_eq!(scene.decide(), expected, "after {pause:?}");
    }
}

#[test]
fn the_first_lost_worker_waits_for_the_decision_about_other_missing_ones() {
    let mut scene = Scene::new(6);
    scene.miss(0..4, [0]);
    assert_eq!(scene.decide(), LossDecision::Wait);
    scene.now += HEARTBEAT / 2;
    scene.miss(0..4, 0..3);
    assert_eq!(scene.decide(), LossDecision::Hold { lost: 3, registered: 6 });
    // They reconnected before their deadline.
    scene.miss([0], [0]);
    assert_eq!(scene.decide(), LossDecision::Act);
}

#[test]
fn one_loss_waits_for_others_for_at_most_two_heartbeats() {
    let mut scene = Scene::new(3);
    scene.miss([0, 1], [0]);
    assert_eq!(scene.decide(), LossDecision::Wait);
    scene.now += HEARTBEAT.mul_f64(1.2);
    assert_eq!(scene.decide(), LossDecision::Wait, "on a busy machine the last one is noticed that late");
    scene.now += HEARTBEAT.mul_f64(0.8);
    assert_eq!(scene.decide(), LossDecision::Act);
}

#[test]
fn a_hold_times_out_and_gives_up_the_missing_workers() {
    let mut scene = Scene::new(6);
    scene.miss([], 0..3);
    scene.hold();
    scene.now += LeaderConfig::default().mass_loss_hold - Duration::from_millis(1);
    assert_eq!(scene.decide(), LossDecision::Wait);
    scene.now += Duration::from_millis(1);
    assert!(matches!(scene.decide(), LossDecision::Release(_)));
    scene.observed.held = false;
    assert_eq!(scene.decide(), LossDecision::Act, "they are not counted again, however often they are tried");
    scene.act();
    scene.miss([], [4]);
    assert_eq!(scene.decide(), LossDecision::Act, "nor are they once they were ended");
}

#[test]
fn a_hold_ends_when_all_workers_are_back() {
    let mut scene = Scene::new(6);
    scene.miss([], 0..3);
    scene.hold();
    scene.miss([0], []);
    assert_eq!(scene.decide(), LossDecision::Wait);
    scene.miss([], []);
    assert!(matches!(scene.decide(), LossDecision::Release(_)));
    scene.observed.held = false;
    assert_eq!(scene.decide(), LossDecision::Act);
    scene.miss([], 0..3);
    assert!(matches!(scene.decide(), LossDecision::Hold { .. }), "who was back is missed anew");
}

#[test]
fn a_new_leader_restarts_the_duration_of_a_hold() {
    let mut scene = Scene::new(6);
    scene.observed.held = true;
    scene.miss(0..6, []);
    assert_eq!(scene.decide(), LossDecision::Wait, "nobody has come to it yet");
    scene.now += Duration::from_secs(1);
    scene.guard.extend(Duration::from_secs(1));
    scene.now += LeaderConfig::default().mass_loss_hold - Duration::from_millis(1);
    assert_eq!(scene.decide(), LossDecision::Wait);
    scene.now += Duration::from_millis(1);
    assert!(matches!(scene.decide(), LossDecision::Release(_)));
}
