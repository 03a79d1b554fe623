//! Validates the fields of requests. The rest of the code trusts names and numbers.

use std::collections::BTreeSet;
use std::str::FromStr;

use common::config::NameFilter;
use common::ids::InvalidName;
use leader::RequestContext;
use leader::base::errors::RequestError;
use model::name_matcher::NameMatcher;
use model::table::RequestId;
use proto::v1;

/// The maximum length of free texts in the table, such as an actor or the reason for a pause.
const TEXT_BYTES_MAX: usize = 1_024;

/// Validates the context of a change.
pub fn context(context: Option<v1::RequestContext>) -> Result<RequestContext, RequestError> {
    let context = context
        .ok_or_else(|| RequestError::Invalid("context: is missing; send a request id with each change".into()))?;
    let invalid = |error| {
        let id = &context.request_id;
        RequestError::Invalid(format!(
            "context.request_id: {id:?} is not a ULID ({error}); generate one for each request"
        ))
    };
    let request = RequestId(ulid::Ulid::from_string(&context.request_id).map_err(invalid)?);
    Ok(RequestContext { request, actor: text("context.actor", context.actor)?, address: None })
}

/// Validates a free text.
pub fn text(field: &str, value: String) -> Result<String, RequestError> {
    if value.len() > TEXT_BYTES_MAX {
        let found = value.len();
        return Err(RequestError::Invalid(format!("{field}: has {found} bytes; the maximum is {TEXT_BYTES_MAX}")));
    }
    Ok(value)
}

/// Validates the node id of a controller.
pub fn node(field: &str, value: u64) -> Result<u64, RequestError> {
    if value == 0 {
        return Err(RequestError::Invalid(format!("{field}: is 0; use ids from 1")));
    }
    Ok(value)
}

/// Validates a name.
pub fn name<T: FromStr<Err = InvalidName>>(value: &str) -> Result<T, RequestError> {
    Ok(value.parse()?)
}

pub fn names<T: FromStr<Err = InvalidName> + Ord>(values: &[String]) -> Result<BTreeSet<T>, RequestError> {
    values.iter().map(|value| name(value)).collect()
}

/// Validates an optional name. An empty one means `None`.
pub fn filter<T: FromStr<Err = InvalidName>>(value: &str) -> Result<Option<T>, RequestError> {
    if value.is_empty() { Ok(None) } else { name(value).map(Some) }
}

/// Validates and compiles the patterns of a filter.
pub fn matcher(filter: &NameFilter) -> Result<NameMatcher, RequestError> {
    Ok(NameMatcher::new(filter)?)
}
