//! The command `replisome`: parses the command line, runs one verb, and returns its exit code.
//!
//! It may use all other crates. Only it and `worker/net` use `kafka/net`.
//!
//! ```text
//! main ─┬─ commands/   the nouns and verbs ─┬─ client/   finds the leader, over gRPC
//!       │                                   └─ run/      runs a controller or a worker, with config_file/ and daemon/
//!       ├─ mirror/     MirrorMaker 1's command: controller and worker in one process
//!       └─ demo/       the product in one minute, on embedded brokers
//!
//! below all of them:   input/ (values and files), output/ (tables, JSON, progress, failures),
//!                      help/ (examples), explain/ (what each code means),
//!                      trial/ (the load and the verdict of the demo and the drill), host (the process around a command)
//! ```
//!
//! This crate owns the flags, the configuration files, the messages and the exit codes. `controller` makes the
//! decisions of a fleet, `worker` copies records, and `kafka` contains the Kafka clients.

mod client;
mod commands;
mod config_file;
mod daemon;
mod demo;
mod explain;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod help;
mod host;
mod input;
mod mirror;
mod output;
#[cfg(test)]
mod reference_test;
#[cfg(test)]
mod released_test;
mod run;
mod trial;

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;

use anstream::{AutoStream, ColorChoice};
use clap::error::{ContextKind, ContextValue};
use clap::{Args, Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use common::printable;

pub use crate::config_file::{ControllerFile, WorkerFile};
pub use crate::host::Host;
use crate::output::failure::Failure;

/// Copies topics between Kafka clusters, without consumer group rebalances.
#[derive(Parser)]
#[command(
    name = "replisome",
    version = common::version::full(),
    max_term_width = help::WIDTH_MAX,
    arg_required_else_help = true,
    after_help = "\
To copy topics (each command has examples in its -h):\n  \
1. Start `replisome controller run` on 1, 3 or 5 machines.\n  \
2. Start `replisome worker run` on one or more machines.\n  \
3. Set REPLISOME_CONTROLLERS to the address of a controller, such as 127.0.0.1:7401.\n  \
4. Add both Kafka clusters with `replisome cluster add`.\n  \
5. Add a route between them with `replisome route add`.\n  \
6. Check the result with `replisome status` and `replisome verify`.\n\n\
To migrate applications, use `replisome group move` and `replisome route switch` (migration.md).\n\
If a cluster is lost, use `replisome route failover` (failover.md).\n\n\
The manual is docs/README.md, in /usr/share/doc/replisome or the source tree."
)]
struct CommandLine {
    #[command(subcommand)]
    verb: Verb,
}

/// The verb on the command line.
#[derive(Subcommand)]
enum Verb {
    /// Copy topics with one process, using the flags, files and consumer group of MirrorMaker 1
    Mirror(Box<mirror::MirrorArgs>),
    /// Run a one-minute demo on embedded brokers: kill a worker and the leader, and check every record
    Demo(demo::DemoArgs),
    /// Show the fleet on one page: its problems with their remedies, its routes and their lag
    Status(commands::status::StatusCommand),
    Explain(commands::explain::ExplainCommand),
    Console(commands::console::ConsoleCommand),
    Apply(commands::apply::ApplyCommand),
    Import(commands::import::ImportCommand),
    Cluster(commands::cluster::ClusterCommand),
    Route(Box<commands::route::RouteCommand>),
    Topic(commands::topic::TopicCommand),
    Group(commands::group::GroupCommand),
    Offset(commands::offset::OffsetCommand),
    Verify(commands::verify::VerifyCommand),
    Drill(commands::drill::DrillCommand),
    Assignment(commands::assignment::AssignmentCommand),
    Rebalance(commands::rebalance::RebalanceCommand),
    Worker(commands::worker::WorkerCommand),
    Controller(commands::controller::ControllerCommand),
    Event(commands::event::EventCommand),
    Token(commands::token::TokenCommand),
    Tls(commands::tls::TlsCommand),
    /// Print a completion script for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    ManPages {
        /// The directory for the pages, such as ~/.local/share/man/man1
        directory: PathBuf,
    },
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    kafka_net::librdkafka::start_openssl();
    run_line(&mut command(), std::env::args_os()).into()
}

/// Runs several command lines in one process, and builds their parser only once.
pub struct Commands(Command);

impl Default for Commands {
    fn default() -> Self {
        Self(command())
    }
}

impl Commands {
    /// Runs a command on this thread, which keeps the host. The first word names the program. Returns the exit code.
    pub fn run(&mut self, host: Rc<dyn Host>, words: impl IntoIterator<Item = OsString>) -> u8 {
        host::set_current(host);
        run_line(&mut self.0, words)
    }
}

fn run_line(command: &mut Command, words: impl IntoIterator<Item = OsString>) -> u8 {
    let matches = command.try_get_matches_from_mut(client::behind_the_noun(words));
    let outcome = match matches.and_then(|matches| CommandLine::from_arg_matches(&matches)) {
        Ok(line) => run(line.verb).map(|()| 0),
        Err(mut error) => {
            drop_hidden_suggestion(&mut error);
            suggest_nouns(&mut error);
            show_control_characters(&mut error);
            not_run(&error)
        }
    };
    outcome.unwrap_or_else(|failure| {
        output::failure(failure.label, &failure);
        failure.exit as u8
    })
}

