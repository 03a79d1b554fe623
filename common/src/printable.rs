//! Shows control characters as text, so that a name from outside cannot add a line to the output or command a terminal.

use std::borrow::Cow;

/// Writes each control character as its escape, such as `\n` or `\u{1b}`.
pub fn line(text: &str) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return text.into();
    }
    let shown = |c: char| if is_control(c) { c.escape_default().to_string() } else { c.to_string() };
    text.chars().map(shown).collect::<String>().into()
}

/// Writes the control characters that JSON permits in a string as `\uXXXX`. The document keeps its meaning.
pub fn json(text: &str) -> String {
    let shown = |c: char| if c != '\n' && is_control(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
    text.chars().map(shown).collect()
}

/// Whether a terminal or a log viewer acts on the character: C0, DEL, C1, Unicode's line and paragraph separators, and
/// the characters that change the direction of text.
pub fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_become_text() {
        assert_eq!(line("a\n\r\t\x1b[2J\x7f\u{9b}\u{202e}köln\\"), r"a\n\r\t\u{1b}[2J\u{7f}\u{9b}\u{202e}köln\");
        assert_eq!(json("[\n\"\x7f\u{9b}ö\"\n]"), "[\n\"\\u007f\\u009bö\"\n]");
    }
}
