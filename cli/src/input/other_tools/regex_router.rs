//! Converts Kafka Connect's transform `RegexRouter` into the names of a route. Pure.
//!
//! A router sees the name that the replication policy gives, and leaves it alone unless the whole name matches. The topics
//! are unknown here, so the routers are applied to names with a placeholder. The first of these results that holds for all
//! topics is used:
//!
//! | `topics` | router | result |
//! | --- | --- | --- |
//! | any | `west\.(.*)` to `dr-$1` | `rename = "dr-{topic}"` |
//! | `prod-.*` | `west\.prod-(.*)` to `$1` | `include = ["prod-(.*)"]`, `rename = "{1}"` |
//! | `orders, users` | any | each topic by name, with its target |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use common::config::{NameFilter, TOPIC};
use common::ids::TopicName;
use model::name_matcher::NameMatcher;
use regex::{Captures, Regex};

use super::commands::Route;
use crate::input::java_regex;

pub const CLASS: &str = "org.apache.kafka.connect.transforms.RegexRouter";

/// Stands for any part of a name. No topic has this character.
pub const ANY: &str = "*";
/// Each router can multiply the length of a name. Kafka allows 249 bytes in the end.
const NAME_BYTES_MAX: usize = 1_000;

/// The parentheses of groups, and anchors. They match no text.
static GROUPING: LazyLock<Regex> = LazyLock::new(|| constant(r"^\^|\((\?:|\?<\w+>)?|\)|\$$"));
/// An expression with one greedy wildcard, whose head and tail match the same text whatever is between them.
static ONE_WILDCARD: LazyLock<Regex> = LazyLock::new(|| {
    let one_char = r"[\w.-]|\\[._-]|\[\.\]";
    let up_to_dot = r"(?:\[\^\\?\.\]|\\w)[*+]\\\.";
    let lazy = r"\.[*+]\?";
    constant(&format!(r"^((?:{one_char}|{up_to_dot}|{lazy})*)\.[*+]((?:{one_char})*)$"))
});
/// An item of `topics` that is a name, or the start of names. A bare dot counts as a dot.
static NAME_OR_START: LazyLock<Regex> = LazyLock::new(|| constant(r"^((?:[\w.-]|\\[._-])*?)(\.[*+])?$"));
/// What is not literal in a replacement of Java.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| constant(r"\\(.)|\$\{(\w+)\}|\$([0-9])"));

#[derive(Debug)]
pub struct RegexRouter {
    regex: Regex,
    whole: Regex,
    /// The head and the tail, if the expression has [`ONE_WILDCARD`].
    around_wildcard: Option<[Regex; 2]>,
    /// In the syntax of the crate `regex`.
    replacement: String,
}

impl RegexRouter {
    pub fn new(java: &str, replacement: &str) -> Result<Self, String> {
        let pattern = java_regex::translate(java).map_err(|error| error.to_string())?;
        let invalid = |_: regex::Error| "its regex is invalid, or has a lookahead or lookbehind".to_owned();
        let regex = Regex::new(&pattern).map_err(invalid)?;
        Ok(Self {
            whole: Regex::new(&format!("^(?:{pattern})$")).map_err(invalid)?,
            around_wildcard: around_wildcard(java),
            replacement: translate_replacement(replacement, &regex)?,
            regex,
        })
    }

    /// `None` if the result depends on what [`ANY`] stands for.
    fn apply(&self, name: &str) -> Option<String> {
        if let Some((start, end)) = name.split_once(ANY) {
            let [head, tail] = self.around_wildcard.as_ref()?;
            if end.contains(ANY) || !head.is_match(start) || !tail.is_match(end) {
                return None;
            }
        }
        if !self.whole.is_match(name) {
            return Some(name.to_owned());
        }
        Some(self.regex.replace(name, self.replacement.as_str()).into_owned())
    }
}

/// The name after all routers, if it is known and valid.
pub fn routed(routers: &[RegexRouter], mut name: String) -> Option<String> {
    for router in routers {
        if name.len().max(router.replacement.len()) > NAME_BYTES_MAX {
            return None;
        }
        name = router.apply(&name)?;
    }
    TopicName::new(name.replacen(ANY, "x", 1)).is_ok().then_some(name)
}

