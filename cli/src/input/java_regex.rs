//! Translates Java's regular expressions (`java.util.regex.Pattern`) into those of Rust's `regex` and, for lookaheads and
//! lookbehinds, `fancy-regex`. Constructs with another meaning are rewritten. Constructs without an equivalent are rejected
//! with their position, because ignoring them would copy other topics.

use std::fmt;

/// A construct that only Java supports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JavaOnly {
    construct: &'static str,
    position: usize,
}

impl fmt::Display for JavaOnly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} at position {} is not supported: rewrite the expression, for example as a list of topics with '|'",
            self.construct, self.position
        )
    }
}

/// Translates a pattern.
pub fn translate(java: &str) -> Result<String, JavaOnly> {
    let mut rust = String::with_capacity(java.len());
    // The nesting depth of character classes.
    let mut class_depth = 0_usize;
    let mut position = 0;
    while let Some(char) = java[position..].chars().next() {
        let rest = &java[position..];
        let refuse = |construct| Err(JavaOnly { construct, position: position + 1 });
        let taken = if char == '\\' {
            match escape(rest, class_depth > 0) {
                Ok((text, taken)) => {
                    rust.push_str(&text);
                    taken
                }
                Err(construct) => return refuse(construct),
            }
        } else if class_depth > 0 {
            match char {
                '[' if rest.starts_with("[:") => return refuse("a bracket expression '[:…:]'"),
                '[' => class_depth += 1,
                ']' => class_depth -= 1,
                _ => {}
            }
            // These are set operators in Rust, and characters in Java.
            if let Some(doubled) = ["--", "~~"].into_iter().find(|doubled| rest.starts_with(doubled)) {
                rust.push_str(&format!("{char}\\{char}"));
                doubled.len()
            } else {
                rust.push(char);
                char.len_utf8()
            }
        } else {
            if let Some(construct) = group(rest).or_else(|| possessive(rest)) {
                return refuse(construct);
            }
            if char == '[' {
                class_depth = 1;
            }
            rust.push(char);
            char.len_utf8()
        };
        position += taken;
    }
    Ok(rust)
}

/// An atomic group, or a flag that Rust does not support.
fn group(rest: &str) -> Option<&'static str> {
    if rest.starts_with("(?>") {
        return Some("an atomic group '(?>…)'");
    }
    // U has different meanings in Java and Rust, and Rust does not support d.
    let flags = rest.strip_prefix("(?")?;
    let flags = &flags[..flags.find([')', ':'])?];
    let all_flags = flags.chars().all(|c| c.is_ascii_alphabetic() || c == '-');
    (all_flags && flags.contains(['U', 'd'])).then_some("an inline flag '(?U)' or '(?d)'")
}

/// A possessive quantifier: `+` after another quantifier. Rust would interpret it as a repetition of a repetition.
fn possessive(rest: &str) -> Option<&'static str> {
    let second = rest.strip_prefix(['*', '+', '?', '}'])?;
    second.starts_with('+').then_some("a possessive quantifier ('*+', '++', '?+' or '}+')")
}

/// Translates an escape sequence. Returns it with the length of the original.
fn escape(rest: &str, in_class: bool) -> Result<(String, usize), &'static str> {
    let Some(char) = rest[1..].chars().next() else {
        // The parser reports a pattern that ends here.
        return Ok(("\\".to_owned(), 1));
    };
    let two = 1 + char.len_utf8();
    match char {
        '1'..='9' | 'k' => Err("a back-reference"),
        'Q' | 'E' => Err("quoting with '\\Q…\\E'"),
        'G' => Err("'\\G'"),
        'R' => Err("'\\R'"),
        'X' => Err("'\\X'"),
        'h' | 'H' | 'V' => Err("'\\h', '\\H' or '\\V'"),
        'c' => Err("a control character '\\c'"),
        'N' => Err("a named character '\\N'"),
        '0' => Err("an octal number '\\0'"),
        // Topic names contain no line ends, so both mean the end of the name.
        'Z' => Ok(("\\z".to_owned(), two)),
        'e' => Ok(("\\x1B".to_owned(), two)),
        'p' | 'P' => Ok(posix_class(rest, char == 'P', in_class).unwrap_or_else(|| (rest[..two].to_owned(), two))),
        // `\<` and `\>` are word boundaries in Rust, and characters in Java.
        '<' | '>' => Ok((char.to_string(), two)),
        _ => Ok((rest[..two].to_owned(), two)),
    }
}

/// Translates Java's ASCII classes (`\p{Alpha}`) to bracket expressions. `None` for other classes.
fn posix_class(rest: &str, negated: bool, in_class: bool) -> Option<(String, usize)> {
    let name = rest[2..].strip_prefix('{')?;
    let name = &name[..name.find('}')?];
    let names = [
        "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl", "XDigit",
        "Space",
    ];
    let name = names.into_iter().find(|known| *known == name)?;
    let class = format!("[:{}{}:]", if negated { "^" } else { "" }, name.to_ascii_lowercase());
    let text = if in_class { class } else { format!("[{class}]") };
    Some((text, "\\p{}".len() + name.len()))
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    #[test]
    fn what_both_write_alike_is_left_alone() {
        for pattern in ["a.*b", "[a-z]+", "(?:a|b)c?", "[a-z&&[^b]]+", "a*?", "a{2}", "(?<name>a)", "\\d\\.", "(?i:a)"]
        {
            assert_eq!(translate(pattern).as_deref(), Ok(pattern));
            Regex::new(pattern).unwrap_or_else(|error| panic!("{error}"));
        }
    }

    #[test]
    fn what_differs_is_rewritten() {
        let cases = [
            ("\\p{Alpha}+", "[[:alpha:]]+"),
            ("[\\p{Digit}x]", "[[:digit:]x]"),
            ("\\P{Punct}", "[[:^punct:]]"),
            ("a\\Z", "a\\z"),
            ("[+--]", "[+-\\-]"),
            ("\\p{L}", "\\p{L}"),
        ];
        for (java, rust) in cases {
            assert_eq!(translate(java).as_deref(), Ok(rust));
            Regex::new(rust).unwrap_or_else(|error| panic!("{error}"));
        }
    }

    #[test]
    fn what_only_java_knows_is_named_with_its_place() {
        let cases = [
            ("(?>a)", "atomic", 1),
            ("ab++", "possessive", 3),
            ("a*+b", "possessive", 2),
            ("a{2}+", "possessive", 4),
            ("(a)\\1", "back-reference", 4),
            ("\\k<a>", "back-reference", 1),
            ("\\Qa.b\\E", "quoting", 1),
            ("[[:alpha:]]", "bracket", 2),
            ("(?U)a", "flag", 1),
        ];
        for (java, construct, position) in cases {
            let text = translate(java).expect_err(java).to_string();
            assert!(text.contains(construct) && text.contains(&format!("position {position} ")), "{java}: {text}");
        }
    }

    #[test]
    fn an_escaped_or_bracketed_sign_is_no_construct() {
        for pattern in ["a\\++", "[+]+", "[a*+]", "\\(?>", "[(?>]"] {
            assert!(translate(pattern).is_ok(), "{pattern}");
        }
    }
}
