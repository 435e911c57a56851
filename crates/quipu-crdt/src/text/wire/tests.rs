//! Tests of the choice between a text's delta and full encodings, and of decoding bytes that serde passes as a slice or
//! as a sequence.

use alloc::string::ToString;
use alloc::vec;

use serde::de::value::{Error as Refused, SeqDeserializer};

use super::*;
use crate::text::Offset;
use crate::{Lattice, NodeName, ReplicaId};

fn text(what: &str) -> Text {
    let mut text = Text::default();
    let m = ReplicaId::new(NodeName::new("m"), 1);
    text.insert(m, Offset::Chars(0), what)
        .expect("at the start");
    text
}

#[test]
fn bytes_are_accepted_as_a_sequence() {
    let bytes = vec![2, 1, 1, b'm', 1, 2, 2, b'a', b'b'];
    let whole = TextVisitor
        .visit_bytes::<Refused>(&bytes)
        .expect("well formed");
    let one_by_one = TextVisitor.visit_seq(SeqDeserializer::<_, Refused>::new(bytes.into_iter()));
    assert_eq!((&whole, one_by_one), (&text("ab"), Ok(text("ab"))));
    let refused = TextVisitor
        .visit_seq(SeqDeserializer::<_, Refused>::new(vec![2_u8].into_iter()))
        .unwrap_err();
    assert_eq!(refused.to_string(), Malformed::Truncated.to_string());
}

#[test]
fn a_byte_after_the_end_is_refused() {
    for text in [text("ab"), text(&"x".repeat(300))] {
        let mut bytes = Vec::new();
        match text.to_sequence().as_change().filter(fits_delta_encoding) {
            Some(change) => delta::write(&change, &mut bytes),
            None => full::write(&text.to_sequence(), columns::write, &mut bytes),
        }
        assert_eq!(read(&bytes), Ok(text));
        bytes.push(0);
        assert_eq!(read(&bytes), Err(Malformed::Trailing));
    }
}

#[test]
fn one_short_run_uses_the_delta_encoding_however_it_is_stored() {
    for (len, is_delta) in [
        (1, true),
        (DELTA_MAX_BYTES, true),
        (DELTA_MAX_BYTES + 1, false),
    ] {
        let whole = text(&"x".repeat(len));
        let delta = whole.difference(&Text::default());
        assert!(matches!(
            (&whole.repr, &delta.repr),
            (Repr::Full(_), Repr::Delta(_))
        ));
        let [bytes, same] = [whole, delta].map(|text| postcard::to_vec(&text).expect("serialises"));
        assert_eq!(bytes, same);
        let length = if len < 100 { 1 } else { 2 };
        assert_eq!(bytes[length] & delta::FULL == 0, is_delta);
    }
}
