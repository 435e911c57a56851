//! Merges several RDB files that a [`Writer`] has written into one.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};

use crate::reader::opcode;
use crate::text::{Cursor, Length};
use crate::write::{REDIS_7_0, Writer, put_library};

/// The size of the end marker and the checksum at the end of a file.
const TRAILER_SIZE: u64 = 9;

/// Writes the keys of all files, and the function libraries of the first one, to `out`. No key may be in two files. The
/// result has the newest RDB version among them. The checksums of the files are not verified.
///
/// # Errors
/// An I/O error, or [`ErrorKind::InvalidData`] if a file's header or length shows that it is not from a [`Writer`].
pub fn join<W: Write>(files: Vec<impl Read + Seek>, out: W) -> io::Result<W> {
    let mut files: Vec<_> = files.into_iter().map(BufReader::new).collect();
    let heads = files
        .iter_mut()
        .map(read_head)
        .collect::<io::Result<Vec<_>>>()?;
    let version = heads
        .iter()
        .map(|(version, _)| *version)
        .max()
        .unwrap_or(REDIS_7_0);

    let mut writer = Writer::with_version(out, version)?;
    writer.add(heads.first().map_or(&[], |(_, libraries)| libraries))?;

    for mut file in files {
        let begin = file.stream_position()?;
        let length = file
            .seek(SeekFrom::End(0))?
            .checked_sub(begin + TRAILER_SIZE)
            .ok_or(ErrorKind::InvalidData)?;
        file.seek(SeekFrom::Start(begin))?;
        let mut keys = file.take(length);
        while let bytes @ [_, ..] = keys.fill_buf()? {
            writer.add(bytes)?;
            let count = bytes.len();
            keys.consume(count);
        }
    }
    writer.finish()
}

/// Reads up to the first key. Returns the version of the format, and the encoded libraries.
fn read_head(file: &mut impl BufRead) -> io::Result<(u16, Vec<u8>)> {
    let mut magic = [0; 9];
    file.read_exact(&mut magic)?;
    let version = magic
        .strip_prefix(b"REDIS")
        .and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
    let version = version.ok_or(ErrorKind::InvalidData)?;

    let mut libraries = Vec::new();
    while let Some(&code @ (opcode::AUX | opcode::LIBRARY)) = file.fill_buf()?.first() {
        file.consume(1);
        let text = read_text(file)?;
        if code == opcode::LIBRARY {
            put_library(&mut libraries, &text);
        } else {
            read_text(file)?;
        }
    }
    Ok((version, libraries))
}

/// Reads a string that is neither integer-encoded nor compressed.
fn read_text(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0];
    file.read_exact(&mut bytes)?;
    file.by_ref()
        .take(Length::size_after(bytes[0]) as u64)
        .read_to_end(&mut bytes)?;
    let length = Cursor(&bytes).number().ok_or(ErrorKind::InvalidData)?;
    let mut text = Vec::new();
    file.take(length).read_to_end(&mut text)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{REDIS_7_4, put_database, put_text};

    fn file(version: u16, keys: &[&str]) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_library(&mut bytes, &b"x".repeat(20_000));
        for key in keys {
            put_database(&mut bytes, 0);
            bytes.push(0);
            put_text(&mut bytes, key.as_bytes());
            put_text(&mut bytes, b"value");
        }
        let mut writer = Writer::with_version(Vec::new(), version).unwrap();
        writer.add(&bytes).unwrap();
        writer.finish().unwrap()
    }

    #[test]
    fn the_result_has_all_keys_the_newest_version_and_each_library_once() {
        let files = [
            file(REDIS_7_0, &["a"]),
            file(REDIS_7_0, &[]),
            file(REDIS_7_4, &["b", "c"]),
        ];
        let joined = join(files.map(io::Cursor::new).into(), Vec::new()).unwrap();
        assert!(joined == file(REDIS_7_4, &["a", "b", "c"]));
        assert!(join(vec![io::Cursor::new(&joined[..100])], Vec::new()).is_err());
    }
}
