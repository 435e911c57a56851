//! Records: frames and parts of snapshots as they are stored in files, each with its length and a checksum.

use quipu_store::Rope;

/// Size of a record's header, in bytes: its length and its checksum.
pub const HEAD: usize = 8;

/// The budget of the search for a valid record, as a multiple of the number of bytes searched.
const HASH_BUDGET: usize = 64;

/// The length from which that search looks at the bytes after a record before it verifies the checksum.
const LONG_RECORD: usize = 64 << 10;

/// The kind of bytes that follow the last valid record of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// Nothing follows, or only padding.
    Nothing,
    /// A write was cut short. Nothing after it was confirmed as durable.
    Incomplete,
    /// A valid record follows after corrupt bytes.
    Corrupt,
}

/// Encodes a record.
pub fn record(bytes: &[u8]) -> Vec<u8> {
    let mut record = Rope::with_capacity(HEAD + bytes.len());
    append_record(&mut record, &bytes.into());
    record.into_vec()
}

/// Appends a record to others.
pub fn append_record(records: &mut Rope, bytes: &Rope) {
    let length = u32::try_from(bytes.len()).expect("a record has less than 4 GB");
    let mut checksum = crc32fast::Hasher::new();
    bytes.pieces(0).for_each(|piece| checksum.update(piece));
    records.push(&length.to_le_bytes());
    records.push(&checksum.finalize().to_le_bytes());
    records.append(bytes);
}

/// Returns the valid records at the beginning of a file, and the position after them. An empty record is
/// invalid: zeros, which a power cut can leave, would look like many of them.
pub fn records(bytes: &[u8]) -> (Vec<&[u8]>, usize) {
    let mut records = Vec::new();
    let mut at = 0;
    while let Some(record) = first_record(&bytes[at..]) {
        records.push(record);
        at += HEAD + record.len();
    }
    (records, at)
}

/// Classifies the bytes after the last valid record, by searching them for a later valid record.
/// A search that exceeds its budget returns [`Rest::Incomplete`].
pub fn rest(bytes: &[u8]) -> Rest {
    // Most offsets are ruled out cheaply, because the length there would reach beyond the end. The budget protects
    // against values crafted to look like many record headers.
    let mut limit = HASH_BUDGET * bytes.len();
    for at in 1..bytes.len() {
        let Some((record, sum)) = candidate(&bytes[at..]) else {
            continue;
        };
        // In a large torn frame, many offsets look like a long record. Hardly any of those is followed by another one.
        let after = &bytes[at + HEAD + record.len()..];
        let may_follow = parse_header(after).is_none_or(|(length, _)| length <= after.len());
        if record.len() > LONG_RECORD && !may_follow {
            continue;
        }

        if crc32fast::hash(record) == sum {
            return Rest::Corrupt;
        }
        let Some(remaining) = limit.checked_sub(record.len()) else {
            break;
        };
        limit = remaining;
    }

    if without_padding(bytes).is_empty() {
        Rest::Nothing
    } else {
        Rest::Incomplete
    }
}

/// Removes the zeros at the end of some bytes. A record can end with zeros too.
pub(super) fn without_padding(bytes: &[u8]) -> &[u8] {
    let last = bytes.iter().rposition(|byte| *byte != 0);
    &bytes[..last.map_or(0, |last| last + 1)]
}

/// Returns the content of the record at the beginning of the bytes, if it is valid.
pub(super) fn first_record(bytes: &[u8]) -> Option<&[u8]> {
    let (record, sum) = candidate(bytes)?;
    (crc32fast::hash(record) == sum).then_some(record)
}

/// Returns the content and the checksum of the record that begins here, without verifying the checksum. Returns
/// `None` if the record is empty or reaches beyond the end.
fn candidate(bytes: &[u8]) -> Option<(&[u8], u32)> {
    let (length, sum) = parse_header(bytes)?;
    let record = bytes[HEAD..].get(..length)?;
    (!record.is_empty()).then_some((record, sum))
}

/// Returns the length and the checksum that the header of a record announces.
pub(super) fn parse_header(bytes: &[u8]) -> Option<(usize, u32)> {
    let [a, b, c, d, sum @ ..] = *bytes.first_chunk::<HEAD>()?;
    Some((
        u32::from_le_bytes([a, b, c, d]) as usize,
        u32::from_le_bytes(sum),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_end_at_the_first_that_is_torn_or_corrupt() {
        let mut bytes = [record(b"one"), record(b"two"), record(b"three")].concat();
        assert_eq!(
            records(&bytes),
            (vec![&b"one"[..], b"two", b"three"], bytes.len())
        );
        let whole = bytes.len();
        bytes.truncate(whole - 1);
        assert_eq!(
            records(&bytes),
            (vec![&b"one"[..], b"two"], whole - HEAD - 5)
        );
        bytes[HEAD] ^= 1;
        assert_eq!(records(&bytes), (vec![], 0));
        assert_eq!(
            (records(&[0; 64]), rest(&[0; 64])),
            ((vec![], 0), Rest::Nothing)
        );
    }

    #[test]
    fn a_valid_record_is_found_after_a_large_corrupt_one() {
        // Each of these pieces begins like a record of 128 kB.
        let piece = [&[0, 0, 2, 0][..], &[b'x'; 996]].concat();
        let mut bytes = [record(&piece.repeat(1000)), record(&vec![b'y'; 100_000])].concat();
        bytes[HEAD] ^= 1;
        assert_eq!(rest(&bytes), Rest::Corrupt);
    }

    #[test]
    fn corruption_before_a_valid_record_is_not_a_torn_write() {
        let mut bytes = [record(b"one"), record(b"two")].concat();
        assert_eq!(rest(&bytes[bytes.len()..]), Rest::Nothing);
        assert_eq!(
            rest(&bytes[..bytes.len() - 1][HEAD + 3..]),
            Rest::Incomplete
        );
        bytes[HEAD] ^= 1;
        assert_eq!(rest(&bytes), Rest::Corrupt);
    }
}
