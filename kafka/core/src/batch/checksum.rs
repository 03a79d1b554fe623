//! Computes CRC-32C, and updates it when only a prefix of the data changes.

/// The polynomial, with the lowest power in the highest bit.
const POLYNOMIAL: u32 = 0x82F6_3B78;

/// Entry n is x^(8 * 2^n) modulo the polynomial. Appending 2^n zero bytes multiplies a CRC by this factor.
const ZERO_PADDING_FACTORS: [u32; 32] = {
    let mut powers = [0; 32];
    // x^8
    powers[0] = 1 << 23;
    let mut n = 1;
    while n < 32 {
        powers[n] = product(powers[n - 1], powers[n - 1]);
        n += 1;
    }
    powers
};

pub(super) fn of(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Returns the checksum of `prefix + suffix` after the prefix was replaced by another of the same length. The first
/// three arguments are checksums. A CRC is linear, so only the length of the suffix is needed.
pub(super) fn replace_prefix(whole: u32, old_prefix: u32, new_prefix: u32, suffix_bytes: usize) -> u32 {
    let mut difference = old_prefix ^ new_prefix;
    for (n, factor) in ZERO_PADDING_FACTORS.iter().enumerate() {
        if suffix_bytes >> n & 1 == 1 {
            difference = product(difference, *factor);
        }
    }
    whole ^ difference
}

/// Multiplies two polynomials modulo `POLYNOMIAL`.
const fn product(a: u32, mut b: u32) -> u32 {
    let mut sum = 0;
    let mut bit = 1 << 31;
    while bit > 0 {
        if a & bit != 0 {
            sum ^= b;
        }
        b = if b & 1 == 1 { b >> 1 ^ POLYNOMIAL } else { b >> 1 };
        bit >>= 1;
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checksum_follows_a_change_of_the_start_whatever_the_length() {
        for length in [0, 1, 7, 8, 255, 4_096, 65_537, 1_000_003] {
            let suffix: Vec<u8> = (0..length).map(|at: usize| (at * 31 + at / 256) as u8).collect();
            let whole = |start: &[u8]| of(&[start, &suffix].concat());
            let old = b"old start";
            let new = b"new start";
            assert_eq!(replace_prefix(whole(old), of(old), of(new), length), whole(new), "{length}");
        }
    }
}
