//! Records of integers in bit-packed columns, in one allocation.
//!
//! A grid has up to 64 rows, and any number of *tracks*. A track has a tag, and a record for some of the rows. Each of its
//! columns has frame-of-reference coding: a value is stored as its difference from the column's minimum, in as many bits
//! as the largest difference needs. The first column is expected to grow steadily, so a linear trend is subtracted first.
//!
//! ```text
//! track: tag | first row | number of rows up to the last | bitmap of the gaps | slope | 3 × (minimum | width) | bits
//! ```
//!
//! Everything before the bits is a varint. A record is read in constant time, and is overwritten or appended as it is if
//! it fits the widths. Any other change encodes its track again.

use std::ops::Range;

use smallvec::SmallVec;

use crate::varint::{take, unzigzag, write, zigzag};

/// Maximum number of rows: the bits of a track's bitmap.
pub(crate) const MAX_ROWS: usize = 64;

/// The limit for the magnitude of a value. Any difference then fits into one unaligned word.
const MAX_VALUE: u64 = 1 << 48;

const COLUMNS: usize = 3;

/// The size of a track without its bits, in most cases.
const HEADER_CAPACITY: usize = 32;

pub(crate) type Record = [i64; COLUMNS];

/// The decoded records of a track, in the order of their rows.
pub(crate) type Records = SmallVec<[(usize, Record); MAX_ROWS]>;

/// Tracks in the order of their tags. None of them is empty.
#[derive(Clone, Default)]
pub(crate) struct PackedGrid(Box<[u8]>);

/// One track of a grid.
pub(crate) struct Track<'a> {
    pub(crate) tag: u64,
    /// The bitmap of the rows that have a record.
    rows: u64,
    coding: Coding,
    /// The rest of the grid, from this track's bits on.
    bits: &'a [u8],
    /// The byte range of the track in the grid.
    span: Range<usize>,
}

/// The coding of a track's records. Their *index* counts only the rows that have one.
#[derive(Clone, Copy, Default)]
struct Coding {
    /// The growth of the first column from one record to the next.
    slope: i64,
    minimums: Record,
    widths: [usize; COLUMNS],
}

impl PackedGrid {
    /// Sets or removes one record.
    pub(crate) fn set(&mut self, tag: u64, row: usize, record: Option<Record>) {
        let track = self.track(tag);
        if let (Some(track), Some(record)) = (&track, record)
            && let Some(index) = track.index_of(row)
            && track.coding.fits(index, record)
        {
            let (coding, begin) = (track.coding, self.0.len() - track.bits.len());
            return coding.write(&mut self.0[begin..], index, record);
        }

        if let (Some(track), Some(record)) = (&track, record)
            && track.rows >> row == 0
            && track.coding.fits(track.len(), record)
        {
            let (span, bytes) = (track.span.clone(), track.with_appended(row, record));
            return self.replace(span, &bytes);
        }

        let mut records: Records = track
            .map(|track| track.records().collect())
            .unwrap_or_default();
        records.retain(|(other, _)| *other != row);
        if let Some(record) = record {
            let index = records.partition_point(|(other, _)| *other < row);
            records.insert(index, (row, record));
        }
        self.set_track(tag, &records);
    }

    /// Replaces the records of a track. They must be in the order of their rows.
    pub(crate) fn set_track(&mut self, tag: u64, records: &[(usize, Record)]) {
        let span = match self.tracks().find(|track| track.tag >= tag) {
            Some(track) if track.tag == tag => track.span,
            Some(next) => next.span.start..next.span.start,
            None => self.0.len()..self.0.len(),
        };

        let mut track = Vec::new();
        write_track(&mut track, tag, records);
        self.replace(span, &track);
    }

    fn replace(&mut self, span: Range<usize>, track: &[u8]) {
        self.0 = [&self.0[..span.start], track, &self.0[span.end..]]
            .concat()
            .into();
    }

    /// Removes a row from all tracks. The later rows move up.
    pub(crate) fn remove_row(&mut self, removed: usize) {
        let mut bytes = Vec::with_capacity(self.0.len() + HEADER_CAPACITY);
        for track in self.tracks() {
            let tag = track.tag;
            let kept = track.records().filter(|(row, _)| *row != removed);
            let moved = kept.map(|(row, record)| (row - usize::from(row > removed), record));
            write_track(&mut bytes, tag, &moved.collect::<Records>());
        }
        self.0 = bytes[..].into();
    }

    pub(crate) fn track(&self, tag: u64) -> Option<Track<'_>> {
        self.tracks().find(|track| track.tag == tag)
    }

    pub(crate) fn tracks(&self) -> impl Iterator<Item = Track<'_>> {
        let mut begin = 0;
        std::iter::from_fn(move || {
            let track = (begin < self.0.len()).then(|| Track::read(&self.0, begin))?;
            begin = track.span.end;
            Some(track)
        })
    }

    /// Returns the size of the allocation, in bytes.
    pub(crate) const fn size(&self) -> usize {
        self.0.len()
    }
}

