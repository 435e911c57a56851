//! Hostile inputs: the corpus of the fuzz targets, and corrupt states of the test vectors. Decoders must never panic,
//! must take at most a small multiple of the input in memory, and must accept only valid states.
//!
//! `fuzz/README.md` says how to search for more inputs.

#[allow(unreachable_pub, reason = "public for the fuzz targets")]
mod check;
#[path = "../../../../../fuzz/corpus.rs"]
mod corpus;

use std::fs;

pub(crate) use check::Euro;
use check::{Decoder, Encoding};
use quipu_crdt::Lattice;
use quipu_crdt::wire::Encoded;
use serde_json::Value;

use crate::{json, vectors};

/// The peak memory of decoding may be this many bytes for each byte of input, plus [`MAX_MEMORY_OVERHEAD`].
const MAX_MEMORY_PER_INPUT_BYTE: usize = 128;
const MAX_MEMORY_OVERHEAD: usize = 8 * 1024;

/// Decodes one input and checks the peak memory. Then runs the decoder's checks on it.
fn replay(decoder: &Decoder, encoding: Encoding, input: &[u8]) {
    let peak = allocation_counter::measure(|| _ = decoder.decode(encoding, input)).bytes_max;
    let allowed = (MAX_MEMORY_OVERHEAD + MAX_MEMORY_PER_INPUT_BYTE * (input.len() + 1)) as u64;
    assert!(
        peak <= allowed,
        "{peak} bytes held for an input of {}: {input:02x?}",
        input.len()
    );
    decoder.check(encoding, input);
}

#[test]
fn the_corpus_makes_no_decoder_panic_or_take_much_memory() {
    let mut inputs = 0;
    for (name, encoding) in [("binary", Encoding::Binary), ("json", Encoding::Json)] {
        for input in corpus::inputs(name) {
            if let Some((decoder, rest)) = check::pick(&input) {
                replay(decoder, encoding, rest);
                inputs += 1;
            }
        }
    }
    assert!(inputs > 100, "only {inputs} inputs");
}

/// Replays corrupt variants of the states in a type's test vectors. Bytes are truncated, changed, repeated, removed and
/// inserted.
pub(crate) fn corruption<T: Lattice + Encoded>(name: &str) {
    let text = fs::read_to_string(vectors::path(name, "json")).expect("readable");
    let vectors: Value = serde_json::from_str(&text).expect("a result file");
    for step in vectors["steps"].as_array().expect("a list") {
        let state = &step["state"];
        let bytes = unhex(state["bytes"].as_str().expect("text"));
        corrupt_state::<T>(
            &bytes[check::envelope::<T>().len()..],
            state["json"].to_string().as_bytes(),
        );
    }
}

/// Replays corrupt variants of a state in both encodings. `binary` must not include the [envelope](check::envelope),
/// the header with the version and the type tags.
pub(crate) fn corrupt_state<T: Lattice + Encoded>(binary: &[u8], json: &[u8]) {
    let decoder = Decoder::of::<T>();
    corrupted(binary).for_each(|input| replay(&decoder, Encoding::Binary, &input));
    corrupted(json).for_each(|input| replay(&decoder, Encoding::Json, &input));
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.as_bytes().chunks(2);
    digits
        .map(|pair| u8::from_str_radix(&String::from_utf8_lossy(pair), 16).expect("hexadecimal"))
        .collect()
}

/// The ways to corrupt the byte at a position.
const CORRUPTIONS: [fn(&mut Vec<u8>, usize); 8] = [
    |bytes, at| bytes.truncate(at),
    |bytes, at| bytes[at] ^= 1,
    |bytes, at| bytes[at] ^= 0x80,
    |bytes, at| bytes[at] = 0xff,
    |bytes, at| bytes[at] = 0,
    |bytes, at| {
        bytes.remove(at);
    },
    |bytes, at| bytes.insert(at, bytes[at]),
    // The largest length or number that a varint can hold.
    |bytes, at| {
        bytes.splice(
            at..=at,
            [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
        );
    },
];

/// The largest number of corrupt positions in one state.
const MAX_POSITIONS: usize = 200;

/// Yields the valid input, and then one corrupt variant for each sampled position. The kinds of corruption rotate.
fn corrupted(valid: &[u8]) -> impl Iterator<Item = Vec<u8>> + '_ {
    let positions = (0..valid.len()).step_by(valid.len() / MAX_POSITIONS + 1);
    let variants = positions.enumerate().map(|(turn, at)| {
        let mut bytes = valid.to_vec();
        CORRUPTIONS[turn % CORRUPTIONS.len()](&mut bytes, at);
        bytes
    });
    std::iter::once(valid.to_vec()).chain(variants)
}
