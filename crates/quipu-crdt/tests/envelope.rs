//! The envelope of `wire`: the format version and the type tags (*kinds*) in front of a state, and the errors of
//! decoding.

use quipu_crdt::wire::{DecodeError, Kind, decode, encode};
use quipu_crdt::{
    Cart, Causal, Document, DocumentError, GCounter, HyperLogLog, Json, Lattice, NodeName, OrMap,
    OrSet, Overflow, PnCounter, ReplicaId, ResettableCounter, Text, Versioned, path, text,
};

/// Version and kind, one slot: name, incarnation, count.
const BYTES: [u8; 9] = *b"\x01\x02\x01\x02n0\x1f\xac\x02";

fn counter() -> GCounter {
    let mut counter = GCounter::default();
    counter
        .increment(ReplicaId::new(NodeName::new("n0"), 0x1f), 300)
        .expect("fits");
    counter
}

#[test]
fn a_state_is_version_kind_and_content() {
    assert_eq!(encode(&counter()), BYTES);
    assert_eq!(decode(&BYTES), Ok(counter()));
}

#[test]
fn a_version_is_encoded_like_a_state() {
    let me = ReplicaId::new(NodeName::new("n0"), 1);
    let mut set = Causal::<OrSet<u8>>::default();
    set.add(me, 1).expect("fits");
    let before = set.version();
    set.remove(me, &1);
    let received = decode(&encode(&before)).expect("comes back");
    assert_eq!(
        (&received, set.since(&received).context()),
        (&before, set.context())
    );
    assert!(
        decode::<Causal<OrSet<u8>>>(&encode(&before)).is_err(),
        "a version is not a state"
    );
}

#[test]
fn an_error_names_the_content_and_its_byte_offset() {
    let refused = |bytes: &[u8]| decode::<GCounter>(bytes).expect_err("no state");
    let with_byte = |at: usize, byte: u8| {
        let mut bytes = BYTES;
        bytes[at] = byte;
        bytes
    };

    assert_eq!(refused(&with_byte(0, 2)), DecodeError::Version { found: 2 });
    assert_eq!(
        refused(&with_byte(1, 3)),
        DecodeError::Kind {
            expected: Kind::GCounter,
            found: 3
        }
    );
    assert_eq!(
        decode::<PnCounter>(&BYTES),
        Err(DecodeError::Kind {
            expected: Kind::PnCounter,
            found: 2
        })
    );
    assert_eq!(
        refused(&with_byte(1, 13)).to_string(),
        "expected GCounter, found Cart"
    );

    let is_unknown = |kind: &u8| {
        refused(&with_byte(1, *kind))
            .to_string()
            .contains("the unknown kind")
    };
    assert_eq!((3..=25).filter(is_unknown).collect::<Vec<_>>(), [25]);

    for length in [0, 1, 2, 3, 4, 6, 7, 8] {
        assert_eq!(
            refused(&BYTES[..length]),
            DecodeError::Malformed { at: length },
            "cut short"
        );
    }

    assert_eq!(
        refused(&with_byte(4, 0)),
        DecodeError::Malformed { at: 6 },
        "a zero byte in a name"
    );
    assert_eq!(
        refused(&[&BYTES[..7], &[0, 0]].concat()),
        DecodeError::Malformed { at: 8 },
        "an empty slot"
    );
    assert_eq!(
        refused(&[&BYTES[..], &[0]].concat()),
        DecodeError::Trailing { bytes: 1 }
    );
    assert_eq!(
        refused(&[&BYTES[..], &BYTES[..]].concat()),
        DecodeError::Trailing { bytes: BYTES.len() }
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_list_filled_from_the_middle_stays_small() -> Result<(), DocumentError> {
    let a = ReplicaId::new(NodeName::new("a"), 1);
    let mut document = Causal::<Document>::default();
    document.set(a, &path!["l"], Json::list())?;
    for number in 0..2000 {
        document.insert(a, &path!["l", number / 2], 0)?;
    }
    assert!(
        encode(&document).len() < 50_000,
        "{}",
        encode(&document).len()
    );
    Ok(())
}

#[test]
fn a_text_of_two_replicas_under_one_id_is_read_back() -> Result<(), text::TextError> {
    let phone = ReplicaId::new(NodeName::new("phone"), 1);
    let (mut old, mut copy) = <(Text, Text)>::default();
    old.insert(phone, text::Offset::Chars(0), "yz")?;
    copy.insert(phone, text::Offset::Chars(0), "x")?;
    copy.insert(phone, text::Offset::Chars(0), "yz")?;
    let joined = old.joined(&copy);
    assert_eq!(decode(&encode(&joined)), Ok(joined));
    Ok(())
}

/// A message is a state, a delta or a version, and each of them may have several parts.
#[test]
fn tuples_travel_in_one_message() {
    type Shop = (Causal<Cart<String>>, GCounter, Text);
    let me = ReplicaId::new(NodeName::new("me"), 1);
    let (mut here, mut there) = <(Shop, Shop)>::default();
    here.0.add(me, "tea".into(), 2).expect("fits");
    here.1.increment(me, 1).expect("fits");
    there.join(&decode(&encode(&here)).expect("comes back"));
    assert_eq!(there, here);

    here.0.remove(me, "tea");
    let version = decode(&encode(&there.version())).expect("comes back");
    let missing = here.since(&version);
    assert!(missing.1.is_bottom() && missing.2.is_bottom());
    there.join(&missing);
    assert_eq!((there.0.quantity("tea"), &there), (0, &here));
    assert!(here.since(&there.version()).is_bottom());
}

#[test]
fn a_tuple_of_other_parts_is_refused() {
    let bytes = encode(&<(GCounter, PnCounter)>::default());
    let refused = |expected, found: Kind| DecodeError::Kind {
        expected,
        found: found as u8,
    };
    assert!(decode::<(GCounter, PnCounter)>(&bytes).is_ok());
    assert_eq!(
        decode::<(GCounter, GCounter)>(&bytes),
        Err(refused(Kind::GCounter, Kind::PnCounter))
    );
    assert_eq!(
        decode::<(GCounter,)>(&bytes),
        Err(refused(Kind::End, Kind::PnCounter))
    );
    assert_eq!(
        decode::<GCounter>(&bytes),
        Err(refused(Kind::GCounter, Kind::Parts))
    );
    let sketches = encode(&<(HyperLogLog<12>, GCounter)>::default());
    assert_eq!(
        decode::<(HyperLogLog<11>, GCounter)>(&sketches),
        Err(DecodeError::Parameters)
    );
}

/// A map whose keys hold values of different types.
#[test]
fn a_map_of_pairs_is_read_back() -> Result<(), Overflow> {
    let me = ReplicaId::new(NodeName::new("me"), 1);
    let mut store = Causal::<OrMap<String, (OrSet<u8>, ResettableCounter)>>::default();
    store.update(me, "hits".into(), |(_, hits), writer| {
        Ok::<_, Overflow>((OrSet::default(), hits.add(writer, 3)?))
    })?;
    assert_eq!(decode(&encode(&store)), Ok(store));
    Ok(())
}
