//! The encodings of a text.

use quipu_crdt::text::{Offset, OffsetUnit, TextError};
use quipu_crdt::{Lattice, Text};

use crate::replica;

pub(crate) fn recoded_json(text: &Text) -> Text {
    let json = serde_json::to_string(text).expect("serialises");
    let back: Text = serde_json::from_str(&json).expect("comes back");
    assert_eq!(
        serde_json::to_string(&back).expect("serialises"),
        json,
        "one encoding"
    );
    back
}

pub(crate) fn recoded_binary(text: &Text) -> Text {
    let bytes = postcard::to_vec(text).expect("serialises");
    let back: Text = postcard::from_bytes(&bytes).expect("comes back");
    assert_eq!(
        postcard::to_vec(&back).expect("serialises"),
        bytes,
        "one encoding"
    );
    back
}

/// A text of two replicas with everything that an encoding can hold: many runs, deleted text, and changes that wait for
/// a missing one.
pub(crate) fn rich() -> Text {
    let mut here = Text::default();
    let mut there = Text::default();
    let m = replica("m");
    let n = replica("n");

    for round in 0..12 {
        let at = Offset::Chars(here.len(OffsetUnit::Chars) / 2);
        here.insert(m, at, ["ab", "é", "日本語", "🪢"][round % 4])
            .expect("within the text");
        let at = Offset::Chars(there.len(OffsetUnit::Chars) / 3);
        there.insert(n, at, "xyz").expect("within the text");
        if round % 3 == 0 {
            here.join(&there);
            let end = Offset::Chars(here.len(OffsetUnit::Chars) / 2);
            here.delete(m, Offset::Chars(1)..end)
                .expect("within the text");
        }
    }

    let lost = there
        .insert(n, Offset::Chars(0), "lost")
        .expect("at the start");
    let late = there
        .insert(n, Offset::Chars(2), "late")
        .expect("within the text");
    here.join(&late);
    here.join(
        &there
            .delete(n, Offset::Chars(0)..Offset::Chars(1))
            .expect("within the text"),
    );

    assert!(!here.includes(&lost));
    here
}

/// Returns false if the bytes are rejected. Otherwise asserts that the decoded text round-trips and can be joined with
/// `valid`.
fn decodes_to_usable_text(bytes: &[u8], valid: &Text) -> bool {
    let Ok(text) = postcard::from_bytes::<Text>(bytes) else {
        return false;
    };
    let back: Text =
        postcard::from_bytes(&postcard::to_vec(&text).expect("serialises")).expect("comes back");
    assert_eq!(back, text);
    assert_eq!(text.clone().joined(&text), text);
    assert!(text.difference(&text).is_bottom());
    let mut joined = valid.clone();
    joined.apply(&text, OffsetUnit::Utf16);
    text.joined(valid).to_string();
    true
}

#[test]
#[ignore = "slow: many corrupt inputs"]
fn corrupt_bytes_are_rejected_or_are_a_text() {
    let valid = rich();
    let delta = valid.difference(&Text::default());
    let typed = valid
        .clone()
        .insert(replica("m"), Offset::Chars(1), "é")
        .expect("within the text");
    let gone = valid
        .clone()
        .delete(replica("m"), Offset::Chars(0)..Offset::Chars(4))
        .expect("within the text");

    let mut refused = 0;
    let mut taken = 0;
    for text in [&valid, &valid.without_deleted_text(), &delta, &typed, &gone] {
        let bytes = postcard::to_vec(text).expect("serialises");
        assert!(decodes_to_usable_text(&bytes, &valid));
        for at in 0..bytes.len() {
            assert!(!decodes_to_usable_text(&bytes[..at], &valid), "cut at {at}");
            for change in [1, 2, 4, 0x10, 0x40, 0x80, 0xff] {
                let mut corrupted = bytes.clone();
                corrupted[at] ^= change;
                if decodes_to_usable_text(&corrupted, &valid) {
                    taken += 1;
                } else {
                    refused += 1;
                }
            }
            let mut doubled = bytes.clone();
            doubled.insert(at, bytes[at]);
            decodes_to_usable_text(&doubled, &valid);
        }
    }

    assert!(
        refused > 1000 && taken > 100,
        "{refused} refused, {taken} taken"
    );
}

#[test]
fn text_with_an_extreme_compression_ratio_is_stored_uncompressed() {
    let mut text = Text::default();
    text.insert(replica("m"), Offset::Chars(0), &"a".repeat(100_000))
        .expect("at the start");
    let bytes = postcard::to_vec(&text).expect("serialises");
    assert!(bytes.len() > 100_000, "{}", bytes.len());
    assert_eq!(recoded_binary(&text), text);
    let mut varied = Text::default();
    let words: Vec<String> = (0..20_000_u32)
        .map(|word| word.wrapping_mul(2_654_435_761).to_string())
        .collect();
    let words = words.join(" ");
    varied
        .insert(replica("m"), Offset::Chars(0), &words)
        .expect("at the start");
    assert!(postcard::to_vec(&varied).expect("serialises").len() < words.len() / 2);
}

#[test]
fn a_typed_character_takes_few_bytes() {
    let mut text = rich();
    let m = replica("m");
    text.insert(m, Offset::Chars(0), &"some text ".repeat(5000))
        .expect("at the start");
    let typed = text
        .insert(m, Offset::Chars(20_000), "x")
        .expect("within the text");
    let name = "m".len() + 2;
    assert!(postcard::to_vec(&typed).expect("serialises").len() <= name + 12);
    let gone = text
        .delete(m, Offset::Chars(20_000)..Offset::Chars(20_001))
        .expect("within the text");
    assert!(postcard::to_vec(&gone).expect("serialises").len() <= name + 8);
}

