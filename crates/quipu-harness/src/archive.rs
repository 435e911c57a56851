//! Unpacks gzip, zip and tar files, so that users can pass a compressed history or a whole archived store.
//!
//! Everything is unpacked into memory. Decompression fails beyond [`MAX_UNPACKED_BYTES`], which for a `.tar.gz` limits
//! the whole archive. Uncompressed files and tar archives have no limit.

use std::io::{self, Read};
use std::ops::Range;

use flate2::bufread::{DeflateDecoder, MultiGzDecoder};
use rawzip::{CompressionMethod, ZipArchive, ZipArchiveEntryWayfinder, ZipSliceArchive};

/// The largest size in bytes of a decompressed gzip file, or of a file in a zip archive.
pub const MAX_UNPACKED_BYTES: u64 = 512 << 20;

/// The content of a file after unpacking.
#[derive(Debug)]
pub enum Content {
    /// One file.
    File(File),
    /// A zip or tar archive, which may hold any number of files.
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
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    /// The file was packed by this unsupported program.
    #[error("it is packed with {0}: unpack it first, or use gzip or zip")]
    Unsupported(&'static str),
    /// The unpacked file would exceed this number of bytes.
    #[error("it has more than {} MiB when unpacked: unpack it yourself", .0 >> 20)]
    TooLarge(u64),
    /// The decompressor or the tar reader failed.
    #[error("the packed file is damaged: {0}")]
    Corrupt(#[from] io::Error),
    /// A header or the file list of a zip archive is missing or invalid.
    #[error("the zip archive is damaged or truncated")]
    InvalidZip(#[from] rawzip::Error),
    /// A file in a zip archive is encrypted, or compressed with another method than Deflate.
    #[error("the zip archive has a password or an unusual compression: unpack it first")]
    UnsupportedZip,
    /// A tar archive ends within a file.
    #[error("the archive is truncated: unpack the rest with tar, and name the file")]
    TruncatedTar,
}

/// The magic numbers of unsupported formats.
const UNSUPPORTED: [(&[u8], &str); 4] = [
    (b"\xfd7zXZ\0", "xz"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"BZh", "bzip2"),
    (b"7z\xbc\xaf\x27\x1c", "7z"),
];

/// Unpacks a file. A file that is not packed is returned unchanged.
///
/// # Errors
/// The file is corrupt, decompresses to more than [`MAX_UNPACKED_BYTES`], or is packed with xz, zstd, bzip2 or 7z.
pub fn unpack(bytes: Vec<u8>) -> Result<Content, UnpackError> {
    if let Some((_, name)) = UNSUPPORTED
        .iter()
        .find(|(magic, _)| bytes.starts_with(magic))
    {
        return Err(UnpackError::Unsupported(name));
    }
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"PK\x05\x06") {
        return Archive::from_zip(bytes).map(Content::Archive);
    }

    let file = gunzip(File {
        bytes,
        is_cut_off: false,
    })?;
    // A tar header has its magic number at offset 257.
    if file.bytes.get(257..262) == Some(b"ustar") {
        return Archive::from_tar(file.bytes).map(Content::Archive);
    }
    Ok(Content::File(file))
}

/// Decompresses a gzip file. Any other file is returned unchanged.
fn gunzip(file: File) -> Result<File, UnpackError> {
    if !file.bytes.starts_with(b"\x1f\x8b") {
        return Ok(file);
    }
    read_limited(MultiGzDecoder::new(&*file.bytes), None, MAX_UNPACKED_BYTES)
}

/// Reads all bytes, and fails if there are more than `limit`. `size` is the size that the archive states, if any. A
/// truncated input is not an error if some bytes were read; the file is marked as cut off.
fn read_limited(mut reader: impl Read, size: Option<u64>, limit: u64) -> Result<File, UnpackError> {
    if size.is_some_and(|size| size > limit) {
        return Err(UnpackError::TooLarge(limit));
    }

    let mut bytes = Vec::new();
    let end = reader.by_ref().take(limit + 1).read_to_end(&mut bytes);
    match end {
        _ if bytes.len() as u64 > limit => Err(UnpackError::TooLarge(limit)),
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
        Err(error) => Err(error.into()),
    }
}

/// An archive of files.
#[derive(Debug)]
pub struct Archive {
    /// The names of its files, with `/` between directories.
    names: Vec<String>,
    packed: Packed,
}

/// The still packed files of an archive. The lists are parallel to [`Archive::names`].
#[derive(Debug)]
enum Packed {
    Zip(ZipSliceArchive<Vec<u8>>, Vec<ZipEntry>),
    /// The archive's bytes, and the range of each file in them.
    Tar(Vec<u8>, Vec<Range<usize>>),
}

/// A file in a zip archive.
#[derive(Debug)]
struct ZipEntry {
    position: ZipArchiveEntryWayfinder,
    method: CompressionMethod,
    is_encrypted: bool,
}

impl ZipEntry {
    /// Unpacks the file, and verifies its size and checksum.
    fn read(&self, zip: &ZipSliceArchive<Vec<u8>>) -> Result<File, UnpackError> {
        let entry = zip.get_entry(self.position)?;
        let content: Box<dyn Read> = match self.method {
            _ if self.is_encrypted => return Err(UnpackError::UnsupportedZip),
            CompressionMethod::STORE => Box::new(entry.data()),
            CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(entry.data())),
            _ => return Err(UnpackError::UnsupportedZip),
        };

        let size = Some(self.position.uncompressed_size_hint());
        read_limited(entry.verifying_reader(content), size, MAX_UNPACKED_BYTES)
    }
}

impl Archive {
    fn from_zip(bytes: Vec<u8>) -> Result<Self, UnpackError> {
        let mut names = Vec::new();
        let mut entries = Vec::new();
        let zip = ZipArchive::from_slice(bytes)?;

        for header in zip.entries() {
            let header = header?;
            if let Some(name) = normalize_name(header.file_path().as_bytes()) {
                names.push(name);
                entries.push(ZipEntry {
                    position: header.wayfinder(),
                    method: header.compression_method(),
                    is_encrypted: header.flags().is_encrypted(),
                });
            }
        }

        Ok(Self {
            names,
            packed: Packed::Zip(zip, entries),
        })
    }

