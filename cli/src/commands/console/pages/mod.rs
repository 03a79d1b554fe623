//! The HTML of the console: replies of the fleet in, markup out. Pure. The templates escape each value.
//!
//! Each child of `main` has an id. `live.js` loads the page again and replaces the children that have changed.

pub mod change;
mod chart;
pub mod events;
pub mod fleet;
pub mod map;
pub mod migration;
#[cfg(test)]
mod pages_test;
mod parts;
mod readiness;
pub mod route;
pub mod switch;
pub mod topic;
mod topology;
pub mod worker;

use std::time::Duration;

use common::plural::counted;
use common::states::Severity;
use maud::{DOCTYPE, Markup, html};
use proto::v1::{GetStatusReply, Problem};

use super::request::query::Query;
use crate::output::failure::{Exit, Failure};

/// The least pause before a browser loads a page again.
pub const REFRESH: Duration = Duration::from_secs(1);
const NO_CONTROLLER: &str = "No controller responds";

/// What each page knows.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub status: &'a GetStatusReply,
    pub query: &'a Query,
    pub may_change: bool,
}

pub struct Page {
    pub title: String,
    /// Whether the browser keeps it up to date.
    pub is_live: bool,
    pub content: Markup,
}

impl Page {
    fn live(title: impl Into<String>, content: Markup) -> Self {
        Self { title: title.into(), is_live: true, content }
    }
}

/// The whole document.
pub fn frame(view: View<'_>, page: Page) -> Markup {
    document(view, page, "./")
}

/// The whole document for a path such as `/a/b`. All pages are in one folder, so its links must lead up to that folder.
pub fn nested_path(view: View<'_>, path: &str, failure: &Failure) -> Markup {
    let root = "../".repeat(path.matches('/').skip(1).count());
    document(view, failure_page(failure, &root), &root)
}

/// `root` is the relative link to the folder of the pages.
fn document(View { status, may_change, .. }: View<'_>, page: Page, root: &str) -> Markup {
    let (tone, health) = match (status.led, status.problems.len()) {
        (false, 0) => ("bad", "State unknown".to_owned()),
        (false, _) => ("bad", "No leader".to_owned()),
        (true, 0) => ("good", "No problems".to_owned()),
        (true, _) => count_problems(&status.problems),
    };
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (page.title) " · Replisome" }
                link rel="icon" href={ (root) "icon.svg" };
                link rel="stylesheet" href={ (root) "style.css" };
                script defer src={ (root) "live.js" } {}
            }
            body data-refresh-ms=[page.is_live.then_some(REFRESH.as_millis())] data-without-leader[!status.led || page.title == NO_CONTROLLER] {
                a .skip href="#main" { "Skip to the content" }
                header {
                    a .brand href=(root) { img src={ (root) "icon.svg" } alt=""; "Replisome" }
                    nav aria-label="Pages" { a href=(root) { "Fleet" } a href={ (root) "events" } { "Events" } }
                    div #session data-part {
                        a .state.(tone) href=(root) { (health) }
                        @if !status.caller.is_empty() { span { (status.caller) } }
                        @if !may_change { span .tag { "read-only" } }
                    }
                    button #live hidden aria-pressed="true" title="Update this page by itself" { "Live" }
                }
                p #offline .notice.bad role="alert" hidden {}
                main #main { (page.content) }
            }
        }
    }
}

/// The tone of the worst problem, and a text such as `1 critical, 2 warnings`.
fn count_problems(problems: &[Problem]) -> (&'static str, String) {
    let mut severities = Vec::from_iter(problems.iter().map(Problem::severity));
    severities.sort();
    let counts = severities.chunk_by(|one, next| one == next).map(|equal| match equal[0] {
        None => counted(equal.len(), "problem"),
        Some(Severity::Warning) => counted(equal.len(), "warning"),
        Some(severity) => format!("{} {severity}", equal.len()),
    });
    (parts::tone(severities.first().copied().flatten()), Vec::from_iter(counts).join(", "))
}

/// The page in place of one that cannot be shown, or of a change that has failed.
pub fn failure(failure: &Failure) -> Page {
    failure_page(failure, "./")
}

fn failure_page(failure: &Failure, root: &str) -> Page {
    let title = match failure.exit {
        Exit::NotFound => "Not found",
        Exit::NoController => NO_CONTROLLER,
        Exit::Unknown | Exit::TimedOut => "The outcome is unknown",
        Exit::Failed | Exit::Usage | Exit::Conflict => "That did not work",
    };
    let content = html! {
        section #failure .dialog {
            h1 { (title) }
            @for line in failure.text.lines() { p { (parts::message(line)) } }
            a .button href=(root) { "Show the fleet" }
        }
    };
    Page::live(title, content)
}
