//! Tests of the short encoding: it decodes to the same delta as the normal one, in fewer bytes. Corrupt bytes are
//! rejected, or decode to another valid delta.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::ops::Range;

use crate::text::Offset;
use crate::wire::{DecodeError, decode, encode};
use crate::{GCounter, Lattice, NodeName, ReplicaId, Text};

/// The deltas of edits by nodes with and without names: insertions, deletions, both at once, and a text that is too
/// long for the short encoding.
fn deltas() -> Vec<Text> {
    let writers = [
        ReplicaId::from_entropy("".into(), (1 << 49) - 1),
        ReplicaId::new(NodeName::new("phone"), 7),
    ];
    let mut text = Text::default();
    let mut random = fastrand::Rng::with_seed(21);
    let edit = |_| {
        let writer = writers[random.usize(..2)];
        let len = text.to_string().chars().count();
        let start = random.usize(..=len);
        let typed = ["a", "é€", "milk"][random.usize(..3)];
        let removed = start..random.usize(start..=len.min(start + 2));
        let deleted = text.delete(writer, offsets(removed)).unwrap();
        let inserted = text.insert(writer, Offset::Chars(start), typed).unwrap();
        [inserted.clone().joined(&deleted), inserted, deleted]
    };
    let mut all: Vec<_> = (0..300).flat_map(edit).collect();
    all.extend([
        text.insert(writers[0], Offset::Chars(0), &"x".repeat(300))
            .unwrap(),
        text,
    ]);
    all
}

fn offsets(chars: Range<usize>) -> Range<Offset> {
    Offset::Chars(chars.start)..Offset::Chars(chars.end)
}

#[test]
fn the_short_encoding_round_trips_in_fewer_bytes() {
    for delta in deltas() {
        let short = delta.encode_short();
        let long = encode(&delta);
        assert_eq!(decode::<Text>(&short).as_ref(), Ok(&delta), "{short:?}");
        assert!(
            short == long || short.len() + 4 <= long.len(),
            "{short:?}, {long:?}"
        );
    }
}

#[test]
fn corrupt_bytes_are_rejected_or_another_change() {
    for delta in deltas().into_iter().take(90) {
        let short = delta.encode_short();
        // This delta has no short encoding, so it begins with the version of the normal one.
        if short[0] == 1 {
            continue;
        }
        let cut = (1..short.len()).map(|len| short[..len].to_vec());
        let flipped = (0..8 * short.len()).map(|bit| {
            let mut bytes = short.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        for bytes in cut.chain(flipped) {
            if let Ok(other) = decode::<Text>(&bytes) {
                assert_ne!(other, delta, "{bytes:?}");
                assert_eq!(decode(&other.encode_short()), Ok(other), "{bytes:?}");
            }
        }
    }
}

#[test]
fn other_types_have_no_short_encoding() {
    let short = deltas()[1].encode_short();
    assert_eq!(
        decode::<GCounter>(&short),
        Err(DecodeError::Version { found: short[0] })
    );
    assert_eq!(
        decode::<Text>(&[3, 15]),
        Err(DecodeError::Version { found: 3 })
    );
    let unfinished: String = decode::<Text>(&short[..3]).unwrap_err().to_string();
    assert_eq!(
        unfinished,
        "truncated, damaged, or with a field or variant that this program lacks, at byte 3"
    );
}
