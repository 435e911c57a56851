//! `Text::save` and `Text::load`: round trips, and corrupt files.

use quipu_crdt::text::{Offset, OffsetUnit};
use quipu_crdt::{Lattice, Text, wire};
use xxhash_rust::xxh3::xxh3_64;

use super::wire::rich;
use crate::replica;

/// The position of the digest, an 8-byte checksum of all later bytes, in the saved bytes of a short text.
const DIGEST: usize = 5;

/// A text of two authors, without changes that are buffered for a missing dependency.
fn shared() -> Text {
    let mut text = Text::default();
    for round in 0..20 {
        let author = replica(["m", "n"][round % 2]);
        let at = text.len(OffsetUnit::Chars) / (2 + round % 3);
        text.insert(author, Offset::Chars(at), ["ab", "é", "日本語"][round % 3])
            .expect("within the text");
        if round % 4 == 3 {
            text.delete(author, Offset::Chars(at)..Offset::Chars(at + 2))
                .expect("within the text");
        }
    }
    text
}

fn texts() -> Vec<Text> {
    let mut typed = Text::default();
    typed
        .insert(replica("m"), Offset::Chars(0), "née 🪢")
        .expect("at the start");
    let mut gone = typed.clone();
    gone.delete(replica("m"), Offset::Chars(0)..Offset::Chars(5))
        .expect("within the text");
    let mut with_unrelated = rich();
    with_unrelated.join(&unrelated());
    vec![
        Text::default(),
        typed,
        gone,
        shared(),
        rich(),
        rich().without_deleted_text(),
        with_unrelated,
    ]
}

/// A text of a third replica. Nothing in [`rich`] depends on it.
fn unrelated() -> Text {
    let mut text = Text::default();
    text.insert(replica("o"), Offset::Chars(0), "lost")
        .expect("at the start");
    text
}

#[test]
fn a_loaded_text_is_like_the_saved_one() {
    for text in texts() {
        let bytes = text.save();
        let load = || Text::load(&bytes).expect("was saved");
        assert_eq!(
            (load().to_string(), load().save()),
            (text.to_string(), bytes.clone())
        );
        for unit in [OffsetUnit::Chars, OffsetUnit::Utf16, OffsetUnit::Bytes] {
            assert_eq!(load().len(unit), text.len(unit));
        }
        assert_eq!(
            format!("{:>40}|{:.2}", load(), load()),
            format!("{text:>40}|{text:.2}")
        );
        assert_eq!((load(), load().version()), (text.clone(), text.version()));
        assert_eq!(wire::encode(&load()), wire::encode(&text));
        assert_eq!(wire::decode::<Text>(&bytes), Ok(text.clone()));
        assert_eq!(Text::load(&wire::encode(&text)), Ok(text.clone()));
        assert_eq!(
            (load().is_bottom(), load().is_empty()),
            (text.is_bottom(), text.is_empty())
        );

        let mut here = text;
        let mut there = load();
        let read_before = there.clone();
        assert_eq!(read_before, here);
        for text in [&mut here, &mut there] {
            text.insert(replica("n"), Offset::Chars(0), "more ")
                .expect("at the start");
            text.join(&unrelated());
        }
        assert_eq!((&here, here.to_string()), (&there, there.to_string()));
        assert_eq!(read_before.joined(&here), there);
        assert_eq!(here.joined(&load()), there);
    }
}

#[test]
fn corruption_is_detected() {
    let bytes = shared().save();
    let is_refused = |corrupted: &[u8]| {
        Text::load(corrupted).is_err() && wire::decode::<Text>(corrupted).is_err()
    };
    for at in 0..bytes.len() {
        assert!(is_refused(&bytes[..at]), "cut at {at}");
        for change in [1, 0x80, 0xff] {
            let mut corrupted = bytes.clone();
            corrupted[at] ^= change;
            assert!(is_refused(&corrupted), "{at}");
        }
    }
    assert!(is_refused(&[&bytes[..], &[0]].concat()));
}

/// A file may have an invalid history with a matching digest. Only its visible text can be used then.
#[test]
fn a_forged_history_is_dropped_and_the_visible_text_stays() {
    let valid = shared();
    let mut dropped = 0;
    let bytes = valid.save();
    assert_eq!(bytes[DIGEST - 1], 3, "the form");
    for at in DIGEST + 8..bytes.len() {
        for change in [1, 2, 0x10, 0x80, 0xff] {
            let mut forged = bytes.clone();
            forged[at] ^= change;
            let digest = xxh3_64(&forged[DIGEST + 8..]).to_le_bytes();
            forged[DIGEST..DIGEST + 8].copy_from_slice(&digest);
            let Ok(loaded) = Text::load(&forged) else {
                continue;
            };
            let shown = loaded.to_string();
            let mut edited = loaded.clone();
            edited
                .insert(replica("m"), Offset::Chars(0), "> ")
                .expect("at the start");
            assert_eq!(edited.to_string(), format!("> {shown}"));
            assert!(valid.clone().joined(&loaded).includes(&valid));
            dropped += usize::from(wire::decode::<Text>(&forged).is_err());
        }
    }
    assert!(dropped > 10, "{dropped}");
}
