//! Errors for unknown properties, with suggestions.

use super::table;

/// The maximum edit distance of a suggestion. Two swapped letters count as two edits.
const DISTANCE_MAX: usize = 2;

/// Handles an unknown property. It is ignored if it is a prefix such as `consumer.` with a property without effect.
/// Otherwise it is rejected. The value is not shown, because it may be a secret with a mistyped name.
pub(super) fn unknown(key: &str) -> Result<&'static str, String> {
    let plain = in_dots(key);
    if let Some(name) = table::names().filter(|name| is_behind_a_prefix(&plain, name)).max_by_key(|name| name.len()) {
        if table::is_ignored(name) {
            return Ok("it belongs to another program");
        }
        return Err(format!("property {key:?} is not known: did you mean {name}?"));
    }
    let nearest = table::names().map(|name| (distance(key, name).min(distance(&plain, name)), name)).min();
    Err(match nearest.filter(|(distance, _)| *distance <= DISTANCE_MAX) {
        Some((_, name)) => format!("property {key:?} is not known: did you mean {name}?"),
        None => format!("property {key:?} is unknown: remove it"),
    })
}

/// The name with dots between its words, also for `bootstrap-servers`, `bootstrap_servers` and `bootstrapServers`.
fn in_dots(key: &str) -> String {
    let mut plain = String::with_capacity(key.len());
    for c in key.chars() {
        if c.is_ascii_uppercase() && !plain.is_empty() && !plain.ends_with('.') {
            plain.push('.');
        }
        plain.push(if matches!(c, '-' | '_') { '.' } else { c.to_ascii_lowercase() });
    }
    plain
}

fn is_behind_a_prefix(key: &str, name: &str) -> bool {
    key.strip_suffix(name).is_some_and(|prefix| prefix.ends_with('.'))
}

/// The Levenshtein distance between two texts, in bytes.
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, from) in a.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, to) in b.bytes().enumerate() {
            let replaced = diagonal + usize::from(from != to);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(diagonal + 1).min(row[j] + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_near_miss_names_what_was_meant_and_a_far_one_nothing() {
        for (key, meant) in [
            ("bootstap.servers", "bootstrap.servers"),
            ("bootstrapServers", "bootstrap.servers"),
            ("spring.kafka.consumer.bootstrap-servers", "bootstrap.servers"),
            ("linger_ms", "linger.ms"),
            ("consumer.fetch.max.bytes", "fetch.max.bytes"),
        ] {
            let error = unknown(key).unwrap_err();
            assert!(error.contains(&format!("did you mean {meant}?")), "{error}");
        }
        assert!(!unknown("my.own.invention").unwrap_err().contains("did you mean"));
        assert_eq!([distance("", "abc"), distance("abc", "abc"), distance("kitten", "sitting")], [3, 0, 3]);
    }

    #[test]
    fn what_changes_nothing_may_stand_behind_a_prefix() {
        for key in ["producer.override.acks", "consumer.session.timeout.ms", "spring.kafka.consumer.key-deserializer"] {
            assert!(unknown(key).is_ok(), "{key}");
        }
    }
}
