//! Which source topics a route copies without their being named, what they are called at the target, and the offsets
//! of which groups.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Weak};

use common::config::{HOW_TO_AGGREGATE, NameFilter, TOPIC};
use common::ids::TopicName;
use parking_lot::Mutex;
use regex::Regex;

use crate::{pattern_syntax, state_topics};

/// A filter ready to match. Patterns are matched whole: `test` is not `my-test-2`.
#[derive(Clone, Debug)]
pub struct NameMatcher {
    include: Vec<Arc<Pattern>>,
    exclude: Vec<Arc<Pattern>>,
    /// Each selected name begins with one of these. They are sorted, and none begins with another one.
    prefixes: Vec<String>,
}

/// A pattern that can't be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("pattern {pattern:?} is not a valid regular expression: {error}")]
pub struct BadPattern {
    /// The pattern as it was given.
    pub pattern: String,
    /// What is wrong with it.
    pub error: String,
}

/// A pattern needs too many steps for a name. That is neither a match nor a mismatch.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "pattern {0} needs more than {STEPS_MAX} steps for this name, so it is not known whether it matches; simplify the pattern, or \
     write it without lookahead and lookbehind"
)]
pub struct Undecided(String);

/// A regular expression. One with a lookahead or lookbehind needs a matcher that goes back and tries again; all others keep
/// the one that takes linear time.
#[derive(Debug)]
enum Pattern {
    /// A pattern without special characters. Each route matches all names of its source, so this saves much time.
    Literal(String),
    Linear(Regex),
    /// With the text that the user wrote.
    Backtracking(Box<fancy_regex::Regex>, String),
}

/// How often a matcher may go back for one name. A pattern for topics takes some hundred steps.
const STEPS_MAX: usize = 100_000;

impl NameMatcher {
    /// Checks the patterns; the edges do so before a route is proposed.
    pub fn new(filter: &NameFilter) -> Result<Self, BadPattern> {
        let compile = |patterns: &[String]| -> Result<Vec<Arc<Pattern>>, BadPattern> {
            patterns.iter().map(|pattern| Pattern::shared(pattern)).collect()
        };
        let mut prefixes = Vec::from_iter(filter.include.iter().map(|pattern| prefix(pattern).to_owned()));
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier.as_str()));
        Ok(Self { include: compile(&filter.include)?, exclude: compile(&filter.exclude)?, prefixes })
    }

    /// The entries that the patterns may select, in order. A route with a few of many topics looks at only those.
    pub fn candidates<'a, V>(
        &'a self,
        topics: &'a BTreeMap<TopicName, V>,
    ) -> impl Iterator<Item = (&'a TopicName, &'a V)> {
        self.prefixes.iter().flat_map(|prefix| {
            let first = TopicName::new(prefix.as_str()).map_or(Bound::Unbounded, Bound::Included);
            let from_first =
                topics.range((first, Bound::Unbounded)).skip_while(|(name, _)| name.as_str() < prefix.as_str());
            from_first.take_while(|(name, _)| name.as_str().starts_with(prefix.as_str()))
        })
    }

    /// Each selected name begins with exactly one of these.
    pub fn prefixes(&self) -> &[String] {
        &self.prefixes
    }

    /// Whether the name is selected.
    ///
    /// # Errors
    /// If that depends on a pattern that needs too many steps.
    pub fn selects(&self, name: &str) -> Result<bool, Undecided> {
        let included = any(&self.include, name);
        if included == Ok(false) {
            return Ok(false);
        }
        if any(&self.exclude, name)? { Ok(false) } else { included }
    }

    /// Whether an exclusion matches the name, or may do so.
    pub fn excludes(&self, name: &str) -> bool {
        any(&self.exclude, name) != Ok(false)
    }

    /// Whether a route can have the topic without a pattern, because it keeps a Kafka Streams application.
    pub fn may_carry(&self, topic: &TopicName) -> bool {
        common::streams::owner(topic.as_str(), |_| true).is_some() && !self.excludes(topic.as_str())
    }

    /// Whether the topic belongs to the route. One that is undecided does, and waits. Kafka's own topics never do.
    pub fn matches(&self, topic: &TopicName) -> bool {
        self.selects(topic.as_str()) != Ok(false) && !topic.is_internal()
    }

    /// The tool that keeps its state in the topic, unless a pattern spells the name out, as `a` and `a|b.*` do for `a`.
    pub fn tool_of_unnamed(&self, topic: &TopicName) -> Option<&'static str> {
        let tool = state_topics::tool(topic)?;
        let is_named = self.include.iter().any(|pattern| pattern.names(topic.as_str()));
        (!is_named).then_some(tool)
    }

    /// Whether the topic belongs to the route whatever the target has. For the state of a tool, an inspection decides.
    pub fn always_matches(&self, topic: &TopicName) -> bool {
        self.matches(topic) && self.tool_of_unnamed(topic).is_none()
    }

    /// The name at the target of a topic that no operator named: see `RouteSettings::rename`. `None` if that is no valid name, or
    /// if it needs captures and no pattern is known to match first.
    pub fn renamed(&self, template: Option<&str>, topic: &TopicName) -> Option<TopicName> {
        let Some(template) = template else { return Some(topic.clone()) };
        let mut name = template.replace(TOPIC, topic.as_str());
        if name.contains('{') {
            let first = self.include.iter().find(|pattern| pattern.matches(topic.as_str()) != Ok(false))?;
            name = filled(name, first.captures(topic.as_str())?);
        }
        TopicName::new(name).ok()
    }

    /// Checks a template for names at the target.
    pub fn check_template(&self, template: &str) -> Result<(), String> {
        let captures = self.include.iter().map(|pattern| pattern.capture_count()).min().unwrap_or_default();
        let example = filled(template.replacen(TOPIC, "x", 1), vec!["x"; captures]);
        if example == template || example.contains(['{', '}']) {
            let rule = "it must contain {topic} once, such as 'west.{topic}', or {1} to {9} for parentheses that each \
                        --include pattern has";
            return Err(if template.contains('{') { rule.to_owned() } else { format!("{rule}; {HOW_TO_AGGREGATE}") });
        }
        TopicName::new(example).map(drop).map_err(|error| error.to_string())
    }
}

