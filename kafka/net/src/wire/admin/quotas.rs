//! Lists client quotas.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use kafka_core::client::quota::{Quota, Quotas};
use kafka_core::error::Error;
use kafka_protocol::messages::DescribeClientQuotasRequest;

use super::pool::Pool;
use super::responses::{READ_TIMEOUT, check_code_and_message, deadline_after};
use crate::wire::messages::Versioned;

impl Versioned for DescribeClientQuotasRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=1;
}

pub(super) fn read(pool: &Pool) -> Result<Quotas, Error> {
    // A filter without components matches all entities.
    let response = pool.request(None, |_| DescribeClientQuotasRequest::default(), deadline_after(READ_TIMEOUT))?;
    check_code_and_message(response.error_code, &response.error_message)?;
    let mut quotas = Quotas::new();
    for entry in response.entries.iter().flatten() {
        let parts = entry.entity.iter();
        let entity: BTreeMap<_, _> =
            parts.map(|part| (part.entity_type.to_string(), part.entity_name.as_deref().map(str::to_owned))).collect();
        for limit in &entry.values {
            quotas.insert(Quota { entity: entity.clone(), key: limit.key.to_string() }, limit.value);
        }
    }
    Ok(quotas)
}
