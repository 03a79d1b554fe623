//! Finds the topics whose keys have schemas. It needs only the source's registry, so it serves any route.

use std::collections::BTreeSet;

use common::ids::TopicName;
use common::route_options::RouteOptions;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::schema_names::{Contexts, subject_of};
use kafka_core::transform::Field;

use crate::client::Registry;
use crate::listing::{Listing, common_prefix};
use crate::threads;

/// Those of these topics for which `TOPIC-key` is a subject or an alias.
///
/// # Errors
/// If that is unknown.
pub fn topics_with_key_subjects(
    source: Registry,
    options: &RouteOptions,
    topics: BTreeSet<TopicName>,
) -> Result<BTreeSet<TopicName>, Error> {
    let contexts = Contexts::parse(&options.schema_context).map_err(|why| Error::new(ErrorKind::Config, why))?;
    let source = source.in_context(contexts.source);
    let list = source.subjects()?;
    let listing = Listing::default().read_again(&source, common_prefix(topics.iter().map(|topic| topic.as_str())));
    let may_be_unlisted = !list.is_complete || listing.doubt.is_some();
    let results = threads::map(&Vec::from_iter(topics), |topic| -> Result<Option<TopicName>, Error> {
        let name = subject_of(topic, Field::Key);
        let has_subject = list.has_subject(topic, Field::Key)
            || listing.aliases.contains(&name)
            || (may_be_unlisted && source.detect_versions(&name)?);
        Ok(has_subject.then(|| topic.clone()))
    });
    results.into_iter().filter_map(Result::transpose).collect()
}
