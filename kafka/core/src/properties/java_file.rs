//! Parses files in the format of `java.util.Properties`.

use std::collections::BTreeMap;

use common::config::ClientProperties;
use common::text::{self, Place, UNDECODED};

use super::{table, written};

/// The last line of a certificate or key in PEM format begins with this.
const PEM_END: &str = "-----END ";

/// The content of a properties file. Without `Debug`, because a value may be a secret.
pub struct PropertiesFile {
    /// The properties. If a name occurs twice, the last value counts.
    pub properties: ClientProperties,
    /// The place of each value.
    pub places: BTreeMap<String, Place>,
}

impl PropertiesFile {
    /// Parses a file in UTF-8 or UTF-16. Comments, continued lines, escapes and separators are Java's.
    ///
    /// # Errors
    /// All mistakes with their places. They contain no text of the file, because that may be a secret.
    pub fn parse(bytes: &[u8]) -> Result<Self, Vec<String>> {
        let text = text::decode(bytes).map_err(|wrong| vec![wrong])?;
        let mut properties = ClientProperties::default();
        let mut places = BTreeMap::new();
        let mut wrong = Vec::new();
        let mut lines = text.lines().enumerate();
        while let Some((at, line)) = lines.next() {
            let start = line.trim_start_matches(|c| is_blank(c) || written::is_invisible(c));
            if start.is_empty() || start.starts_with(['#', '!']) {
                continue;
            }
            let place = |at: usize, offset: usize| Place { line: at + 1, column: Place::of(line, offset).column };
            if let Some(separator) = separator_of_a_spreadsheet(start) {
                let remedy = "write each line as NAME=VALUE";
                let place = place(at, 0);
                return Err(vec![format!(
                    "{place}: name and value are separated by {separator:?}, as spreadsheets do: {remedy}"
                )]);
            }
            let mut logical = start.to_owned();
            let mut undecoded = line.find(UNDECODED).map(|offset| place(at, offset));
            let mut is_pem = begins_pem(start);
            loop {
                if ends_with_a_free_backslash(&logical) {
                    logical.pop();
                } else if is_pem {
                    logical.push('\n');
                } else {
                    break;
                }
                let Some((at, next)) = lines.next() else { break };
                is_pem = (is_pem || begins_pem(next)) && !next.contains(PEM_END);
                let found = next.find(UNDECODED).map(|offset| Place { line: at + 1, ..Place::of(next, offset) });
                undecoded = undecoded.or(found);
                logical.push_str(next.trim_start_matches(is_blank));
            }
            let (key, value) = split(&logical);
            let place = place(at, line.len() - start.len() + logical.len() - value.len());
            if let Some(place) = undecoded {
                wrong.push(format!("{place}: {}, or write it as \\uXXXX", text::SAVE_AS_UTF_8));
                continue;
            }
            let (Some(key), Some(value)) = (unescape(key), unescape(value)) else {
                let place = Place { column: 1, ..place };
                wrong.push(format!("{place}: \\u must be followed by the 4 hex digits of a character"));
                continue;
            };
            let key = written::name(&key).to_owned();
            places.insert(key.clone(), place);
            properties.0.insert(key, value);
        }
        if wrong.is_empty() { Ok(Self { properties, places }) } else { Err(wrong) }
    }
}

/// The separator between name and value, if a spreadsheet wrote the file.
fn separator_of_a_spreadsheet(line: &str) -> Option<char> {
    let at = line
        .find(|c| is_blank(c) || matches!(c, ',' | ';' | '=' | ':'))
        .filter(|at| line[*at..].starts_with([',', ';']))?;
    table::find(written::name(&line[..at])).is_some().then(|| line[at..].chars().next())?
}

/// Whether a certificate or key begins on this line and continues on the next one. Its lines belong to one value, even
/// without backslashes. Otherwise errors about unknown properties would show parts of a private key.
fn begins_pem(line: &str) -> bool {
    line.contains("-----BEGIN ") && !line.contains(PEM_END)
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{C}')
}

