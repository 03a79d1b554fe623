//! `replisome token …`: tokens, with which people and scripts use the fleet without a certificate.

use std::time::Duration;

use ::tls::token;
use clap::Subcommand;
use jiff::Timestamp;
use proto::v1::{CreateTokenRequest, ListTokensRequest, RevokeTokenRequest, Token};
use serde::Serialize;

use crate::client::{Admin, Fleet, FleetArgs};
use crate::input::values::long_duration;
use crate::output;
use crate::output::failure::Failure;
use crate::output::print::{self, Column, Format, Row};
use crate::output::units;

/// Manage tokens, which replace certificates for people and scripts
///
/// Set a token in REPLISOME_TOKEN. The folder that --tls names then needs only the file ca.crt.
#[derive(clap::Args)]
pub struct TokenCommand {
    #[command(flatten)]
    fleet: FleetArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Create a token and print it; it cannot be shown again
    Create {
        /// Name for the event history, and to revoke it
        name: String,
        /// What it allows: viewer shows the fleet, operator also changes it
        #[arg(long, value_name = "operator|viewer")]
        role: String,
        /// How long it is valid
        #[arg(long, value_name = "TIME", default_value = "90d", value_parser = long_duration)]
        ttl: Duration,
    },
    /// List all tokens
    #[command(visible_alias = "ls")]
    List,
    /// Revoke a token at once
    Revoke {
        /// Name of the token
        name: String,
    },
}

/// A new token in JSON output.
#[derive(Serialize)]
struct NewToken {
    name: String,
    role: String,
    token: String,
    revision: u64,
}

/// A token in JSON output.
#[derive(Serialize)]
struct TokenRow {
    name: String,
    role: String,
    created: String,
    created_by: String,
    expires: String,
    /// By the clock of this machine.
    expired: bool,
}

impl From<Token> for TokenRow {
    fn from(Token { name, role, created_ms, expires_ms, created_by }: Token) -> Self {
        let expired = expires_ms <= Timestamp::now().as_millisecond();
        Self { name, role, created: units::time(created_ms), created_by, expires: units::time(expires_ms), expired }
    }
}

impl Row for TokenRow {
    const COLUMNS: &'static [Column] = &[
        Column::text("NAME"),
        Column::text("ROLE"),
        Column::text("EXPIRES"),
        Column::text("CREATED").optional(),
        Column::text("CREATED BY").optional(),
        Column::text("STATE"),
    ];

    fn cells(&self) -> Vec<String> {
        let Self { name, role, created, created_by, expires, expired } = self;
        let state = if *expired { "expired" } else { "valid" };
        [name, role, expires, created, created_by, state].map(str::to_owned).to_vec()
    }
}

impl TokenCommand {
    /// Runs the verb.
    pub fn run(self) -> Result<(), Failure> {
        match self.verb {
            Verb::Create { name, role, ttl } => self.fleet.run(async |fleet| create(fleet, name, role, ttl).await),
            Verb::List => self.fleet.run(async |fleet| list(fleet).await),
            Verb::Revoke { name } => self.fleet.run(async |fleet| revoke(fleet, name).await),
        }
    }
}

async fn create(fleet: Fleet, name: String, role: String, ttl: Duration) -> Result<(), Failure> {
    // The fleet receives only the hash.
    let token = token::create();
    let valid_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    let request = CreateTokenRequest {
        context: None,
        name: name.clone(),
        role: role.clone(),
        valid_ms,
        hash: token::hash(&token),
    };
    let call = async |mut admin: Admin, context| {
        admin.create_token(CreateTokenRequest { context: Some(context), ..request.clone() }).await
    };
    let reply = fleet.client.change("replisome token list", call).await?;
    print::notes(&reply);
    match fleet.format {
        Format::Json => print::json(&NewToken { name, role, token, revision: reply.revision }),
        Format::Table => {
            output::note(format!("token {name} created; keep it secret, it is not shown again"));
            output::result(token)
        }
    }
}

async fn list(fleet: Fleet) -> Result<(), Failure> {
    let reply = fleet.client.read(async |mut admin| admin.list_tokens(ListTokensRequest {}).await).await?;
    let rows: Vec<TokenRow> = reply.tokens.into_iter().map(Into::into).collect();
    print::list(fleet.format, &rows, "no tokens")
}

async fn revoke(fleet: Fleet, name: String) -> Result<(), Failure> {
    let (done, exists) = (format!("token {name} revoked"), format!("token {name} was revoked before"));
    let call = async |mut admin: Admin, context| {
        admin.revoke_token(RevokeTokenRequest { context: Some(context), name: name.clone() }).await
    };
    fleet.change("replisome token list", &done, &exists, call).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_past_its_time_is_shown_as_expired() {
        let state = |expires_ms| TokenRow::from(Token { expires_ms, ..Token::default() }).cells().remove(5);
        assert_eq!([state(1), state(Timestamp::MAX.as_millisecond())], ["expired", "valid"]);
    }
}
