//! The HLLs of formats 4 to 8, in which each incarnation adds to its own registers, its *share*.
//!
//! A removal that has not seen all of a share leaves the whole share. A removed share stays in memory, because its
//! incarnation may still add to it. These rules are part of those formats. Shares stop growing when
//! a cluster switches to format 9, and are then [folded](super::fold).

use quipu_crdt::{HyperLogLog, Lattice, wire};

use super::registers::Register;
use crate::causal::{Author, Dot, History, Known, Sides};
use crate::types::{is_behind, overlap};

/// The registers of a share.
pub(super) type Registers = HyperLogLog<14>;

/// The registers that one incarnation has added.
#[derive(Clone)]
pub(crate) struct Share {
    /// The change number of the first addition.
    pub(super) first: u64,
    /// The last addition.
    pub(super) last: Dot,
    /// The change number up to which other sites have removed the additions, or 0.
    pub(super) removed: u64,
    pub(super) registers: Registers,
}

impl Share {
    /// Returns true if some addition is not removed. All registers of the share then count.
    pub(super) const fn is_alive(&self) -> bool {
        self.last.number() > self.removed
    }

    /// Returns true if the share has this addition, and it is not removed.
    pub(super) fn holds(&self, dot: Dot) -> bool {
        dot.number() > self.removed && overlap((self.first, self.last), (dot.number(), dot))
    }

    /// Returns true if elements were added before format 5, with another hash. Only those changes have no time.
    pub(super) fn has_legacy_hash(&self, history: &History) -> bool {
        history.time(Dot::decoded(self.last.incarnation(), self.first)) == 0
    }

    /// Returns true if raising the register would change nothing.
    pub(super) fn covers(&self, register: Register) -> bool {
        self.registers
            .includes(&Registers::default().add_hash(register.to_hash()))
    }

    /// Returns the memory of the share, in bytes.
    pub(super) fn memory(&self) -> usize {
        // The library keeps a few registers inline, more in a hash table of three sizes, and then 6 bits for each.
        let outside = match self.registers.value() {
            0..=8 => 0,
            9..=128 => 1 << 10,
            129..=512 => 4 << 10,
            513..=1050 => 8 << 10,
            _ => 12 << 10,
        };
        size_of::<Self>() + outside
    }

    /// Returns this share after applying the removals that another store knows. That must not know newer
    /// additions to the share. Returns `None` if it has dropped the share.
    fn merged(&self, others: &[Self], known: &Known) -> Option<Self> {
        // After a flush, a share begins with the first addition that the flush had not seen.
        let overlaps = |same: &&Self| overlap((self.first, self.last), (same.first, same.last));
        match others.iter().find(overlaps) {
            Some(same) => Some(Self {
                removed: self.removed.max(same.removed),
                ..self.clone()
            }),
            None if known.has(self.last) => None,
            None => Some(self.clone()),
        }
    }
}

/// Encodes registers for a [`Change::Hll`](crate::types::Change::Hll).
#[cfg(test)]
pub(super) fn encode(registers: &[Register]) -> Vec<u8> {
    let mut all = Registers::default();
    for register in registers {
        all.add_hash(register.to_hash());
    }
    wire::encode(&all)
}

/// Adds registers to the latest share of the incarnation of `dot`, unless that already has this addition.
/// Starts a new share if there is none, or if its last addition precedes `mark`.
pub(super) fn add(shares: &mut Vec<Share>, dot: Dot, encoded: &[u8], mark: u64) {
    let registers: Registers = wire::decode(encoded).unwrap_or_default();
    let own = shares
        .iter_mut()
        .filter(|share| share.last.incarnation() == dot.incarnation());
    match own.max_by_key(|share| share.last) {
        Some(share) if share.last.number() >= dot.number() => {}
        Some(share) if share.last.number() >= mark => {
            share.last = dot;
            share.registers.join(&registers);
        }
        _ => shares.push(Share {
            first: dot.number(),
            last: dot,
            removed: 0,
            registers,
        }),
    }
}

/// Drops the author's own shares, and marks what it had seen of the others as removed.
pub(super) fn clear(shares: &mut Vec<Share>, author: &Author<'_>) {
    shares.retain(|share| share.last.incarnation() != author.dot.incarnation());
    for share in shares {
        let until = author.seen_of(share.last.incarnation());
        if until >= share.first {
            share.removed = share.removed.max(until);
        }
    }
}

/// Adds a share, unless a version of it with at least the same additions is there.
pub(super) fn join(shares: &mut Vec<Share>, share: Share) {
    let start = |share: &Share| (share.last.incarnation(), share.first);
    match shares
        .iter_mut()
        .find(|known| start(known) == start(&share))
    {
        Some(known) if known.last < share.last => *known = share,
        Some(_) => {}
        None => shares.push(share),
    }
}

/// Takes each incarnation's shares from the store that knows more of its changes.
pub(super) fn merged(ours: &[Share], theirs: &[Share], sides: &Sides) -> Box<[Share]> {
    let kept = ours.iter().filter(|share| !is_behind(share.last, sides));
    let taken = theirs.iter().filter(|share| is_behind(share.last, sides));
    kept.filter_map(|share| share.merged(theirs, &sides.theirs))
        .chain(taken.filter_map(|share| share.merged(ours, &sides.ours)))
        .collect()
}

pub(super) fn union<'a>(shares: impl Iterator<Item = &'a Share>) -> Registers {
    shares.fold(Registers::default(), |union, share| {
        union.joined(&share.registers)
    })
}
