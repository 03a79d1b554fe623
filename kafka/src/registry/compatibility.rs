//! Reads and writes the compatibility level of a subject.

use super::client::Registry;
use super::names::SubjectPair;
use super::plan::Levels;
use super::registries::Registries;
use crate::error::{Error, ErrorKind};

pub const NONE: &str = "NONE";

pub fn read(registries: &Registries, subject: &SubjectPair) -> Result<Levels, Error> {
    let source = registries.source.level(&subject.source)?;
    let target = registries.target.level(&subject.target)?;
    if source == target {
        return Ok(Levels { source, target });
    }
    Ok(Levels { source: own(&registries.source, source)?, target: own(&registries.target, target)? })
}

/// Apicurio responds with NONE for a subject without a level. It is recognised by its lack of modes.
fn own(registry: &Registry, level: Option<String>) -> Result<Option<String>, Error> {
    let is_placeholder = level.as_deref() == Some(NONE) && registry.default_mode()?.is_none();
    Ok(level.filter(|_| !is_placeholder))
}

/// With `None`, the subject gets the registry's default.
pub fn write(registry: &Registry, subject: &str, level: Option<&str>) -> Result<(), Error> {
    match registry.set_level(subject, level) {
        Err(error) if level.is_none() && error.kind == ErrorKind::Unsupported => {
            registry.set_level(subject, registry.default_level()?.as_deref())
        }
        result => result,
    }
}