impl<'a> Track<'a> {
    /// Decodes the header of the track at an offset.
    fn read(grid: &'a [u8], begin: usize) -> Self {
        let mut rest = &grid[begin..];
        let tag = take(&mut rest);
        let first_row = take_small(&mut rest);
        let extent = take_small(&mut rest);
        let rows = (u64::MAX >> (MAX_ROWS - extent) & !take(&mut rest)) << first_row;

        let mut coding = Coding {
            slope: unzigzag(take(&mut rest)),
            ..Coding::default()
        };
        for column in 0..COLUMNS {
            coding.minimums[column] = unzigzag(take(&mut rest));
            coding.widths[column] = take_small(&mut rest);
        }

        let end = grid.len() - rest.len() + coding.size(rows.count_ones() as usize);
        Self {
            tag,
            rows,
            coding,
            bits: rest,
            span: begin..end,
        }
    }

    /// Returns the number of records.
    pub(crate) const fn len(&self) -> usize {
        self.rows.count_ones() as usize
    }

    pub(crate) fn get(&self, row: usize) -> Option<Record> {
        Some(self.coding.read(self.bits, self.index_of(row)?))
    }

    /// Returns the records with their rows, the first row first.
    pub(crate) fn records(self) -> impl Iterator<Item = (usize, Record)> {
        let mut rows = self.rows;
        (0..self.len()).map(move |index| {
            let row = rows.trailing_zeros() as usize;
            rows &= rows - 1;
            (row, self.coding.read(self.bits, index))
        })
    }

    /// Returns the last row whose record passes a test.
    pub(crate) fn rfind(&self, test: impl Fn(Record) -> bool) -> Option<usize> {
        let mut rows = self.rows;
        (0..self.len()).rev().find_map(|index| {
            let row = rows.ilog2() as usize;
            rows ^= 1 << row;
            test(self.coding.read(self.bits, index)).then_some(row)
        })
    }

    /// Returns the encoded track with a record for a later row. The record must [fit](Coding::fits).
    fn with_appended(&self, row: usize, record: Record) -> Vec<u8> {
        let mut bytes = Vec::new();
        let bits = begin_track(&mut bytes, self.tag, self.rows | 1 << row, &self.coding);
        let size = self.coding.size(self.len());
        bits[..size].copy_from_slice(&self.bits[..size]);
        self.coding.write(bits, self.len(), record);
        bytes
    }

    fn index_of(&self, row: usize) -> Option<usize> {
        (self.rows >> row & 1 == 1).then(|| (self.rows & mask(row)).count_ones() as usize)
    }
}

impl Coding {
    /// Returns the narrowest coding of some records, for the trend from the first to the last.
    fn of(records: &[(usize, Record)]) -> Self {
        let mut coding = Self::default();
        if let [(_, first), .., (_, last)] = records {
            coding.slope = (last[0] - first[0]) / signed(records.len() - 1);
        }

        let mut minimums = [i64::MAX; COLUMNS];
        let mut maximums = [i64::MIN; COLUMNS];
        for (index, (_, record)) in records.iter().enumerate() {
            debug_assert!(record.iter().all(|value| value.unsigned_abs() <= MAX_VALUE));
            for column in 0..COLUMNS {
                let value = record[column] - coding.base(index, column);
                minimums[column] = minimums[column].min(value);
                maximums[column] = maximums[column].max(value);
            }
        }

        let widths = std::array::from_fn(|column| {
            (i64::BITS - (maximums[column] - minimums[column]).leading_zeros()) as usize
        });
        Self {
            minimums,
            widths,
            ..coding
        }
    }

    /// Returns the size of the bits of `count` records, in bytes.
    const fn size(&self, count: usize) -> usize {
        (count * self.record_width()).div_ceil(8)
    }

    fn fits(&self, index: usize, record: Record) -> bool {
        (0..COLUMNS)
            .all(|column| (record[column] - self.base(index, column)) >> self.widths[column] == 0)
    }

    #[inline]
    fn read(&self, bits: &[u8], index: usize) -> Record {
        let mut at = index * self.record_width();
        let mut next = |column: usize| {
            let difference = read_bits(bits, at, self.widths[column]);
            at += self.widths[column];
            self.base(index, column) + difference.cast_signed()
        };
        [next(0), next(1), next(2)]
    }

    /// Writes a record that [fits](Self::fits).
    fn write(&self, bits: &mut [u8], index: usize, record: Record) {
        let mut at = index * self.record_width();
        for (column, value) in record.into_iter().enumerate() {
            let difference = value - self.base(index, column);
            write_bits(bits, at, self.widths[column], difference.cast_unsigned());
            at += self.widths[column];
        }
    }

