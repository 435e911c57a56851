//! States, deltas and versions as bytes.
//!
//! ```
//! use quipu_crdt::{Causal, OrSet, fresh_replica_id, wire};
//!
//! let alice = fresh_replica_id!("alice");
//! let mut shelf: Causal<OrSet<String>> = Causal::default();
//! let delta = shelf.add(alice, "milk".into())?;
//! let bytes = wire::encode(&delta);
//! assert_eq!(wire::decode::<Causal<OrSet<String>>>(&bytes)?, delta);
//! assert!(wire::decode::<quipu_crdt::GCounter>(&bytes).is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! All types also implement serde's traits, so any other format works too, such as JSON for people and browsers.
//!
//! # Format
//! ```text
//! byte 0       the version of the encoding: 1 or 3
//! bytes 1...   the kinds of the type, outermost first: a map of sets is [map, set]
//! then         the state, in postcard (version 1) or in a format that describes itself (version 3)
//! ```
//!
//! Format versions are odd. An even first byte marks the short encoding of a text delta ([`Text::encode_short`]).
//!
//! Bytes of another version or another type are an error. The types of elements, such as numbers and text,
//! are not checked. A struct or a tuple also reads bytes that lack its last fields, which are then empty. A struct that
//! ends with `..` can [change in any way](crate::lattice#changing-a-struct).
//!
//! # Values
//! Elements, keys and values can be any serde types, and their types choose the version. Version 1 is for *plain* types:
//! strings, numbers, booleans and bytes, and newtypes, options, lists and tuples of these. Version 3 is for all others. It
//! stores the names of fields and variants, so serde's attributes work, and a later release can add or rename them.
//!
//! Stored bytes of any type can have version 1, which has no names. Decode and encode them once before you change their type.
//!
//! # Corrupt and hostile bytes
//! Decoding never panics and takes no more memory than a small multiple of the input. It checks every
//! invariant, so each decoded state is one that some replica could have. It cannot find all errors: a counter
//! with a flipped bit is still a counter. Add a checksum where states are stored or sent.

mod convert;
mod named;
#[doc(hidden)]
pub mod open;
#[cfg(feature = "replica")]
#[doc(hidden)]
pub mod refusal;
mod unknown_field;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use crate::encoding::described::EncodeError;
use crate::encoding::described::{self, Tree};
use crate::encoding::legacy;
use crate::padded::padded;
use crate::{
    AmountCounter, BoundedCounter, Cart, Causal, CausalContext, Composed, Document, DotStore,
    DwFlag, EwFlag, GCounter, GSet, HyperLogLog, Lattice, LwwRegister, MvRegister, Nested, OrMap,
    OrSet, PnCounter, PnCounterMap, ReplicaId, ResettableCounter, RwSet, Text, Unit, Version,
    VersionVector, WindowedCounter,
};
use convert::{Converter, Part};
pub use named::Named;
pub use open::StructVersion;

/// The version of the encoding of states with [plain values](self#values).
pub const VERSION: u8 = 1;

/// The version of the encoding of all other states.
const DESCRIBED: u8 = 3;

/// The encodings that a type needs for its values. A composed type needs the largest of its parts.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Values {
    /// It reads and writes version 1.
    Plain,
    /// It encodes each field by itself, and so writes version 1. It reads the version 3 of an earlier form.
    Separate,
    /// It writes version 3, and reads both.
    Described,
}

impl Values {
    #[inline]
    fn of<T: DeserializeOwned>() -> Self {
        if described::is_plain::<T>() {
            Self::Plain
        } else {
            Self::Described
        }
    }
}

