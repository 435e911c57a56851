//! The name of a member in the [block](crate::collections::Block) of a small set.
//!
//! Sets often hold numeric IDs, which take about half as many bytes in binary as in decimal. Redis has intsets for the
//! same reason. Each member has exactly one encoding, so a lookup compares encoded names.
//!
//! | member | encoding |
//! |---|---|
//! | an integer from 100 to `i64::MAX`, without a sign or leading zeros | `0xff`, then its big-endian bytes without leading zeros |
//! | any member that begins with `0xff` | `0xff`, `0`, then the member |
//! | any other member | the member |

use std::borrow::Cow;

use crate::number::parse_integer;

/// The first byte of an integer or of an escaped member. It never occurs in UTF-8.
const MARKER: u8 = 0xff;

/// The smallest integer that is shorter in binary.
const MIN_INTEGER: u64 = 100;

/// Calls `use_name` with the encoding of a member.
#[inline]
pub(super) fn with_encoded<T>(member: &[u8], use_name: impl FnOnce(&[u8]) -> T) -> T {
    let mut buffer = [0; 1 + size_of::<u64>()];
    let escaped;

    let name = if let Some(integer) = as_integer(member) {
        let leading_zeros = integer.leading_zeros() as usize / 8;
        buffer[1..].copy_from_slice(&integer.to_be_bytes());
        buffer[leading_zeros] = MARKER;
        &buffer[leading_zeros..]
    } else if member.starts_with(&[MARKER]) {
        escaped = [&[MARKER, 0], member].concat();
        &escaped
    } else {
        member
    };
    use_name(name)
}

/// Returns the member that a name encodes. An integer is written to `digits`.
#[inline]
pub(super) fn decode_into<'a>(name: &'a [u8], digits: &'a mut itoa::Buffer) -> &'a [u8] {
    match name {
        [MARKER, 0, member @ ..] => member,
        [MARKER, bytes @ ..] => digits.format(read_integer(bytes)).as_bytes(),
        _ => name,
    }
}

/// Like [`decode_into`], but allocates a member that differs from its name.
#[inline]
pub(super) fn decode(name: &[u8]) -> Cow<'_, [u8]> {
    if name.starts_with(&[MARKER]) {
        decode_into(name, &mut itoa::Buffer::new()).to_vec().into()
    } else {
        name.into()
    }
}

/// Returns true if a name is the encoding of a member. In a corrupt snapshot, it may not be.
pub(super) fn is_valid(name: &[u8]) -> bool {
    match name {
        [MARKER, 0, member @ ..] => member.starts_with(&[MARKER]),
        [MARKER, bytes @ ..] => {
            let integers = MIN_INTEGER..=i64::MAX.cast_unsigned();
            bytes.len() <= size_of::<u64>() && integers.contains(&read_integer(bytes))
        }
        _ => as_integer(name).is_none(),
    }
}

/// Returns the value of a member that is stored in binary.
#[inline]
fn as_integer(member: &[u8]) -> Option<u64> {
    let integer = u64::try_from(parse_integer(member)?).ok()?;
    (integer >= MIN_INTEGER).then_some(integer)
}

fn read_integer(bytes: &[u8]) -> u64 {
    let append = |integer, byte: &u8| integer << 8 | u64::from(*byte);
    bytes.iter().fold(0, append)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(member: &[u8]) -> Vec<u8> {
        with_encoded(member, <[u8]>::to_vec)
    }

    #[test]
    fn integers_are_binary_and_the_marker_is_escaped() {
        for (member, name) in [
            (&b"100"[..], &b"\xff\x64"[..]),
            (b"65536", b"\xff\x01\0\0"),
            (
                b"9223372036854775807",
                b"\xff\x7f\xff\xff\xff\xff\xff\xff\xff",
            ),
            (b"\xff\x64", b"\xff\0\xff\x64"),
        ] {
            assert_eq!(encode(member), name);
            assert_eq!(decode(name), member);
        }

        for member in [
            "",
            "99",
            "0100",
            "+100",
            "-100",
            "100 ",
            "1e3",
            "9223372036854775808",
        ] {
            assert_eq!(encode(member.as_bytes()), member.as_bytes());
        }
    }

    #[test]
    fn members_and_valid_names_correspond_one_to_one() {
        const ALPHABET: &[u8] = b"\xff\xff\x80\x00019-";

        for seed in 0..20_000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let bytes: Vec<_> = (0..rng.usize(..12))
                .map(|_| ALPHABET[rng.usize(..ALPHABET.len())])
                .collect();

            assert_eq!(decode(&encode(&bytes)), bytes, "seed {seed}");
            let is_encoding = encode(&decode(&bytes)) == bytes;
            assert_eq!(is_valid(&bytes), is_encoding, "seed {seed}");
        }
    }
}
