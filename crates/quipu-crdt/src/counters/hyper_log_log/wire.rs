//! The encoding of sketches: the parameters, then the registers in the representation that they have in
//! memory. The *rank* of a register is its value.
//!
//! Human-readable formats get `{"precision": 11, "key": 0, "registers": {"listed": [[3, 1], [70, 2]]}}`,
//! pairs of register and rank; or `{"all": [0, 2, ...]}`, every register. In binary formats, an entry of the
//! list is one number, `gap * 64 + rank`, where the gap is the number of registers skipped before it. All
//! registers are encoded as bytes, with register i in the bits 6i to 6i + 5, lowest first.

use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use serde::de::{Error, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::dense::Dense;
use super::estimate::Harmonic;
use super::sparse::{Entry, Full, Sparse};
use super::{HyperLogLog, Registers};
use crate::encoding::{self, Number};

/// The number of bits of a rank.
const BITS: usize = 6;

#[derive(Serialize)]
struct Written<'a, const PRECISION: u8> {
    precision: u8,
    key: Number<u64>,
    registers: &'a Registers<PRECISION>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Read<const PRECISION: u8, const KEY: u64> {
    #[serde(rename = "precision")]
    _precision: Precision<PRECISION>,
    #[serde(rename = "key")]
    _key: Key<KEY>,
    registers: EncodedRegisters<PRECISION>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum EncodedRegisters<const PRECISION: u8> {
    Listed(Listed<PRECISION>),
    All(All<PRECISION>),
}

/// Decodes a precision, and rejects any but `PRECISION`.
struct Precision<const PRECISION: u8>;
/// Decodes a key, which is the seed of the hash, and rejects any but `KEY`.
struct Key<const KEY: u64>;
struct Listed<const PRECISION: u8>(Sparse<PRECISION>);
struct All<const PRECISION: u8>(Dense<PRECISION>);

impl<const PRECISION: u8, const KEY: u64> Serialize for HyperLogLog<PRECISION, KEY> {
    /// Serializes the parameters, then the registers: see the module `wire`.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Written {
            precision: PRECISION,
            key: Number(KEY),
            registers: &self.registers,
        }
        .serialize(serializer)
    }
}

impl<'de, const PRECISION: u8, const KEY: u64> Deserialize<'de> for HyperLogLog<PRECISION, KEY> {
    /// Rejects other parameters, ranks that no hash has, and a representation that these registers would not
    /// have.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let read = Read::<PRECISION, KEY>::deserialize(deserializer)?;
        let registers = match read.registers {
            EncodedRegisters::Listed(Listed(list)) => Registers::Listed(list),
            EncodedRegisters::All(All(all)) => Registers::All(all),
        };
        Ok(Self { registers })
    }
}

impl<'de, const PRECISION: u8> Deserialize<'de> for Precision<PRECISION> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match u8::deserialize(deserializer)? {
            found if found == PRECISION => Ok(Self),
            other => Err(D::Error::custom(format_args!(
                "a sketch of precision {other}, not {PRECISION}"
            ))),
        }
    }
}

impl<'de, const KEY: u64> Deserialize<'de> for Key<KEY> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Number::<u64>::deserialize(deserializer)? {
            Number(found) if found == KEY => Ok(Self),
            Number(other) => Err(D::Error::custom(format_args!(
                "a sketch under the key {other}, not {KEY}"
            ))),
        }
    }
}

impl<const PRECISION: u8> Serialize for Registers<PRECISION> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Listed(list) => {
                serializer.serialize_newtype_variant("Registers", 0, "listed", list)
            }
            Self::All(_) => {
                serializer.serialize_newtype_variant("Registers", 1, "all", &AllRegisters(self))
            }
        }
    }
}

impl<const PRECISION: u8> Serialize for Sparse<PRECISION> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let entries = self.sorted();
        if encoding::is_readable(&serializer) {
            return serializer
                .collect_seq(entries.iter().map(|entry| (entry.index(), entry.rank())));
        }

        let mut next = 0;
        serializer.collect_seq(entries.iter().map(|entry| {
            let gap = entry.index() - next;
            next = entry.index() + 1;
            gap << BITS | u32::from(entry.rank())
        }))
    }
}

/// Serializes every register, including those at zero.
struct AllRegisters<'a, const PRECISION: u8>(&'a Registers<PRECISION>);

impl<const PRECISION: u8> Serialize for AllRegisters<'_, PRECISION> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let ranks = (0..1_u32 << PRECISION).map(|index| self.0.register(index));
        if encoding::is_readable(&serializer) {
            return serializer.collect_seq(ranks);
        }

        let mut bytes = vec![0; Registers::<PRECISION>::COUNT * BITS / 8];
        for (index, rank) in ranks.enumerate() {
            let byte = index * BITS / 8;
            let shift = index * BITS % 8;
            let [low, high] = (u16::from(rank) << shift).to_le_bytes();
            bytes[byte] |= low;
            // `high` is zero if the register ends with the byte, so nothing is written past the last one.
            if high != 0 {
                bytes[byte + 1] |= high;
            }
        }
        serializer.serialize_bytes(&bytes)
    }
}

