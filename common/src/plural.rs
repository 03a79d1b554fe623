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
    let mut names = names.into_iter();
    let shown: Vec<String> = names.by_ref().take(SHOWN_MAX).map(|name| name.to_string()).collect();
    match names.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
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
    use super::grouped;

    #[test]
    fn numbers_have_thousands_separators() {
        for (number, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (5_000_000, "5,000,000")] {
            assert_eq!(grouped(number), text);
        }
    }
}
