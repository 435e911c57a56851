//! Reading past damage: sectors that the disk cannot read, and records whose length is corrupt.

use std::io;

use quipu_store::{ChunkKeys, FORMAT};

use super::record::{HEAD, first_record, parse_header};
use super::snapshot_end::DELIMITER;
use super::{File, READ_SIZE};

/// The number of consecutive unreadable bytes after which the whole file counts as unreadable.
const MAX_UNREADABLE: usize = 16 << 20;

/// Reads a whole file, with zeros in place of each sector that the disk cannot read.
pub(super) fn read_around_errors(file: &impl File, sector: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut part = vec![0; READ_SIZE];
    let mut unreadable = 0;
    loop {
        let at = bytes.len() as u64;
        let rest_of_sector = sector - bytes.len() % sector;
        let result = file
            .read(at, &mut part)
            .or_else(|_| file.read(at, &mut part[..rest_of_sector]));

        match result {
            Ok(0) => return Ok(bytes),
            Ok(read) => {
                unreadable = 0;
                bytes.extend_from_slice(&part[..read]);
            }
            Err(error) if unreadable >= MAX_UNREADABLE => return Err(error),
            Err(_) => {
                unreadable += rest_of_sector;
                bytes.resize(bytes.len() + rest_of_sector, 0);
            }
        }
    }
}

/// Returns the beginning of the WAL's next valid record after a corrupt one, or the end of the bytes.
pub(super) fn next_frame(bytes: &[u8], corrupt: usize) -> usize {
    // A frame begins with its format and the length of its author's name.
    next_record(bytes, corrupt, |content| {
        matches!(content, [4..=FORMAT, 1..=16, ..])
    })
}

/// Returns the beginning of a snapshot's next valid record after a corrupt one, or the end of the bytes.
pub(super) fn next_chunk(bytes: &[u8], corrupt: usize) -> usize {
    next_record(bytes, corrupt, |content| {
        content == DELIMITER || ChunkKeys::of(content).is_some_and(|keys| !keys.names.is_empty())
    })
}

/// Searches for a valid record. `is_plausible` rules out most contents, so that few checksums are needed.
fn next_record(bytes: &[u8], corrupt: usize, is_plausible: impl Fn(&[u8]) -> bool) -> usize {
    let is_valid = |at: &usize| {
        let rest = &bytes[*at..];
        let content = parse_header(rest).and_then(|(length, _)| rest[HEAD..].get(..length));
        content.is_some_and(&is_plausible) && first_record(rest).is_some()
    };
    (corrupt + 1..bytes.len())
        .find(is_valid)
        .unwrap_or(bytes.len())
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// A file of 2,000 ones. A read fails if it touches these bytes.
    #[derive(Clone)]
    struct BadSectors(Range<usize>);

    impl File for BadSectors {
        fn read(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
            let at = usize::try_from(at).unwrap();
            if at < self.0.end && self.0.start < at + into.len() {
                return Err(io::Error::other("bad sector"));
            }

            let length = into.len().min(2000 - at);
            into[..length].fill(1);
            Ok(length)
        }

        fn append(&self, _: &[u8]) -> io::Result<()> {
            unreachable!()
        }

        fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
            unreachable!()
        }

        fn cut(&self, _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn sync(&self) -> io::Result<()> {
            unreachable!()
        }

        fn mark(&self) -> io::Result<u128> {
            unreachable!()
        }
    }

    #[test]
    fn only_an_unreadable_sector_is_lost() {
        let mut expected = vec![1; 2000];
        expected[512..1024].fill(0);
        let bytes = read_around_errors(&BadSectors(512..1024), 512);
        assert_eq!(bytes.unwrap(), expected);

        assert!(read_around_errors(&BadSectors(0..usize::MAX), 512).is_err());
    }
}