/// The kinds of types, with their numbers on the wire. A number is never used for another type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
#[non_exhaustive]
pub enum Kind {
    /// [`VersionVector`]
    VersionVector = 1,
    /// [`GCounter`]
    GCounter = 2,
    /// [`PnCounter`]
    PnCounter = 3,
    /// [`GSet`]
    GSet = 4,
    /// [`OrSet`]
    OrSet = 5,
    /// [`MvRegister`]
    MvRegister = 6,
    /// [`BoundedCounter`]
    BoundedCounter = 7,
    /// [`ResettableCounter`]
    ResettableCounter = 8,
    /// [`EwFlag`]
    EwFlag = 9,
    /// [`DwFlag`]
    DwFlag = 10,
    /// [`RwSet`]
    RwSet = 11,
    /// [`OrMap`]
    OrMap = 12,
    /// [`Cart`]
    Cart = 13,
    /// [`Document`]. The number 14 stands for documents with an older encoding of lists, which is only read.
    Document = 16,
    /// [`Text`]
    Text = 15,
    /// [`LwwRegister`]
    LwwRegister = 20,
    /// [`WindowedCounter`]
    WindowedCounter = 21,
    /// [`AmountCounter`]
    AmountCounter = 22,
    /// [`HyperLogLog`]
    HyperLogLog = 23,
    /// [`Version`]
    Version = 24,
    /// A tuple, or a struct made by [`lattice!`](crate::lattice). The kinds of its parts follow, then [`Kind::End`].
    Parts = 17,
    /// The end of the kinds that [`Kind::Parts`] began.
    End = 18,
    /// [`Named`]
    Named = 19,
    /// [`Nested`]. The kinds of its state follow.
    Nested = 26,
    /// A `BTreeMap`, the grow-only map. The kinds of its values follow.
    GMap = 40,
    /// [`PnCounterMap`]
    PnCounterMap = 30,
    /// A struct of [`lattice!`](crate::lattice) that ends with `..`.
    Struct = 50,
    /// A struct of [`dot_store!`](crate::dot_store) that ends with `..`.
    StoreStruct = 51,
    /// [`StructVersion`]
    StructVersion = 52,
}

impl Kind {
    /// Returns the kind with this number on the wire.
    fn from_number(number: u8) -> Option<Self> {
        #[rustfmt::skip]
        let all = [
            Self::VersionVector, Self::GCounter, Self::PnCounter, Self::GSet, Self::OrSet, Self::MvRegister,
            Self::BoundedCounter, Self::ResettableCounter, Self::EwFlag, Self::DwFlag, Self::RwSet, Self::OrMap,
            Self::Cart, Self::Text, Self::Document, Self::Parts, Self::End, Self::Named, Self::LwwRegister,
            Self::WindowedCounter, Self::AmountCounter, Self::HyperLogLog, Self::Version, Self::Nested,
            Self::GMap,
            Self::PnCounterMap,
            Self::Struct, Self::StoreStruct, Self::StructVersion,
        ];
        all.into_iter().find(|kind| kind.has_number(number))
    }

    /// True if `number` is the current or the legacy number of the kind.
    fn has_number(self, number: u8) -> bool {
        self as u8 == number || legacy::kind_number(self) == Some(number)
    }
}

/// A type that can be encoded as bytes.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be encoded by `quipu_crdt::wire`",
    note = "the types of this crate can, if their elements, keys and values implement serde's `Serialize` and `DeserializeOwned`; so \
            can structs made by `lattice!` or `dot_store!` that end with `..`"
)]
pub trait Encoded: Serialize + DeserializeOwned {
    /// False if [`Encoded::values`] is always plain. Version 3 is then not compiled for this type.
    #[doc(hidden)]
    const HAS_VALUES: bool = false;

    /// The encodings that the application's types in this one need.
    #[doc(hidden)]
    fn values() -> Values {
        Values::Plain
    }

    /// Appends the kind of this type, then those of the types nested in it.
    fn kinds(kinds: &mut Vec<Kind>);

    /// The encoded parameters of the type, such as a precision or a unit; empty if it has none. Every encoded state
    /// of the type has these bytes after its kinds.
    ///
    /// A tuple, or a struct made by [`lattice!`](crate::lattice), returns only those of its first part.
    fn parameters() -> Vec<u8> {
        Vec::new()
    }

    /// Takes the kinds of an earlier form of this type from `stored`. Returns `None` if they are those of another type.
    #[doc(hidden)]
    fn converter(stored: &mut &[u8]) -> Option<Converter> {
        for kind in kinds::<Self>() {
            convert::take_kind(stored, kind)?;
        }
        Some(convert::unchanged::<Self>())
    }

    /// The encoded value of a missing field of this type. `None` if the field must not be missing.
    #[doc(hidden)]
    fn encoded_empty() -> Option<Vec<u8>> {
        None
    }

    /// Decodes bytes that do not begin with [`VERSION`]. Only [`Text`] has such an encoding.
    #[doc(hidden)]
    fn decode_other(bytes: &[u8]) -> Result<Self, DecodeError> {
        Err(DecodeError::Version { found: bytes[0] })
    }
}

/// Encodes a state, a delta or a version.
///
/// # Panics
/// If [`try_encode`] fails.
pub fn encode<T: Encoded>(state: &T) -> Vec<u8> {
    try_encode(state).unwrap_or_else(|error| panic!("a value cannot be serialized: {error}"))
}

