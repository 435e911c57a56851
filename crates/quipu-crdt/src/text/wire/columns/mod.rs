//! Columns: sequences of bytes of one kind. Each is compressed separately if that makes it shorter.

use alloc::borrow::Cow;
use alloc::vec;
use alloc::vec::Vec;

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::inflate_flags::TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
use miniz_oxide::inflate::core::{DecompressorOxide, decompress};

use super::Malformed;
use super::number::{Input, write as write_number};

/// The maximum compression ratios of a column of numbers and of a column of text. A column that would compress better
/// is written uncompressed, so that a reader can reject decompression bombs.
pub(super) const NUMBERS: usize = 4;
pub(super) const TEXT: usize = 16;

/// The level of DEFLATE. The highest one takes up to four times as long for 1 to 3 % fewer bytes.
const LEVEL: u8 = 5;

/// Writes twice the length, plus 1 if the column is compressed; then, if so, the compressed length; then the
/// bytes.
pub(super) fn write(column: &[u8], max_ratio: usize, to: &mut Vec<u8>) {
    let packed = may_shrink(column).then(|| compress_to_vec(column, LEVEL));
    let is_good =
        |packed: &Vec<u8>| packed.len() < column.len() && column.len() <= packed.len() * max_ratio;
    let length = (column.len() as u64) << 1;
    if let Some(packed) = packed.filter(is_good) {
        write_number(length | 1, to);
        write_number(packed.len() as u64, to);
        to.extend_from_slice(&packed);
    } else {
        write_plain(column, max_ratio, to);
    }
}

/// Writes twice the length, then the bytes. It has the signature of [`write()`], so that callers can pass either.
pub(super) fn write_plain(column: &[u8], _max_ratio: usize, to: &mut Vec<u8>) {
    write_number((column.len() as u64) << 1, to);
    to.extend_from_slice(column);
}

/// DEFLATE uses its fixed Huffman code for columns shorter than this. Such a column shrinks only if it repeats a
/// sequence of at least three bytes.
const FIXED_CODE: usize = 48;

/// Returns false if compression cannot make the column shorter. The test is cheap, while the compressor clears several
/// hundred kilobytes for each column. Most columns of a few edits are short.
fn may_shrink(column: &[u8]) -> bool {
    let is_repeated =
        |(at, part): (usize, &[u8])| column[at + 1..].windows(3).any(|later| later == part);
    column.len() >= FIXED_CODE || column.windows(3).enumerate().any(is_repeated)
}

/// Reads what [`write()`] or [`write_plain`] wrote. Rejects a column that expands by more than `max_ratio`.
pub(super) fn read<'a>(
    max_ratio: usize,
    input: &mut Input<'a>,
) -> Result<Cow<'a, [u8]>, Malformed> {
    let length = input.number()?;
    let size = usize::try_from(length >> 1).map_err(|_| Malformed::Truncated)?;
    if length & 1 == 0 {
        return Ok(Cow::Borrowed(input.take(size)?));
    }

    let packed = input.number_usize()?;
    let packed = input.take(packed)?;
    if size / max_ratio > packed.len() {
        return Err(Malformed::Compressed);
    }

    let mut column = vec![0; size];
    let flags = TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
    let (status, read, written) =
        decompress(&mut DecompressorOxide::new(), packed, &mut column, 0, flags);
    if status == TINFLStatus::Done && read == packed.len() && written == size {
        Ok(Cow::Owned(column))
    } else {
        Err(Malformed::Compressed)
    }
}

#[cfg(test)]
mod tests;
