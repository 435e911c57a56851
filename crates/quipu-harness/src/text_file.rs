//! Reads text files as people save and attach them: UTF-8 with or without a byte order mark, UTF-16, any line
//! endings, compressed, or inside a Markdown fence.

use std::error::Error;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::archive::{Content, UnpackError, unpack};

/// A file that cannot be used for a task.
#[derive(Debug, thiserror::Error)]
#[error("cannot {task} {}: {error}", path.display())]
pub struct FileError {
    task: &'static str,
    path: PathBuf,
    error: Box<dyn Error + Send + Sync>,
}

impl FileError {
    /// Adds the file and the task, a verb such as `replay`, to an error.
    pub(crate) fn new(
        task: &'static str,
        path: &Path,
        error: impl Error + Send + Sync + 'static,
    ) -> Self {
        Self {
            task,
            path: path.to_path_buf(),
            error: Box::new(error),
        }
    }
}

/// An error of [`read`]. Its message does not name the file.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file cannot be unpacked.
    #[error(transparent)]
    Unpack(#[from] UnpackError),
    /// The file is an archive with this many files instead of one.
    #[error("it holds {0} files: unpack it, and name one")]
    NotOneFile(usize),
    /// The compressed file ends early.
    #[error("the packed file is damaged: its end is missing")]
    Truncated,
    /// The content is not text.
    #[error(transparent)]
    NotText(#[from] NotText),
}

/// An error for bytes that are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not text: save the file as UTF-8")]
pub struct NotText {
    /// The line with the first invalid byte, from 1.
    pub line: usize,
}

/// Returns the text of a file without its byte order mark. If it has no line feed, carriage returns become line feeds.
///
/// UTF-16 is recognized by its mark, or by a zero byte beside the first character.
///
/// # Errors
/// [`NotText`] if the bytes are neither UTF-8 nor UTF-16.
pub fn decode(bytes: Vec<u8>) -> Result<String, NotText> {
    let text = match detect_utf16(&bytes) {
        Some((text, unit)) => decode_utf16(text, unit),
        None => decode_utf8(bytes),
    }?;

    Ok(if text.contains('\n') {
        text
    } else {
        text.replace('\r', "\n")
    })
}

/// Removes the last character if its end is missing, as in a file that was cut off.
pub(crate) fn remove_cut_character(bytes: &mut Vec<u8>) {
    let length = match detect_utf16(bytes) {
        Some((text, unit)) => {
            let last = text.as_chunks::<2>().0.last();
            // A high surrogate, whose low surrogate is missing.
            let is_half = last.is_some_and(|pair| (0xd800..0xdc00).contains(&unit(*pair)));
            bytes.len() - text.len() % 2 - if is_half { 2 } else { 0 }
        }
        None => match std::str::from_utf8(bytes) {
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            _ => bytes.len(),
        },
    };

    bytes.truncate(length);
}

/// Reads a text file that the user has named, after unpacking it and removing a Markdown fence. `-` is stdin.
///
/// # Errors
/// If the file cannot be read or unpacked, or is not text.
pub fn read(path: &Path) -> Result<String, ReadError> {
    let file = match unpack(read_bytes(path)?)? {
        Content::File(file) => file,
        Content::Archive(mut archive) => match archive.names() {
            [name] => {
                let name = name.clone();
                archive.read(&name).expect("the archive has listed it")?
            }
            names => return Err(ReadError::NotOneFile(names.len())),
        },
    };
    if file.is_cut_off {
        return Err(ReadError::Truncated);
    }

    Ok(without_fence(decode(file.bytes)?))
}

/// Reads the bytes of a file that the user has named. `-` is stdin.
pub(crate) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    // Stdin can be read only once, but a command may need a file several times.
    static STDIN: OnceLock<Result<Vec<u8>, io::ErrorKind>> = OnceLock::new();

    if path != Path::new("-") {
        return fs::read(path);
    }

    let read = || {
        let mut bytes = Vec::new();
        io::stdin()
            .lock()
            .read_to_end(&mut bytes)
            .map(|_| bytes)
            .map_err(|error| error.kind())
    };
    STDIN.get_or_init(read).clone().map_err(io::Error::from)
}