/// Like [`encode`], for values that serde may refuse, such as a variant with `#[serde(skip)]`.
///
/// # Errors
/// [`EncodeError`] if the `Serialize` of a value fails, or the state is nested more than 256 levels deep.
pub fn try_encode<T: Encoded>(state: &T) -> Result<Vec<u8>, EncodeError> {
    if T::HAS_VALUES && T::values() == Values::Described {
        return encode_described(state);
    }
    postcard::serialize_with_flavor(state, header::<T>(VERSION))
        .map_err(|_| EncodeError::new("the `Serialize` of a value has failed"))
}

fn encode_described<T: Encoded>(state: &T) -> Result<Vec<u8>, EncodeError> {
    described::append(state, header::<T>(DESCRIBED))
}

fn header<T: Encoded>(version: u8) -> Vec<u8> {
    let mut bytes = Vec::from([version]);
    bytes.extend(kinds::<T>().into_iter().map(|kind| kind as u8));
    bytes
}

/// Decodes a state, a delta or a version.
///
/// # Errors
/// [`DecodeError`] if the bytes have another version or type, or are not a state that a replica can have. A value with a
/// field that its type does not know is refused too, because dropping it would make this replica differ from its peers.
pub fn decode<T: Encoded>(bytes: &[u8]) -> Result<T, DecodeError> {
    match bytes.first() {
        None => Err(DecodeError::Malformed { at: 0 }),
        Some(&VERSION) => decode_plain(bytes),
        Some(&DESCRIBED) if T::HAS_VALUES && T::values() != Values::Plain => {
            decode_described(bytes)
        }
        Some(_) => T::decode_other(bytes),
    }
}

fn decode_plain<T: Encoded>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (mut body, converter) = split_kinds::<T>(bytes)?;
    let Some(converter) = converter else {
        return decode_body(body, bytes.len());
    };

    let mut current = Vec::new();
    converter
        .convert_bytes(&mut body, &mut current)
        .ok_or(DecodeError::Malformed {
            at: bytes.len() - body.len(),
        })?;
    current.extend_from_slice(body);
    decode_body(&current, bytes.len())
}

fn decode_described<T: Encoded>(bytes: &[u8]) -> Result<T, DecodeError> {
    let malformed = DecodeError::Malformed { at: bytes.len() };
    let state = T::deserialize(parse_described::<T>(bytes)?);

    #[cfg(feature = "replica")]
    match &state {
        Err(described::Mismatch {
            variant: Some(name),
        }) => {
            refusal::record(refusal::Refusal::UnknownVariant(name.clone()));
        }
        Ok(_) if refusal::is_lenient() => return state.map_err(|_| malformed),
        _ => {}
    }

    let state = state.map_err(|_| malformed)?;
    match unknown_field::find(bytes, &state)? {
        None => Ok(state),
        #[cfg(feature = "replica")]
        Some(name) => {
            refusal::record(refusal::Refusal::UnknownField(name));
            Err(malformed)
        }
        #[cfg(not(feature = "replica"))]
        Some(_) => Err(malformed),
    }
}

/// Parses bytes of version 3, and converts them to the current form of `T`.
fn parse_described<T: Encoded>(bytes: &[u8]) -> Result<Tree, DecodeError> {
    let (mut body, converter) = split_kinds::<T>(bytes)?;
    let tree = Tree::take(&mut body);
    let malformed = DecodeError::Malformed {
        at: bytes.len() - body.len(),
    };

    let mut tree = tree.ok_or(malformed)?;
    if !body.is_empty() {
        return Err(DecodeError::Trailing { bytes: body.len() });
    }
    if let Some(converter) = converter {
        converter.convert_tree(&mut tree).ok_or(malformed)?;
    }
    Ok(tree)
}

/// Checks the kinds after the version. Returns the remaining bytes, with a converter if they are an earlier form of `T`.
fn split_kinds<T: Encoded>(bytes: &[u8]) -> Result<(&[u8], Option<Converter>), DecodeError> {
    let mut rest = &bytes[1..];
    let kinds = kinds::<T>();

    for (at, &expected) in kinds.iter().enumerate() {
        let found = *rest
            .get(at)
            .ok_or(DecodeError::Malformed { at: bytes.len() })?;
        if !expected.has_number(found) {
            let converter = T::converter(&mut rest).ok_or(DecodeError::Kind { expected, found })?;
            return Ok((rest, Some(converter)));
        }
    }
    Ok((&rest[kinds.len()..], None))
}

