//! The inner loops of the bitmap commands.
//!
//! They have no branches within a block, so they compile to the vector instructions that every CPU of the target has:
//! SSE2 or NEON.

/// The number of 64-bit words that [`count_ones`] adds side by side.
const LANES: usize = 4;

/// The number of bytes that [`find_other`] tests at once.
const SEARCH_BLOCK: usize = 256;

/// Returns the number of bits that are set.
///
/// This is the Harley-Seal method: carry-save adders sum 16 words bit by bit, and only their last carry is counted.
pub(super) fn count_ones(bytes: &[u8]) -> u64 {
    let (blocks, _) = bytes
        .as_chunks::<8>()
        .0
        .as_chunks::<LANES>()
        .0
        .as_chunks::<16>();

    // Each bit position has a counter of four bits, spread over four words.
    let [mut ones, mut twos, mut fours, mut eights, mut overflows] = [[0_u64; LANES]; 5];
    for block in blocks {
        for lane in 0..LANES {
            let word = |row: usize| u64::from_ne_bytes(block[row][lane]);
            let mut carries = [0; 8];
            for (at, carry) in carries.iter_mut().enumerate() {
                *carry = add(&mut ones[lane], word(2 * at), word(2 * at + 1));
            }
            for at in 0..4 {
                carries[at] = add(&mut twos[lane], carries[2 * at], carries[2 * at + 1]);
            }
            for at in 0..2 {
                carries[at] = add(&mut fours[lane], carries[2 * at], carries[2 * at + 1]);
            }
            overflows[lane] +=
                u64::from(add(&mut eights[lane], carries[0], carries[1]).count_ones());
        }
    }

    let count = |words: [u64; LANES]| u64::from(words.map(u64::count_ones).iter().sum::<u32>());
    let in_counters = 8 * count(eights) + 4 * count(fours) + 2 * count(twos) + count(ones);
    let rest: u32 = bytes[size_of_val(blocks)..]
        .iter()
        .map(|byte| byte.count_ones())
        .sum();
    16 * overflows.iter().sum::<u64>() + in_counters + u64::from(rest)
}

/// Adds two words to `sum`, each bit on its own, and returns the carries.
const fn add(sum: &mut u64, one: u64, other: u64) -> u64 {
    let odd = one ^ other;
    let carries = (one & other) | (odd & *sum);
    *sum ^= odd;
    carries
}

/// Returns the position of the first byte that is not `skipped`.
pub(super) fn find_other(bytes: &[u8], skipped: u8) -> Option<usize> {
    let blocks = bytes.as_chunks::<SEARCH_BLOCK>().0.iter();
    let equal =
        blocks.take_while(|block| block.iter().fold(0, |bits, byte| bits | (byte ^ skipped)) == 0);
    let from = equal.count() * SEARCH_BLOCK;
    Some(from + bytes[from..].iter().position(|byte| *byte != skipped)?)
}

/// Joins each byte of `source` into the same byte of `target`.
pub(super) fn join(target: &mut [u8], source: &[u8], operation: impl Fn(u8, u8) -> u8) {
    for (byte, other) in target.iter_mut().zip(source) {
        *byte = operation(*byte, *other);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_give_the_same_results_as_single_bytes() {
        let mut rng = fastrand::Rng::with_seed(1);
        for length in (0..2100).step_by(31).chain([256, 512, 1024]) {
            for filler in [0, 0xff] {
                let mut bytes = vec![filler; length];
                assert_eq!(find_other(&bytes, filler), None);

                let from = rng.usize(..=length);
                rng.fill(&mut bytes[from..]);
                let ones: u32 = bytes.iter().map(|byte| byte.count_ones()).sum();
                assert_eq!(count_ones(&bytes), u64::from(ones));
                assert_eq!(
                    find_other(&bytes, filler),
                    bytes.iter().position(|byte| *byte != filler)
                );
            }
        }
    }
}
