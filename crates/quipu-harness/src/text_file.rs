//! Text files as people save and attach them: UTF-8 with or without a byte order mark, UTF-16, any line ends, packed, or
//! inside a Markdown fence.

use std::fmt;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::packed::{Content, unpack};

/// A file that cannot be used for a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileError {
    pub(crate) task: &'static str,
    pub(crate) path: PathBuf,
    pub(crate) problem: String,
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "cannot {} {}: {}",
            self.task,
            self.path.display(),
            self.problem
        )
    }
}

impl std::error::Error for FileError {}

/// An error for bytes that are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoText {
    /// The line with the first invalid byte, from 1.
    pub line: usize,
}

impl fmt::Display for NoText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} is not text: save the file as UTF-8", self.line)
    }
}

impl std::error::Error for NoText {}

/// Returns the text of a file without its byte order mark. Lines that end with a carriage return alone get line feeds.
///
/// UTF-16 is recognized by its mark, or by a zero byte beside the first character.
///
/// # Errors
/// [`NoText`] if the bytes are neither UTF-8 nor UTF-16.
pub fn decode(bytes: Vec<u8>) -> Result<String, NoText> {
    let text = match as_utf16(&bytes) {
        Some((text, unit)) => utf16(text, unit),
        None => utf8(bytes),
    }?;
    Ok(if text.contains('\n') {
        text
    } else {
        text.replace('\r', "\n")
    })
}

/// Removes the last character if its end is missing, as in a file that was cut off.
pub(crate) fn remove_cut_character(bytes: &mut Vec<u8>) {
    let length = match as_utf16(bytes) {
        Some((text, unit)) => {
            let last = text.as_chunks::<2>().0.last();
            // The first half of a character outside the basic plane.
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

/// Reads a text file that the user has named. `-` is stdin.
///
/// # Errors
/// The problem, for a message that names the file.
pub fn read(path: &Path) -> Result<String, String> {
    let file = match unpack(read_bytes(path).map_err(|error| error.to_string())?) {
        Ok(Content::File(file)) => file,
        Ok(Content::Archive(mut archive)) => match archive.names() {
            [name] => {
                let name = name.clone();
                let file = archive.read(&name).expect("the archive has listed it");
                file.map_err(|error| error.to_string())?
            }
            names => {
                return Err(format!(
                    "it holds {} files: unpack it, and name one",
                    names.len()
                ));
            }
        },
        Err(error) => return Err(error.to_string()),
    };
    if file.is_cut_off {
        return Err("the packed file is damaged: its end is missing".into());
    }
    decode(file.bytes)
        .map(without_fence)
        .map_err(|error| error.to_string())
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

/// Empties all lines but those of the only fenced block in a Markdown text. The numbers of the lines stay.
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
    // The second fence may be missing.
    let (begin, end) = (fences.next(), fences.next().unwrap_or(usize::MAX));
    let Some(begin) = begin.filter(|_| fences.next().is_none()) else {
        return text;
    };
    let keep = |(number, line): (usize, &'_ str)| match line.ends_with('\n') {
        _ if begin < number && number < end => line.to_owned(),
        true => "\n".into(),
        false => String::new(),
    };
    text.split_inclusive('\n').enumerate().map(keep).collect()
}

/// Makes a unit of UTF-16 from its bytes, in one of both orders.
type MakeUnit = fn([u8; 2]) -> u16;

/// The text without its byte order mark, and its order of bytes. `None` if it is not UTF-16.
fn as_utf16(bytes: &[u8]) -> Option<(&[u8], MakeUnit)> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => Some((rest, u16::from_le_bytes)),
        [0xfe, 0xff, rest @ ..] => Some((rest, u16::from_be_bytes)),
        [first, 0, ..] if *first != 0 => Some((bytes, u16::from_le_bytes)),
        [0, second, ..] if *second != 0 => Some((bytes, u16::from_be_bytes)),
        _ => None,
    }
}

fn utf8(bytes: Vec<u8>) -> Result<String, NoText> {
    let mut text = String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        NoText {
            line: valid.split(|byte| *byte == b'\n').count(),
        }
    })?;
    if text.starts_with('\u{feff}') {
        text.drain(..'\u{feff}'.len_utf8());
    }
    Ok(text)
}

fn utf16(bytes: &[u8], unit: MakeUnit) -> Result<String, NoText> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    let invalid = |text: &str| NoText {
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
    fn text_is_the_same_in_every_form() {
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
        assert_eq!(decode(b"one\ntwo \xff".to_vec()), Err(NoText { line: 2 }));
        assert_eq!(
            decode(b"\xff\xfea\0\n\0b".to_vec()),
            Err(NoText { line: 2 })
        );
        assert_eq!(
            decode(b"\xff\xfe\0\xd8a\0".to_vec()),
            Err(NoText { line: 1 })
        );
    }
}
