//! Which mistakes the operator of a migration makes. Pure.
//!
//! They have a random stream of their own, so a new one leaves the choices of all seeds as they are. None of them makes a
//! harm unavoidable: the applications expect the topics and groups that the operator has meant.
//!
//! | mistake | what must happen |
//! | --- | --- |
//! | a glob or the wrong letter case | the switch exits with 4, and `route describe` has a finding |
//! | a misspelt group or topic | `route describe` has a finding; without one, the operator corrects nothing |
//! | a route is deployed again | no record is lost or arrives twice, although producers write meanwhile |
//! | an old file is applied | `apply` exits with 0 and lists no change, and each route keeps its direction |
//! | a change is repeated | the exit code is 0, 3 or 4, and each route keeps its direction |

use replisome_tests::random::Random;

use super::choices::Choice::*;
use super::choices::{Choices, PURGES, WAVE};
use super::model::Consumer::Group;
use super::site::Site::West;
use Mistake::*;

const STREAM: u64 = u64::from_be_bytes(*b"mistakes");

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mistake {
    /// `--include a,b`, as MirrorMaker takes it. The operator never corrects it.
    CommaList,
    /// `--include 'prefix-*'`.
    Glob,
    LetterCase,
    /// The name of the second topic, beside the right name of the first one.
    MisspeltTopic,
    MisspeltGroup,

    /// `route remove` and `route add`.
    AddAgain,
    /// The main route gets another name in the file.
    RenameRoute,
    /// The same, and its second topic gets a route of its own.
    SplitRoute,
    /// A fleet with an empty disk gets the file.
    LoseFleet,

    /// A pipeline applies the file from before the first switch, before and after each switch.
    ApplyOldFile,
    PruneOldFile,
    /// The same, and the switch names the first topic with `--topic`.
    PruneAfterTopicSwitch,
    /// The file is exported again after the first switch, and applied after the switch back.
    PruneSwitchedFile,

    /// Each successful change is run twice.
    RepeatCommands,
}

pub const TYPOS: &[Mistake] = &[CommaList, Glob, LetterCase, MisspeltTopic, MisspeltGroup];
pub const MATCHING_NO_TOPIC: &[Mistake] = &[Glob, LetterCase];
pub const REDEPLOYMENTS: &[Mistake] = &[AddAgain, RenameRoute, SplitRoute, LoseFleet];
pub const OLD_FILES: &[Mistake] = &[ApplyOldFile, PruneOldFile, PruneAfterTopicSwitch, PruneSwitchedFile];
/// West has a second topic, which the operator means to copy too.
pub const WITH_SECOND_TOPIC: &[Mistake] = &[CommaList, MisspeltTopic, SplitRoute];

/// A migration has at most one mistake of each kind.
const KINDS: [&[Mistake]; 4] = [TYPOS, REDEPLOYMENTS, OLD_FILES, &[RepeatCommands]];

impl Mistake {
    fn fits(self, choices: &Choices, earlier: &[Self]) -> bool {
        let can_add_topic = choices.has(NoOtherTopic)
            && choices.has(StartEarliest)
            && !choices.has_any(&[Unmanaged, TryUnsupported])
            && !earlier.iter().any(|mistake| WITH_SECOND_TOPIC.contains(mistake));
        if WITH_SECOND_TOPIC.contains(&self) && !can_add_topic {
            return false;
        }
        // Without the main route, the other one can move a group past its copies.
        let can_be_absent = !choices.has(Aggregate) || choices.has(NoGroups);
        // A route neither deletes nor reports the purged copies of its predecessor.
        let can_be_absent = can_be_absent && !choices.has_any(PURGES);
        // A new route waits for the operator if the target has given the copies other timestamps.
        let can_be_absent = can_be_absent && !(choices.has(LogAppendTime) && choices.has(BothDirections));
        // Another start counts only for the topics that a route finds when it is added.
        let can_start_empty = choices.has(StartEarliest) && !choices.has_any(&[Aggregate, Provenance]);
        match self {
            // `--rename` needs a capture.
            CommaList => choices.has(SameName),
            Glob => choices.has(SameName) && can_start_empty,
            LetterCase => can_start_empty,
            MisspeltGroup => !choices.has(NoGroups),
            AddAgain | RenameRoute | SplitRoute => can_be_absent,
            LoseFleet => can_be_absent && choices.replaces_fleet(),
            PruneAfterTopicSwitch => choices.has(Switch) && choices.has(OneWriter),
            PruneSwitchedFile => choices.has_any(&[SwitchBack, Failback]),
            MisspeltTopic | ApplyOldFile | PruneOldFile | RepeatCommands => true,
        }
    }

