//! Numbers with their nouns, for messages.

use std::fmt::Display;

/// `1 worker`, `2 workers`. For nouns whose plural ends with `s`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// The same with a verb: `1 worker runs`, `2 workers run`.
pub fn counted_with(count: impl Display, noun: &str, [one, several]: [&str; 2]) -> String {
    let count = count.to_string();
    format!("{} {}", counted(&count, noun), if count == "1" { one } else { several })
}