    /// Returns the value that is stored as 0.
    #[inline]
    const fn base(&self, index: usize, column: usize) -> i64 {
        let trend = if column == 0 {
            self.slope * signed(index)
        } else {
            0
        };
        self.minimums[column] + trend
    }

    #[inline]
    const fn record_width(&self) -> usize {
        let [first, second, third] = self.widths;
        first + second + third
    }
}

/// Appends a track, unless it has no records.
fn write_track(bytes: &mut Vec<u8>, tag: u64, records: &[(usize, Record)]) {
    debug_assert!(records.is_sorted_by(|one, next| one.0 < next.0));
    if records.is_empty() {
        return;
    }

    let rows = records.iter().fold(0, |rows, (row, _)| rows | 1 << row);
    let coding = Coding::of(records);
    let bits = begin_track(bytes, tag, rows, &coding);
    for (index, (_, record)) in records.iter().enumerate() {
        coding.write(bits, index, *record);
    }
}

/// Appends the header of a track with a bitmap of rows, and returns the room for its bits.
fn begin_track<'a>(bytes: &'a mut Vec<u8>, tag: u64, rows: u64, coding: &Coding) -> &'a mut [u8] {
    let first_row = u64::from(rows.trailing_zeros());
    let rows = rows >> first_row;
    let gaps = !rows & u64::MAX >> rows.leading_zeros();
    let extent = u64::from(rows.ilog2()) + 1;

    let size = coding.size(rows.count_ones() as usize);
    bytes.reserve(HEADER_CAPACITY + size);
    for number in [tag, first_row, extent, gaps, zigzag(coding.slope)] {
        write(bytes, number);
    }
    for column in 0..COLUMNS {
        write(bytes, zigzag(coding.minimums[column]));
        write(bytes, coding.widths[column] as u64);
    }

    let begin = bytes.len();
    bytes.resize(begin + size, 0);
    &mut bytes[begin..]
}

#[inline]
fn read_bits(bytes: &[u8], at: usize, width: usize) -> u64 {
    if width == 0 {
        return 0;
    }
    word(bytes.get(at / 8..).unwrap_or_default()) >> (at % 8) & mask(width)
}

#[inline]
fn write_bits(bytes: &mut [u8], at: usize, width: usize, value: u64) {
    if width == 0 {
        return;
    }

    let bytes = &mut bytes[at / 8..];
    let new = (word(bytes) & !(mask(width) << (at % 8)) | value << (at % 8)).to_le_bytes();
    match bytes.first_chunk_mut() {
        Some(old) => *old = new,
        None => bytes.copy_from_slice(&new[..bytes.len()]),
    }
}

/// Returns the first eight bytes as a little-endian number. Missing bytes count as zeros.
#[inline]
fn word(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => bytes
            .iter()
            .rfold(0, |word, byte| word << 8 | u64::from(*byte)),
    }
}

/// Decodes a row or a width, which is a varint of one byte.
#[inline]
fn take_small(bytes: &mut &[u8]) -> usize {
    bytes.split_off_first().map_or(0, |byte| usize::from(*byte))
}

const fn mask(width: usize) -> u64 {
    (1 << width) - 1
}

const fn signed(index: usize) -> i64 {
    (index as u64).cast_signed()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_grid_matches_a_btree_map() {
        for seed in 0..17 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let max = MAX_VALUE.cast_signed() >> (3 * seed);
            let mut grid = PackedGrid::default();
            let mut map = BTreeMap::<(u64, usize), Record>::new();

            for _ in 0..200 {
                let (tag, row) = (rng.u64(..3), rng.usize(..MAX_ROWS));
                if rng.u8(..20) == 0 {
                    grid.remove_row(row);
                    let kept = map.into_iter().filter(|((_, at), _)| *at != row);
                    map = kept
                        .map(|((tag, at), record)| ((tag, at - usize::from(at > row)), record))
                        .collect();
                } else {
                    let record =
                        (rng.u8(..5) > 0).then(|| [(); COLUMNS].map(|()| rng.i64(-max..=max)));
                    grid.set(tag, row, record);
                    map.remove(&(tag, row));
                    map.extend(record.map(|record| ((tag, row), record)));
                    assert_eq!(grid.track(tag).and_then(|track| track.get(row)), record);
                }

                let all = grid.tracks().flat_map(|track| {
                    let tag = track.tag;
                    track
                        .records()
                        .map(move |(row, record)| ((tag, row), record))
                });
                assert!(all.eq(map.clone()), "seed {seed}");
            }
        }
    }

    #[test]
    fn a_steady_trend_and_constant_columns_take_no_bits() {
        let mut grid = PackedGrid::default();
        for row in 0..MAX_ROWS {
            grid.set(1, row, Some([1_000_000 + 5000 * signed(row), 7, -3]));
        }
        assert_eq!(grid.size(), 14);
    }
}
