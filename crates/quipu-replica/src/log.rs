//! The format of the log: a snapshot, and a record for each later write.
//!
//! ```text
//! file      "quipu-replica\n", the format number, records, any number of zeros
//! record    0xff, the length of the payload, its checksum, the checksum of this header, the payload, 0xff
//! payload   a list of byte strings as postcard writes it; each is a state as `wire::encode` writes it
//! ```
//!
//! Lengths and checksums have 8 bytes, lowest first. Checksums are XXH3. That of a header is seeded with its offset,
//! so that a stored value which holds a log does not pass for records.

use quipu_crdt::wire;
use serde_bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::error::Error;
use crate::state::State;

const MAGIC: &[u8] = b"quipu-replica\n";
const FORMAT: u8 = 1;

/// The first and last byte of a record. It tells written space from unwritten space, which is zero.
const MARK: u8 = 0xff;
const HEADER_BYTES: usize = 25;

/// A disk writes a sector entirely or not at all.
pub(crate) const SECTOR_BYTES: usize = 512;

/// The end of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tail {
    /// The offset of the next record.
    pub(crate) end: usize,
    /// The offset after the first record.
    pub(crate) snapshot_end: usize,
    /// A hash of all records.
    pub(crate) digest: u64,
    pub(crate) last_offset: usize,
    pub(crate) last_header: [u8; HEADER_BYTES],
}

impl Tail {
    fn before_snapshot() -> Self {
        Self {
            end: MAGIC.len() + 1,
            ..Self::default()
        }
    }

    /// Returns a record of encoded states, and moves past it.
    pub(crate) fn append(&mut self, states: &[Vec<u8>]) -> Vec<u8> {
        let states: Vec<&Bytes> = states.iter().map(|state| Bytes::new(state)).collect();
        let payload = postcard::to_allocvec(&states).expect("bytes are always written");
        let header = Header::of(&payload).encode(self.end);
        self.advance(&payload);
        [&header[..], &payload, &[MARK]].concat()
    }

    fn advance(&mut self, payload: &[u8]) {
        self.last_offset = self.end;
        self.last_header = Header::of(payload).encode(self.end);
        self.digest = xxh3_64_with_seed(&self.last_header, self.digest);
        self.end += HEADER_BYTES + payload.len() + 1;
        if self.snapshot_end == 0 {
            self.snapshot_end = self.end;
        }
    }
}

/// Returns a log that holds only this encoded state.
pub(crate) fn create(snapshot: Vec<u8>) -> (Vec<u8>, Tail) {
    let mut tail = Tail::before_snapshot();
    let record = tail.append(&[snapshot]);
    ([MAGIC, &[FORMAT], &record].concat(), tail)
}

/// Joins all records of a log. A torn last write is left out: nobody has seen its changes.
pub(crate) fn replay<T: State>(log: &[u8]) -> Result<(T, Tail), Error> {
    match log.strip_prefix(MAGIC) {
        Some([FORMAT, ..]) => {}
        Some([format, ..]) => return Err(Error::UnknownFormat(*format)),
        _ => return Err(Error::Damaged { offset: 0 }),
    }

    let mut state: Option<T> = None;
    let mut tail = Tail::before_snapshot();
    while let Some(payload) = intact_payload(log, tail.end) {
        let Ok((deltas, [])) = postcard::take_from_bytes::<Vec<&[u8]>>(payload) else {
            return Err(Error::Damaged { offset: tail.end });
        };
        for delta in deltas {
            let delta = wire::decode(delta).map_err(Error::WrongType)?;
            match &mut state {
                Some(state) => state.join(&delta),
                None => state = Some(delta),
            }
        }
        tail.advance(payload);
    }

    // The snapshot is written atomically, so it is never torn.
    match state {
        Some(state) if !is_damaged(log, tail.end) => Ok((state, tail)),
        _ => Err(Error::Damaged { offset: tail.end }),
    }
}

fn intact_payload(log: &[u8], offset: usize) -> Option<&[u8]> {
    let header = Header::intact(log, offset)?;
    let length = usize::try_from(header.length).ok()?;
    let (payload, rest) = log[offset + HEADER_BYTES..].split_at_checked(length)?;
    (rest.first() == Some(&MARK) && Header::of(payload) == header).then_some(payload)
}

/// True if one interrupted write cannot explain the bytes from `offset` on, where the intact records end.
fn is_damaged(log: &[u8], offset: usize) -> bool {
    // A write begins only when the one before it is durable.
    if (offset + 1..log.len()).any(|later| Header::intact(log, later).is_some()) {
        return true;
    }

    let last = log.iter().rposition(|&byte| byte != 0).unwrap_or(0);
    let (Some(header), Some(payload)) = (
        Header::unchecked(log, offset),
        log.get(offset + HEADER_BYTES..last),
    ) else {
        return false;
    };
    let found = Header::of(payload);
    if Header::intact(log, offset).is_some() && found.length > header.length {
        return true;
    }

    // A torn record lacks its end or a sector. The damage may be in the header, so either field can prove the end.
    let has_its_end = found.length == header.length || found.checksum == header.checksum;
    has_its_end && !lacks_sector(&log[offset..=last], offset)
}

