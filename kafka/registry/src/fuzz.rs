//! The entry point for the fuzz target of responses.

use kafka_core::client::schemas::Response;

/// Handles bytes as the responses of a registry and as the text of a schema, for fuzzing.
pub fn fuzz(bytes: &[u8]) {
    use crate::schema::{Schema, Version};

    for status in [200, 404, 422] {
        let response = Response { status, body: bytes.to_vec().into() };
        let _ = response.decode::<Version>().map(|version| version.schema.meaning(&[None]));
    }
    let schema = Schema { text: String::from_utf8_lossy(bytes).into_owned(), ..Schema::default() };
    schema.text_hash();
    crate::canonical::Canonical::of(&schema, &std::collections::BTreeMap::new());
}
