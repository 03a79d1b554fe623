//! Tracks the compression codecs that the target cluster rejects, and chooses substitutes. It does no I/O.

use kafka_core::batch::Codec;

/// The substitutes in the order in which they are tried: those that need little CPU time first, and no compression
/// last.
const SUBSTITUTES: [Codec; 5] = [Codec::Lz4, Codec::Zstd, Codec::Snappy, Codec::Gzip, Codec::None];

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct RefusedCodecs([bool; Codec::ALL.len()]);

impl RefusedCodecs {
    pub(super) fn contains(self, codec: Codec) -> bool {
        self.0[codec as usize]
    }

    /// Adds a rejected codec, and returns its substitute. If all are rejected, codecs are not the cause, and the set is
    /// cleared.
    pub(super) fn insert(&mut self, codec: Codec) -> Option<Codec> {
        self.0[codec as usize] = true;
        let substitute = self.substitute();
        if substitute.is_none() {
            *self = Self::default();
        }
        substitute
    }

    /// The codec for a new batch.
    pub(super) fn choose(self, preferred: Codec) -> Codec {
        if self.contains(preferred) { self.substitute().unwrap_or(preferred) } else { preferred }
    }

    fn substitute(self) -> Option<Codec> {
        SUBSTITUTES.into_iter().find(|codec| !self.contains(*codec))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_refused_codecs_are_replaced_until_none_is_left() {
        let mut refused = RefusedCodecs::default();
        assert_eq!(refused.insert(Codec::Lz4), Some(Codec::Zstd));
        assert_eq!(refused.choose(Codec::Lz4), Codec::Zstd);
        assert_eq!(refused.choose(Codec::Gzip), Codec::Gzip);
        let substitutes = [Codec::Zstd, Codec::Snappy, Codec::Gzip, Codec::None].map(|codec| refused.insert(codec));
        assert_eq!(substitutes, [Some(Codec::Snappy), Some(Codec::Gzip), Some(Codec::None), None]);
        assert_eq!(refused, RefusedCodecs::default());
    }
}
