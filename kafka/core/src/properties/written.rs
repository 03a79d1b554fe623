//! Removes stray characters around names and values: quotation marks, semicolons, comments and invisible characters.
//!
//! Names and passwords can contain any character, so only spaces around them are removed, as in Java. No other value
//! can contain what is removed here.

use super::table;

/// Opening and closing marks are not distinguished.
const QUOTES: &[char] = &['"', '\'', '`', '“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];
/// Properties whose value is a name chosen by the user.
const NAMES: &[&str] = &["client.id", "client.rack", "group.id", "sasl.username"];

/// The value of a property without stray characters.
pub(super) fn value<'a>(key: &str, text: &'a str) -> &'a str {
    match key {
        "sasl.password" | "sasl.username" => text,
        _ if NAMES.contains(&key) => text.trim_matches(is_invisible),
        _ if is_literal(key) => text.trim_matches(is_blank),
        // A path or a login can contain spaces, semicolons and '#'.
        "sasl.jaas.config" | "sasl.kerberos.keytab" => unquoted(text),
        _ if key.ends_with(".location") || key.ends_with(".pem") => unquoted(text),
        _ => plain(text),
    }
}

/// Whether a name or password seems to contain stray characters. They are kept.
pub(super) fn is_doubtful(key: &str, text: &str) -> bool {
    is_literal(key) && plain(text) != value(key, text).trim_matches(is_blank)
}

/// The name of a property.
pub(super) fn name(text: &str) -> &str {
    unquoted(text)
}

/// Whether the character is invisible.
pub(super) fn is_invisible(c: char) -> bool {
    let is_format = matches!(c, '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}' | '\u{FEFF}');
    is_format || c.is_whitespace() || c.is_control()
}

/// Characters that Java removes around a value.
fn is_blank(c: char) -> bool {
    c <= ' '
}

fn is_literal(key: &str) -> bool {
    NAMES.contains(&key) || table::is_password(key)
}

fn unquoted(text: &str) -> &str {
    let text = text.trim_matches(is_invisible);
    let inner = text.strip_prefix(QUOTES).and_then(|rest| rest.strip_suffix(QUOTES));
    inner.map_or(text, |inner| inner.trim_matches(is_invisible))
}

fn plain(text: &str) -> &str {
    let (value, _comment) = text.split_once(" #").or_else(|| text.split_once("\t#")).unwrap_or((text, ""));
    unquoted(value.trim_end_matches(|c| is_invisible(c) || matches!(c, ';' | ',')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_belong_to_a_value_is_removed() {
        for text in
            ["5", " 5\t", "\"5\"", "'5'", "“5”", "„5“", "5;", "\"5\";", "5 # five", "\u{A0}5\u{200B}", "\u{FEFF}5,"]
        {
            assert_eq!(value("linger.ms", text), "5", "{text:?}");
        }
        assert_eq!(value("ssl.ca.location", "\"/my certs/#1;\""), "/my certs/#1;");
        assert_eq!(value("ssl.endpoint.identification.algorithm", "\"\""), "");
        assert_eq!(name("\u{FEFF}\"group.id\""), "group.id");
    }

    #[test]
    fn a_name_or_a_password_is_taken_as_it_stands() {
        assert_eq!(value("group.id", "\u{A0}g\u{200B}"), "g");
        assert_eq!(value("ssl.key.password", " \u{A0}g "), "\u{A0}g");
        for text in ["\"g\"", "g;", "g # group"] {
            for key in ["group.id", "ssl.key.password"] {
                assert_eq!(value(key, &format!("{text} ")), text, "{key}={text:?}");
                assert!(is_doubtful(key, text), "{key}={text:?}");
            }
        }
        assert!(!is_doubtful("group.id", " g ") && !is_doubtful("linger.ms", "\"5\""));
    }
}
