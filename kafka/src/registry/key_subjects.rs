//! Finds the topics whose keys have schemas. It needs only the source's registry, so it serves any route.

use std::collections::BTreeSet;

use common::ids::TopicName;
use common::route_options::RouteOptions;

use super::client::Registry;
use super::names::Contexts;
use crate::error::{Error, ErrorKind};

/// Those of these topics for which the registry lists a subject `TOPIC-key`.
///
/// # Errors
/// If it does not list its subjects.
pub fn topics_with_key_subjects(
    source: Registry,
    options: &RouteOptions,
    mut topics: BTreeSet<TopicName>,
) -> Result<BTreeSet<TopicName>, Error> {
    let contexts = Contexts::parse(&options.schema_context).map_err(|why| Error::new(ErrorKind::Config, why))?;
    let subjects = source.in_context(contexts.source).subjects()?;
    topics.retain(|topic| subjects.names.contains(&format!("{topic}-key")));
    Ok(topics)
}
