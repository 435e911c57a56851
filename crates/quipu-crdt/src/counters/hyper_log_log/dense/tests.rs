//! Compares registers packed into words with registers in a list.
//!
//! A *block* packs 32 registers into three words. A *lane* is the index of a register in its block. The lanes i and
//! 16 + i keep their upper bits in the same nibble.

use alloc::vec::Vec;

use super::{Dense, Entry, LANES};

/// 32 registers: one block.
const PRECISION: u8 = 5;
const MAX_RANK: u8 = 64 - PRECISION + 1;

fn packed(ranks: &[u8]) -> Dense<PRECISION> {
    let mut all = Dense::new();
    for (index, rank) in (0..).zip(ranks) {
        assert_eq!(all.raise(Entry::new(index, *rank)), *rank > 0);
    }
    all
}

fn unpacked(all: &Dense<PRECISION>) -> Vec<u8> {
    (0..LANES).map(|index| all.get(index)).collect()
}

/// Tests each pair of values in one register, among neighbours that change with it.
#[test]
fn a_register_is_raised_and_joined_independently_of_its_neighbours() {
    for one in 0..=MAX_RANK {
        for other in 0..=MAX_RANK {
            let lane = usize::from(one.wrapping_mul(7).wrapping_add(other)) % LANES as usize;
            let fill = |seed: u8| -> Vec<u8> {
                (0..32)
                    .map(|index: u8| seed.wrapping_add(index.wrapping_mul(11)) % (MAX_RANK + 1))
                    .collect()
            };
            let mut ours = fill(one);
            let mut theirs = fill(other);
            (ours[lane], theirs[lane]) = (one, other);
            let mut joined = packed(&ours);
            let right = packed(&theirs);
            assert_eq!(unpacked(&joined), ours);
            let includes = ours.iter().zip(&theirs).all(|(our, their)| our >= their);
            assert_eq!(joined.includes(&right), includes, "{ours:?} {theirs:?}");
            joined.join(&right);
            let higher: Vec<u8> = ours
                .iter()
                .zip(&theirs)
                .map(|(our, their)| *our.max(their))
                .collect();
            assert_eq!(unpacked(&joined), higher, "{ours:?} {theirs:?}");
            assert!(joined == packed(&higher) && joined.includes(&right));
        }
    }
}

/// Raises two registers that share a nibble to the same value. `includes` and `join` must notice both.
#[test]
fn both_halves_of_a_block_are_compared() {
    for lane in 0..16 {
        for rank in 1..=MAX_RANK {
            let mut ranks = [0; 32];
            (ranks[lane], ranks[lane + 16]) = (rank, rank);
            let mut ours = Dense::new();
            let theirs = packed(&ranks);
            assert!(!ours.includes(&theirs));
            ours.join(&theirs);
            assert!(ours == theirs);
            assert_eq!(
                ours.harmonic().estimate().to_bits(),
                theirs.harmonic().estimate().to_bits()
            );
        }
    }
}

#[test]
fn raising_a_register_again_clears_the_bits_of_the_old_rank() {
    for index in [0, 15, 16, 31] {
        for first in 1..MAX_RANK {
            for second in first + 1..=MAX_RANK {
                let mut all = Dense::<PRECISION>::new();
                assert!(
                    all.raise(Entry::new(index, first)) && all.raise(Entry::new(index, second))
                );
                assert_eq!(all.get(index), second);
            }
        }
    }
}