/// A pattern that matches exactly these names.
pub fn pattern_of<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    // A dash is special only in brackets, which are escaped.
    Vec::from_iter(names.into_iter().map(|name| regex::escape(name).replace(r"\-", "-"))).join("|")
}

/// What each name begins with that a pattern matches. It can be shorter than necessary.
pub(crate) fn prefix(pattern: &str) -> &str {
    match pattern.find(|character| !is_plain(character)) {
        None => pattern,
        Some(_) if pattern.contains('|') => "",
        Some(end) if pattern[end..].starts_with(['.', '[']) || pattern[end..].starts_with(r"\.") => &pattern[..end],
        // A repetition can make the last character optional.
        Some(end) => &pattern[..end.saturating_sub(1)],
    }
}

/// Whether a character stands for itself in a pattern.
fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_')
}

/// Whether one of the patterns matches.
fn any(patterns: &[Arc<Pattern>], name: &str) -> Result<bool, Undecided> {
    let mut outcome = Ok(false);
    for pattern in patterns {
        match pattern.matches(name) {
            Ok(true) => return Ok(true),
            other => outcome = outcome.and(other),
        }
    }
    outcome
}

/// Replaces `{1}` to `{9}`.
fn filled(template: String, captures: Vec<&str>) -> String {
    (1..=9).zip(captures).fold(template, |name, (number, capture)| name.replace(&format!("{{{number}}}"), capture))
}

/// The patterns that are in use. Each route is compared with the patterns of all others, under the lock of the table, and compiling
/// one takes a thousand times longer than matching a name.
static COMPILED: Mutex<BTreeMap<String, Weak<Pattern>>> = Mutex::new(BTreeMap::new());

impl Pattern {
    /// Compiles a pattern, unless it is in use already.
    fn shared(text: &str) -> Result<Arc<Self>, BadPattern> {
        if text.chars().all(is_plain) {
            return Ok(Arc::new(Self::Literal(text.to_owned())));
        }
        let compiled = || COMPILED.lock();
        if let Some(pattern) = compiled().get(text).and_then(Weak::upgrade) {
            return Ok(pattern);
        }
        let pattern = Arc::new(Self::new(text)?);
        let mut compiled = compiled();
        compiled.retain(|_, pattern| pattern.strong_count() > 0);
        let known = compiled.entry(text.to_owned()).or_insert_with(|| Arc::downgrade(&pattern));
        Ok(known.upgrade().unwrap_or(pattern))
    }

