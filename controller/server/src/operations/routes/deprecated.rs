//! Warns operators of clients that switch routes with a deprecated call. Never refuses or fails the call.

use common::ids::RouteName;
use leader::RequestContext;
use model::table::{Command, EventKind, Feature, NewEvent};
use tracing::warn;

use crate::base::Server;

/// Records an event after `call` has switched `route`.
pub async fn record_warning(server: &Server, context: RequestContext, call: &str, route: &RouteName) {
    let Ok(leading) = server.leading().await else { return };
    // Such a fleet refuses `StartSwitch`, so even the current CLI needs the deprecated calls.
    if !leading.handle.state().supports(Feature::SwitchesInProgress) {
        return;
    }
    let text = format!(
        "warning: {call} is deprecated, because it does not check that records and groups are at the target; use \
         StartSwitch, or upgrade the CLI"
    );
    let event = NewEvent::new(EventKind::Admin, text).on_route(route);
    let actor = server.signed(context).actor;
    if let Err(error) = leading.handle.propose(&actor, Command::RecordEvents(vec![event])).await {
        warn!(%route, call, %error, "recording the use of a deprecated call failed");
    }
}
