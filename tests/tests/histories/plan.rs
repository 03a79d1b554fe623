//! Draws a history from a seed. Pure.

use replisome_tests::random::Random;

/// Each simulated second costs CPU time, and few faults need more steps than this.
const STEPS_MAX: u64 = 4;

#[derive(Debug)]
pub struct Plan {
    pub partitions: i32,
    /// Of the standby route. The group `billing` reads the first, and `shipping` the last.
    pub topics: &'static [&'static str],
    pub styles: [Style; 2],
    /// Whether `shipping` first commits after the route was added.
    pub has_late_group: bool,
    /// Whether the route has `--groups`.
    pub names_groups: bool,
    pub acls: Acls,
    pub steps: Vec<Step>,
    pub has_dry_run: bool,
    pub ending: Ending,
}

/// How a group commits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Style {
    Member,
    NoMember,
    WithMetadata,
}

/// How the target gets its ACLs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Acls {
    NoAuthorizer,
    ByHand,
    ByRoute,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Another replicator has copied the first records, and has stopped.
    Predecessor,
    AddRoute,
    /// Somebody reads the copies with a group of their own.
    ConsoleConsumer,
    /// The first records of the first topic expire at the source. The standby keeps its copies longer.
    Expiry,
    /// `route remove`, and `route add` under another name.
    Rename,
    /// The same under the same name.
    Replace,
    /// `apply --prune` of a file in which the route has another name.
    RenameInFile,
    AddFeed(Feed),
    LongerRetention,
    /// A further user may read, in both clusters.
    NewReader,
    RestartWorker,
    KillWorker,
    Election,
    /// The operator reads `status`.
    Look,
    Mistake(Mistake),
}

/// A route beside the standby, for another topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feed {
    Renaming,
    Filtering,
    WithoutGroups,
}

/// After one of these, the fleet may report a problem or refuse a command.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mistake {
    /// `billing` has committed at the standby before the route.
    TrialStart,
    /// The last topic has a test record at the standby before the route, so it waits.
    ForeignRecords,
    /// The last topic has more partitions at the standby, so it waits.
    WiderTarget,
    /// A test reads at the standby as `billing`.
    TestAsProduction,
    TestProducer,
    /// Another replicator copies some records too.
    SecondReplicator,
    /// A route from a third cluster writes to the first topic.
    SharedTarget,
    /// `apply --prune` of the file that described the first route.
    OldFile,
    /// A mistyped `retention.ms` empties the first topic at the source.
    ShortRetention,
    /// A further user may read, but only at the source.
    ForgottenAcl,
    /// A user may no longer read at the source.
    WithdrawnRead,
}

#[derive(Clone, Copy, Debug)]
pub enum Ending {
    Stay,
    Switch { by_sites: bool, returns: bool },
    Failover { by_sites: bool, returns: bool, outage: Outage },
}

/// What happens between the loss of the source and the failover.
#[derive(Clone, Copy, Debug)]
pub struct Outage {
    pub seconds: u64,
    pub has_election: bool,
    /// `shipping` works at the standby, and stops again.
    pub has_early_start: bool,
}

impl Plan {
    pub fn draw(random: &mut Random) -> Self {
        let acls = pick(random, &[Acls::NoAuthorizer, Acls::NoAuthorizer, Acls::ByHand, Acls::ByRoute]);
        let steps = draw_steps(random, acls);
        Self {
            partitions: pick(random, &[1, 1, 2]),
            topics: pick(random, &[&["orders"][..], &["orders", "payments"]]),
            styles: [(); 2].map(|()| pick(random, &[Style::Member, Style::NoMember, Style::WithMetadata])),
            has_late_group: random.one_in(5),
            names_groups: random.one_in(5),
            acls,
            has_dry_run: random.one_in(4),
            ending: draw_ending(random, &steps),
            steps,
        }
    }
}

impl Mistake {
    pub fn makes_topic_wait(self) -> bool {
        matches!(self, Self::ForeignRecords | Self::WiderTarget)
    }

    /// A failover undoes a commit at the standby, and the old file describes a good route.
    pub fn keeps_standby_ready(self) -> bool {
        matches!(self, Self::TrialStart | Self::TestAsProduction | Self::OldFile)
    }

    fn precedes_route(self) -> bool {
        self == Self::TrialStart || self.makes_topic_wait()
    }

