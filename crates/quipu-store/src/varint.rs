//! Numbers of variable length: one byte for each 7 bits.

pub(crate) fn write(bytes: &mut Vec<u8>, mut number: u64) {
    while number > 127 {
        bytes.push((number & 127) as u8 | 128);
        number >>= 7;
    }
    bytes.push((number & 127) as u8);
}

/// Takes a number from the beginning of the bytes. Returns `None` for invalid ones.
#[inline]
pub(crate) fn read(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(byte & 127) << shift;
        if *byte < 128 {
            return Some(number);
        }
    }
    None
}

/// Takes a number from the beginning of bytes that this store has encoded. Invalid ones are read as 0.
#[inline]
pub(crate) fn take(bytes: &mut &[u8]) -> u64 {
    if let [byte @ ..128, rest @ ..] = *bytes {
        *bytes = rest;
        return u64::from(*byte);
    }
    read(bytes).unwrap_or(0)
}

/// Maps small numbers of both signs to small ones without a sign: the zigzag encoding.
pub(crate) const fn zigzag(number: i64) -> u64 {
    (number << 1 ^ number >> 63).cast_unsigned()
}

/// Returns the number that [`zigzag`] mapped.
pub(crate) const fn unzigzag(number: u64) -> i64 {
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}
