//! The fingerprint of a count, which tells a retry from another event with the same id.
//!
//! It covers only the increments, in any order and spelling. Other writes often hold the time of the attempt.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::number::Number;

/// The number of values of each half. Another event passes for a retry once in that many cases.
const VALUES: u64 = (1 << 15) - 1;

/// A hash of the names of the counters, and one of the amounts. Each has 15 bits, and is 0 if it is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CountFingerprint([u8; 4]);

impl CountFingerprint {
    /// Hashes the increments among the calls of a transaction.
    pub(crate) fn of<'a, A: AsRef<[u8]> + 'a>(calls: impl Iterator<Item = &'a [A]>) -> Self {
        let (mut names, mut amounts) = (0_u64, 0_u64);
        let mut packed = Vec::new();
        for (key, member, by) in calls.filter_map(increment_of) {
            names = names.wrapping_add(xxh3_64_with_seed(member, xxh3_64(key)));
            packed.clear();
            by.pack(&mut packed);
            amounts = amounts.wrapping_add(xxh3_64(&packed));
        }
        #[expect(clippy::cast_possible_truncation, reason = "it has 15 bits")]
        let [names, amounts] = [names, amounts].map(|hash| (1 + hash % VALUES) as u32);
        Self::from_bits(names << 16 | amounts)
    }

    pub(super) const fn from_bits(bits: u32) -> Self {
        Self(bits.to_le_bytes())
    }

    /// Returns a number whose highest bit is 0.
    pub(super) const fn bits(self) -> u32 {
        u32::from_le_bytes(self.0) & (u32::MAX >> 1)
    }

    /// Returns true if the two counts certainly add other amounts.
    pub(crate) const fn has_other_amounts(self, other: Self) -> bool {
        differ(self.bits() & 0xffff, other.bits() & 0xffff)
    }

    /// Returns true if the two counts certainly add to other keys, fields or members.
    pub(crate) const fn has_other_names(self, other: Self) -> bool {
        differ(self.bits() >> 16, other.bits() >> 16)
    }

    /// Returns the halves in which two concurrent runs agree, so that a retry of either passes.
    pub(super) fn common(self, other: Self) -> Self {
        let halves = [0xffff, 0xffff << 16].map(|mask| (self.bits() & mask, other.bits() & mask));
        let equal = halves.into_iter().filter(|(one, other)| one == other);
        Self::from_bits(equal.map(|(half, _)| half).sum())
    }
}

const fn differ(one: u32, other: u32) -> bool {
    one != 0 && other != 0 && one != other
}

/// Returns the key, the field or member, and the amount of a call that is an increment.
fn increment_of<A: AsRef<[u8]>>(call: &[A]) -> Option<(&[u8], &[u8], Number)> {
    let word = |at: usize| call.get(at).map(AsRef::as_ref);
    let amount = |at| Number::parse(word(at)?);
    let is = |word: &[u8], keyword: &str| word.eq_ignore_ascii_case(keyword.as_bytes());
    let (name, key) = (word(0)?, word(1)?);

    Some(match () {
        () if is(name, "incr") => (key, &[], 1.into()),
        () if is(name, "decr") => (key, &[], (-1).into()),
        () if is(name, "incrby") || is(name, "incrbyfloat") || is(name, "quipu.incrby") => {
            (key, &[], amount(2)?)
        }
        () if is(name, "decrby") => (key, &[], Number::ZERO.minus(&amount(2)?)),
        () if is(name, "hincrby") || is(name, "hincrbyfloat") => (key, word(2)?, amount(3)?),
        () if is(name, "zincrby") => (key, word(3)?, amount(2)?),
        () if is(name, "quipu.window") && is(key, "add") => (word(2)?, &[], amount(3)?),
        () => return None,
    })
}
