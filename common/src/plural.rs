//! Numbers with their nouns, and lists of names, for messages.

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

/// The first few names, and the number of the others.
pub fn listed(names: impl IntoIterator<Item = impl ToString>) -> String {
    const SHOWN_MAX: usize = 10;
    listed_up_to(SHOWN_MAX, names)
}

/// Like `listed`, with at most `shown_max` names: `a, b and 3 more`.
pub fn listed_up_to(shown_max: usize, names: impl IntoIterator<Item = impl ToString>) -> String {
    let mut names = names.into_iter().fuse();
    let shown: Vec<String> = names.by_ref().take(shown_max).map(|name| name.to_string()).collect();
    match and_more(names.count()) {
        Some(more) => format!("{} {more}", shown.join(", ")),
        None => shown.join(", "),
    }
}

/// The end of a shortened list, such as `and 3 more`. `None` if no item was omitted.
pub fn and_more(omitted: usize) -> Option<String> {
    (omitted > 0).then(|| format!("and {omitted} more"))
}

/// A number with commas as thousands separators.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{grouped, listed_up_to};

    #[test]
    fn only_a_shortened_list_counts_the_other_names() {
        let lists = [1, 2, 3].map(|shown_max| listed_up_to(shown_max, ["a", "b", "c"]));
        assert_eq!(lists, ["a and 2 more", "a, b and 1 more", "a, b, c"]);
    }

    #[test]
    fn numbers_have_thousands_separators() {
        for (number, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (5_000_000, "5,000,000")] {
            assert_eq!(grouped(number), text);
        }
    }
}
