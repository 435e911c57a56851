//! Packed files: gzip, zip and tar, as people attach them.
//!
//! Everything is unpacked into memory, and nothing beyond [`UNPACKED_MAX`].

use std::borrow::Cow;
use std::fmt;
use std::io::{self, Cursor, Read};
use std::ops::Range;

use flate2::read::MultiGzDecoder;
use zip::ZipArchive;
use zip::result::ZipError;

/// The largest size of an unpacked file in bytes.
pub const UNPACKED_MAX: u64 = 512 << 20;

/// The content of a file after unpacking.
#[derive(Debug)]
pub enum Content {
    /// One file.
    File(File),
    /// Several files, or one with a name.
    Archive(Archive),
}

/// An unpacked file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct File {
    /// Its bytes.
    pub bytes: Vec<u8>,
    /// True if the packed file ended early, so that the end of the bytes is missing.
    pub is_cut_off: bool,
}

/// A packed file that cannot be unpacked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CannotUnpack(String);

impl fmt::Display for CannotUnpack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for CannotUnpack {}

/// Beginnings of files that need another program.
const FOREIGN: [(&[u8], &str); 4] = [
    (b"\xfd7zXZ\0", "xz"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"BZh", "bzip2"),
    (b"7z\xbc\xaf\x27\x1c", "7z"),
];

/// Unpacks a file. A file that is not packed comes back as it is.
///
/// # Errors
/// The file is damaged, larger than [`UNPACKED_MAX`] when unpacked, or packed by a program other than gzip, zip and tar.
pub fn unpack(bytes: Vec<u8>) -> Result<Content, CannotUnpack> {
    if let Some((_, name)) = FOREIGN.iter().find(|(mark, _)| bytes.starts_with(mark)) {
        return Err(CannotUnpack(format!(
            "it is packed with {name}: unpack it first, or use gzip or zip"
        )));
    }
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"PK\x05\x06") {
        return Archive::of_zip(bytes).map(Content::Archive);
    }
    let file = without_gzip(File {
        bytes,
        is_cut_off: false,
    })?;
    if file.bytes.get(257..262) == Some(b"ustar") {
        return Archive::of_tar(file.bytes).map(Content::Archive);
    }
    Ok(Content::File(file))
}

/// Unpacks a file that is packed with gzip. Any other file comes back as it is.
fn without_gzip(file: File) -> Result<File, CannotUnpack> {
    if !file.bytes.starts_with(b"\x1f\x8b") {
        return Ok(file);
    }
    unpacked(MultiGzDecoder::new(&*file.bytes), None, UNPACKED_MAX)
}

/// Reads all bytes up to the limit. `size` is the size that the archive states.
fn unpacked(mut reader: impl Read, size: Option<u64>, limit: u64) -> Result<File, CannotUnpack> {
    let mut bytes = Vec::new();
    let too_large = || {
        Err(CannotUnpack(format!(
            "it has more than {} MiB when unpacked: unpack it yourself",
            limit >> 20
        )))
    };
    if size.is_some_and(|size| size > limit) {
        return too_large();
    }
    let end = reader.by_ref().take(limit + 1).read_to_end(&mut bytes);
    match end {
        _ if bytes.len() as u64 > limit => too_large(),
        Ok(_) => Ok(File {
            bytes,
            is_cut_off: false,
        }),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && !bytes.is_empty() => {
            Ok(File {
                bytes,
                is_cut_off: true,
            })
        }
        Err(error) => Err(damaged(&error)),
    }
}

fn damaged(error: &dyn fmt::Display) -> CannotUnpack {
    CannotUnpack(format!("the packed file is damaged: {error}"))
}

/// An archive of files.
#[derive(Debug)]
pub struct Archive {
    /// The names of its files, with `/` between folders.
    names: Vec<String>,
    packed: Packed,
}