/// Decodes the bytes after the kinds. They end at the offset `end` of the input.
fn decode_body<T: Encoded>(body: &[u8], end: usize) -> Result<T, DecodeError> {
    if T::parameters()
        .iter()
        .zip(body)
        .any(|(ours, theirs)| ours != theirs)
    {
        return Err(DecodeError::Parameters);
    }

    let mut deserializer = postcard::Deserializer::from_bytes(body);
    let state = T::deserialize(&mut deserializer);
    let unread = deserializer.finalize().map_or(0, <[u8]>::len);
    match state {
        Err(_) => Err(DecodeError::Malformed {
            at: end.saturating_sub(unread),
        }),
        Ok(_) if unread > 0 => Err(DecodeError::Trailing { bytes: unread }),
        Ok(state) => Ok(state),
    }
}

fn kinds<T: Encoded>() -> Vec<Kind> {
    let mut kinds = Vec::new();
    T::kinds(&mut kinds);
    kinds
}

/// The reason why bytes cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// The version of the encoding is unknown. A newer program wrote the bytes, or they are not a state at all.
    Version {
        /// The first byte.
        found: u8,
    },
    /// The bytes are a state of another type.
    Kind {
        /// The expected kind.
        expected: Kind,
        /// The number of the kind that was found.
        found: u8,
    },
    /// The bytes are a state of this type with other parameters: another precision or key, other windows,
    /// another unit.
    Parameters,
    /// The bytes are truncated, are not a state that a replica can have, or hold a value that its type refuses, such
    /// as one with an unknown field or variant.
    Malformed {
        /// The number of bytes that had been read when the error was found.
        at: usize,
    },
    /// Other bytes follow the state.
    Trailing {
        /// The number of bytes after the state.
        bytes: usize,
    },
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Version { found: DESCRIBED } => f.pad("the state holds structs or enums, and this type holds none"),
            Self::Version { found } => {
                padded!(f, "encoding version {found} is unknown; this program reads version {VERSION}")
            }
            Self::Kind { expected, found } => match Kind::from_number(*found) {
                Some(found) => padded!(f, "expected {expected:?}, found {found:?}"),
                None => padded!(f, "expected {expected:?}, found the unknown kind {found}"),
            },
            Self::Parameters => {
                f.pad("a state of this type with other parameters; read it with those it was written with")
            }
            Self::Malformed { at } => {
                padded!(f, "truncated, damaged, or with a field or variant that this program lacks, at byte {at}")
            }
            Self::Trailing { bytes } => padded!(f, "{bytes} bytes follow the state"),
        }
    }
}

impl core::error::Error for DecodeError {}

macro_rules! tuple {
    ($first:ident $($part:ident)*) => {
        impl<$first: Encoded, $($part: Encoded),*> Encoded for ($first, $($part,)*) {
            const HAS_VALUES: bool = $first::HAS_VALUES $(|| $part::HAS_VALUES)*;

            fn values() -> Values {
                $first::values()$(.max($part::values()))*
            }

            fn kinds(kinds: &mut Vec<Kind>) {
                kinds.push(Kind::Parts);
                $first::kinds(kinds);
                $($part::kinds(kinds);)*
                kinds.push(Kind::End);
            }

            fn parameters() -> Vec<u8> {
                $first::parameters()
            }

            fn converter(stored: &mut &[u8]) -> Option<Converter> {
                convert::fields(stored, &[Part::of::<$first>(), $(Part::of::<$part>()),*])
            }

            fn encoded_empty() -> Option<Vec<u8>> {
                convert::empty_fields(&[Part::of::<$first>(), $(Part::of::<$part>()),*])
            }
        }
    };
}

tuple!(A);
tuple!(A B);
tuple!(A B C);
tuple!(A B C D);
tuple!(A B C D E);
tuple!(A B C D E F);
tuple!(A B C D E F G);
tuple!(A B C D E F G H);
tuple!(A B C D E F G H I);
tuple!(A B C D E F G H I J);
tuple!(A B C D E F G H I J K);
tuple!(A B C D E F G H I J K L);

impl<T: Composed + Serialize + DeserializeOwned> Encoded for T
where
    T::Parts: Encoded,
{
    const HAS_VALUES: bool = T::Parts::HAS_VALUES;

    fn values() -> Values {
        T::Parts::values()
    }

    fn kinds(kinds: &mut Vec<Kind>) {
        T::Parts::kinds(kinds);
    }

    fn parameters() -> Vec<u8> {
        T::Parts::parameters()
    }

    fn converter(stored: &mut &[u8]) -> Option<Converter> {
        T::Parts::converter(stored)
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        T::Parts::encoded_empty()
    }
}

impl<S: Encoded + DotStore> Encoded for Causal<S> {
    const HAS_VALUES: bool = S::HAS_VALUES;

    fn values() -> Values {
        S::values()
    }

