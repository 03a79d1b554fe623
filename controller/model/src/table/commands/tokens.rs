//! Tokens, which people and scripts use instead of certificates. The table contains only their hashes.

use common::ids::MemberName;
use common::member::Role;

use crate::table::rows::{State, Token};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::{Effect, Rejection};

/// The maximum number of valid tokens.
pub const TOKENS_MAX: usize = 1_000;

impl State {
    /// Adds a token, and forgets the expired ones.
    pub(super) fn add_token(
        &mut self,
        stamp: &Stamp,
        name: MemberName,
        role: Role,
        hash: Vec<u8>,
        expires_ms: i64,
    ) -> Result<Effect, Rejection> {
        match self.tokens.get(&name).filter(|token| token.expires_ms > stamp.time_ms) {
            Some(token) if token.hash == hash => return Ok(Effect::Exists),
            Some(_) => return Err(Rejection::TokenExists(name)),
            None => {}
        }
        if self.tokens.values().filter(|token| token.expires_ms > stamp.time_ms).count() >= TOKENS_MAX {
            return Err(Rejection::TooManyTokens);
        }
        self.tokens.retain(|_, token| token.expires_ms > stamp.time_ms);
        let text = format!("token {name} created with the role {}", role.name());
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text));
        let created_ms = stamp.time_ms;
        let created_by = stamp.actor.clone();
        self.tokens.insert(name, Token { role, hash, expires_ms, created_ms, created_by });
        Ok(Effect::Done)
    }

    pub(super) fn remove_token(&mut self, stamp: &Stamp, name: &MemberName) -> Result<Effect, Rejection> {
        self.tokens.remove(name).ok_or_else(|| Rejection::UnknownToken(name.clone()))?;
        self.events.record(stamp, NewEvent::new(EventKind::Admin, format!("token {name} revoked")));
        Ok(Effect::Done)
    }
}
