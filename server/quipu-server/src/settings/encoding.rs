//! Configuration files with comments in Latin-1, GBK or another encoding that extends ASCII.
//!
//! Redis reads bytes, so such files work there. Here, each byte that is not valid UTF-8 is decoded as a Unicode
//! private-use character. Rewriting the file restores the byte.

/// An invalid byte is decoded as this code point plus its value.
const PRIVATE_USE_BASE: u32 = 0x10_fe00;

/// Decodes UTF-8, and maps each invalid byte to a private-use character.
pub(super) fn decode(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(
            chunk
                .invalid()
                .iter()
                .filter_map(|byte| char::from_u32(PRIVATE_USE_BASE + u32::from(*byte))),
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

/// Returns the invalid byte that a character stands for, if any.
fn raw_byte(character: char) -> Option<u8> {
    u32::from(character)
        .checked_sub(PRIVATE_USE_BASE)?
        .try_into()
        .ok()
        .filter(|byte: &u8| !byte.is_ascii())
}
