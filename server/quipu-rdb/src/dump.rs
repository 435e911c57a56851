//! The payloads of `DUMP` and `FUNCTION DUMP`: a value or function libraries, then the RDB version and a checksum.

use crate::checksum::checksum;
use crate::reader::opcode;
use crate::text::Cursor;
use crate::write::{REDIS_7_0, put_library};

/// Turns `content` into a dump by appending the RDB version and the checksum.
pub fn seal_dump(mut content: Vec<u8>, version: u16) -> Vec<u8> {
    content.extend(version.to_le_bytes());
    content.extend(checksum(&content).to_le_bytes());
    content
}

/// Splits a dump into its content and its RDB version. Returns `None` if it is too short or its checksum is wrong.
pub fn open_dump(dump: &[u8]) -> Option<(&[u8], u32)> {
    let (checked, sum) = dump.split_last_chunk()?;
    let (content, version) = checked.split_last_chunk()?;
    (checksum(checked).to_le_bytes() == *sum)
        .then_some((content, u16::from_le_bytes(*version).into()))
}

/// Encodes the source code of function libraries, as `FUNCTION DUMP` does.
pub fn seal_libraries<'a>(codes: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for code in codes {
        put_library(&mut bytes, code);
    }
    seal_dump(bytes, REDIS_7_0)
}

/// Decodes the payload of `FUNCTION DUMP` into the source code of each library. Returns `None` if it is corrupt.
pub fn libraries(dump: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut rest = Cursor(open_dump(dump)?.0);
    let mut codes = Vec::new();
    loop {
        match rest.byte() {
            None => return Some(codes),
            Some(opcode::LIBRARY) => codes.push(rest.text()?.into_owned()),
            Some(_) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reply of Redis 7.0.15 to `FUNCTION DUMP` with one library.
    const REDIS_DUMP: &[u8] = include_bytes!("dump_of_redis.bin");

    #[test]
    fn libraries_of_redis_are_read_and_corrupt_ones_rejected() {
        let codes = libraries(REDIS_DUMP).unwrap();
        assert!(
            codes.len() == 1
                && codes[0].starts_with(b"#!lua name=mylib\n")
                && codes[0].ends_with(b"end)")
        );
        assert_eq!(
            libraries(&seal_libraries(codes.iter().map(Vec::as_slice))),
            Some(codes)
        );
        for at in 0..REDIS_DUMP.len() {
            let mut corrupt = REDIS_DUMP.to_vec();
            corrupt[at] ^= 1;
            assert_eq!(libraries(&corrupt), None);
            assert_eq!(libraries(&REDIS_DUMP[..at]), None);
        }
    }
}
