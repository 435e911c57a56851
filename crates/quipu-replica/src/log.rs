//! The format of the log: a snapshot, and a record for each later write.
//!
//! ```text
//! file      "quipu-replica\n", the format number, records, any number of zeros
//! record    0xff, the length of the payload, its checksum, the checksum of this header, the payload, 0xff
//! payload   a list of byte strings as postcard writes it; each is a state as `wire::encode` writes it
//! ```
//!
//! Format 1 has only such records. Format 2 is for a named set of data, and begins with one more record, whose payload is
//! a [`Label`] as postcard writes it.
//!
//! Lengths and checksums have 8 bytes, lowest first. Checksums are XXH3. That of a header is seeded with its offset,
//! so that a stored value which holds a log does not pass for records.

use serde::Serialize;
use serde_bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::dataset::Label;
use crate::error::Error;
use crate::state::{State, decode_whole};

const MAGIC: &[u8] = b"quipu-replica\n";
const UNNAMED: u8 = 1;
const NAMED: u8 = 2;

/// The first and last byte of a record. It tells written space from unwritten space, which is zero.
const MARK: u8 = 0xff;
const HEADER_BYTES: usize = 25;

/// The most space that the length of a list or of a byte string takes.
pub(crate) const MAX_LENGTH_BYTES: usize = 10;

/// A disk writes a sector entirely or not at all.
pub(crate) const SECTOR_BYTES: usize = 512;

/// The end of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tail {
    /// The offset of the next record.
    pub(crate) end: usize,
    /// The offset after the snapshot.
    pub(crate) snapshot_end: usize,
    /// A hash of all records.
    pub(crate) digest: u64,
    pub(crate) last_offset: usize,
    pub(crate) last_header: [u8; HEADER_BYTES],
}

impl Tail {
    fn before_records() -> Self {
        Self {
            end: MAGIC.len() + 1,
            ..Self::default()
        }
    }

    /// Appends a record of encoded states to `bytes`, and moves past it.
    pub(crate) fn append(&mut self, states: &[impl AsRef<[u8]>], bytes: &mut Vec<u8>) {
        let states: Vec<&Bytes> = states
            .iter()
            .map(|state| Bytes::new(state.as_ref()))
            .collect();
        bytes.reserve(
            states
                .iter()
                .map(|state| max_record_bytes(state.len()))
                .sum(),
        );
        self.append_payload(&states, bytes);
    }

    fn append_payload(&mut self, payload: &impl Serialize, bytes: &mut Vec<u8>) {
        let start = bytes.len();
        bytes.extend([0; HEADER_BYTES]);
        postcard::to_extend(payload, bytes).expect("bytes are always written");

        let (header, payload) = bytes[start..].split_at_mut(HEADER_BYTES);
        self.advance(payload);
        header.copy_from_slice(&self.last_header);
        bytes.push(MARK);
    }

    fn advance(&mut self, payload: &[u8]) {
        self.last_offset = self.end;
        self.last_header = Header::of(payload).encode(self.end);
        self.digest = xxh3_64_with_seed(&self.last_header, self.digest);
        self.end += HEADER_BYTES + payload.len() + 1;
    }
}

/// The most space that a state of this size takes, even in a record of its own.
pub(crate) const fn max_record_bytes(state_bytes: usize) -> usize {
    HEADER_BYTES + 2 * MAX_LENGTH_BYTES + state_bytes + 1
}

/// Returns a log that holds only this encoded state.
pub(crate) fn create(label: Option<&Label>, snapshot: &[u8]) -> (Vec<u8>, Tail) {
    let format = if label.is_some() { NAMED } else { UNNAMED };
    let mut bytes = [MAGIC, &[format]].concat();
    let mut tail = Tail::before_records();
    if let Some(label) = label {
        tail.append_payload(label, &mut bytes);
    }

    tail.append(&[snapshot], &mut bytes);
    tail.snapshot_end = tail.end;
    (bytes, tail)
}

/// Returns the label of a log, and the position of its snapshot.
pub(crate) fn read_label(log: &[u8]) -> Result<(Option<Label>, Tail), Error> {
    let mut tail = Tail::before_records();
    match log.strip_prefix(MAGIC) {
        Some([UNNAMED, ..]) => return Ok((None, tail)),
        Some([NAMED, ..]) => {}
        Some([format, ..]) => return Err(Error::UnknownFormat(*format)),
        _ => return Err(Error::Damaged { offset: 0 }),
    }

    let payload = intact_payload(log, tail.end).unwrap_or_default();
    let Ok((label, [])) = postcard::take_from_bytes(payload) else {
        return Err(Error::Damaged { offset: tail.end });
    };
    tail.advance(payload);
    Ok((Some(label), tail))
}

/// Joins the snapshot at `tail` and all later records. A torn last write is left out: nobody has seen its changes.
pub(crate) fn replay<T: State>(log: &[u8], mut tail: Tail) -> Result<(T, Tail), Error> {
    // The snapshot is written atomically, so it is never torn.
    let offset = tail.end;
    let Some(&[snapshot]) = next_record(log, &mut tail)?.as_deref() else {
        return Err(Error::Damaged { offset });
    };
    tail.snapshot_end = tail.end;

    let mut state = decode_whole(snapshot)?;
    let tail = replay_more(log, tail, &mut state)?;
    Ok((state, tail))
}

/// Joins the records after `tail`, and returns their end.
pub(crate) fn replay_more<T: State>(
    log: &[u8],
    mut tail: Tail,
    state: &mut T,
) -> Result<Tail, Error> {
    while let Some(deltas) = next_record(log, &mut tail)? {
        for delta in deltas {
            state.join(&decode_whole(delta)?);
        }
    }

    if is_damaged(log, tail.end) {
        return Err(Error::Damaged { offset: tail.end });
    }
    Ok(tail)
}

/// Returns the encoded states of the record at `tail`, and moves past it. Returns `None` if no intact record is there.
fn next_record<'a>(log: &'a [u8], tail: &mut Tail) -> Result<Option<Vec<&'a [u8]>>, Error> {
    let Some(payload) = intact_payload(log, tail.end) else {
        return Ok(None);
    };
    let Ok((states, [])) = postcard::take_from_bytes(payload) else {
        return Err(Error::Damaged { offset: tail.end });
    };
    tail.advance(payload);
    Ok(Some(states))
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
    use quipu_crdt::{GSet, wire};

    use super::*;

    type Words = GSet<String>;

    /// Returns a log with one word in each record, and the offset of the last record.
    fn log_of(lengths: &[usize]) -> (Vec<u8>, usize) {
        let (mut log, mut tail) = create(None, &wire::encode(&Words::default()));
        for &length in lengths {
            let word = Words::from_iter(["x".repeat(length)]);
            tail.append(&[wire::encode(&word)], &mut log);
        }
        (log, tail.last_offset)
    }

    fn words(log: &[u8]) -> Option<usize> {
        let (_, start) = read_label(log).ok()?;
        replay::<Words>(log, start)
            .ok()
            .map(|(words, _)| words.len())
    }

    #[test]
    fn every_flipped_bit_is_reported() {
        let label = Label {
            name: "words".into(),
            began_unnamed: false,
        };
        let (named, _) = create(Some(&label), &wire::encode(&Words::default()));

        for (log, count) in [(log_of(&[1, 2, 3]).0, 3), (named, 0)] {
            assert_eq!(words(&log), Some(count));
            for bit in 0..8 * log.len() {
                let mut damaged = [&log[..], &[0; 40]].concat();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(words(&damaged), None, "bit {bit}");
            }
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