    fn new(pattern: &str) -> Result<Self, BadPattern> {
        // The lines before the last one repeat the pattern.
        let cause = |error: &str| error.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned();
        let bad = |error: String| BadPattern { pattern: pattern.to_owned(), error: cause(&error) };
        let whole = format!(r"\A(?:{pattern})\z");
        // On its own first, so that an error names what the user wrote and a stray parenthesis can't escape the group.
        match Regex::new(pattern).and_then(|_| Regex::new(&whole)) {
            Ok(regex) => Ok(Self::Linear(regex)),
            Err(_) if ["(?=", "(?!", "(?<=", "(?<!"].iter().any(|start| pattern.contains(start)) => {
                let compile = |pattern: &str| {
                    let built = fancy_regex::RegexBuilder::new(pattern).backtrack_limit(STEPS_MAX).build();
                    built.map_err(|error| bad(error.to_string()))
                };
                compile(pattern)?;
                Ok(Self::Backtracking(Box::new(compile(&whole)?), pattern.to_owned()))
            }
            Err(error) => Err(bad(match pattern_syntax::from_glob(pattern) {
                Some(regex) => format!("it is a glob; write '{regex}'"),
                None => error.to_string(),
            })),
        }
    }

    fn names(&self, name: &str) -> bool {
        let text = match self {
            Self::Literal(text) | Self::Backtracking(_, text) => text,
            Self::Linear(regex) => regex.as_str(),
        };
        let has_wildcard = text.contains(['*', '+', '{']);
        let is_alternative = text.split(['|', '(', ')', ':', '^', '$']).any(|part| part.replace('\\', "") == name);
        self.matches(name) == Ok(true) && (!has_wildcard || is_alternative)
    }

    fn capture_count(&self) -> usize {
        match self {
            Self::Literal(_) => 0,
            Self::Linear(regex) => regex.captures_len() - 1,
            Self::Backtracking(regex, _) => regex.captures_len() - 1,
        }
    }

