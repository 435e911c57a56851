//! `HyperLogLog`s, which Redis stores as strings.
//!
//! A sketch has 16,384 registers. Each holds a *rank* of up to 51: the highest position of the first 1 bit among the
//! hashes that selected it. The dense encoding has 6 bits for each register; the sparse one has runs of equal ranks.

/// The number of registers.
pub const REGISTERS: usize = 1 << 14;

const MAGIC: &[u8] = b"HYLL";
/// The size of the header: the magic bytes, the encoding, three zeros, and the cached estimate.
const HEADER_SIZE: usize = 16;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const REGISTER_BITS: usize = 6;
const MAX_RANK: u8 = 51;
/// The size limit of the sparse encoding, as in Redis with its default settings. The last run may exceed it.
const MAX_SPARSE_SIZE: usize = 3000;

/// Returns Redis's hash of an element, with its bits reordered: the highest 14 select the register, and the position of
/// the highest 1 among the others is the rank.
pub fn hash_for_hll(element: &[u8]) -> u64 {
    let hash = murmur(element);
    // Redis takes the register from the lowest 14 bits, and counts the trailing zeros of the others.
    hash << 50 | (hash >> 14).reverse_bits() >> 14
}

/// `MurmurHash64A` with the seed of Redis.
fn murmur(text: &[u8]) -> u64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    let mix = |word: u64| {
        let word = word.wrapping_mul(FACTOR);
        (word ^ word >> 47).wrapping_mul(FACTOR)
    };

    let (words, rest) = text.as_chunks();
    let seed = 0xadc8_3b19 ^ (text.len() as u64).wrapping_mul(FACTOR);
    let mut hash = words.iter().fold(seed, |hash, word| {
        (hash ^ mix(u64::from_le_bytes(*word))).wrapping_mul(FACTOR)
    });
    if !rest.is_empty() {
        let rest = rest
            .iter()
            .rev()
            .fold(0, |rest, byte| rest << 8 | u64::from(*byte));
        hash = (hash ^ rest).wrapping_mul(FACTOR);
    }

    hash = (hash ^ hash >> 47).wrapping_mul(FACTOR);
    hash ^ hash >> 47
}

/// Reads the ranks of all registers. Returns `None` if the string is not an HLL.
pub fn read_hll(string: &[u8]) -> Option<Vec<u8>> {
    let (header, registers) = string.split_at_checked(HEADER_SIZE)?;
    let encoding = header.strip_prefix(MAGIC)?[0];
    let ranks = match encoding {
        DENSE if registers.len() == REGISTERS * REGISTER_BITS / 8 => {
            let rank = |at: usize| {
                let byte = at * REGISTER_BITS / 8;
                let shift = at * REGISTER_BITS % 8;
                let pair = [
                    registers[byte],
                    registers.get(byte + 1).copied().unwrap_or(0),
                ];
                (u16::from_le_bytes(pair) >> shift).to_le_bytes()[0] & 0x3f
            };
            (0..REGISTERS).map(rank).collect()
        }
        SPARSE => read_sparse(registers)?,
        _ => return None,
    };
    ranks.iter().all(|rank| *rank <= MAX_RANK).then_some(ranks)
}

/// Decodes Redis's opcodes `ZERO`, `XZERO` and `VAL`. Returns `None` unless they cover exactly all registers.
fn read_sparse(mut runs: &[u8]) -> Option<Vec<u8>> {
    let mut ranks = Vec::with_capacity(REGISTERS);
    while let Some((first, mut rest)) = runs.split_first() {
        let (rank, length) = match first {
            0..0x40 => (0, usize::from(*first)),
            0x40..0x80 => {
                let (second, after) = rest.split_first()?;
                rest = after;
                (0, usize::from(first & 0x3f) << 8 | usize::from(*second))
            }
            _ => ((first >> 2 & 0x1f) + 1, usize::from(first & 3)),
        };
        ranks.extend(std::iter::repeat_n(rank, length + 1));
        if ranks.len() > REGISTERS {
            return None;
        }
        runs = rest;
    }
    (ranks.len() == REGISTERS).then_some(ranks)
}

/// Encodes the ranks of all registers as a Redis string: sparse if possible, otherwise dense.
pub fn write_hll(ranks: &[u8]) -> Vec<u8> {
    let mut string = [MAGIC, &[SPARSE, 0, 0, 0], &[0; 7]].concat();
    // The highest bit marks the cached estimate as stale.
    string.push(0x80);

    if !write_sparse(ranks, &mut string) {
        string.truncate(HEADER_SIZE);
        string[MAGIC.len()] = DENSE;
        string.resize(HEADER_SIZE + REGISTERS * REGISTER_BITS / 8, 0);
        for (at, rank) in ranks.iter().enumerate() {
            let byte = HEADER_SIZE + at * REGISTER_BITS / 8;
            let shift = at * REGISTER_BITS % 8;
            let [low, high] = (u16::from(*rank) << shift).to_le_bytes();
            string[byte] |= low;
            if high > 0 {
                string[byte + 1] |= high;
            }
        }
    }
    string
}

/// Appends the sparse encoding. Returns false, after a partial write, if it grows too large or a rank exceeds 32.
fn write_sparse(ranks: &[u8], string: &mut Vec<u8>) -> bool {
    for run in ranks.chunk_by(|one, next| one == next) {
        if run[0] > 32 || string.len() > MAX_SPARSE_SIZE {
            return false;
        }
        if run[0] == 0 {
            let [.., high, low] = (run.len() - 1).to_be_bytes();
            if run.len() <= 64 {
                string.push(low);
            } else {
                string.extend([0x40 | high, low]);
            }
        } else {
            for part in run.chunks(4) {
                string.push(0x80 | (run[0] - 1) << 2 | (part.len().to_le_bytes()[0] - 1));
            }
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_encodings_round_trip() {
        let mut ranks = vec![0; REGISTERS];
        for (step, encoding) in [(5000, SPARSE), (1, DENSE)] {
            for (at, rank) in ranks.iter_mut().enumerate().step_by(step) {
                *rank = (at / step % 40).to_le_bytes()[0] + 1;
            }
            let string = write_hll(&ranks);
            assert_eq!(string[MAGIC.len()], encoding);
            assert_eq!(read_hll(&string).unwrap(), ranks);
            assert_eq!(read_hll(&string[..string.len() - 1]), None);
        }
        assert_eq!(read_hll(b"HYLL is no sketch"), None);
    }
}
