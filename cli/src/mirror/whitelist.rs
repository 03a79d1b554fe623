//! Parses `--whitelist` like Kafka's `IncludeList` (`kafka.utils.TopicFilter`). `java_regex` translates the regular
//! expression.

use common::config::NameFilter;
use model::name_matcher::NameMatcher;

use crate::input::java_regex;
use crate::output::failure::Failure;

/// Parses a list of topics like MirrorMaker: commas separate alternatives, and spaces and outer quotes are removed. Returns
/// the regular expression, which must match whole names. `flag` is the flag for errors.
pub fn pattern(flag: &str, raw: &str) -> Result<String, Failure> {
    let java = raw
        .trim_matches(|c: char| c <= ' ')
        .replace(',', "|")
        .replace(' ', "")
        .trim_start_matches(['"', '\''])
        .trim_end_matches(['"', '\''])
        .to_owned();
    let refuse = |text: String| Failure::usage(format!("{flag} {raw:?}: {text}"));
    if java.is_empty() {
        return Err(refuse("it is empty; '.*' matches all topics".to_owned()));
    }
    if let Some(glob) = java.split('|').find(|alternative| alternative.starts_with('*')) {
        return Err(refuse(format!("'{glob}' is a file pattern, not a regular expression: write '.{glob}'")));
    }
    let pattern = java_regex::translate(&java).map_err(|error| refuse(error.to_string()))?;
    let filter = NameFilter { include: vec![pattern.clone()], exclude: Vec::new() };
    NameMatcher::new(&filter).map_err(|bad| {
        let mut text = format!("it is not a valid regular expression: {}", last_line(&bad.error));
        if raw.contains(',') && java.contains('{') {
            text.push_str("; a ',' always separates alternatives, so {n,m} is not possible");
        }
        refuse(text)
    })?;
    Ok(pattern)
}

/// The last line of a parser error, which contains the reason.
fn last_line(error: &str) -> &str {
    let line = error.lines().last().unwrap_or(error).trim();
    line.strip_prefix("error: ").unwrap_or(line)
}

#[cfg(test)]
mod tests {
    use common::ids::TopicName;

    use super::*;

    fn matches(whitelist: &str, topic: &str) -> bool {
        let include = vec![pattern("--whitelist", whitelist).unwrap_or_else(|failure| panic!("{failure}"))];
        let matcher = NameMatcher::new(&NameFilter { include, exclude: Vec::new() }).expect("checked");
        matcher.matches(&TopicName::new(topic).expect("legal"))
    }

    /// First the cases of Kafka's `TopicFilterTest.testIncludeLists`, then additional ones.
    #[test]
    fn topics_match_as_in_kafkas_topic_filter() {
        let cases = [
            ("yes1,yes2", "yes2", true),
            ("yes1,yes2", "no1", false),
            (".+", "alltopics", true),
            (".+", "__consumer_offsets", false),
            ("included-topics.+", "included-topics1", true),
            ("included-topics.+", "no1", false),
            ("test-(?!bad\\b)[\\w]+", "test-good", true),
            ("test-(?!bad\\b)[\\w]+", "test-bad", false),
            ("test", "test", true),
            ("test", "my-test-2", false),
            ("a|b", "b", true),
            ("a|b", "ab", false),
            ("a, b", "b", true),
            (" 'a' ", "a", true),
            ("\"a|b\"", "a", true),
            ("__consumer_offsets,a", "__consumer_offsets", false),
            ("__consumer_offsets,a", "a", true),
            ("orders[0-9]{2}", "orders17", true),
            ("(?i)Orders", "ORDERS", true),
            ("t.st", "test", true),
            ("\\w+\\.east", "orders.east", true),
            ("^test$", "test", true),
            ("^(?!.*-internal$).*", "orders", true),
            ("^(?!.*-internal$).*", "orders-internal", false),
        ];
        for (whitelist, topic, expected) in cases {
            assert_eq!(matches(whitelist, topic), expected, "{whitelist} {topic}");
        }
    }

    #[test]
    fn a_file_pattern_is_answered_with_what_was_meant() {
        for (glob, meant) in [("*", ".*"), ("'*'", ".*"), ("a,*", ".*"), ("*-internal", ".*-internal")] {
            let failure = pattern("--whitelist", glob).expect_err(glob);
            assert!(failure.text.ends_with(&format!("write '{meant}'")), "{failure}");
        }
    }

    #[test]
    fn a_bad_expression_is_refused_with_its_text() {
        for (bad, word) in
            [("a(b", "unclosed"), ("[a", "unclosed"), ("a{1,3}", "','"), ("", "empty"), ("a)", "unopened")]
        {
            let failure = pattern("--whitelist", bad).expect_err(bad);
            assert!(failure.text.contains(word) && failure.text.contains(bad), "{failure}");
            assert_eq!(failure.exit, crate::output::failure::Exit::Usage);
        }
    }

    #[test]
    fn what_only_java_knows_is_refused_by_name() {
        let failure = pattern("--include", "test-(?>bad)").expect_err("an atomic group");
        assert!(failure.text.contains("atomic") && failure.text.contains("position 6"), "{failure}");
    }
}
