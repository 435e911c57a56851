//! Replays the corpus of the fuzz targets, and corrupt versions of valid inputs. No input may make the server panic or
//! use much memory.
//!
//! `fuzz/README.md` explains how to search for new inputs.

#[path = "../../../fuzz/corpus.rs"]
mod corpus;

use peak_alloc::PeakAlloc;
use quipu_server::decoders::{FuzzSource, examples, feed};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// Maximum number of bytes that may be held at once: per byte of input, and in addition for a store with its index.
const PER_BYTE: usize = 1024;
const FIXED_OVERHEAD: usize = 512 * 1024;

/// Decodes an input, checks that its peak memory stays within the limit, and returns that peak in bytes.
fn replay(source: FuzzSource, input: &[u8]) -> usize {
    ALLOCATOR.reset_peak_usage();
    let before = ALLOCATOR.current_usage();
    feed(source, input);
    let peak = ALLOCATOR.peak_usage().saturating_sub(before);
    let allowed = FIXED_OVERHEAD + PER_BYTE * input.len();
    assert!(
        peak <= allowed,
        "{source:?}: {peak} bytes for {} of input: {input:02x?}",
        input.len()
    );
    peak
}

/// Makes one to three random changes.
fn corrupt(valid: &[u8], rng: &mut fastrand::Rng) -> Vec<u8> {
    let mut bytes = valid.to_vec();
    for _ in 0..rng.usize(1..=3) {
        if bytes.is_empty() {
            break;
        }
        let at = rng.usize(..bytes.len());
        match rng.u8(..6) {
            0 => bytes.truncate(at),
            1 => bytes[at] ^= 1 << rng.u8(..8),
            2 => bytes[at] = *rng.choice(&[0, 1, 0x7f, 0x80, 0xff]).expect("not empty"),
            3 => _ = bytes.remove(at),
            4 => bytes.insert(at, rng.u8(..)),
            // The largest number that a varint can encode.
            _ => {
                _ = bytes.splice(
                    at..=at,
                    [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
                );
            }
        }
    }
    bytes
}

// This is a single test, because the allocator counts the memory of all threads.
#[test]
#[ignore = "slow: many corrupt inputs"]
fn no_bytes_make_the_server_panic_or_take_much_memory() {
    let mut rng = fastrand::Rng::with_seed(1);
    for (name, source) in FuzzSource::ALL {
        let inputs = [corpus::inputs(name), examples(source)].concat();
        let mut max = inputs.iter().map(|input| replay(source, input)).max();
        for _ in 0..500 {
            let input = corrupt(rng.choice(&inputs).expect("not empty"), &mut rng);
            max = max.max(Some(replay(source, &input)));
        }
        println!(
            "{name}: {} honest inputs, at most {max:?} bytes held",
            inputs.len()
        );
    }
}
