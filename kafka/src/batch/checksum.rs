//! CRC-32C, and how it changes when the start of the data changes.

/// The polynomial, with the lowest power in the highest bit.
const POLYNOMIAL: u32 = 0x82F6_3B78;

/// x^(8 * 2^n) modulo the polynomial: what 2^n bytes of zeros do to a checksum.
const ZEROS: [u32; 32] = {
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

/// The checksum of `start + rest` after its start was replaced. `starts` are the checksums of the old and the new start, which
/// are equally long. A checksum is linear, so the rest need not be read.
pub(super) fn with_other_start(whole: u32, starts: (u32, u32), rest_bytes: usize) -> u32 {
    let mut difference = starts.0 ^ starts.1;
    for (n, zeros) in ZEROS.iter().enumerate() {
        if rest_bytes >> n & 1 == 1 {
            difference = product(difference, *zeros);
        }
    }
    whole ^ difference
}

/// The product of two polynomials modulo the polynomial.
const fn product(a: u32, mut b: u32) -> u32 {
    let (mut sum, mut bit) = (0, 1 << 31);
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
            let rest: Vec<u8> = (0..length).map(|at: usize| (at * 31 + at / 256) as u8).collect();
            let whole = |start: &[u8]| of(&[start, &rest].concat());
            let (old, new) = (b"old start", b"new start");
            assert_eq!(with_other_start(whole(old), (of(old), of(new)), length), whole(new), "{length}");
        }
    }
}
