//! Anchors that were stored without the field `before`.

use quipu_crdt::text::{Anchor, Bias, Offset, OffsetUnit, anchor_without_before};
use quipu_crdt::{ReplicaId, Text};
use serde::{Deserialize, Serialize};

fn alice() -> ReplicaId {
    "alice@1".parse().unwrap()
}

/// The first release's `Anchor`: a position in a text that stays attached to a character.
#[derive(Clone, Copy, Serialize)]
struct FirstAnchor {
    character: Option<quipu_crdt::Dot>,
    bias: Bias,
}

/// Two anchors in a file of postcard, where the first release has written them.
#[derive(Debug, Deserialize)]
struct Selection {
    #[serde(deserialize_with = "anchor_without_before")]
    start: Anchor,
    end: Anchor,
}

#[test]
fn anchors_of_the_first_release_are_read_wherever_they_are() {
    let mut text = Text::default();
    text.insert(alice(), Offset::Chars(0), "Hello Bob, see you")
        .unwrap();
    let now = text.anchor(Offset::Chars(9), Bias::Left).unwrap();
    let then = FirstAnchor {
        character: now.character,
        bias: now.bias,
    };
    text.delete(alice(), Offset::Chars(8)..Offset::Chars(9))
        .unwrap();
    let position = |anchor: &Anchor| text.resolve(*anchor, OffsetUnit::Chars);

    let alone = postcard::to_vec(&then).unwrap();
    assert_eq!(position(&postcard::from_bytes(&alone).unwrap()), Some(8));
    let json = serde_json::to_string(&(then, now)).unwrap();
    let (then_read, now_read): (Anchor, Anchor) = serde_json::from_str(&json).unwrap();
    assert_eq!((position(&then_read), now_read), (Some(8), now));

    // Postcard does not show where an anchor ends. What follows must never be taken for a part of it.
    let two = postcard::to_vec(&(then, then)).unwrap();
    assert!(postcard::from_bytes::<(Anchor, Anchor)>(&two).is_err());
    let Selection { start, end } = postcard::from_bytes(&two).unwrap();
    assert_eq!((position(&start), position(&end)), (Some(8), Some(8)));
    for follows in [0_u8, 1, 5, 200] {
        let bytes = postcard::to_vec(&(then, follows)).unwrap();
        assert!(
            postcard::from_bytes::<(Anchor, u8)>(&bytes).is_err(),
            "{follows}"
        );
    }
}
