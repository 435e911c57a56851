//! Conditions that must hold for any bytes that are passed to a decoder.
//!
//! The tests and the fuzz targets share this file, so that the tests keep checking what the fuzz targets found.

use std::collections::BTreeMap;

use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{
    AmountCounter, BoundedCounter, Cart, Causal, Document, DwFlag, EwFlag, GCounter, GSet,
    HyperLogLog, Lattice, LwwRegister, MvRegister, Nested, OrMap, OrSet, PnCounter, PnCounterMap,
    ResettableCounter, RwSet, Text, Unit, VersionVector, WindowedCounter, dot_store, lattice,
};

use xxhash_rust::xxh3::xxh3_64;

use super::json;

/// The checks of one type.
pub struct Decoder {
    binary: Checks,
    json: Checks,
}

/// The checks of one type in one encoding.
struct Checks {
    /// Only decodes. Returns true if the bytes are a state.
    decode: fn(&[u8]) -> bool,
    /// Panics if a condition does not hold.
    check: fn(&[u8]),
}

/// The encoding of an input.
#[derive(Clone, Copy, Debug)]
pub enum Encoding {
    /// The encoding of `wire`. The input is only its postcard part, and the [`envelope`] is added to it.
    Binary,
    /// JSON.
    Json,
}

/// The decoders that are fuzzed. The first byte of an input is an index into this list. New ones go to the end.
static DECODERS: [Decoder; 26] = [
    Decoder::of::<VersionVector>(),
    Decoder::of::<GCounter>(),
    Decoder::of::<PnCounter>(),
    Decoder::of::<GSet<String>>(),
    Decoder::of::<Causal<OrSet<String>>>(),
    Decoder::of::<Causal<MvRegister<String>>>(),
    Decoder::of::<BoundedCounter>(),
    Decoder::of::<Causal<ResettableCounter>>(),
    Decoder::of::<Causal<EwFlag>>(),
    Decoder::of::<Causal<DwFlag>>(),
    Decoder::of::<Causal<RwSet<String>>>(),
    Decoder::of::<LwwRegister<String>>(),
    Decoder::of::<WindowedCounter<10, 3, 1>>(),
    Decoder::of::<AmountCounter<Euro>>(),
    Decoder::of::<HyperLogLog<6, 7>>(),
    Decoder::of::<Causal<OrMap<String, OrSet<String>>>>(),
    Decoder::of::<Causal<Cart<String>>>(),
    Decoder::of::<Causal<Document>>(),
    Decoder::of::<Text>(),
    Decoder {
        binary: Checks {
            decode: |bytes| from_saved(bytes).is_some(),
            check: check_saved,
        },
        json: Checks {
            decode: |bytes| from_json::<Text>(bytes).is_some(),
            check: check_json::<Text>,
        },
    },
    Decoder::of::<Causal<OrMap<String, Nested<GCounter>>>>(),
    Decoder::of::<BTreeMap<String, GCounter>>(),
    Decoder::of::<PnCounterMap<String>>(),
    Decoder::of::<OpenState>(),
    Decoder::of::<Causal<OrMap<String, OpenStore>>>(),
    // A map as an element needs the self-describing format.
    Decoder::of::<GSet<BTreeMap<i128, Option<Result<String, bool>>>>>(),
];

lattice! {
    /// A field of each opaque form. The names are short, so that a fuzzer finds them.
    struct OpenState { a: GCounter, b: PnCounterMap<String>, c: Text, .. }
}

dot_store! {
    struct OpenStore { a: OrSet<String>, b: Nested<GCounter>, .. }
}

/// A unit for decimal amounts.
pub enum Euro {}

impl Unit for Euro {
    const CODE: &'static str = "EUR";
    const SCALE: u8 = 2;
}

/// Passes the input after its first byte to the decoder that the first byte selects. Panics if a condition does not
/// hold.
#[allow(dead_code, reason = "for the fuzz targets")]
pub fn check(encoding: Encoding, input: &[u8]) {
    if let Some((decoder, rest)) = pick(input) {
        decoder.check(encoding, rest);
    }
}