    fn kinds(kinds: &mut Vec<Kind>) {
        S::kinds(kinds);
    }

    fn converter(stored: &mut &[u8]) -> Option<Converter> {
        S::converter(stored).map(convert::after::<CausalContext>)
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }
}

/// Implements `Encoded` for types with one kind. A type parameter gets the bounds that its elements need.
macro_rules! encoded {
    ($($kind:ident for $type:ty $(, $element:ident: $($bound:ident)+)?;)+) => {$(
        impl$(<$element: Serialize + DeserializeOwned $(+ $bound)+>)? Encoded for $type {
            $(
                const HAS_VALUES: bool = true;

                fn values() -> Values {
                    Values::of::<$element>()
                }
            )?

            fn kinds(kinds: &mut Vec<Kind>) {
                kinds.push(Kind::$kind);
            }

            fn encoded_empty() -> Option<Vec<u8>> {
                Some(bytes_of(&Self::default()))
            }
        }
    )+};
}

encoded! {
    VersionVector for VersionVector;
    GCounter for GCounter;
    PnCounter for PnCounter;
    PnCounterMap for PnCounterMap<K>, K: Clone Ord;
    BoundedCounter for BoundedCounter;
    GSet for GSet<T>, T: Ord;
    OrSet for OrSet<T>, T: Clone Ord Hash;
    MvRegister for MvRegister<T>, T: Clone;
    ResettableCounter for ResettableCounter;
    EwFlag for EwFlag;
    DwFlag for DwFlag;
    RwSet for RwSet<T>, T: Clone Ord;
    LwwRegister for LwwRegister<T>, T: Clone PartialOrd;
    Cart for Cart<K>, K: Clone Ord;
    Document for Document;
    Version for Version;
}

impl Encoded for Text {
    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::Text);
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }

    fn decode_other(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes[0].is_multiple_of(2) {
            Self::decode_short(bytes)
        } else {
            Err(DecodeError::Version { found: bytes[0] })
        }
    }
}

impl<K, S> Encoded for OrMap<K, S>
where
    K: Serialize + DeserializeOwned + Clone + Ord,
    S: Encoded + DotStore,
{
    const HAS_VALUES: bool = true;

    fn values() -> Values {
        Values::of::<K>().max(S::values())
    }

    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::OrMap);
        S::kinds(kinds);
    }

    fn converter(stored: &mut &[u8]) -> Option<Converter> {
        convert::take_kind(stored, Kind::OrMap)?;
        Some(convert::map::<K>(S::converter(stored)?))
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }

    fn parameters() -> Vec<u8> {
        S::parameters()
    }
}

impl<K: Serialize + DeserializeOwned + Ord, T: Encoded> Encoded for BTreeMap<K, T> {
    const HAS_VALUES: bool = true;

    fn values() -> Values {
        Values::of::<K>().max(T::values())
    }

    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::GMap);
        T::kinds(kinds);
    }

    fn converter(stored: &mut &[u8]) -> Option<Converter> {
        convert::take_kind(stored, Kind::GMap)?;
        Some(convert::map::<K>(T::converter(stored)?))
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }
}

impl<T: Encoded + Lattice> Encoded for Nested<T> {
    const HAS_VALUES: bool = T::HAS_VALUES;

    fn values() -> Values {
        T::values()
    }

    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::Nested);
        T::kinds(kinds);
    }

    fn converter(stored: &mut &[u8]) -> Option<Converter> {
        convert::take_kind(stored, Kind::Nested)?;

        // Each replica has a list of entries, in which the skipped counters and `since` precede the state.
        let entry = convert::after::<u64>(convert::after::<u64>(T::converter(stored)?));
        Some(convert::map::<ReplicaId>(convert::list(entry)))
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }
}

impl<const PRECISION: u8, const KEY: u64> Encoded for HyperLogLog<PRECISION, KEY> {
    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::HyperLogLog);
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }

    fn parameters() -> Vec<u8> {
        bytes_of(&(PRECISION, KEY))
    }
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> Encoded
    for WindowedCounter<WIDTH, WINDOW, LATENESS>
{
    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::WindowedCounter);
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }

    fn parameters() -> Vec<u8> {
        bytes_of(&(WIDTH, WINDOW, LATENESS))
    }
}

impl<U: Unit> Encoded for AmountCounter<U> {
    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::AmountCounter);
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }

    fn parameters() -> Vec<u8> {
        bytes_of(&(U::CODE, U::SCALE))
    }
}

/// Encodes a value with postcard, without a version or kinds in front.
pub(crate) fn bytes_of(parameters: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(parameters).expect("numbers and text are always written")
}