/// The files of an archive, in the order of their names.
#[derive(Debug)]
enum Packed {
    /// The archive, and the number of each file in it.
    Zip(Box<ZipArchive<Cursor<Vec<u8>>>>, Vec<usize>),
    /// The bytes, and the place of each file in them.
    Tar(Vec<u8>, Vec<Range<usize>>),
}

impl Archive {
    fn of_zip(bytes: Vec<u8>) -> Result<Self, CannotUnpack> {
        // The list of files is at the end of the archive.
        let zip = ZipArchive::new(Cursor::new(bytes)).map_err(|error| match error {
            ZipError::InvalidArchive(_) => {
                CannotUnpack("the zip archive is damaged or truncated".into())
            }
            error => damaged(&error),
        })?;
        let file = |number| Some((plain(&zip.name_for_index(number)?.ok()?)?, number));
        let (names, numbers) = (0..zip.len()).filter_map(file).unzip();
        Ok(Self {
            names,
            packed: Packed::Zip(Box::new(zip), numbers),
        })
    }

    fn of_tar(bytes: Vec<u8>) -> Result<Self, CannotUnpack> {
        let (mut names, mut places) = (Vec::new(), Vec::new());
        let mut tar = tar::Archive::new(&*bytes);
        for entry in tar.entries().map_err(|error| damaged(&error))? {
            let entry = entry.map_err(|error| damaged(&error))?;
            let name = plain(&String::from_utf8_lossy(&entry.path_bytes()));
            let begin = usize::try_from(entry.raw_file_position()).unwrap_or(usize::MAX);
            let end = begin.saturating_add(usize::try_from(entry.size()).unwrap_or(usize::MAX));
            if end > bytes.len() {
                let problem =
                    "the archive is truncated: unpack the rest with tar, and name the file";
                return Err(CannotUnpack(problem.into()));
            }
            if let Some(name) = name.filter(|_| entry.header().entry_type().is_file()) {
                names.push(name);
                places.push(begin..end);
            }
        }
        Ok(Self {
            names,
            packed: Packed::Tar(bytes, places),
        })
    }

    /// The names of its files, with `/` between folders.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Unpacks the file with this name. `None` if there is none.
    pub fn read(&mut self, name: &str) -> Option<Result<File, CannotUnpack>> {
        let position = self.names.iter().position(|known| known == name)?;
        let file = match &mut self.packed {
            Packed::Zip(zip, numbers) => match zip.by_index(numbers[position]) {
                Ok(file) => {
                    let size = file.size();
                    unpacked(file, Some(size), UNPACKED_MAX)
                }
                Err(error) => Err(damaged(&error)),
            },
            Packed::Tar(bytes, places) => {
                let bytes = bytes
                    .get(places[position].clone())
                    .unwrap_or_default()
                    .to_vec();
                Ok(File {
                    bytes,
                    is_cut_off: false,
                })
            }
        };
        // The files of an archive may be packed themselves.
        Some(file.and_then(without_gzip))
    }
}

/// The name of a file with `/` between folders. `None` for folders, and for the notes that macOS adds to each file.
fn plain(name: &str) -> Option<String> {
    let name: Cow<'_, str> = if name.contains('\\') {
        name.replace('\\', "/").into()
    } else {
        name.into()
    };
    let name = name.trim_start_matches("./").trim_start_matches('/');
    let last = name.rsplit('/').next()?;
    (!last.is_empty() && !last.starts_with("._")).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_unpacked_beyond_the_limit() {
        let refused = |file: Result<File, CannotUnpack>| file.unwrap_err().to_string();
        let expected = "it has more than 512 MiB when unpacked: unpack it yourself";
        // A stated size is enough. Nothing is read then.
        let unread = io::repeat(0).take(u64::MAX);
        assert_eq!(
            refused(unpacked(unread, Some(UNPACKED_MAX + 1), UNPACKED_MAX)),
            expected
        );
        let text = [b'a'; 11];
        assert!(refused(unpacked(&text[..], Some(3), 10)).starts_with("it has more than"));
        assert_eq!(unpacked(&text[..10], None, 10).unwrap().bytes, &text[..10]);
    }
}
