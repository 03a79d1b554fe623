//! What a later release has stored, and this release keeps without understanding it.

/// Fields that a later release has stored and that this release does not know. It keeps them as they are.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Later(
    #[expect(clippy::box_collection, reason = "each partition has this field, and it is nearly always empty")]
    Option<Box<Vec<u8>>>,
);

impl Later {
    pub(in crate::table) fn new(bytes: &[u8]) -> Self {
        Self((!bytes.is_empty()).then(|| Box::new(bytes.to_vec())))
    }

    pub(in crate::table) fn bytes(&self) -> &[u8] {
        self.0.as_ref().map_or(&[], |bytes| bytes)
    }
}

/// What a later release has stored besides known rows.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct UnknownRows {
    /// Fields of the fleet.
    pub(in crate::table) fleet: Later,
    /// Whole rows.
    pub(in crate::table) rows: Later,
}