    /// Those that few migrations allow are taken more often.
    fn weight(self) -> usize {
        match self {
            CommaList | MisspeltTopic | SplitRoute | PruneAfterTopicSwitch => 4,
            Glob | LoseFleet | PruneSwitchedFile => 2,
            _ => 1,
        }
    }
}

impl Choices {
    /// Whether a new route wants the keys that its predecessor's late start has left out. Markers have taken their offsets,
    /// so it can only copy the topic again.
    pub fn copies_earlier_keys(&self) -> bool {
        self.makes_any(REDEPLOYMENTS) && self.has(Identical) && self.has(StartLatest) && self.is_compacted()
    }

    pub fn mistakes(&self) -> Vec<Mistake> {
        /// The weight of making no mistake of a kind.
        const CAREFUL: usize = 3;
        let mut random = Random::new(self.seed ^ STREAM);
        let mut mistakes = Vec::new();
        for kind in KINDS {
            let fitting = kind.iter().filter(|mistake| mistake.fits(self, &mistakes));
            let candidates = Vec::from_iter(fitting.flat_map(|mistake| vec![*mistake; mistake.weight()]));
            mistakes.extend(candidates.get(random.below((candidates.len() + CAREFUL) as u64) as usize));
        }
        mistakes
    }

    pub fn makes(&self, mistake: Mistake) -> bool {
        self.makes_any(&[mistake])
    }

    pub fn makes_any(&self, mistakes: &[Mistake]) -> bool {
        self.mistakes().iter().any(|mistake| mistakes.contains(mistake))
    }

    /// Every other wave does, and so one of each service. Its migrations without `LoseFleet` add their routes afterwards.
    pub fn replaces_fleet(&self) -> bool {
        (self.seed / WAVE).is_multiple_of(2)
    }

    /// The pattern of the main route that matches nothing.
    pub fn typo(&self) -> Option<Typo> {
        let prefix = self.prefix();
        let first_topic = self.base_name();
        let include = |pattern: &str| format!("--include '{prefix}{pattern}'");
        let of_topics = |word: &str, typed: String| Typo { word: word.to_owned(), typed, meant: self.include_flag() };
        self.mistakes().into_iter().find_map(|mistake| match mistake {
            Glob => Some(of_topics("-*", include("*"))),
            LetterCase => Some(of_topics("ORDERS", include(&format!("({})", first_topic.to_uppercase())))),
            MisspeltTopic => Some(of_topics("audti", include(&format!("({first_topic}|audti)")))),
            MisspeltGroup => {
                let word = self.group(Group).replace("ll", "l");
                Some(Typo { typed: format!("--groups {word}"), meant: self.groups_flag(), word })
            }
            _ => None,
        })
    }

    pub fn comma_list(&self) -> String {
        format!("--include {},{}", self.topic(West), self.other_topic(West))
    }
}

pub struct Typo {
    /// The part of the pattern that is wrong.
    pub word: String,
    /// The flag with that pattern.
    pub typed: String,
    /// The flag that it stands for.
    pub meant: String,
}

#[cfg(test)]
mod tests {
    use super::super::site::Route;
    use super::*;

    #[test]
    fn the_first_100_seeds_have_each_mistake_and_a_careful_operator() {
        let migrations = Choices::of_seeds(0..100);
        for mistake in KINDS.concat() {
            assert!(migrations.iter().any(|choices| choices.makes(mistake)), "{mistake:?}");
        }
        assert!(migrations.iter().any(|choices| choices.mistakes().is_empty()));
    }

    #[test]
    fn the_first_wave_has_each_kind_of_mistake() {
        let wave = Choices::of_seeds(0..WAVE);
        for kind in KINDS.into_iter().chain([MATCHING_NO_TOPIC, &[LoseFleet]]) {
            assert!(wave.iter().any(|choices| choices.makes_any(kind)), "{kind:?}");
        }
    }

    #[test]
    fn a_typo_replaces_a_flag_of_the_main_route() {
        for choices in Choices::of_seeds(0..100) {
            let flags = choices.route_flags(Route::MAIN);
            assert!(choices.typo().is_none_or(|typo| flags.contains(&typo.meant)), "{choices:?}");
        }
    }
}
