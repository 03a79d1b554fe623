//! Lists events, once or continuously.

use std::time::Duration;

use common::ids::Revision;
use leader::base::errors::RequestError;
use model::table::{Change, Event, EventKind};
use proto::v1;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::base::{Leadership, NO_TOKEN, Server};

/// The stream of events to one client.
pub type Stream = ReceiverStream<Result<v1::Event, Status>>;

/// The maximum number of queued events per client.
const QUEUE_MAX: usize = 64;

/// How long to collect changes before the next scan of the events.
const GATHER: Duration = Duration::from_millis(50);

type Listener = mpsc::Sender<Result<v1::Event, Status>>;

/// Lists events, oldest first.
pub async fn list(server: &Server, request: v1::ListEventsRequest) -> Result<Stream, RequestError> {
    let leading = server.confirmed().await?;
    let (listener, receiver) = mpsc::channel(QUEUE_MAX);
    tokio::spawn(stream_to(server.clone(), leading, request, listener));
    Ok(ReceiverStream::new(receiver))
}

/// Sends events to one client until all are sent, the client disconnects, or the leadership ends.
async fn stream_to(server: Server, leading: Leadership, request: v1::ListEventsRequest, listener: Listener) {
    let mut revisions = leading.handle.revisions();
    let mut sent_until = Revision(request.after_revision);
    loop {
        let token_left = server.token_left(&leading.handle.state());
        if token_left == Some(Duration::ZERO) {
            // The client may have disconnected.
            let _ = listener.send(Err(Status::unauthenticated(NO_TOKEN))).await;
            return;
        }
        tokio::select! {
            sent = send(&leading, &mut sent_until, &listener) => if sent.is_err() || !request.follow { return },
            () = leading.over.cancelled() => break,
        }
        tokio::select! {
            changed = revisions.changed() => if changed.is_err() { break },
            () = sleep(token_left.unwrap_or(Duration::MAX)) => {}
            () = listener.closed() => return,
            () = leading.over.cancelled() => break,
        }
        sleep(GATHER).await;
    }
    let error = RequestError::NotLeading("this controller no longer leads".into());
    // The client may have disconnected.
    let _ = listener.send(Err(server.status(error))).await;
}

/// Sends all events after revision `sent_until`, which advances only after all events were sent.
async fn send(
    leading: &Leadership,
    sent_until: &mut Revision,
    listener: &Listener,
) -> Result<(), mpsc::error::SendError<()>> {
    let (news, revision): (Vec<v1::Event>, Revision) = {
        let state = leading.handle.state();
        let news = state.events().into_iter().filter(|event| event.revision > *sent_until).map(describe);
        (news.collect(), state.revision())
    };
    for event in news {
        listener.reserve().await?.send(Ok(event));
    }
    *sent_until = revision.max(*sent_until);
    Ok(())
}

fn describe(event: &Event) -> v1::Event {
    let Event { revision, time_ms, actor, event } = event.clone();
    v1::Event {
        revision: revision.0,
        time_ms,
        kind: kind(event.kind).to_owned(),
        route: event.route.map(Into::into).unwrap_or_default(),
        topic: event.topic.map(Into::into).unwrap_or_default(),
        partition: event.partition.map(|partition| partition.0),
        actor,
        text: event.text,
        detail: event.detail.map(Into::into),
        change: event.change.map(|change| {
            let Change { address, request, old, new } = *change;
            v1::Change { address, request_id: request.0.to_string(), old, new }
        }),
    }
}

fn kind(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Topic => "topic",
        EventKind::Pause => "pause",
        EventKind::Move => "move",
        EventKind::Session => "session",
        EventKind::Fence => "fence",
        EventKind::Admin => "admin",
        EventKind::Audit => "audit",
    }
}