impl<const PRECISION: u8> Registers<PRECISION> {
    const MAX_RANK: u8 = Harmonic::<PRECISION>::FULL;
}

/// Collects decoded entries and rejects the first invalid one.
#[derive(Default)]
struct Listing<const PRECISION: u8> {
    list: Sparse<PRECISION>,
    /// The smallest register that may come next.
    next: u64,
}

impl<const PRECISION: u8> Listing<PRECISION> {
    fn push<E: Error>(&mut self, index: u64, rank: u8) -> Result<(), E> {
        if rank == 0 || rank > Registers::<PRECISION>::MAX_RANK {
            return Err(E::custom(format_args!(
                "rank {rank} of register {index} is not one of any hash"
            )));
        }
        if index < self.next {
            return Err(E::custom(format_args!("register {index} is out of order")));
        }

        self.next = index + 1;
        let index = u32::try_from(index)
            .ok()
            .filter(|index| index >> PRECISION == 0);
        let index = index.ok_or_else(|| E::custom("there is no such register"))?;

        let raised = self.list.raise(Entry::new(index, rank));
        raised
            .map(|_| ())
            .map_err(|Full| E::custom("too many registers for a list"))
    }
}

impl<'de, const PRECISION: u8> Deserialize<'de> for Listed<PRECISION> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InOrder<const PRECISION: u8>;

        impl<'de, const PRECISION: u8> Visitor<'de> for InOrder<PRECISION> {
            type Value = Listed<PRECISION>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("registers above zero and their ranks, in order")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
                let mut listing = Listing::<PRECISION>::default();
                while let Some(register) = seq.next_element()? {
                    match register {
                        Register::Pair(index, rank) => listing.push(index.into(), rank)?,
                        Register::Packed(code) => {
                            listing.push(
                                listing.next + u64::from(code >> BITS),
                                (code % (1 << BITS)) as u8,
                            )?;
                        }
                    }
                }
                Ok(Listed(listing.list))
            }
        }

        deserializer.deserialize_seq(InOrder::<PRECISION>)
    }
}

/// An entry of the list, in either encoding.
enum Register {
    Pair(u32, u8),
    Packed(u32),
}

impl<'de> Deserialize<'de> for Register {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        encoding::read(deserializer, RegisterVisitor, D::deserialize_u32)
    }
}

struct RegisterVisitor;

impl<'de> Visitor<'de> for RegisterVisitor {
    type Value = Register;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a register and its rank, as a pair or as one number of 32 bits")
    }

    fn visit_u64<E: Error>(self, code: u64) -> Result<Register, E> {
        let unexpected = Unexpected::Unsigned(code);
        u32::try_from(code)
            .map(Register::Packed)
            .map_err(|_| E::invalid_value(unexpected, &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Register, A::Error> {
        let index = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(0, &self))?;
        let rank = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(1, &self))?;
        Ok(Register::Pair(index, rank))
    }
}

impl<'de, const PRECISION: u8> Deserialize<'de> for All<PRECISION> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Ranks<const PRECISION: u8>;

        impl<'de, const PRECISION: u8> Visitor<'de> for Ranks<PRECISION> {
            type Value = All<PRECISION>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{} registers", Registers::<PRECISION>::COUNT)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
                let mut ranks = Vec::new();
                while let Some(rank) = seq.next_element::<u8>()? {
                    ranks.push(rank);
                    if ranks.len() > Registers::<PRECISION>::COUNT {
                        return Err(A::Error::invalid_length(ranks.len(), &self));
                    }
                }
                if ranks.len() < Registers::<PRECISION>::COUNT {
                    return Err(A::Error::invalid_length(ranks.len(), &self));
                }
                dense_from_ranks(ranks)
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Self::Value, E> {
                if bytes.len() != Registers::<PRECISION>::COUNT * BITS / 8 {
                    return Err(E::invalid_length(bytes.len(), &self));
                }

                dense_from_ranks((0..Registers::<PRECISION>::COUNT).map(|index| {
                    let byte = index * BITS / 8;
                    let shift = index * BITS % 8;
                    let pair = [bytes[byte], bytes.get(byte + 1).copied().unwrap_or(0)];
                    (u16::from_le_bytes(pair) >> shift).to_le_bytes()[0] % (1 << BITS)
                }))
            }
        }

        encoding::read(deserializer, Ranks::<PRECISION>, D::deserialize_bytes)
    }
}

/// Builds all registers from their ranks. Rejects registers that no replica stores in this representation.
fn dense_from_ranks<const PRECISION: u8, E: Error>(
    ranks: impl IntoIterator<Item = u8>,
) -> Result<All<PRECISION>, E> {
    let mut all = Dense::new();
    let mut above_zero = 0;
    for (index, rank) in (0..).zip(ranks) {
        if rank > Registers::<PRECISION>::MAX_RANK {
            return Err(E::custom(format_args!(
                "rank {rank} of register {index} is not one of any hash"
            )));
        }
        above_zero += usize::from(all.raise(Entry::new(index, rank)));
    }

    if above_zero <= Sparse::<PRECISION>::MAX_LEN {
        return Err(E::custom(
            "so few registers above zero are written as a list",
        ));
    }
    Ok(All(all))
}
