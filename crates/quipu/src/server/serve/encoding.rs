//! Configuration files with comments in Latin-1, GBK or another encoding that extends ASCII.
//!
//! Redis reads bytes, so such files work there. Each byte that is not UTF-8 becomes a character for private use, and
//! that byte again when the file is rewritten.

/// The character for the byte 0.
const FIRST: u32 = 0x10_fe00;

/// Returns the text of a file in which only some bytes are not UTF-8.
pub(super) fn decode(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(
            chunk
                .invalid()
                .iter()
                .filter_map(|byte| char::from_u32(FIRST + u32::from(*byte))),
        );
    }
    text
}

/// The inverse of [`decode`].
pub(super) fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for character in text.chars() {
        match raw_byte(character) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

/// Returns true if a decoded text had bytes that are not UTF-8.
pub(super) fn has_raw_bytes(text: &str) -> bool {
    text.chars().any(|character| raw_byte(character).is_some())
}

fn raw_byte(character: char) -> Option<u8> {
    u32::from(character)
        .checked_sub(FIRST)?
        .try_into()
        .ok()
        .filter(|byte: &u8| !byte.is_ascii())
}