/// Lets a route name its topics as `target_of` does. `None` if no route can.
pub fn rename(route: &mut Route, target_of: impl Fn(&str) -> Option<String>) -> Option<()> {
    let names = if target_of(ANY).is_some_and(|target| target.contains(ANY)) {
        vec![ANY.to_owned()]
    } else {
        included_names(&route.include)?
    };
    let targets: Vec<String> = names.iter().map(|name| target_of(name)).collect::<Option<_>>()?;
    let templates = names.iter().zip(&targets).map(|(name, target)| template_of(name, target));
    if let Some(template) = the_same(templates).filter(|template| template.contains(TOPIC)) {
        route.rename = Some(template).filter(|template| template != TOPIC);
    } else if names.iter().any(|name| name.contains(ANY)) {
        let target = the_same(targets).filter(|target| target.contains(ANY))?;
        let starts = names.iter().map(|name| name.trim_end_matches(ANY).replace('.', r"\."));
        route.include = starts.map(|start| format!("{start}(.*)")).collect();
        route.rename = Some(target.replace(ANY, "{1}"));
    } else {
        route.topics = by_name(route, names.into_iter().zip(targets).collect())?;
        route.include.clear();
        route.exclude.clear();
        route.rename = None;
    }
    Some(())
}

/// The names that patterns select, with [`ANY`] for a wildcard at the end. `None` if a pattern is more complex.
fn included_names(include: &[String]) -> Option<Vec<String>> {
    let mut names = Vec::new();
    for pattern in include {
        let pattern = pattern.trim_start_matches('^').trim_end_matches('$');
        let inner = pattern.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).unwrap_or(pattern);
        for alternative in inner.split('|') {
            let found = NAME_OR_START.captures(alternative)?;
            names.push(found[1].replace('\\', "") + found.get(2).map_or("", |_| ANY));
        }
    }
    Some(names)
}

/// Leaves out what the route excludes. `None` if two topics have one target.
fn by_name(route: &Route, mut targets: BTreeMap<String, String>) -> Option<BTreeMap<String, String>> {
    let filter = NameFilter { include: route.include.clone(), exclude: route.exclude.clone() };
    let matcher = NameMatcher::new(&filter).ok()?;
    targets.retain(|name, _| matcher.selects(name) != Ok(false));
    let distinct = BTreeSet::from_iter(targets.values()).len();
    (distinct == targets.len()).then_some(targets)
}

/// The target with the source's name replaced, if it contains it.
fn template_of(name: &str, target: &str) -> String {
    target.rsplit_once(name).map_or_else(|| target.to_owned(), |(start, end)| format!("{start}{TOPIC}{end}"))
}

fn the_same(texts: impl IntoIterator<Item = String>) -> Option<String> {
    let mut texts = texts.into_iter();
    let first = texts.next()?;
    texts.all(|text| text == first).then_some(first)
}

fn around_wildcard(java: &str) -> Option<[Regex; 2]> {
    // Without the parentheses, these would repeat something else.
    if [")?", ")*", ")+"].into_iter().any(|repeated| java.contains(repeated)) {
        return None;
    }
    let flat = GROUPING.replace_all(java, "");
    let found = ONE_WILDCARD.captures(&flat)?;
    Some([Regex::new(&format!("^{}", &found[1])).ok()?, Regex::new(&format!("{}$", &found[2])).ok()?])
}

/// In Java, `$1_a` is group 1 and a text. So is `$10`, unless there are ten groups.
fn translate_replacement(java: &str, regex: &Regex) -> Result<String, String> {
    let is_known = |found: Captures<'_>| match (found.get(2), found.get(3)) {
        (Some(name), _) => regex.capture_names().any(|known| known == Some(name.as_str())),
        (_, Some(digit)) => digit.as_str().parse().is_ok_and(|group: usize| group < regex.captures_len()),
        _ => &found[1] != "$",
    };
    if regex.captures_len() > 10 {
        return Err("its regex has more than nine groups".to_owned());
    }
    if !REFERENCE.captures_iter(java).all(is_known) || REFERENCE.replace_all(java, "").contains('$') {
        return Err("its replacement has a $ that names no group of its regex".to_owned());
    }
    let translated = REFERENCE.replace_all(java, |found: &Captures<'_>| match found.get(2).or(found.get(3)) {
        Some(group) => format!("${{{}}}", group.as_str()),
        None => found[1].to_owned(),
    });
    if translated.contains(ANY) {
        return Err("its replacement is no name of a topic".to_owned());
    }
    Ok(translated.into_owned())
}

pub fn constant(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a constant pattern")
}