fn ends_with_a_free_backslash(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// Splits a line at the first unescaped `=`, `:` or space. Spaces at the end belong to the value.
fn split(line: &str) -> (&str, &str) {
    let mut is_protected = false;
    let end = line.find(|c| {
        let ends = !is_protected && (is_blank(c) || matches!(c, '=' | ':'));
        is_protected = c == '\\' && !is_protected;
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(is_blank);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(is_blank))
}

/// Replaces escape sequences; `None` if `\u` is not followed by four hex digits.
fn unescape(text: &str) -> Option<String> {
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    let push = |units: &mut Vec<u16>, c: char| units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    while let Some(c) = chars.next() {
        if c != '\\' {
            push(&mut units, c);
            continue;
        }
        match chars.next() {
            None => {}
            Some('t') => push(&mut units, '\t'),
            Some('n') => push(&mut units, '\n'),
            Some('r') => push(&mut units, '\r'),
            Some('f') => push(&mut units, '\u{C}'),
            Some('u') => {
                let digits = chars.as_str().get(..4).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()))?;
                units.push(u16::from_str_radix(digits, 16).ok()?);
                chars.nth(3);
            }
            Some(other) => push(&mut units, other),
        }
    }
    // Characters above \uFFFF consist of two escape sequences.
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read_as_java_reads_them() {
        let cases: &[(&str, &[(&str, &str)])] = &[
            ("", &[]),
            ("# a=b\n! c=d\n \t# e=f\n\n", &[]),
            ("a=b", &[("a", "b")]),
            ("a:b\r\nc d\re = f", &[("a", "b"), ("c", "d"), ("e", "f")]),
            ("a", &[("a", "")]),
            ("  a  =  b  ", &[("a", "b  ")]),
            ("a==b", &[("a", "=b")]),
            ("a : = b", &[("a", "= b")]),
            ("a=1\na=2", &[("a", "2")]),
            ("a=b\\\n   c\\\n\td\ne=f", &[("a", "bcd"), ("e", "f")]),
            ("a=b\\\n# c\nd=e", &[("a", "b# c"), ("d", "e")]),
            ("a=b\\\\\nc=d", &[("a", "b\\"), ("c", "d")]),
            ("# a\\\nb=c", &[("b", "c")]),
            ("a\\ b\\=c\\:d=e", &[("a b=c:d", "e")]),
            ("a=\\t\\n\\x\\u0041\\uD83D\\uDE00", &[("a", "\t\nxA\u{1F600}")]),
            ("a=ü${file:C:\\\\x}", &[("a", "ü${file:C:\\x}")]),
            ("a=b\\", &[("a", "b")]),
        ];
        for (text, expected) in cases {
            let expected: ClientProperties = expected.iter().copied().collect();
            let found = PropertiesFile::parse(text.as_bytes()).unwrap_or_else(|wrong| panic!("{text:?}: {wrong:?}"));
            assert_eq!(found.properties.0, expected.0, "{text:?}");
        }
    }

    fn wrong(text: &[u8]) -> Vec<String> {
        PropertiesFile::parse(text).err().expect("wrong")
    }

    #[test]
    fn a_broken_escape_is_named_by_its_line_and_nothing_else() {
        for text in ["a=b\n\nSECRET=SECRET\\u12G4", "a=\\\nb\nSECRET=\\uD83D", "a=b\n#\nSECRET\\u1"] {
            let wrong = wrong(text.as_bytes());
            assert!(wrong.len() == 1 && wrong[0].starts_with("line 3,") && !wrong[0].contains("SECRET"), "{wrong:?}");
        }
    }

    #[test]
    fn a_byte_of_a_code_page_is_accepted_in_a_comment_and_named_in_a_value() {
        let text = b"# K\xF6ln\ngroup.id=k\xF6ln\nclient.id=a\\\n  \xFC\n";
        let places: Vec<String> = wrong(text).iter().map(|text| text.split(": ").next().unwrap().to_owned()).collect();
        assert_eq!(places, ["line 2, column 11", "line 4, column 3"]);
        assert!(PropertiesFile::parse(b"# K\xF6ln\na=b\n! K\xF6ln").is_ok());
    }

    #[test]
    fn a_key_in_pem_format_is_one_value_with_and_without_backslashes() {
        for (end, expected) in [
            ("\n", "-----BEGIN K-----\nc4n/\nary=\n-----END K-----"),
            ("\\\n", "-----BEGIN K-----c4n/ary=-----END K-----"),
        ] {
            let text = "ssl.key.pem=-----BEGIN K-----\nc4n/\nary=\n-----END K-----".replace('\n', end);
            let file = PropertiesFile::parse(format!("{text}\na=b\n").as_bytes()).ok().unwrap();
            let expected = [("a", "b"), ("ssl.key.pem", expected)].into_iter().collect::<ClientProperties>();
            assert_eq!(file.properties.0, expected.0);
        }
    }

    #[test]
    fn a_value_has_a_place() {
        let file = PropertiesFile::parse("# ü\n  \u{A0}a = 1\n\"b\"=\"2\"\nc \\\n =3".as_bytes()).ok().unwrap();
        let places: Vec<_> = file.places.iter().map(|(key, place)| (key.as_str(), place.line, place.column)).collect();
        assert_eq!(places, [("a", 2, 8), ("b", 3, 5), ("c", 4, 4)]);
    }

    #[test]
    fn a_file_of_a_spreadsheet_is_recognised() {
        for text in ["Name,Value\nlinger.ms,5\n", "\"linger.ms\";\"5\"\n"] {
            let wrong = wrong(text.as_bytes());
            assert!(wrong[0].contains("as spreadsheets do: write each line as NAME=VALUE"), "{wrong:?}");
        }
        assert!(PropertiesFile::parse(b"bootstrap.servers a:1,b:2\nlinger.ms\t5").is_ok());
    }
}