    /// What each pair of parentheses matches. `None` if the pattern does not match.
    fn captures<'a>(&self, name: &'a str) -> Option<Vec<&'a str>> {
        let places: Vec<_> = match self {
            Self::Literal(text) => return (text == name).then(Vec::new),
            Self::Linear(regex) => regex.captures(name)?.iter().map(|found| Some(found?.range())).collect(),
            Self::Backtracking(regex, _) => {
                regex.captures(name).ok()??.iter().map(|found| Some(found?.range())).collect()
            }
        };
        Some(places.into_iter().skip(1).map(|place| &name[place.unwrap_or_default()]).collect())
    }

    fn matches(&self, name: &str) -> Result<bool, Undecided> {
        match self {
            Self::Literal(text) => Ok(text == name),
            Self::Linear(regex) => Ok(regex.is_match(name)),
            Self::Backtracking(regex, text) => regex.is_match(name).map_err(|_| Undecided(text.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_names_and_never_internal_topics() {
        let filter = |include: &[&str], exclude: &[&str]| {
            let patterns = |patterns: &[&str]| patterns.iter().map(|p| (*p).to_owned()).collect();
            NameMatcher::new(&NameFilter { include: patterns(include), exclude: patterns(exclude) })
        };
        for (include, exclude, topic, expected) in [
            ("test", "x", "test", true),
            ("test", "x", "my-test-2", false),
            ("a|b", "x", "b", true),
            ("a|b", "x", "ab", false),
            (".*", "x", "__consumer_offsets", false),
            ("__.*", "x", "__consumer_offsets", false),
            ("__.*", "x", "__debezium-heartbeat.shop", true),
            (".*", "x", "_schemas", true),
            (".*", "secret.*", "secret-1", false),
            ("^(?!.*-internal$).*", "x", "orders", true),
            ("^(?!.*-internal$).*", "x", "orders-internal", false),
            ("(?!a).*|ab", "x", "ab", true),
            ("(?!a).*|ab", "x", "ac", false),
            (".*(?<!-old)", "x", "orders-old", false),
            (".*", "(?!keep).*", "keep-1", true),
            (".*", "(?!keep).*", "drop-1", false),
        ] {
            let matcher = filter(&[include], &[exclude]).unwrap();
            assert_eq!(matcher.matches(&TopicName::new(topic).unwrap()), expected, "{include} !{exclude} {topic}");
        }
        for bad in ["a)|(b", "(?!a", "(?!a)|b)"] {
            assert_eq!(filter(&["fine"], &[bad]).unwrap_err().pattern, bad);
        }
        assert!(!filter(&[], &[]).unwrap().matches(&TopicName::new("a").unwrap()), "nothing is included by default");
    }

    #[test]
    fn the_candidates_have_each_matching_topic_once_and_none_with_another_prefix() {
        let names = ["a", "a.b", "ab", "abb", "abc", "ac", "b", "bc", "AB"];
        let topics = BTreeMap::from_iter(names.map(|name| (TopicName::new(name).unwrap(), ())));
        for (include, count) in [
            (&["ab"][..], 3),
            (&["ab?"], 6),
            (&["ab{0}c"], 6),
            (&[r"a\.b", "ab.*", "bc"], 7),
            (&["ab[bc]"], 3),
            (&["ab|b"], 9),
            (&["(?i)ab"], 9),
            (&["b(?!c).*"], 9),
            (&[], 0),
        ] {
            let filter =
                NameFilter { include: include.iter().map(|one| (*one).to_owned()).collect(), exclude: Vec::new() };
            let matcher = NameMatcher::new(&filter).unwrap();
            let candidates = Vec::from_iter(matcher.candidates(&topics).map(|(name, _)| name));
            assert_eq!(candidates.len(), count, "{include:?}");
            let matches = |name: &&TopicName| matcher.matches(name);
            assert!(candidates.into_iter().filter(matches).eq(topics.keys().filter(matches)), "{include:?}");
        }
    }

    #[test]
    fn a_wildcard_does_not_name_the_topic_of_a_tool() {
        let topic = TopicName::new("connect-offsets").unwrap();
        for (pattern, is_named) in
            [("connect-(offsets|status)", true), ("connect-offsets|logs.*", true), ("connect-.*", false)]
        {
            let matcher = NameMatcher::new(&NameFilter { include: vec![pattern.into()], exclude: Vec::new() }).unwrap();
            assert_eq!(matcher.always_matches(&topic), is_named, "{pattern}");
        }
    }

    #[test]
    fn a_pattern_is_compiled_once_and_kept_only_while_it_is_used() {
        let [first, second] = [(); 2].map(|()| Pattern::shared("compiled.once").unwrap());
        assert!(Arc::ptr_eq(&first, &second));
        drop((first, second));
        Pattern::shared("compiled.later").unwrap();
        assert!(!COMPILED.lock().contains_key("compiled.once"));
    }

    #[test]
    fn names_at_the_target_can_use_the_captures_of_the_first_matching_pattern() {
        let include = [r"prod\.(\w+)(-v2)?", r"(?!x)(.)(.*)"].map(str::to_owned).into();
        let matcher = NameMatcher::new(&NameFilter { include, exclude: Vec::new() }).unwrap();
        for (template, topic, expected) in [
            ("west.{topic}", "x", Some("west.x")),
            ("{1}{2}.dr", "prod.orders", Some("orders.dr")),
            ("{2}.{1}.{topic}", "abc", Some("bc.a.abc")),
            ("{2}", "prod.orders", None),
            ("{1}", "x", None),
        ] {
            assert_eq!(matcher.check_template(template), Ok(()));
            let renamed = matcher.renamed(Some(template), &TopicName::new(topic).unwrap());
            assert_eq!(renamed.as_ref().map(TopicName::as_str), expected, "{template} {topic}");
        }
        for bad in ["fixed", "{3}", "{0}", "{name}", "{topic}{topic}", "a b{1}"] {
            assert!(matcher.check_template(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_pattern_that_needs_too_many_steps_leaves_a_name_undecided_unless_others_decide() {
        const SLOW: &str = "((?=a)a+)+b|a+-1";
        let name = format!("{}-1", "a".repeat(60));
        let undecided = || Err(Undecided(SLOW.to_owned()));
        for (include, exclude, expected) in [
            (&[SLOW][..], &[][..], undecided()),
            (&[".*"], &[SLOW], undecided()),
            (&[SLOW, "x"], &["x"], undecided()),
            (&[SLOW, ".*"], &[], Ok(true)),
            (&[SLOW], &[SLOW, "a.*"], Ok(false)),
            (&["x"], &[SLOW], Ok(false)),
        ] {
            let [include, exclude] = [include, exclude].map(|all| all.iter().map(|one| (*one).to_owned()).collect());
            let filter = NameFilter { include, exclude };
            assert_eq!(NameMatcher::new(&filter).unwrap().selects(&name), expected, "{filter:?}");
        }
        let include = [SLOW, "(.*)"].map(str::to_owned).into();
        let matcher = NameMatcher::new(&NameFilter { include, exclude: Vec::new() }).unwrap();
        assert_eq!(matcher.renamed(Some("{1}"), &TopicName::new(name).unwrap()), None, "the first pattern may match");
    }
}