fn lacks_sector(record: &[u8], offset: usize) -> bool {
    let (first, rest) = record.split_at(record.len().min(SECTOR_BYTES - offset % SECTOR_BYTES));
    let mut sectors = rest.chunks(SECTOR_BYTES).chain([first]);
    sectors.any(|sector| sector.iter().all(|&byte| byte == 0))
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Header {
    length: u64,
    checksum: u64,
}

impl Header {
    fn of(payload: &[u8]) -> Self {
        Self {
            length: payload.len() as u64,
            checksum: xxh3_64(payload),
        }
    }

    fn intact(log: &[u8], offset: usize) -> Option<Self> {
        if log.get(offset) != Some(&MARK) {
            return None;
        }
        Self::unchecked(log, offset)
            .filter(|header| log[offset..].starts_with(&header.encode(offset)))
    }

    fn unchecked(log: &[u8], offset: usize) -> Option<Self> {
        let (length, rest) = log.get(offset + 1..)?.split_first_chunk()?;
        Some(Self {
            length: u64::from_le_bytes(*length),
            checksum: u64::from_le_bytes(*rest.first_chunk()?),
        })
    }

    fn encode(self, offset: usize) -> [u8; HEADER_BYTES] {
        let mut bytes = [MARK; HEADER_BYTES];
        bytes[1..9].copy_from_slice(&self.length.to_le_bytes());
        bytes[9..17].copy_from_slice(&self.checksum.to_le_bytes());

        let own_checksum = xxh3_64_with_seed(&bytes[..17], offset as u64);
        bytes[17..].copy_from_slice(&own_checksum.to_le_bytes());
        bytes
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::GSet;

    use super::*;

    type Words = GSet<String>;

    /// Returns a log with one word in each record, and the offset of the last record.
    fn log_of(lengths: &[usize]) -> (Vec<u8>, usize) {
        let (mut log, mut tail) = create(wire::encode(&Words::default()));
        for &length in lengths {
            let word = Words::from_iter(["x".repeat(length)]);
            log.extend(tail.append(&[wire::encode(&word)]));
        }
        (log, tail.last_offset)
    }

    fn words(log: &[u8]) -> Option<usize> {
        replay::<Words>(log).ok().map(|(words, _)| words.len())
    }

    #[test]
    fn every_flipped_bit_is_reported() {
        let (log, _) = log_of(&[1, 2, 3]);
        assert_eq!(words(&log), Some(3));

        for bit in 0..8 * log.len() {
            let mut damaged = [&log[..], &[0; 40]].concat();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(words(&damaged), None, "bit {bit}");
        }
    }

    #[test]
    fn a_last_write_without_its_end_is_dropped() {
        let (log, last) = log_of(&[1, 20]);
        for end in last..log.len() {
            assert_eq!(words(&log[..end]), Some(1), "{end} bytes");
            assert_eq!(
                words(&[&log[..end], &[0; 99]].concat()),
                Some(1),
                "{end} bytes and zeros"
            );
        }
    }

    #[test]
    fn a_last_write_without_any_of_its_sectors_is_dropped() {
        // These lengths move a sector boundary through the whole header.
        for padding in 390..440 {
            let (log, last) = log_of(&[padding, 900]);
            for lost_sectors in 1..8 {
                let mut torn = log.clone();
                for (offset, byte) in torn.iter_mut().enumerate().skip(last) {
                    if lost_sectors & (1 << (offset / SECTOR_BYTES)) != 0 {
                        *byte = 0;
                    }
                }

                let expected = if torn == log { 2 } else { 1 };
                assert_eq!(words(&torn), Some(expected), "{padding}, {lost_sectors:b}");
            }
        }
    }

    #[test]
    fn a_blank_sector_before_the_last_write_is_reported() {
        // The sector holds a part of a record, a whole one, or the header of the last one.
        for lengths in [&[1200, 1][..], &[500, 1, 600, 2], &[600, 601]] {
            let (mut log, _) = log_of(lengths);
            log[SECTOR_BYTES..2 * SECTOR_BYTES].fill(0);
            assert_eq!(words(&log), None, "{lengths:?}");
        }
    }

    #[test]
    fn a_truncated_snapshot_is_reported() {
        let (log, _) = log_of(&[]);
        assert!((0..log.len()).all(|end| words(&log[..end]).is_none()));
    }
}
