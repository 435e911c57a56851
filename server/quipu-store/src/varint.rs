//! Varints (LEB128): one byte for each 7 bits of a number.

/// Appends a number as a varint.
#[inline]
pub(crate) fn write(bytes: &mut Vec<u8>, number: u64) {
    if let Ok(byte @ ..128) = u8::try_from(number) {
        bytes.push(byte);
    } else {
        write_long(bytes, number);
    }
}

fn write_long(bytes: &mut Vec<u8>, mut number: u64) {
    const WORD: usize = size_of::<u64>();

    // A number is written as one word, unless that would enlarge the allocation. The steps reverse those of `read_long`.
    let length = size(number);
    if length <= WORD && bytes.capacity() - bytes.len() >= WORD {
        let groups = number & 0x0fff_ffff | number >> 28 << 32;
        let groups = groups & 0x0000_3fff_0000_3fff | groups << 2 & 0x3fff_0000_3fff_0000;
        let groups = groups & 0x007f_007f_007f_007f | groups << 1 & 0x7f00_7f00_7f00_7f00;
        let continuations = 0x0080_8080_8080_8080 >> (8 * (WORD - length));

        let end = bytes.len() + length;
        bytes.extend_from_slice(&(groups | continuations).to_le_bytes());
        return bytes.truncate(end);
    }

    while number > 127 {
        bytes.push((number & 127) as u8 | 128);
        number >>= 7;
    }
    bytes.push((number & 127) as u8);
}

/// Returns the number of bytes that [`write`] adds.
pub(crate) const fn size(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

/// Decodes a number from the beginning of `bytes`, and advances past it. Returns `None` if it is truncated or too
/// long.
#[inline]
pub(crate) fn read(bytes: &mut &[u8]) -> Option<u64> {
    if let [byte @ ..128, rest @ ..] = *bytes {
        *bytes = rest;
        return Some(u64::from(*byte));
    }
    let (number, length) = read_long(bytes);
    *bytes = bytes.get(length..)?;
    Some(number)
}

/// Returns the first number and its length in bytes. The length is `usize::MAX` if the bytes are invalid.
fn read_long(bytes: &[u8]) -> (u64, usize) {
    // Times and change numbers take up to 7 bytes. They are decoded as one word, without a loop.
    if let Some(word) = bytes.first_chunk().map(|word| u64::from_le_bytes(*word))
        && let ends @ 1.. = !word & 0x8080_8080_8080_8080
    {
        // Cuts off what follows the last byte, and then packs the groups of 7 bits in three steps.
        let groups = word & (ends ^ (ends - 1));
        let groups = groups & 0x007f_007f_007f_007f | (groups & 0x7f00_7f00_7f00_7f00) >> 1;
        let groups = groups & 0x0000_3fff_0000_3fff | (groups & 0x3fff_0000_3fff_0000) >> 2;
        let number = groups & 0x0fff_ffff | groups >> 32 << 28;
        return (number, ends.trailing_zeros() as usize / 8 + 1);
    }

    let mut number = 0;
    for (at, byte) in bytes.iter().enumerate().take(size(u64::MAX)) {
        number |= u64::from(byte & 127) << (7 * at);
        if *byte < 128 {
            return (number, at + 1);
        }
    }
    (0, usize::MAX)
}

/// Like [`read`], for bytes that this store has encoded. Invalid bytes yield 0, and consume the rest of the slice.
#[inline]
pub(crate) fn take(bytes: &mut &[u8]) -> u64 {
    read(bytes).unwrap_or_else(|| {
        *bytes = &[];
        0
    })
}

/// Zigzag encoding: maps signed numbers of small magnitude to small unsigned numbers.
pub(crate) const fn zigzag(number: i64) -> u64 {
    (number << 1 ^ number >> 63).cast_unsigned()
}

/// Returns the number that [`zigzag`] mapped.
pub(crate) const fn unzigzag(number: u64) -> i64 {
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_every_length_come_back_whatever_follows_them() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let number = rng.u64(..) >> rng.u32(..64);
            let capacity = size(number) + rng.usize(..10);
            let mut bytes = Vec::with_capacity(capacity);
            write(&mut bytes, number);
            assert_eq!(bytes, postcard::to_vec(&number).unwrap());
            assert_eq!(bytes.capacity(), capacity);
            assert_eq!(bytes.len(), size(number));
            assert_eq!(read(&mut &bytes[..bytes.len() - 1]), None);
            let after: Vec<u8> = (0..rng.usize(..10)).map(|_| rng.u8(..)).collect();
            bytes.extend(&after);
            let mut rest = &bytes[..];
            assert_eq!((read(&mut rest), rest), (Some(number), &after[..]));
        }
        assert_eq!(read(&mut &[[128; 10], [0; 10]].concat()[..]), None);
    }
}