/// Runs one verb.
fn run(verb: Verb) -> Result<(), Failure> {
    match verb {
        Verb::Mirror(args) => mirror::run(&args),
        Verb::Demo(args) => demo::run(&args),
        Verb::Status(status) => status.run(),
        Verb::Explain(explain) => explain.run(),
        Verb::Console(console) => console.run(),
        Verb::Apply(apply) => apply.run(),
        Verb::Import(import) => import.run(),
        Verb::Cluster(cluster) => cluster.run(),
        Verb::Route(route) => route.run(),
        Verb::Topic(topic) => topic.run(),
        Verb::Group(group) => group.run(),
        Verb::Offset(offset) => offset.run(),
        Verb::Verify(verify) => verify.run(),
        Verb::Drill(drill) => drill.run(),
        Verb::Assignment(assignment) => assignment.run(),
        Verb::Rebalance(rebalance) => rebalance.run(),
        Verb::Worker(worker) => worker.run(),
        Verb::Controller(controller) => controller.run(),
        Verb::Event(event) => event.run(),
        Verb::Token(token) => token.run(),
        Verb::Tls(tls) => tls.run(),
        Verb::Completions { shell } => completions(shell),
        Verb::ManPages { directory } => commands::man_pages::write(command(), &directory),
    }
}

/// Prints why no verb runs: an invalid command line, or a request for help or the version, which succeeds.
fn not_run(error: &clap::Error) -> Result<u8, Failure> {
    let styled = error.render();
    let text = |colours| if colours == ColorChoice::Never { styled.to_string() } else { styled.ansi().to_string() };
    if error.use_stderr() {
        let _ = host::current().write_stderr(&text(AutoStream::choice(&io::stderr())));
    } else {
        output::is_read(host::current().write_stdout(&text(AutoStream::choice(&io::stdout()))))?;
    }
    Ok(u8::try_from(error.exit_code()).unwrap_or(2))
}

/// Removes the suggestion of a hidden flag from an error. Hidden flags exist only to explain why they are rejected.
fn drop_hidden_suggestion(error: &mut clap::Error) {
    let is_hidden = |flag: &str| {
        let is_it =
            |arg: &clap::Arg| arg.is_hide_set() && arg.get_long().is_some_and(|long| flag == format!("--{long}"));
        command().get_subcommands().any(|verb| verb.get_arguments().any(is_it))
    };
    if let Some(ContextValue::String(flag)) = error.get(ContextKind::SuggestedArg)
        && is_hidden(flag)
    {
        error.remove(ContextKind::SuggestedArg);
    }
}

/// For an unknown command that is a verb of some nouns, such as `failover`, suggests the complete commands.
fn suggest_nouns(error: &mut clap::Error) {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return };
    let root = command();
    let nouns = root.get_subcommands().filter(|noun| noun.find_subcommand(word).is_some());
    let commands = Vec::from_iter(nouns.map(|noun| format!("'replisome {} {word}'", noun.get_name())));
    if !commands.is_empty() {
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = format!("did you mean {}?", commands.join(" or "));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}

/// Shows the control characters in the words that an error quotes as text.
fn show_control_characters(error: &mut clap::Error) {
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(word)) = error.get(kind)
            && word.contains(printable::is_control)
        {
            let shown = printable::line(word).into_owned();
            error.insert(kind, ContextValue::String(shown));
            // The tip repeats the word.
            error.remove(ContextKind::Suggested);
        }
    }
}

/// Builds the command line. Hides the fleet options in the help of verbs that contact no fleet.
fn command() -> Command {
    let flags = client::FleetArgs::augment_args(Command::new("flags"));
    let hidden: Vec<_> = flags.get_arguments().map(|flag| flag.clone().hide(true)).collect();
    let mut command = CommandLine::command();
    for (noun, verb) in [("worker", "run"), ("controller", "run"), ("controller", "restore"), ("controller", "repair")]
    {
        let hidden = hidden.clone();
        command = command.mut_subcommand(noun, |noun| noun.mut_subcommand(verb, |verb| verb.args(hidden)));
    }
    help::with_sections(help::with_examples(command))
}

/// Prints the completion script.
fn completions(shell: clap_complete::Shell) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(), "replisome", &mut script);
    output::verbatim(String::from_utf8_lossy(&script).trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_that_help_does_not_show_is_not_suggested() {
        for (flag, suggested) in [("--message.handlr", None), ("--whitelst", Some("--whitelist"))] {
            let mut error = command().try_get_matches_from(["replisome", "mirror", flag, "a"]).unwrap_err();
            drop_hidden_suggestion(&mut error);
            let text = error.to_string();
            assert_eq!(text.contains("similar"), suggested.is_some(), "{text}");
            assert!(suggested.is_none_or(|suggested| text.contains(suggested)), "{text}");
        }
    }

    #[test]
    fn a_verb_without_its_noun_gets_the_complete_command() {
        let mut error = command().try_get_matches_from(["replisome", "failover", "west-east"]).unwrap_err();
        suggest_nouns(&mut error);
        assert!(error.to_string().contains("did you mean 'replisome route failover'?"), "{error}");
    }

    #[test]
    fn only_a_command_that_reads_may_leave_out_its_route() {
        let parses = |line: &str| command().try_get_matches_from(format!("replisome {line}").split(' ')).is_ok();
        let reads = "route describe,route wait,route plan,route recover,route switch --dry-run,route failover --dry-run,\
                     verify,topic describe t,group describe g,offset translate t:0:0";
        let changes = "route update,route pause,route resume,route remove,route switch,route failover,\
                       route recover --dismiss,route recover --to x,topic pause t,topic remove t";
        assert_eq!(Vec::from_iter(reads.split(',').filter(|line| !parses(line))), [""; 0]);
        assert_eq!(Vec::from_iter(changes.split(',').filter(|line| parses(line))), [""; 0]);
    }

    #[test]
    fn the_command_line_definition_is_consistent() {
        CommandLine::command().debug_assert();
        command().debug_assert();
    }
}