    /// Otherwise the clusters differ in a way that only their owners can settle.
    fn allows_way_back(self) -> bool {
        self.keeps_standby_ready() || matches!(self, Self::ForgottenAcl | Self::WithdrawnRead)
    }
}

fn draw_steps(random: &mut Random, acls: Acls) -> Vec<Step> {
    let mistakes = draw_mistakes(random, acls);
    let mut steps = Vec::new();
    for _ in 0..=random.below(STEPS_MAX - mistakes.len() as u64) {
        let step = draw_ordinary_step(random, acls);
        let is_second_feed = matches!(step, Step::AddFeed(_)) && steps.iter().any(|it| matches!(it, Step::AddFeed(_)));
        // In a history, a year takes a minute. The fleet rightly reports a worker that restarts three times in it.
        let restarts = |step: &Step| matches!(step, Step::RestartWorker | Step::KillWorker);
        let is_third_restart = restarts(&step) && steps.iter().filter(|it| restarts(it)).count() == 2;
        if is_second_feed || is_third_restart {
            continue;
        }
        steps.push(step);
    }
    let (mut before, mut after) = (Vec::new(), Vec::new());
    if !mistakes.iter().any(|mistake| mistake.makes_topic_wait()) {
        match random.below(7) {
            0 => before.push(Step::Predecessor),
            1 => after.push(Step::Expiry),
            _ => {}
        }
    }
    for mistake in mistakes {
        match mistake {
            _ if mistake.precedes_route() => before.push(Step::Mistake(mistake)),
            // A route that is added after the first would be a feed, and the second leaves nothing to work with.
            Mistake::SharedTarget | Mistake::ShortRetention => steps.push(Step::Mistake(mistake)),
            _ => steps.insert(random.below(steps.len() as u64 + 1) as usize, Step::Mistake(mistake)),
        }
    }
    [before, vec![Step::AddRoute], after, steps].concat()
}

/// A third of the histories have none.
fn draw_mistakes(random: &mut Random, acls: Acls) -> Vec<Mistake> {
    use Mistake::*;
    if random.one_in(3) {
        return Vec::new();
    }
    let mild = [TrialStart, TestAsProduction, OldFile];
    let mut all = [mild, mild].concat();
    all.extend([ForeignRecords, WiderTarget, TestProducer, SecondReplicator, SharedTarget, ShortRetention]);
    match acls {
        Acls::NoAuthorizer => {}
        Acls::ByHand => all.extend([ForgottenAcl, ForgottenAcl, WithdrawnRead]),
        Acls::ByRoute => all.push(WithdrawnRead),
    }
    let mut mistakes = vec![pick(random, &all)];
    if random.one_in(3) {
        mistakes.insert(0, pick(random, &mild));
    }
    mistakes.dedup();
    mistakes
}

fn draw_ordinary_step(random: &mut Random, acls: Acls) -> Step {
    use Step::*;
    let feed = AddFeed(pick(random, &[Feed::Renaming, Feed::Filtering, Feed::WithoutGroups]));
    let mut all = vec![ConsoleConsumer, Rename, Replace, RenameInFile, feed, feed, LongerRetention];
    all.extend([RestartWorker, KillWorker, Election, Look]);
    all.extend((acls != Acls::NoAuthorizer).then_some(NewReader));
    pick(random, &all)
}

fn draw_ending(random: &mut Random, steps: &[Step]) -> Ending {
    if steps.contains(&Step::Mistake(Mistake::ShortRetention)) {
        return Ending::Stay;
    }
    let may_return = steps.iter().all(|step| !matches!(step, Step::Mistake(mistake) if !mistake.allows_way_back()));
    let returns = may_return && random.one_in(3);
    let by_sites = random.one_in(2);
    if random.below(5) < 2 {
        // A planned switch of a whole site does not promise to leave feeds out.
        let has_feed = steps.iter().any(|step| matches!(step, Step::AddFeed(_)));
        return Ending::Switch { by_sites: by_sites && !has_feed, returns };
    }
    let seconds = pick(random, &[0, 3, 3, 12]);
    let outage = Outage { seconds, has_election: random.one_in(5), has_early_start: seconds > 0 && random.one_in(3) };
    Ending::Failover { by_sites, returns, outage }
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}
