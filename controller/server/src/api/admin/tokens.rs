//! Creates and revokes tokens.

use std::time::Duration;

use common::clock::now_ms;
use common::member::Role;
use leader::base::errors::RequestError;
use model::table::Command;
use proto::v1;

use crate::base::{Server, parse};

/// The size of SHA-256.
const HASH_BYTES: usize = 32;
/// The longest time for which a token can be valid.
const VALID_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

pub async fn create(server: &Server, request: v1::CreateTokenRequest) -> Result<v1::ChangeReply, RequestError> {
    let v1::CreateTokenRequest { context, name, role, valid_ms, hash } = request;
    let context = parse::context(context)?;
    // A repeated request would compute a later expiry.
    if let Some(reply) = server.repeated(&context).await? {
        return Ok(reply);
    }
    let role = role.parse().ok().filter(|role| matches!(role, Role::Operator | Role::Viewer));
    let role = role.ok_or_else(|| RequestError::Invalid("role: a token has the role operator or viewer".into()))?;
    if hash.len() != HASH_BYTES {
        return Err(RequestError::Invalid(format!("hash: has {} bytes instead of {HASH_BYTES}", hash.len())));
    }
    if valid_ms == 0 || Duration::from_millis(valid_ms) > VALID_MAX {
        return Err(RequestError::Invalid("a token is valid for at most ten years: give a shorter time".into()));
    }
    // Otherwise whoever has a token for an hour could keep its role for ever.
    let own = server.token_left(&server.leading().await?.handle.state());
    let shorter_ms = own.map(|own| own.as_millis() as u64).filter(|own_ms| *own_ms < valid_ms);
    let expires_ms = now_ms().saturating_add_unsigned(shorter_ms.unwrap_or(valid_ms));
    let command = Command::AddToken { name: parse::name(&name)?, role, hash, expires_ms };
    let note = "connections to this fleet do not use TLS: the token has no effect until they do";
    let mut notes = if server.caller.is_none() { vec![note.to_owned()] } else { Vec::new() };
    notes.extend(
        shorter_ms.map(|_| "the token expires with yours: use a certificate to create one for longer".to_owned()),
    );
    server.change(context, command, notes).await
}

pub async fn revoke(server: &Server, request: v1::RevokeTokenRequest) -> Result<v1::ChangeReply, RequestError> {
    let command = Command::RemoveToken { name: parse::name(&request.name)? };
    server.change(parse::context(request.context)?, command, Vec::new()).await
}
