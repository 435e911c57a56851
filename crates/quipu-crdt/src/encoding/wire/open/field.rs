//! The opaque form of each state.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

use super::opaque::{MISMATCH, Maxima, OpaqueStore};
use super::{OpenStruct, States, take};
use crate::encoding::described::{self, Tree, is_plain};
use crate::wire::{DecodeError, EncodeError, Encoded, bytes_of};
use crate::{
    AmountCounter, BoundedCounter, Causal, DotStore, GCounter, GSet, HyperLogLog, Lattice,
    LwwRegister, PnCounter, Text, Unit, VersionVector, WindowedCounter,
};

/// A state that a program can merge without knowing its type.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a field of a `lattice!` struct that ends with `..`",
    note = "a struct in it must end with `..` too, and can replace a tuple; wrap a state of your own as `Causal<Nested<T>>`"
)]
pub trait Field: Lattice {
    /// Adds the opaque form of this state, which is not empty.
    fn put_into(&self, states: &mut States, name: &str) -> Result<(), EncodeError>;

    /// Removes and decodes the opaque form.
    fn take_from(states: &mut States, name: &str) -> Result<Self, DecodeError>;
}

impl<T: OpenStruct<Opaque = States> + Lattice> Field for T {
    fn put_into(&self, states: &mut States, name: &str) -> Result<(), EncodeError> {
        states.put_nested(name, self.to_opaque()?);
        Ok(())
    }

    fn take_from(states: &mut States, name: &str) -> Result<Self, DecodeError> {
        Self::from_opaque(states.take_nested(name))
    }
}

impl<S: DotStore + Encoded> Field for Causal<S> {
    fn put_into(&self, states: &mut States, name: &str) -> Result<(), EncodeError> {
        let opaque = Causal::of(OpaqueStore::of(self.store())?, self.context().clone());
        states.causal.insert(name.into(), opaque);
        Ok(())
    }

    fn take_from(states: &mut States, name: &str) -> Result<Self, DecodeError> {
        let opaque = states.causal.remove(name).unwrap_or_default();
        Self::from_parts(opaque.store.decode()?, opaque.context).map_err(|_| MISMATCH)
    }
}

impl Field for Text {
    fn put_into(&self, states: &mut States, name: &str) -> Result<(), EncodeError> {
        states.texts.insert(name.into(), self.clone());
        Ok(())
    }

    fn take_from(states: &mut States, name: &str) -> Result<Self, DecodeError> {
        Ok(states.texts.remove(name).unwrap_or_default())
    }
}

/// A map is like a struct with the field `keys`, and a field for each key.
impl<K: Serialize + DeserializeOwned + Clone + Ord, T: Field> Field for BTreeMap<K, T> {
    fn put_into(&self, states: &mut States, name: &str) -> Result<(), EncodeError> {
        let mut inner = States::default();
        inner.put("keys", &self.keys().cloned().collect::<GSet<K>>())?;
        for (key, value) in self {
            inner.put(&name_of_key(key)?, value)?;
        }
        states.put_nested(name, inner);
        Ok(())
    }

    fn take_from(states: &mut States, name: &str) -> Result<Self, DecodeError> {
        let mut inner = states.take_nested(name);
        let mut map = Self::new();
        for key in &inner.take::<GSet<K>>("keys")? {
            map.insert(key.clone(), T::default());
        }

        // A key has several names if releases with different forms of its type have written it.
        while let Some(name) = inner.any_name() {
            let key: K = key_of_name(&name).ok_or(MISMATCH)?;
            map.entry(key).or_default().join(&inner.take(&name)?);
        }
        Ok(map)
    }
}

/// Implements [`Field`] for states that consist of numbers that only grow. Each line lists the keys and values of these.
macro_rules! maxima {
    ($([$($parameters:tt)*] $type:ty => |$state:ident| $numbers:expr;)+) => {$(
        impl<$($parameters)*> Field for $type {
            fn put_into(&self, states: &mut States, name: &str) -> Result<(), EncodeError> {
                let $state = self;
                states.maxima.insert(name.into(), Maxima::of(self, $numbers)?);
                Ok(())
            }

            fn take_from(states: &mut States, name: &str) -> Result<Self, DecodeError> {
                states.maxima.remove(name).unwrap_or_default().decode()
            }
        }
    )+};
}

maxima! {
    [] GCounter => |counter| hashed(counter.iter());
    [] VersionVector => |versions| hashed(versions.iter());
    [] PnCounter => |counter| sums(counter);
    [U: Unit] AmountCounter<U> => |counter| sums(counter.minor_units());
    [] BoundedCounter => |stock| hashed(stock.maxima());
    [T: Serialize + DeserializeOwned + Clone + Ord] GSet<T> => |set| element_hashes(set)?.into_iter().map(|hash| (hash, 1));
    [T: Serialize + DeserializeOwned + Clone + PartialOrd] LwwRegister<T> => |register| {
        let time = register.timestamp().map(|time| u128::from(time.millis) << 32 | u128::from(time.counter));
        hashed(register.writer().zip(time.map(|time| time + 1)).into_iter())
    };
    [const PRECISION: u8, const KEY: u64] HyperLogLog<PRECISION, KEY> => |sketch| {
        (0..).zip(sketch.ranks().map(u128::from)).filter(|(_, rank)| *rank > 0)
    };
    [const WIDTH: u64, const WINDOW: u64, const LATENESS: u64] WindowedCounter<WIDTH, WINDOW, LATENESS> => |events| {
        hashed(events.maxima())
    };
}

/// The name of the field for a key of a map: its bytes in hexadecimal, after `~` if they describe themselves.
fn name_of_key<K: Serialize + DeserializeOwned>(key: &K) -> Result<String, EncodeError> {
    let prefix = if is_plain::<K>() { "" } else { "~" };
    Ok(format!("{prefix}{}", hex::encode(value_bytes(key)?)))
}

fn key_of_name<K: DeserializeOwned>(name: &str) -> Option<K> {
    match name.strip_prefix('~') {
        Some(digits) => K::deserialize(Tree::take(&mut hex::decode(digits).ok()?.as_slice())?).ok(),
        None => take(&mut hex::decode(name).ok()?.as_slice()),
    }
}

fn element_hashes<T: Serialize + DeserializeOwned + Clone + Ord>(
    set: &GSet<T>,
) -> Result<Vec<u64>, EncodeError> {
    set.iter()
        .map(|element| Ok(xxh3_64(&value_bytes(element)?)))
        .collect()
}

/// Encodes an application's value, so that different values have different bytes.
fn value_bytes<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, EncodeError> {
    if is_plain::<T>() {
        postcard::to_vec(value).map_err(EncodeError::new)
    } else {
        described::append(value, Vec::new())
    }
}

fn sums(counter: &PnCounter) -> impl Iterator<Item = (u64, u128)> {
    let both = |(replica, (added, taken))| [((replica, true), added), ((replica, false), taken)];
    hashed(counter.iter().flat_map(both))
}

/// Replaces each key by its hash, and leaves out the zeros.
fn hashed<K: Serialize, V: Into<u128>>(
    numbers: impl Iterator<Item = (K, V)>,
) -> impl Iterator<Item = (u64, u128)> {
    let numbers = numbers.map(|(key, value)| (xxh3_64(&bytes_of(&key)), value.into()));
    numbers.filter(|(_, value)| *value > 0)
}
