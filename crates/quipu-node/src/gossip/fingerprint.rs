//! A short hash of a state, with which two nodes find out whether their states are equal.

use std::hash::{Hash, Hasher};

use quipu_crdt::{GSet, Text};
use serde::Serialize;

use crate::rng::Rng;
use crate::value::Value;

const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0000_0100_0000_01b3;

/// Returns 63 bits that are equal for equal states on all machines, and almost certainly different for different ones.
///
/// The hash is FNV-1a, which does not resist attacks: someone who constructs two sets with the same fingerprint can
/// hide their difference from anti-entropy until the next change. Pushes do not depend on fingerprints. The result has
/// 63 bits because some JSON parsers do not support larger integers.
pub(super) fn fingerprint<S: Hash>(state: &S) -> u64 {
    let mut hasher = Fnv(FNV_OFFSET_BASIS);
    state.hash(&mut hasher);
    hasher.finish() >> 1
}

/// Returns the fingerprint of a state's serialised bytes. Equal states have equal bytes.
pub(super) fn fingerprint_of_bytes<S: Serialize>(state: &S) -> u64 {
    // Serialising into memory cannot fail, because every type knows its length in advance.
    let bytes = postcard::to_vec(state).expect("plain data can always be written");
    let mut hasher = Fnv(FNV_OFFSET_BASIS);
    hasher.write(&bytes);
    hasher.finish() >> 1
}

/// Returns the XOR of the fingerprints of a set's elements, which can be updated as the set grows.
pub(super) fn fingerprint_of_set(set: &GSet<Value>) -> u64 {
    // The FNV hashes of similar elements are related, and could cancel each other.
    let mixed = |element| Rng::new(fingerprint(element)).next_u64() >> 1;
    set.iter().map(mixed).fold(0, |all, one| all ^ one)
}

/// Returns the fingerprint of a text. The version identifies its characters, so the history need not be serialised.
pub(super) fn fingerprint_of_text(text: &Text) -> u64 {
    let version = text.version();
    fingerprint_of_bytes(&(&version, text.since(&version), text.to_string()))
}

/// 64-bit FNV-1a. Numbers are hashed with the same width and byte order on all machines.
struct Fnv(u64);

impl Hasher for Fnv {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(FNV_PRIME);
        }
    }

    fn write_u32(&mut self, number: u32) {
        self.write(&number.to_le_bytes());
    }

    fn write_u64(&mut self, number: u64) {
        self.write(&number.to_le_bytes());
    }

    fn write_u128(&mut self, number: u128) {
        self.write(&number.to_le_bytes());
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hashed(feed: impl Fn(&mut Fnv)) -> u64 {
        let mut hasher = Fnv(FNV_OFFSET_BASIS);
        feed(&mut hasher);
        hasher.finish()
    }

    /// Source: the authors' list of test vectors.
    #[test]
    fn the_hash_is_fnv_1a() {
        for (bytes, hash) in [
            (&b""[..], 0xcbf2_9ce4_8422_2325),
            (b"a", 0xaf63_dc4c_8601_ec8c),
            (b"foobar", 0x8594_4171_f739_67e8),
        ] {
            assert_eq!(hashed(|hasher| hasher.write(bytes)), hash);
        }
    }

    #[test]
    fn numbers_are_hashed_as_little_endian_bytes() {
        let foo = |count: usize| {
            let mut bytes = b"foo".to_vec();
            bytes.resize(count, 0);
            hashed(|hasher| hasher.write(&bytes))
        };
        let number = 0x006f_6f66_u32;
        assert_eq!(hashed(|hasher| hasher.write_u32(number)), foo(4));
        assert_eq!(hashed(|hasher| hasher.write_u64(number.into())), foo(8));
        assert_eq!(hashed(|hasher| hasher.write_usize(number as usize)), foo(8));
        assert_eq!(hashed(|hasher| hasher.write_u128(number.into())), foo(16));
    }

    #[test]
    fn a_fingerprint_is_63_bits_and_distinguishes_states() {
        // Numbers with different serialised lengths.
        let states: [u64; 100] = std::array::from_fn(|number| (number as u64).pow(9));
        for fingerprint in [fingerprint::<u64>, fingerprint_of_bytes::<u64>] {
            let mut all = states.map(|state| fingerprint(&state)).to_vec();
            assert!(all.iter().all(|print| print >> 63 == 0));
            assert!(all.iter().any(|print| print >> 62 == 1));
            all.sort_unstable();
            all.dedup();
            assert_eq!(all.len(), states.len());
        }
    }
}
