//! The compact encodings of small collections: listpack, ziplist (until Redis 6.2) and intset.
//!
//! The readers do not check redundant fields, such as the length of the previous element, nor the order of an intset.

use crate::text::{Cursor, integer};

/// An element of a listpack, a ziplist or an intset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Element<'a> {
    Integer(i64),
    Text(&'a [u8]),
}

impl Element<'_> {
    /// Returns the element as an integer, and parses a string if needed.
    pub(crate) fn integer(self) -> Option<i64> {
        match self {
            Self::Integer(number) => Some(number),
            Self::Text(text) => std::str::from_utf8(text).ok()?.parse().ok(),
        }
    }

    /// Returns the element as the score of a sorted set, or `None` if it is not a number or is NaN.
    pub(crate) fn score(self) -> Option<f64> {
        match self {
            Self::Integer(number) => Some(number as f64),
            Self::Text(text) => std::str::from_utf8(text)
                .ok()?
                .parse()
                .ok()
                .filter(|score: &f64| !score.is_nan()),
        }
    }
}

/// Reads a listpack. Returns `None` if it is corrupt.
pub(crate) fn listpack(bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut rest = Cursor(bytes);
    if u32::from_le_bytes(rest.array()?) as usize != bytes.len() {
        return None;
    }
    // The number of elements is a hint only.
    rest.take(2)?;

    let mut elements = Vec::new();
    loop {
        let before = rest.0.len();
        let element = match rest.byte()? {
            0xff => return rest.0.is_empty().then_some(elements),
            short @ 0..0x80 => Element::Integer(short.into()),
            head @ 0x80..0xc0 => Element::Text(rest.take(usize::from(head & 0x3f))?),
            head @ 0xc0..0xe0 => {
                let number = i64::from(head & 0x1f) << 8 | i64::from(rest.byte()?);
                Element::Integer(if number < 1 << 12 {
                    number
                } else {
                    number - (1 << 13)
                })
            }
            head @ 0xe0..0xf0 => {
                let length = usize::from(head & 0xf) << 8 | usize::from(rest.byte()?);
                Element::Text(rest.take(length)?)
            }
            0xf0 => {
                let length = u32::from_le_bytes(rest.array()?);
                Element::Text(rest.take(length as usize)?)
            }
            head @ 0xf1..=0xf4 => {
                Element::Integer(integer(rest.take([2, 3, 4, 8][usize::from(head - 0xf1)])?)?)
            }
            _ => return None,
        };
        // The length of the element follows it, for readers that go backwards.
        skip_backlen(before - rest.0.len(), &mut rest)?;
        elements.push(element);
    }
}

/// Skips the backlen of an element of `length` bytes.
///
/// At three lengths, older versions of Redis and Valkey write a redundant leading zero. Newer ones leave it out, so
/// their backlen begins with `0x7f`.
fn skip_backlen(length: usize, rest: &mut Cursor<'_>) -> Option<()> {
    let is_short =
        matches!(length, 16_383 | 2_097_151 | 268_435_455) && rest.0.starts_with(&[0x7f]);
    rest.take(backlen_size(length) - usize::from(is_short))?;
    Some(())
}

/// Returns the size of the *backlen* in Redis 7: the field after a listpack element that repeats its `length`.
pub(crate) const fn backlen_size(length: usize) -> usize {
    match length {
        0..=127 => 1,
        128..16_383 => 2,
        16_383..2_097_151 => 3,
        2_097_151..268_435_455 => 4,
        _ => 5,
    }
}

/// Reads a ziplist. Returns `None` if it is corrupt.
pub(crate) fn ziplist(bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut rest = Cursor(bytes);
    if u32::from_le_bytes(rest.array()?) as usize != bytes.len() {
        return None;
    }
    // The offset of the last element, and the number of elements, which is a hint only.
    rest.take(6)?;

    let mut elements = Vec::new();
    loop {
        match rest.byte()? {
            0xff => return rest.0.is_empty().then_some(elements),
            // The length of the previous element.
            0xfe => _ = rest.take(4)?,
            _ => {}
        }
        elements.push(match rest.byte()? {
            short @ 0..0x40 => Element::Text(rest.take(short.into())?),
            high @ 0x40..0x80 => {
                let length = usize::from(high & 0x3f) << 8 | usize::from(rest.byte()?);
                Element::Text(rest.take(length)?)
            }
            0x80 => {
                let length = u32::from_be_bytes(rest.array()?);
                Element::Text(rest.take(length as usize)?)
            }
            0xc0 => Element::Integer(integer(rest.take(2)?)?),
            0xd0 => Element::Integer(integer(rest.take(4)?)?),
            0xe0 => Element::Integer(integer(rest.take(8)?)?),
            0xf0 => Element::Integer(integer(rest.take(3)?)?),
            0xfe => Element::Integer(integer(rest.take(1)?)?),
            small @ 0xf1..=0xfd => Element::Integer(i64::from(small & 0xf) - 1),
            _ => return None,
        });
    }
}

/// Reads an intset. Returns `None` if it is corrupt.
pub(crate) fn intset(bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut rest = Cursor(bytes);
    let size = u32::from_le_bytes(rest.array()?) as usize;
    let count = u32::from_le_bytes(rest.array()?) as usize;
    if ![2, 4, 8].contains(&size) || count.checked_mul(size)? != rest.0.len() {
        return None;
    }
    rest.0
        .chunks(size)
        .map(|number| integer(number).map(Element::Integer))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_a_backlen_at_a_boundary_are_read() {
        let cases: [(u32, &[u8]); 4] = [
            (16_383, &[0x00, 0xff, 0xff]),
            (16_383, &[0x7f, 0xff]),
            (2_097_151, &[0x00, 0xff, 0xff, 0xff]),
            (2_097_151, &[0x7f, 0xff, 0xff]),
        ];
        for (length, backlen) in cases {
            // The element's length includes its head of 5 bytes.
            let text = vec![b'x'; length as usize - 5];
            let mut pack = vec![0, 0, 0, 0, 2, 0, 0xf0];
            pack.extend((length - 5).to_le_bytes());
            pack.extend_from_slice(&text);
            pack.extend_from_slice(backlen);
            // The integer 7, its backlen, and the terminator.
            pack.extend([7, 1, 0xff]);
            let size = u32::try_from(pack.len()).unwrap();
            pack[..4].copy_from_slice(&size.to_le_bytes());

            let expected = [Element::Text(&text), Element::Integer(7)];
            let is_read = listpack(&pack).is_some_and(|elements| elements == expected);
            assert!(is_read, "{backlen:x?}");
        }
    }
}
