//! The primitives of the compact text encodings: variable-length integers (LEB128) and lists of replicas.

use alloc::vec::Vec;

use smallvec::SmallVec;

use super::Malformed;
use crate::text::change::Id;
use crate::{NodeName, ReplicaId};

/// Replicas in order, usually one or two.
pub(super) type Ids = SmallVec<[ReplicaId; 2]>;

/// The remaining bytes.
pub(super) struct Input<'a> {
    bytes: &'a [u8],
}

impl<'a> Input<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }

    /// The number of bytes that are left.
    pub(super) fn remaining(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.remaining() == 0
    }

    #[inline]
    pub(super) fn byte(&mut self) -> Result<u8, Malformed> {
        let (first, rest) = self.bytes.split_first().ok_or(Malformed::Truncated)?;
        self.bytes = rest;
        Ok(*first)
    }

    /// Reads a LEB128 number. Rejects one that exceeds 64 bits or has more bytes than it needs.
    #[inline]
    pub(super) fn number(&mut self) -> Result<u64, Malformed> {
        let first = self.byte()?;
        if first < 0x80 {
            return Ok(u64::from(first));
        }

        let mut value = u64::from(first & 0x7f);
        for shift in (7..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if (bits << shift) >> shift != bits {
                return Err(Malformed::BadNumber);
            }
            value |= bits << shift;
            if byte < 0x80 {
                return if byte == 0 {
                    Err(Malformed::BadNumber)
                } else {
                    Ok(value)
                };
            }
        }
        Err(Malformed::BadNumber)
    }

    #[inline]
    pub(super) fn number_u32(&mut self) -> Result<u32, Malformed> {
        u32::try_from(self.number()?).map_err(|_| Malformed::BadNumber)
    }

    pub(super) fn number_usize(&mut self) -> Result<usize, Malformed> {
        usize::try_from(self.number()?).map_err(|_| Malformed::BadNumber)
    }

    /// Reads a number that was written as its distance from `base`.
    #[inline]
    pub(super) fn number_near(&mut self, base: u32) -> Result<u32, Malformed> {
        let folded = self.number()?;
        let distance = i64::try_from(folded >> 1).map_err(|_| Malformed::BadNumber)?;
        let distance = if folded & 1 == 0 {
            distance
        } else {
            -1 - distance
        };
        let value = i64::from(base)
            .checked_add(distance)
            .ok_or(Malformed::BadNumber)?;
        u32::try_from(value).map_err(|_| Malformed::BadNumber)
    }

    #[inline]
    pub(super) fn take(&mut self, len: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self
            .bytes
            .split_at_checked(len)
            .ok_or(Malformed::Truncated)?;
        self.bytes = rest;
        Ok(taken)
    }

    /// Checks that all bytes were read.
    pub(super) fn finish(&self) -> Result<(), Malformed> {
        if self.is_empty() {
            Ok(())
        } else {
            Err(Malformed::Trailing)
        }
    }

    /// Reads replicas, which must be in order and occur once.
    pub(super) fn replicas(&mut self) -> Result<Ids, Malformed> {
        let count = self.number()?;
        let mut replicas = Ids::new();
        for _ in 0..count {
            let len = self.number_usize()?;
            self.read_replica(len, &mut replicas)?;
        }
        Ok(replicas)
    }

    /// Reads what [`write_replicas_short`] wrote.
    #[cfg(feature = "wire")]
    pub(super) fn replicas_short(&mut self) -> Result<Ids, Malformed> {
        let mut replicas = Ids::new();
        loop {
            let length = self.number_usize()?;
            self.read_replica(length >> 1, &mut replicas)?;
            if length & 1 == 0 {
                return Ok(replicas);
            }
        }
    }

    /// Reads a replica whose name has `len` bytes, and appends it to `replicas`. It must sort after those.
    fn read_replica(&mut self, len: usize, replicas: &mut Ids) -> Result<(), Malformed> {
        let name = core::str::from_utf8(self.take(len)?).map_err(|_| Malformed::BadReplica)?;
        let node = NodeName::new(name);
        let replica = ReplicaId::new(node, self.number()?);
        if node.as_str() != name || replicas.last().is_some_and(|last| *last >= replica) {
            return Err(Malformed::BadReplica);
        }
        replicas.push(replica);
        Ok(())
    }
}

/// Writes a LEB128 number: 7 bits in each byte, the lowest first.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the lowest 7 bits are meant"
)]
pub(super) fn write(mut value: u64, to: &mut Vec<u8>) {
    while value >= 0x80 {
        to.push(value as u8 | 0x80);
        value >>= 7;
    }
    to.push(value as u8);
}

/// Writes a number as its distance from `base`.
pub(super) fn write_near(value: u32, base: u32, to: &mut Vec<u8>) {
    let distance = i64::from(value) - i64::from(base);
    // Zigzag encoding: 0, -1, 1, -2, ... become 0, 1, 2, 3, ...
    let folded = if distance < 0 {
        ((-1 - distance).unsigned_abs() << 1) | 1
    } else {
        distance.unsigned_abs() << 1
    };
    write(folded, to);
}

/// Writes the number of replicas, then the length of the name, the name and the incarnation of each.
pub(super) fn write_replicas(replicas: &[ReplicaId], to: &mut Vec<u8>) {
    write(replicas.len() as u64, to);
    for replica in replicas {
        write(replica.node.as_str().len() as u64, to);
        write_replica(replica, to);
    }
}

/// Writes at least one replica, without their number: the length of each name is doubled, and odd if another replica
/// follows.
#[cfg(feature = "wire")]
pub(super) fn write_replicas_short(replicas: &[ReplicaId], to: &mut Vec<u8>) {
    for (at, replica) in replicas.iter().enumerate() {
        let follows = u64::from(at + 1 < replicas.len());
        write((replica.node.as_str().len() as u64) << 1 | follows, to);
        write_replica(replica, to);
    }
}

fn write_replica(replica: &ReplicaId, to: &mut Vec<u8>) {
    to.extend_from_slice(replica.node.as_str().as_bytes());
    write(replica.incarnation, to);
}

/// The index of a replica in a list that contains it.
pub(super) fn replica_index(replicas: &[ReplicaId], id: Id) -> u64 {
    replicas
        .binary_search(&id.replica)
        .expect("all replicas were collected") as u64
}

#[cfg(test)]
mod tests;
