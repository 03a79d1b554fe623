//! `replisome demo --keep`: makes the fleet whole again after the script, and leaves it to the user.

use std::env;
use std::time::Duration;

use common::shell::word;
use common::states::ControllerRole;
use tokio::time::sleep;

use super::clusters::{GENTLE, ROUTE};
use super::fleet::{CONTROLLERS, WORKERS, worker_name};
use super::runner::Runner;
use super::screen::{Style, StyledLine};
use crate::output::failure::Failure;

/// How often the processes are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Starts the killed processes and the producer again.
pub async fn prepare(runner: &Runner) -> Result<(), Failure> {
    // It would collect arrival times without end.
    runner.arrivals.thread.stop()?;
    runner.producer.replace(runner.clusters.producer(GENTLE)?);
    runner.fleet.children.restart_killed()?;
    let is_whole = async || {
        let controllers = runner.fleet.controllers().await.ok()?;
        let voters = controllers.iter().filter(|controller| {
            matches!(ControllerRole::parse(&controller.role), Some(ControllerRole::Leader | ControllerRole::Follower))
        });
        let workers = runner.fleet.live_workers().await.ok()?;
        ((voters.count() as u64, workers as u64) == (CONTROLLERS, WORKERS)).then_some(())
    };
    runner.until("starting the killed processes again", is_whole).await
}

/// What to try.
pub fn hints(runner: &Runner, console: &str) -> Vec<StyledLine> {
    let (heading, plain) =
        (|text| StyledLine::new(Style::Bold, text), |text: String| StyledLine::new(Style::Plain, text));
    let tip = |command: String, what: &str| plain(format!("  {command:<38}# {what}"));
    let worker = worker_name(1);
    let mut lines = vec![
        heading(""),
        heading("The fleet and the producer run until Ctrl-C. Open the console:"),
        plain(format!("  {console}")),
        heading("And try this in another terminal:"),
    ];
    lines.extend(folder().map(|folder| plain(format!("  export PATH={folder}:\"$PATH\""))));
    lines.extend([
        plain(format!("  export REPLISOME_CONTROLLERS={}", runner.fleet.addresses)),
        tip("replisome status --watch".to_owned(), "the fleet on one page"),
        tip(format!("kill -9 {}", runner.fleet.children.id(&worker)), &format!("the partitions of {worker} move")),
        tip(format!("replisome route pause {ROUTE}"), "the lag grows"),
        tip(format!("replisome route resume {ROUTE}"), "and shrinks again"),
        tip(format!("replisome worker drain {}", worker_name(WORKERS)), "the others take its partitions"),
        tip("replisome event list".to_owned(), "what happened, and why"),
    ]);
    lines
}

/// Reports each process that ends; the user may have killed it. Returns only if the producer fails.
pub async fn watch(runner: &Runner) -> Result<!, Failure> {
    loop {
        runner.producer.borrow().thread.check()?;
        for process in runner.fleet.children.newly_ended() {
            let args: Vec<String> = process.args.iter().map(word).collect();
            runner.print(&StyledLine::new(Style::Bold, format!("{} has ended. To start it again:", process.name)))?;
            runner.print(&StyledLine::new(Style::Plain, format!("  replisome {}", args.join(" "))))?;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// The folder of this binary, quoted for a shell, unless the shell searches it already.
fn folder() -> Option<String> {
    let program = env::current_exe().ok()?;
    let folder = program.parent()?;
    let is_searched = env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|path| path == folder);
    (!is_searched).then(|| word(&folder.display()))
}
