//! Uses of the first release's API that a later release once broke.

use quipu_crdt::text::{Anchor, Bias, Offset, Unit, anchor_without_before};
use quipu_crdt::{Causal, CausalContext, Lattice, OrSet, ReplicaId, Text, UnseenDot};
use serde::{Deserialize, Serialize};

fn alice() -> ReplicaId {
    "alice@1".parse().unwrap()
}

#[test]
fn a_state_is_made_of_its_parts() {
    let mut set = Causal::<OrSet<u8>>::default();
    set.add(alice(), 1).unwrap();
    let dot = set.dots_of(&1).next().unwrap();
    assert_eq!(
        Causal::from_parts((*set).clone(), set.context().clone()),
        Ok(set.clone())
    );
    assert_eq!(
        Causal::from_parts((*set).clone(), CausalContext::default()),
        Err(UnseenDot(dot))
    );
    // A dot that is in the context but not in the store counts as removed.
    let removed = Causal::from_parts(OrSet::default(), set.context().clone()).unwrap();
    assert!(set.joined(&removed).is_empty());
}

/// A user's struct that is generic over the dot store, without a bound on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize)]
struct Saved<S> {
    state: Causal<S>,
    path: String,
}

impl<S> Saved<S> {
    fn parts(&self) -> (&S, &str) {
        (&self.state, &self.path)
    }
}

#[test]
fn a_field_for_any_causal_type_needs_no_bound() {
    let saved = Saved::<OrSet<u8>>::default();
    assert!(saved.parts().0.is_empty() && saved.clone() == saved);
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
    let position = |anchor: &Anchor| text.resolve(*anchor, Unit::Chars);

    let alone = postcard::to_allocvec(&then).unwrap();
    assert_eq!(position(&postcard::from_bytes(&alone).unwrap()), Some(8));
    let json = serde_json::to_string(&(then, now)).unwrap();
    let (then_read, now_read): (Anchor, Anchor) = serde_json::from_str(&json).unwrap();
    assert_eq!((position(&then_read), now_read), (Some(8), now));

    // Postcard does not show where an anchor ends. What follows must never be taken for a part of it.
    let two = postcard::to_allocvec(&(then, then)).unwrap();
    assert!(postcard::from_bytes::<(Anchor, Anchor)>(&two).is_err());
    let Selection { start, end } = postcard::from_bytes(&two).unwrap();
    assert_eq!((position(&start), position(&end)), (Some(8), Some(8)));
    for follows in [0_u8, 1, 5, 200] {
        let bytes = postcard::to_allocvec(&(then, follows)).unwrap();
        assert!(
            postcard::from_bytes::<(Anchor, u8)>(&bytes).is_err(),
            "{follows}"
        );
    }
}
