//! Lays out a message for people: control characters become text, prose is wrapped to the width of the terminal, and each
//! suggested command gets a line of its own, so that users can copy it.

use comfy_table::Table;
use common::printable;
use common::shell::{self, Part};

/// The terminal's width in columns; `None` if stdout is not a terminal.
pub fn terminal_width() -> Option<usize> {
    Table::new().width().map(usize::from)
}

/// The same for stderr.
pub fn stderr_width() -> Option<usize> {
    Table::new().use_stderr().width().map(usize::from)
}

/// The width of a text in columns.
pub fn width(text: &str) -> usize {
    textwrap::core::display_width(text)
}

/// Lays out a message, each line behind `indent`. Without a width, prose is not wrapped.
pub fn wrap(message: &str, indent: &str, width: Option<usize>) -> String {
    let lines = |part| match (part, width) {
        (Part::Command(command), _) => format!("{indent}  {command}"),
        (Part::Prose(text), None) => format!("{indent}{text}"),
        (Part::Prose(text), Some(width)) => {
            let options = textwrap::Options::new(width).initial_indent(indent).subsequent_indent(indent);
            let options = options.break_words(false).word_separator(textwrap::WordSeparator::AsciiSpace);
            textwrap::fill(text, options.word_splitter(textwrap::WordSplitter::NoHyphenation))
        }
    };
    shell::parts(&printable::line(message)).into_iter().map(lines).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use common::command;

    use super::*;

    #[test]
    fn a_command_has_its_own_line_and_is_never_wrapped() {
        let reset = command!("kafka-consumer-groups --group {} --topic {}", "my group;touch x", "a:0,1");
        let message = format!("the group has no offsets; set them: {reset}; then start again");
        let line = "   kafka-consumer-groups --group 'my group;touch x' --topic a:0,1";
        assert_eq!(
            wrap(&message, " ", Some(26)),
            format!(" the group has no offsets;\n set them:\n{line}\n then start again")
        );
        assert_eq!(
            wrap(&message, " ", None),
            format!(" the group has no offsets; set them:\n{line}\n then start again")
        );
        assert_eq!(wrap("", "  ", Some(34)), "");
    }

    #[test]
    fn a_value_cannot_add_a_line_or_command_the_terminal() {
        assert_eq!(wrap("group a\nerror: b\x1b[2J", "", Some(80)), r"group a\nerror: b\u{1b}[2J");
    }
}
