//! Requests what is left to move, for `route describe` and the console.

use proto::v1::{GetMigrationReply, GetMigrationRequest};
use tonic::{Code, Response};

use crate::client::{Admin, Fleet};
use crate::output::failure::Failure;
use crate::output::migration::MigrationFields;

/// `None` if the route cannot be switched, or the leader is of an earlier release.
pub async fn read(fleet: &Fleet, route: &str) -> Result<Option<MigrationFields>, Failure> {
    let request = GetMigrationRequest { route: route.to_owned() };
    let call = async |mut admin: Admin| match admin.get_migration(request.clone()).await {
        // With TLS, a controller denies the calls that it does not know. Whoever may list routes may make this one.
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) => {
            Ok(Response::new(GetMigrationReply::default()))
        }
        response => response,
    };
    Ok(fleet.client.read(call).await?.migration.map(MigrationFields::from))
}