    fn from_tar(bytes: Vec<u8>) -> Result<Self, UnpackError> {
        let mut names = Vec::new();
        let mut ranges = Vec::new();
        let mut tar = tar::Archive::new(&*bytes);

        for entry in tar.entries()? {
            let entry = entry?;
            let name = normalize_name(&entry.path_bytes());
            let begin = usize::try_from(entry.raw_file_position()).unwrap_or(usize::MAX);
            let end = begin.saturating_add(usize::try_from(entry.size()).unwrap_or(usize::MAX));
            if end > bytes.len() {
                return Err(UnpackError::TruncatedTar);
            }

            if let Some(name) = name
                && entry.header().entry_type().is_file()
            {
                names.push(name);
                ranges.push(begin..end);
            }
        }

        Ok(Self {
            names,
            packed: Packed::Tar(bytes, ranges),
        })
    }

    /// The names of its files, with `/` between directories.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Unpacks the file with this name, and decompresses it too if it is a gzip file. `None` if there is no such file.
    pub fn read(&self, name: &str) -> Option<Result<File, UnpackError>> {
        let position = self.names.iter().position(|known| known == name)?;
        let file = match &self.packed {
            Packed::Zip(zip, entries) => entries[position].read(zip),
            Packed::Tar(bytes, ranges) => {
                let bytes = bytes
                    .get(ranges[position].clone())
                    .unwrap_or_default()
                    .to_vec();
                Ok(File {
                    bytes,
                    is_cut_off: false,
                })
            }
        };

        // The files of an archive may be packed themselves.
        Some(file.and_then(gunzip))
    }
}

/// Normalizes a file's name to have `/` between directories. `None` for directories, and for the `._` metadata files
/// of macOS.
fn normalize_name(name: &[u8]) -> Option<String> {
    let name = String::from_utf8_lossy(name).replace('\\', "/");
    let name = name.trim_start_matches("./").trim_start_matches('/');
    let last = name.rsplit('/').next()?;
    (!last.is_empty() && !last.starts_with("._")).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_unpacked_beyond_the_limit() {
        let refused = |file: Result<File, UnpackError>| file.unwrap_err().to_string();
        let expected = "it has more than 512 MiB when unpacked: unpack it yourself";
        // A stated size is enough. Nothing is read then.
        let unread = io::repeat(0).take(u64::MAX);
        assert_eq!(
            refused(read_limited(
                unread,
                Some(MAX_UNPACKED_BYTES + 1),
                MAX_UNPACKED_BYTES
            )),
            expected
        );
        let text = [b'a'; 11];
        assert!(refused(read_limited(&text[..], Some(3), 10)).starts_with("it has more than"));
        assert_eq!(
            read_limited(&text[..10], None, 10).unwrap().bytes,
            &text[..10]
        );
    }
}
