//! Enables the newest data format in an upgraded fleet.

use leader::base::errors::RequestError;
use model::table::Command;
use model::table::stored::NEWEST;
use proto::v1;

use super::routes::engines;
use crate::base::{Server, parse};

pub async fn upgrade(server: &Server, request: v1::UpgradeFormatRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    // Such workers would copy the late copies of a lost worker back.
    if let Some(older) = engines::older_workers(server, |worker| worker.batch_filters).await? {
        return Err(RequestError::Conflict(older));
    }
    server.change(context, Command::EnableFormat { format: NEWEST }, Vec::new()).await
}