/// The decoder that the first byte of an input selects, and the rest of the input.
pub fn pick(input: &[u8]) -> Option<(&'static Decoder, &[u8])> {
    let (first, rest) = input.split_first()?;
    Some((DECODERS.get(usize::from(*first))?, rest))
}

impl Decoder {
    /// The decoder of a type.
    pub const fn of<T: Lattice + Encoded>() -> Self {
        let binary = Checks {
            decode: |bytes| from_binary::<T>(bytes).is_some(),
            check: check_binary::<T>,
        };
        let json = Checks {
            decode: |bytes| from_json::<T>(bytes).is_some(),
            check: check_json::<T>,
        };
        Self { binary, json }
    }

    /// Only decodes. Returns true if the bytes are a state.
    #[allow(dead_code, reason = "the fuzz targets look at no memory")]
    pub fn decode(&self, encoding: Encoding, bytes: &[u8]) -> bool {
        (self.checks_for(encoding).decode)(bytes)
    }

    /// Decodes, and panics if a condition does not hold.
    pub fn check(&self, encoding: Encoding, bytes: &[u8]) {
        (self.checks_for(encoding).check)(bytes);
    }

    fn checks_for(&self, encoding: Encoding) -> &Checks {
        match encoding {
            Encoding::Binary => &self.binary,
            Encoding::Json => &self.json,
        }
    }
}

/// The bytes in front of a state: the version, and the *kinds*, which are the tags of the type and of those nested in
/// it.
pub fn envelope<T: Lattice + Encoded>() -> Vec<u8> {
    let mut kinds = Vec::new();
    T::kinds(&mut kinds);
    std::iter::once(wire::encode(&T::default())[0])
        .chain(kinds.into_iter().map(|kind| kind as u8))
        .collect()
}

/// Decodes the binary encoding. Prepends the envelope, so that a fuzzer need not find it for each type.
fn from_binary<T: Lattice + Encoded>(bytes: &[u8]) -> Option<T> {
    let mut enveloped = envelope::<T>();
    enveloped.extend_from_slice(bytes);
    wire::decode::<T>(&enveloped).ok()
}

/// Loads a saved text. Adds everything in front of its content, so that a fuzzer need not find the checksum.
fn from_saved(bytes: &[u8]) -> Option<Text> {
    let mut saved = envelope::<Text>();
    // The length includes the tag of the saved format, 3, and the 8 bytes of the checksum.
    let length = postcard::to_vec(&(bytes.len() + 9)).expect("a number is always written");
    saved.extend(
        length
            .into_iter()
            .chain([3])
            .chain(xxh3_64(bytes).to_le_bytes()),
    );
    saved.extend_from_slice(bytes);
    Text::load(&saved).ok()
}

fn from_json<T: Lattice + Encoded>(bytes: &[u8]) -> Option<T> {
    json::from_json(bytes).ok()
}

fn check_binary<T: Lattice + Encoded>(bytes: &[u8]) {
    if let Some(state) = from_binary::<T>(bytes) {
        let again = wire::decode::<T>(&wire::encode(&state));
        assert!(
            again.is_ok_and(|again| again == state),
            "the decoded state changes when encoded again"
        );
        check_state(&state);
    }
}

fn check_saved(bytes: &[u8]) {
    if let Some(text) = from_saved(bytes) {
        let shown = text.to_string();
        check_state(&text);
        assert!(
            text.joined(&Text::default()).to_string() == shown,
            "the text changes when it is used"
        );
    }
}

fn check_json<T: Lattice + Encoded>(bytes: &[u8]) {
    if let Some(state) = from_json::<T>(bytes) {
        let text = json::to_json(&state);
        assert!(
            from_json::<T>(text.as_bytes()).is_some_and(|again| again == state),
            "does not come back"
        );
        check_state(&state);
    }
}

/// Checks conditions that every state satisfies by itself.
fn check_state<T: Lattice>(state: &T) {
    assert!(
        state.clone().joined(state) == *state,
        "joining a state with itself changes it"
    );
    assert!(
        T::default().joined(state) == *state,
        "joining with nothing changes it"
    );
    assert!(state.includes(state) && state.includes(&T::default()));
    assert!(state.difference(state).is_bottom());
    assert!(
        state.difference(&T::default()) == *state,
        "nothing known, and not all of it is lacking"
    );
}
