//! The hash slot of a key, as in Redis Cluster, and ranges of slots.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

pub use quipu_site::ownership::format_ranges;

/// The number of slots.
pub(crate) const SLOTS: u16 = 16_384;

/// The upper bound of the search for [hash tags](tag_for). For every slot, some number up to this one hashes to it.
const MAX_TAG: u32 = 110_000;

/// One of the ranges of slots into which the keys of a cluster are divided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    /// The range's number, beginning with 0.
    pub number: u16,
    /// The number of all ranges.
    pub count: u16,
}

impl Range {
    /// Returns the slots of the range.
    pub fn slots(self) -> RangeInclusive<u16> {
        let first_slot = |number: u32| {
            let slot = (number * u32::from(SLOTS)).div_ceil(u32::from(self.count));
            u16::try_from(slot).unwrap_or(SLOTS)
        };
        let number = u32::from(self.number);
        first_slot(number)..=first_slot(number + 1) - 1
    }

    /// Returns all ranges of the cluster.
    pub(crate) fn all(self) -> impl Iterator<Item = Self> {
        (0..self.count).map(move |number| Self { number, ..self })
    }

    /// Returns true if all keys belong to this range.
    pub(crate) fn holds<'a>(self, keys: impl IntoIterator<Item = &'a [u8]>) -> bool {
        keys.into_iter().all(|key| self.of_slot(slot(key)) == self)
    }

    /// Returns the range of the same cluster that a slot belongs to.
    pub(crate) fn of_slot(self, slot: u16) -> Self {
        let number = u32::from(slot) * u32::from(self.count) / u32::from(SLOTS);
        Self {
            number: u16::try_from(number).unwrap_or(self.count),
            ..self
        }
    }
}

/// Parses a list of range numbers, such as `0-3` or `0,2,5`. Returns `None` if it is invalid or empty.
pub fn numbers(text: &str) -> Option<Vec<u16>> {
    let mut numbers = Vec::new();
    for part in text.split([',', ' ']).filter(|part| !part.is_empty()) {
        let (begin, end) = part.split_once('-').unwrap_or((part, part));
        let span = begin.parse::<u16>().ok()?..=end.parse().ok()?;
        if span.is_empty() {
            return None;
        }
        numbers.extend(span);
    }

    numbers.sort_unstable();
    numbers.dedup();
    (!numbers.is_empty()).then_some(numbers)
}

/// Returns the slot of a key. If the key has a part in braces, as in `{user:7}:cart`, only that part counts.
pub fn slot(key: &[u8]) -> u16 {
    checksum(hash_tag(key).unwrap_or(key)) % SLOTS
}

/// Returns the hash tag of a key: the part between its first `{` and the next `}`, unless that is empty.
#[inline]
pub(crate) fn hash_tag(key: &[u8]) -> Option<&[u8]> {
    let rest = &key[key.iter().position(|byte| *byte == b'{')? + 1..];
    let end = rest.iter().position(|byte| *byte == b'}')?;
    (end > 0).then(|| &rest[..end])
}

/// Returns the smallest number whose decimal digits hash to a slot. Names of stored keys contain it, so the result must
/// never change.
pub(crate) fn tag_for(slot: u16) -> u32 {
    static TAGS: LazyLock<Vec<u32>> = LazyLock::new(|| {
        let mut tags = vec![0; SLOTS.into()];
        for number in (0..=MAX_TAG).rev() {
            tags[usize::from(self::slot(number.to_string().as_bytes()))] = number;
        }
        tags
    });
    TAGS[usize::from(slot % SLOTS)]
}

/// Returns the CRC-16/XMODEM of some bytes.
fn checksum(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |sum, byte| {
        sum << 8 ^ TABLE[usize::from(sum.to_be_bytes()[0] ^ byte)]
    })
}

static TABLE: [u16; 256] = table();

/// Computes the lookup table for the CRC polynomial 0x1021.
const fn table() -> [u16; 256] {
    let mut table = [0; 256];
    let mut byte = 0_u16;
    while byte < 256 {
        let mut value = byte << 8;
        let mut bit = 0;
        while bit < 8 {
            let is_set = value & 0x8000 != 0;
            value <<= 1;
            if is_set {
                value ^= 0x1021;
            }
            bit += 1;
        }

        table[byte as usize] = value;
        byte += 1;
    }
    table
}

#[cfg(test)]
mod tests {
    use quipu_site::ownership::children;

    use super::*;

    #[test]
    fn slots_are_those_of_redis() {
        assert_eq!(checksum(b"123456789"), 0x31C3);
        for (key, expected) in [
            ("foo", 12182),
            ("bar", 5061),
            ("", 0),
            ("{user1000}.following", 3443),
        ] {
            assert_eq!(slot(key.as_bytes()), expected, "{key}");
        }
        assert_eq!(slot(b"foo{}{bar}"), checksum(b"foo{}{bar}") % SLOTS);
        assert_eq!(slot(b"foo{{bar}}zap"), slot(b"{bar"));
        assert_eq!(slot(b"foo{bar}{zap}"), slot(b"bar"));
        assert_eq!(slot(b"foo{bar"), checksum(b"foo{bar") % SLOTS);
    }

    #[test]
    fn every_slot_has_a_tag_that_never_changes() {
        assert!(
            (0..SLOTS)
                .all(|number| slot(format!("a:{{{}}}", tag_for(number)).as_bytes()) == number)
        );
        assert_eq!([0, 12182, SLOTS - 1].map(tag_for), [3560, 43681, 39296]);
    }

    #[test]
    fn the_children_of_a_range_have_exactly_its_slots() {
        for (from, to) in [(1, 3), (3, 6), (7, 21), (500, 1000)] {
            for slot in 0..SLOTS {
                let [parent, child] =
                    [from, to].map(|count| Range { number: 0, count }.of_slot(slot).number);
                assert!(children(parent, from, to).contains(&child));
            }
        }
    }

    #[test]
    fn lists_of_ranges_are_parsed() {
        assert_eq!(numbers("0-3"), Some(vec![0, 1, 2, 3]));
        assert_eq!(numbers("5, 0-1,1"), Some(vec![0, 1, 5]));
        assert!(
            ["", "3-1", "0,3-1", "a", "1-", "-1"]
                .iter()
                .all(|text| numbers(text).is_none())
        );
    }

    #[test]
    fn every_slot_belongs_to_one_range() {
        for count in [1, 2, 3, 7, 64, 1000] {
            let mut next = 0;
            for range in (Range { number: 0, count }).all() {
                assert_eq!(*range.slots().start(), next);
                assert!(range.slots().all(|slot| range.of_slot(slot) == range));
                next = range.slots().end() + 1;
            }
            assert_eq!(next, SLOTS);
        }
    }
}
