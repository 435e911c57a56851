//! Turns the bytes of a file into text, for the server and the harness.
//!
//! A file is UTF-8, or UTF-16 with a byte order mark. Invalid bytes become U+FFFD, so a comment may have another
//! encoding. The parser of a file must refuse that character in a value.
//!
//! ```
//! assert_eq!(quipu_text_file::decode(b"\xff\xfeo\0k\0").text, "ok");
//! ```

use std::borrow::Cow;
use std::char::REPLACEMENT_CHARACTER;
use std::path::Path;
use std::{fs, io};

/// The result of [`decode`].
#[derive(Debug)]
pub struct Decoded<'a> {
    /// The text, without the byte order mark.
    pub text: Cow<'a, str>,
    /// True if invalid bytes were replaced by U+FFFD.
    pub is_lossy: bool,
}

/// A line that a parser would misread. No message quotes it, because it can have a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// The file is binary, or UTF-16 without a byte order mark.
    #[error("line {0} has a zero byte, so it is not text: save the file as plain text in UTF-8")]
    ZeroByte(usize),
    /// Carriage returns separate the lines, so a comment would hide all that follow it.
    #[error(
        "line {0} ends with a carriage return alone: save the file with LF or CRLF line endings"
    )]
    CarriageReturn(usize),
    /// Files with byte order marks were concatenated.
    #[error("line {0} begins with a byte order mark, as in concatenated files: remove it")]
    InnerMark(usize),
}

/// Reads a text file. Fails with [`NotText`] as the error's source if [`check`] does.
pub fn read(path: &Path) -> io::Result<String> {
    from_bytes(&fs::read(path)?)
}

/// Like [`read`], for a caller that needs the bytes too.
pub fn from_bytes(bytes: &[u8]) -> io::Result<String> {
    let text = decode(bytes).text;
    check(&text).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    Ok(text.into_owned())
}

/// Decodes UTF-8, or the encoding that a byte order mark names.
pub fn decode(bytes: &[u8]) -> Decoded<'_> {
    let (text, _, is_lossy) = encoding_rs::UTF_8.decode(bytes);
    Decoded { text, is_lossy }
}

/// Checks that [`str::lines`] yields the lines that an editor shows.
pub fn check(text: &str) -> Result<(), NotText> {
    for (number, line) in (1..).zip(text.lines()) {
        if line.contains('\0') {
            return Err(NotText::ZeroByte(number));
        }
        if line.trim_end().contains('\r') {
            return Err(NotText::CarriageReturn(number));
        }
        if line.starts_with('\u{feff}') {
            return Err(NotText::InnerMark(number));
        }
    }
    Ok(())
}

/// Encodes the edited text of a file as UTF-8. Comments in other encodings get their `original` bytes back.
///
/// The edit must keep every U+FFFD, and their order.
pub fn encode(edited: &str, original: &[u8]) -> Vec<u8> {
    let replacement = "\u{fffd}".as_bytes();
    let mut replaced = original.utf8_chunks().flat_map(|chunk| {
        let literal = chunk.valid().matches(REPLACEMENT_CHARACTER);
        let invalid = Some(chunk.invalid()).filter(|bytes| !bytes.is_empty());
        literal.map(str::as_bytes).chain(invalid)
    });

    let mut parts = edited.split(REPLACEMENT_CHARACTER);
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        bytes.extend(replaced.next().unwrap_or(replacement));
        bytes.extend(part.as_bytes());
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "n0\r\nñ 😀\n";

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn text_is_the_same_in_every_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.into(),
            marked.clone().into(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(from_bytes(&bytes).unwrap(), TEXT, "{bytes:x?}");
        }
        assert_eq!(from_bytes(b"").unwrap(), "");
    }

    #[test]
    fn lines_that_would_be_misread_are_refused() {
        for (bytes, error) in [
            (utf16(TEXT, u16::to_le_bytes), NotText::ZeroByte(1)),
            (utf16(TEXT, u16::to_be_bytes), NotText::ZeroByte(1)),
            ("a\n# b\rc\r".into(), NotText::CarriageReturn(2)),
            ("\u{feff}a\n\u{feff}b\n".into(), NotText::InnerMark(2)),
        ] {
            assert_eq!(check(&decode(&bytes).text), Err(error));
        }
    }

    #[test]
    fn an_edit_keeps_the_bytes_of_comments() {
        // Latin-1, U+FFFD itself, GBK, and half a character of UTF-8.
        let comments: &[u8] =
            b" # Gr\xf6\xdfe\n# \xef\xbf\xbd \xd7\xee\xb4\xf3\x95\x5c\n# \xe2\x82";
        let original = [b"hz 1", comments].concat();

        let edited = from_bytes(&original).unwrap().replace("hz 1", "hz 20");
        assert_eq!(encode(&edited, &original), [b"hz 20", comments].concat());
    }
}
