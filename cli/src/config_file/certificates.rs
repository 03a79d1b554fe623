//! The certificates that a key names.

use std::path::PathBuf;

use common::ids::WorkerId;
use tls::{Credentials, Role};

use super::layers::{Key, Layers, key};
use crate::output::failure::Failure;

pub const TLS: Key = key("tls");

/// Who must be named in the certificate.
#[derive(Clone, Copy)]
pub enum Owner<'a> {
    Controller,
    Worker(Option<&'a WorkerId>),
}

/// Reads the certificates, if the configuration names their folder.
pub fn read(layers: &Layers, owner: Owner<'_>) -> Result<Option<Credentials>, Failure> {
    let Some(dir) = layers.text(&TLS)?.map(PathBuf::from) else { return Ok(None) };
    let credentials = Credentials::open(&dir).map_err(|error| layers.wrong(&TLS, error))?;
    let wrong = |text: String| Err(layers.wrong(&TLS, format_args!("{}: {text}", dir.display())));
    let Some(member) = credentials.member() else {
        return wrong("has no tls.crt: name the folder of a member, such as fleet/worker/w1".to_owned());
    };
    let is_own = match owner {
        Owner::Controller => member.role == Role::Controller,
        Owner::Worker(id) => member.role == Role::Worker && id.is_none_or(|id| member.is_worker(id)),
    };
    let expected = match owner {
        Owner::Controller => "a controller".to_owned(),
        Owner::Worker(id) => id.map_or_else(|| "a worker".to_owned(), |id| format!("worker/{id}")),
    };
    match is_own {
        true => Ok(Some(credentials)),
        false => wrong(format!("the certificate belongs to {member}, but this is {expected}")),
    }
}