/// Blanks all lines outside the only fenced block of a Markdown text, which preserves line numbers. A text with no
/// such block, or with several, is returned unchanged.
pub(crate) fn without_fence(text: String) -> String {
    const FENCES: [&str; 2] = ["```", "~~~"];
    if !FENCES.iter().any(|fence| text.contains(fence)) {
        return text;
    }

    let is_fence = |line: &str| {
        FENCES
            .iter()
            .any(|fence| line.trim_start().starts_with(fence))
    };
    let mut fences = (0..)
        .zip(text.lines())
        .filter(|(_, line)| is_fence(line))
        .map(|(number, _)| number);

    // The closing fence may be missing.
    let Some(begin) = fences.next() else {
        return text;
    };
    let end = fences.next().unwrap_or(usize::MAX);
    if fences.next().is_some() {
        return text;
    }

    let keep = |(number, line): (usize, &'_ str)| match line.ends_with('\n') {
        _ if begin < number && number < end => line.to_owned(),
        true => "\n".into(),
        false => String::new(),
    };
    text.split_inclusive('\n').enumerate().map(keep).collect()
}

/// Converts two bytes to a UTF-16 code unit, in either byte order.
type DecodeUnit = fn([u8; 2]) -> u16;

/// Returns the bytes without a byte order mark, and the decoder for their byte order. `None` if they are not UTF-16.
fn detect_utf16(bytes: &[u8]) -> Option<(&[u8], DecodeUnit)> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => Some((rest, u16::from_le_bytes)),
        [0xfe, 0xff, rest @ ..] => Some((rest, u16::from_be_bytes)),
        [first, 0, ..] if *first != 0 => Some((bytes, u16::from_le_bytes)),
        [0, second, ..] if *second != 0 => Some((bytes, u16::from_be_bytes)),
        _ => None,
    }
}

fn decode_utf8(bytes: Vec<u8>) -> Result<String, NotText> {
    let mut text = String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        NotText {
            line: valid.split(|byte| *byte == b'\n').count(),
        }
    })?;

    if text.starts_with('\u{feff}') {
        text.drain(..'\u{feff}'.len_utf8());
    }
    Ok(text)
}

fn decode_utf16(bytes: &[u8], unit: DecodeUnit) -> Result<String, NotText> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    let invalid = |text: &str| NotText {
        line: 1 + text.matches('\n').count(),
    };

    for character in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        text.push(character.map_err(|_| invalid(&text))?);
    }
    if rest.is_empty() {
        Ok(text)
    } else {
        Err(invalid(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_the_same_in_every_encoding() {
        const TEXT: &str = "n0\r\nñ 😀\n";
        let units: Vec<u16> = TEXT.encode_utf16().collect();
        let little: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for bytes in [
            TEXT.into(),
            [b"\xef\xbb\xbf", TEXT.as_bytes()].concat(),
            [b"\xff\xfe", little.as_slice()].concat(),
            [b"\xfe\xff", big.as_slice()].concat(),
            little,
            big,
        ] {
            assert_eq!(decode(bytes.clone()).as_deref(), Ok(TEXT), "{bytes:x?}");
        }
        assert_eq!(decode(Vec::new()).as_deref(), Ok(""));
        assert_eq!(decode(b"n0\rn1\r".to_vec()).as_deref(), Ok("n0\nn1\n"));
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        assert_eq!(decode(b"one\ntwo \xff".to_vec()), Err(NotText { line: 2 }));
        assert_eq!(
            decode(b"\xff\xfea\0\n\0b".to_vec()),
            Err(NotText { line: 2 })
        );
        assert_eq!(
            decode(b"\xff\xfe\0\xd8a\0".to_vec()),
            Err(NotText { line: 1 })
        );
    }
}