#[test]
fn the_readable_encoding_is_as_documented() {
    let mut text = Text::default();
    text.insert(replica("m"), Offset::Chars(0), "ab")
        .expect("at the start");
    text.insert(replica("n"), Offset::Chars(1), "é")
        .expect("within the text");
    text.delete(replica("n"), Offset::Chars(0)..Offset::Chars(1))
        .expect("within the text");

    let json = r#"{"runs":[{"id":["m@1",1],"text":"ab"},{"id":["n@1",1],"left":["m@1",1],"right":["m@1",2],"text":"é"}],"deleted":[["m@1",1,2]]}"#;
    assert_eq!(
        serde_json::from_str::<Text>(json).expect("well formed"),
        text
    );
    assert_eq!(
        serde_json::to_string(&text).expect("serialises"),
        json.replace(
            r#""text":"ab"}"#,
            r#""dropped":1},{"id":["m@1",2],"left":["m@1",1],"text":"b"}"#
        )
    );
    assert_eq!(recoded_json(&text), text);

    for (part, broken) in [
        (r#""text":"ab""#, r#""text":"""#),
        (r#""text":"ab""#, r#""text":"ab","dropped":2"#),
        (r#""text":"ab""#, r#""dropped":2"#),
        (r#"["m@1",1,2]"#, r#"["m@1",2,2]"#),
        (r#"["m@1",1,2]"#, r#"["m@1",0,2]"#),
        (r#"["m@1",1,2]"#, r#"["m@1",1,2],["m@1",1,3]"#),
        (r#""id":["n@1",1]"#, r#""id":["m@1",2]"#),
        (r#""id":["n@1",1]"#, r#""id":["n@1",4294967295]"#),
        (r#""left":["m@1",1]"#, r#""left":["m@1",0]"#),
        (r#""left":["m@1",1]"#, r#""left":["m@1",2]"#),
    ] {
        let bad = json.replace(part, broken);
        assert_ne!(bad, json);
        assert!(serde_json::from_str::<Text>(&bad).is_err(), "{bad}");
    }
}

#[test]
fn waiting_changes_are_equal_with_or_without_their_deleted_content() {
    let m = replica("m");
    let n = replica("n");
    let mut text = Text::default();
    let first = text.insert(m, Offset::Chars(0), "a").expect("at the start");
    text.insert(n, Offset::Chars(1), "bcd")
        .expect("within the text");
    text.delete(n, Offset::Chars(2)..Offset::Chars(3))
        .expect("within the text");
    let kept = text.difference(&first);
    let dropped = text.without_deleted_text().difference(&first);
    assert_eq!(kept, dropped);
    assert_eq!(dropped, kept);
    assert_eq!(recoded_binary(&dropped), kept);
    assert_eq!(recoded_json(&dropped), kept);
    assert_eq!(kept.clone().joined(&dropped), dropped.clone().joined(&kept));
    assert_eq!(first.joined(&dropped).to_string(), "abd");
}

#[test]
fn character_ids_can_be_used_up_to_their_maximum() {
    let json = r#"{"runs":[{"id":["m@1",4294967290],"text":"abcd"}],"deleted":[["m@1",4294967291,4294967292]]}"#;
    let mut text: Text = serde_json::from_str(json).expect("well formed");
    assert_eq!(text.to_string(), "acd");
    let written = serde_json::to_string(&text).expect("serialises");
    assert!(written.contains(r#"{"id":["m@1",4294967292],"left":["m@1",4294967291],"text":"cd"}"#));
    assert_eq!(
        (recoded_binary(&text), recoded_json(&text)),
        (text.clone(), text.clone())
    );
    let m = replica("m");
    let exhausted = Err(TextError::Exhausted { replica: m });
    assert_eq!(text.insert(m, Offset::Chars(3), "ef"), exhausted);
    text.insert(m, Offset::Chars(3), "e")
        .expect("one number is left");
    assert_eq!(text.insert(m, Offset::Chars(3), "f"), exhausted);
    assert_eq!(text.to_string(), "acde");
}

#[test]
fn no_encoding_has_deleted_text() {
    let mut text = Text::default();
    let start = text
        .insert(replica("m"), Offset::Chars(0), "pin ")
        .expect("at the start");
    let typed = text
        .insert(replica("m"), Offset::Chars(4), "4711 ok")
        .expect("at the end");
    let deleted = text
        .delete(replica("m"), Offset::Chars(4)..Offset::Chars(8))
        .expect("within the text");

    // The last one waits for the start of the text.
    for part in [
        text.since(&start.version()),
        text.clone(),
        typed.joined(&deleted),
    ] {
        let json = serde_json::to_vec(&part).expect("serialises");
        for bytes in [
            json,
            part.save(),
            part.encode_short(),
            quipu_crdt::wire::encode(&part),
        ] {
            assert!(!bytes.windows(4).any(|bytes| bytes == b"4711"));
        }
        assert_eq!(start.clone().joined(&recoded_binary(&part)), text);
    }
}

/// The incarnation is the published FNV-1a hash of "a", without its lowest 11 bits.
#[test]
fn the_writer_of_a_template_is_the_same_as_in_javascript() {
    let name = quipu_crdt::NodeName::new("template");
    let writer = quipu_crdt::ReplicaId::new(name, 0xaf63_dc4c_8601_ec8c >> 11);
    assert_eq!(
        Text::default().ensure("a"),
        Text::default().insert(writer, Offset::Chars(0), "a")
    );
}
