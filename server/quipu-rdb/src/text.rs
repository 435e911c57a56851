//! RDB's encodings of lengths and strings. A *text* in this crate is a Redis string: any sequence of bytes.

use std::borrow::Cow;

/// The maximum length of a decompressed string, in bytes, as in Redis.
const MAX_DECOMPRESSED: usize = 512 << 20;

/// The header of a string, which gives its length or its special encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Length {
    /// The number of bytes that follow.
    Plain(u64),
    /// An integer of 1, 2 or 4 bytes.
    Integer(usize),
    /// An LZF-compressed string. The compressed length, the original length and the compressed bytes follow.
    Compressed,
}

impl Length {
    /// Returns how many bytes follow the first one of a length.
    pub(crate) const fn size_after(first: u8) -> usize {
        match first {
            0x40..=0x7f => 1,
            0x80 => 4,
            0x81 => 8,
            _ => 0,
        }
    }

    /// Reads a length from all of its bytes.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let (first, rest) = bytes.split_first()?;
        Some(match (*first, rest) {
            (short @ 0..0x40, _) => Self::Plain(short.into()),
            (high @ 0x40..0x80, [low]) => {
                Self::Plain(u64::from(high & 0x3f) << 8 | u64::from(*low))
            }
            (0x80, _) => Self::Plain(u32::from_be_bytes(rest.try_into().ok()?).into()),
            (0x81, _) => Self::Plain(u64::from_be_bytes(rest.try_into().ok()?)),
            (0xc0..0xc3, _) => Self::Integer(1 << (first & 3)),
            (0xc3, _) => Self::Compressed,
            _ => return None,
        })
    }
}

/// Bytes that are read from the front. All methods return `None` if the input is too short or invalid.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor<'a>(pub(crate) &'a [u8]);

impl<'a> Cursor<'a> {
    pub(crate) fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    pub(crate) fn array<const SIZE: usize>(&mut self) -> Option<[u8; SIZE]> {
        self.take(SIZE)?.try_into().ok()
    }

    pub(crate) fn byte(&mut self) -> Option<u8> {
        self.array().map(|[byte]| byte)
    }

    fn length(&mut self) -> Option<Length> {
        let size = 1 + Length::size_after(*self.0.first()?);
        Length::read(self.take(size)?)
    }

    /// Reads an unsigned integer in the length encoding.
    pub(crate) fn number(&mut self) -> Option<u64> {
        match self.length()? {
            Length::Plain(number) => Some(number),
            _ => None,
        }
    }

    /// Reads an element count. Each element takes at least a byte, so a count above the remaining bytes is invalid. A
    /// corrupt count thus cannot cause a long loop.
    pub(crate) fn count(&mut self) -> Option<usize> {
        usize::try_from(self.number()?)
            .ok()
            .filter(|count| *count <= self.0.len())
    }

    /// Reads a string, and decodes it if it is compressed or stored as an integer.
    pub(crate) fn text(&mut self) -> Option<Cow<'a, [u8]>> {
        match self.length()? {
            Length::Plain(length) => self.take(usize::try_from(length).ok()?).map(Cow::Borrowed),
            Length::Integer(size) => {
                integer(self.take(size)?).map(|number| number.to_string().into_bytes().into())
            }
            Length::Compressed => {
                let compressed = self.number()?;
                let length = self.number()?;
                decompress(
                    self.take(usize::try_from(compressed).ok()?)?,
                    usize::try_from(length).ok()?,
                )
                .map(Cow::Owned)
            }
        }
    }
}

/// Decodes a signed little-endian integer of 1 to 8 bytes.
pub(crate) fn integer(bytes: &[u8]) -> Option<i64> {
    let negative = *bytes.last()? >= 0x80;
    let mut all = [if negative { 0xff } else { 0 }; 8];
    all.get_mut(..bytes.len())?.copy_from_slice(bytes);
    Some(i64::from_le_bytes(all))
}

/// Decompresses LZF: runs of literal bytes, and back references. Returns `None` unless the result has `length` bytes.
fn decompress(compressed: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    let mut rest = Cursor(compressed);
    while let Some(control) = rest.byte() {
        let control = usize::from(control);
        if control < 32 {
            text.extend_from_slice(rest.take(control + 1)?);
        } else {
            let more = if control >> 5 == 7 { rest.byte()? } else { 0 };
            let distance = ((control & 0x1f) << 8) + usize::from(rest.byte()?) + 1;
            let from = text.len().checked_sub(distance)?;
            let size = (control >> 5) + usize::from(more) + 2;
            if size <= distance {
                text.extend_from_within(from..from + size);
            } else {
                // The source overlaps the destination.
                for at in from..from + size {
                    text.push(text[at]);
                }
            }
        }
        if text.len() > length.min(MAX_DECOMPRESSED) {
            return None;
        }
    }
    (text.len() == length).then_some(text)
}

/// Appends an unsigned integer in the length encoding: one, two, five or nine bytes.
pub fn put_number(bytes: &mut Vec<u8>, number: u64) {
    match number.to_be_bytes() {
        [0, 0, 0, 0, 0, 0, 0, low @ 0..0x40] => bytes.push(low),
        [0, 0, 0, 0, 0, 0, high @ 0..0x40, low] => bytes.extend([0x40 | high, low]),
        [0, 0, 0, 0, low @ ..] => {
            bytes.push(0x80);
            bytes.extend(low);
        }
        long => {
            bytes.push(0x81);
            bytes.extend(long);
        }
    }
}

/// Appends a string's length and its bytes, without compression.
pub fn put_text(bytes: &mut Vec<u8>, text: &[u8]) {
    put_number(bytes, text.len() as u64);
    bytes.extend_from_slice(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_integers_are_read_back() {
        for number in [
            0,
            63,
            64,
            16_383,
            16_384,
            u32::MAX.into(),
            1 << 32,
            u64::MAX,
        ] {
            let mut bytes = Vec::new();
            put_number(&mut bytes, number);
            assert_eq!(Cursor(&bytes).number(), Some(number));
            assert_eq!(Cursor(&bytes[..bytes.len() - 1]).number(), None);
        }
        assert_eq!(Cursor(&[0xc0, 0xff]).text().unwrap(), &b"-1"[..]);
        assert_eq!(Cursor(&[0xc1, 0x00, 0x01]).text().unwrap(), &b"256"[..]);
        assert_eq!(
            Cursor(&[0xc2, 0, 0, 0, 0x80]).text().unwrap(),
            &b"-2147483648"[..]
        );
    }

    #[test]
    fn a_back_reference_may_overlap_its_output() {
        // "ab", and then 8 bytes beginning 2 bytes earlier.
        assert_eq!(
            decompress(&[1, b'a', b'b', 0xc0, 1], 10).unwrap(),
            b"ababababab"
        );
        assert_eq!(decompress(&[1, b'a', b'b', 0xc0, 2], 10), None);
        assert_eq!(decompress(&[1, b'a', b'b', 0xc0, 1], 11), None);
    }
}
