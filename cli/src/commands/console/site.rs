//! Which page answers a path, and what is read for it.

use hyper::StatusCode;
use maud::Markup;
use proto::v1::{AdvanceSwitchReply, GetStatusReply, ListAssignmentsRequest};

use super::pages::{self, Page, View};
use super::reads::Reads;
use super::request::action::Action;
use super::request::query::Query;
use crate::commands::route::migration;
use crate::commands::switch::dry_run::{self, Depth};
use crate::output::failure::{Exit, Failure};

/// The rows of a table, and the cells of a map. They bound the size of a page.
const ROWS: u32 = 50;
const CELLS: u32 = 2_000;

pub enum Reply {
    Page(StatusCode, Markup),
    Redirect(String),
}

pub struct Site {
    reads: Reads,
    is_read_only: bool,
}

impl Site {
    pub fn new(reads: Reads, is_read_only: bool) -> Self {
        Self { reads, is_read_only }
    }

    pub async fn show(&self, path: &str, query: &Query) -> Reply {
        if path.matches('/').count() > 1 {
            let status = self.reads.status().await.unwrap_or_default();
            let page = pages::nested_path(self.view(&status, query), path, &missing("page", path));
            return Reply::Page(StatusCode::NOT_FOUND, page);
        }
        let status = match self.reads.status().await {
            Ok(status) => status,
            Err(failure) => return failed(self.view(&GetStatusReply::default(), query), &failure),
        };
        let view = self.view(&status, query);
        let page = if status.led { self.page(path, view).await } else { Ok(pages::fleet::without_leader(view)) };
        page.map_or_else(|failure| failed(view, &failure), |page| Reply::Page(StatusCode::OK, pages::frame(view, page)))
    }

    /// Makes the change that a confirmed form asks for. The leader checks the role.
    pub async fn change(&self, form: &Query) -> Reply {
        let status = self.reads.status().await.unwrap_or_default();
        let view = self.view(&status, form);
        let (code, outcome) = match Action::parse(form) {
            _ if self.is_read_only => (Some(StatusCode::FORBIDDEN), Err(read_only())),
            Ok(action) => {
                let sent = action.send(&self.reads.fleet, form).await;
                (status.read_only.then_some(StatusCode::FORBIDDEN), sent.map(|reply| (action, reply.notes)))
            }
            Err(failure) => (None, Err(failure)),
        };
        self.reads.forget_status().await;
        let (code, page) = match outcome {
            Ok((action, notes)) if notes.is_empty() => return Reply::Redirect(action.page()),
            Ok((action, notes)) => (StatusCode::OK, pages::change::done(&action, &notes)),
            Err(failure) => (code.unwrap_or(code_of(&failure)), Page { is_live: false, ..pages::failure(&failure) }),
        };
        Reply::Page(code, pages::frame(view, page))
    }

    fn view<'a>(&self, status: &'a GetStatusReply, query: &'a Query) -> View<'a> {
        View { status, query, may_change: !self.is_read_only && !status.read_only }
    }

    async fn page(&self, path: &str, view: View<'_>) -> Result<Page, Failure> {
        let (reads, View { status, query, .. }) = (&self.reads, view);
        let [route, topic, worker] = ["route", "topic", "worker"].map(|key| query.get(key));
        let find_route =
            || status.routes.iter().find(|known| known.name == route).ok_or_else(|| missing("route", route));
        let filter = |route: &str, topic: &str, worker: &str| {
            let [route, topic, worker] = [route, topic, worker].map(str::to_owned);
            ListAssignmentsRequest { route, topic, worker, ..ListAssignmentsRequest::default() }
        };
        let rows = query.window("rows", ROWS);
        Ok(match path {
            "/" => {
                let (history, clusters) = tokio::try_join!(reads.history(""), reads.clusters())?;
                pages::fleet::page(view, rows, query.window("workers", ROWS), &history, &clusters)
            }
            "/route" => {
                let found = find_route()?;
                let (history, cells, topics, groups, coverage) = tokio::try_join!(
                    reads.history(route),
                    reads.partitions(filter(route, "", ""), query.window("cells", CELLS)),
                    reads.topics(route, "", rows),
                    reads.groups(route, query.window("groups", ROWS)),
                    reads.coverage(found),
                )?;
                pages::route::page(
                    view,
                    found,
                    &history,
                    &pages::map::fitted(cells),
                    &topics,
                    &groups,
                    coverage.as_ref(),
                )
            }
            "/switch" => {
                let found = find_route()?;
                let depth = if view.may_change { Depth::WithClusters } else { Depth::Preview };
                let result = match found.switched {
                    true => Ok(AdvanceSwitchReply::default()),
                    false => dry_run::for_console(&reads.fleet, found, depth).await?,
                };
                pages::switch::page(found, &result)
            }
            "/migration" => {
                find_route()?;
                let left = migration::read(&reads.fleet, route).await?;
                pages::migration::page(view, route, left.as_ref(), rows, query.window("groups", ROWS))
            }
            "/topic" => {
                find_route()?;
                let found = reads.topics(route, topic, Query::default().window("", 1)).await?.rows.pop();
                let found = found.filter(|found| found.topic == topic).ok_or_else(|| missing("topic", topic))?;
                pages::topic::page(view, &found, &reads.partitions(filter(route, topic, ""), rows).await?)
            }
            "/worker" => {
                let found =
                    status.workers.iter().find(|known| known.id == worker).ok_or_else(|| missing("worker", worker))?;
                pages::worker::page(view, found, &reads.partitions(filter("", "", worker), rows).await?)
            }
            "/events" => {
                pages::events::page(view, &rows.of(reads.events(|event| pages::events::matches(query, event)).await?))
            }
            "/confirm" if view.may_change => {
                let action = Action::parse(query)?;
                let moved = if let Action::Move(id) = &action { Some(reads.partition(id).await?) } else { None };
                pages::change::confirm(view, &action, moved.as_ref())
            }
            "/confirm" => return Err(read_only()),
            _ => return Err(missing("page", path)),
        })
    }
}

fn failed(view: View<'_>, failure: &Failure) -> Reply {
    Reply::Page(code_of(failure), pages::frame(view, pages::failure(failure)))
}

fn code_of(failure: &Failure) -> StatusCode {
    match failure.exit {
        Exit::Usage => StatusCode::BAD_REQUEST,
        Exit::NotFound => StatusCode::NOT_FOUND,
        Exit::Conflict => StatusCode::CONFLICT,
        Exit::Failed => StatusCode::BAD_GATEWAY,
        Exit::Unknown | Exit::TimedOut => StatusCode::GATEWAY_TIMEOUT,
        Exit::NoController => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn missing(noun: &str, name: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("there is no {noun} {name}"))
}

fn read_only() -> Failure {
    Failure::conflict("this console is read-only; changes need the role operator, and a console without --read-only")
}
