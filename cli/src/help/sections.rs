//! Groups the top-level commands in `replisome --help`. Clap has headings for flags, but not for commands.

use clap::Command;

use super::WIDTH_MAX;

struct Section {
    heading: &'static str,
    commands: &'static [&'static str],
}

/// The usual commands come first.
const SECTIONS: &[Section] = &[
    Section { heading: "Get started", commands: &["demo", "mirror"] },
    Section { heading: "Set up replication", commands: &["cluster", "route", "topic", "apply", "import"] },
    Section {
        heading: "Monitor and check",
        commands: &["status", "explain", "console", "group", "offset", "verify", "drill", "event"],
    },
    Section { heading: "Run a fleet", commands: &["controller", "worker", "assignment", "rebalance", "tls", "token"] },
    Section { heading: "Shell and help", commands: &["completions", "man-pages", "help"] },
];

/// Replaces the list of commands in the help by the sections.
pub fn with_sections(root: Command) -> Command {
    let style = *root.get_styles().get_header();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for section in SECTIONS {
        template.push_str(&format!("{style}{}:{style:#}\n{}\n", section.heading, command_list(&root, section)));
    }
    template.push_str(&format!("{style}Options:{style:#}\n"));
    template.push_str("{options}{after-help}");
    root.help_template(template)
}

/// Lets clap align and wrap the commands of one section.
fn command_list(root: &Command, section: &Section) -> String {
    let mut list =
        Command::new("section").disable_help_subcommand(true).max_term_width(WIDTH_MAX).help_template("{subcommands}");
    for &name in section.commands {
        let about = if name == "help" {
            // Clap adds this command only when it parses the command line.
            "Print this message, or the help of a command".to_owned()
        } else {
            root.find_subcommand(name).and_then(Command::get_about).expect("each command has a summary").to_string()
        };
        list = list.subcommand(Command::new(name).about(about));
    }
    list.render_help().ansi().to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_help_lists_each_command_once() {
        let mut root = crate::command();
        root.build();
        let help = root.render_help().to_string();
        let first_words: Vec<&str> =
            help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
        for command in root.get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = command.get_name();
            let count = first_words.iter().filter(|word| **word == name).count();
            assert_eq!(count, 1, "`{name}` must be in exactly one of the SECTIONS:\n{help}");
        }
    }
}
