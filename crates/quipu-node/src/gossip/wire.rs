//! The payloads of gossip messages (states and receipts), and the trait for types that can be gossiped.

use std::fmt;
use std::sync::Arc;

use quipu_crdt::{
    BoundedCounter, Cart, Causal, GSet, Lattice, MvRegister, OrSet, PnCounter, ReplicaId, Text,
};
use serde::{Deserialize, Serialize};

use super::fingerprint::{fingerprint, fingerprint_of_set, fingerprint_of_text};
use crate::value::Value;

/// A state or delta in a message, with one variant per type that nodes gossip.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GossipState {
    /// A counter.
    Counter(PnCounter),
    /// A grow-only set of elements or of broadcast messages.
    Elements(GSet<Value>),
    /// A set with removal.
    OrSet(Box<Causal<OrSet<Value>>>),
    /// A register that keeps concurrent values.
    MvRegister(Box<Causal<MvRegister<Value>>>),
    /// A shopping cart.
    Cart(Box<Causal<Cart<Arc<str>>>>),
    /// A counter that never goes below zero.
    BoundedCounter(BoundedCounter),
    /// A text.
    Text(Box<Text>),
}

/// An acknowledgement of the positions after `base` up to `upto` in a node's log of deltas. With `base` 0, it covers
/// everything up to `upto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The boot number of the node whose log is acknowledged. A later incarnation has a new log, and ignores the
    /// receipt.
    pub of: u64,
    /// The position before the first delta received.
    pub base: u64,
    /// The position of the last delta received.
    pub upto: u64,
}

impl Receipt {
    /// Merges two receipts if there is no gap between them.
    pub(super) fn merged(self, other: Self) -> Option<Self> {
        let touches = self.of == other.of && self.base <= other.upto && other.base <= self.upto;
        touches.then(|| Self {
            of: self.of,
            base: self.base.min(other.base),
            upto: self.upto.max(other.upto),
        })
    }
}

/// A state that can be gossiped: a lattice with a variant in [`GossipState`].
pub trait Replicated: Lattice + fmt::Debug + Send + Into<GossipState> + 'static {
    /// Extracts the state from a message. Returns `None` if it has another type.
    fn from_wire(state: GossipState) -> Option<Self>;

    /// Returns 63 bits that are equal for equal states on all machines, and almost certainly different for different
    /// ones.
    fn fingerprint(&self) -> u64;

    /// The number of elements, if the state is a grow-only set whose fingerprint is the XOR of those of its elements.
    /// Gossip then hashes each element once, instead of in every round.
    fn element_count(&self) -> Option<usize> {
        None
    }
}

/// Implements [`Replicated`] for each type. Large states are boxed, so that messages without one stay small.
macro_rules! replicated {
    (@open boxed $state:ident) => { *$state };
    (@open plain $state:ident) => { $state };
    ($($variant:ident: $size:ident $type:ty, $fingerprint:path $(, $count:path)?;)*) => {$(
        impl From<$type> for GossipState {
            fn from(state: $type) -> Self {
                Self::$variant(state.into())
            }
        }

        impl Replicated for $type {
            fn from_wire(state: GossipState) -> Option<Self> {
                match state {
                    GossipState::$variant(state) => Some(replicated!(@open $size state)),
                    _ => None,
                }
            }

            fn fingerprint(&self) -> u64 {
                $fingerprint(self)
            }

            $(fn element_count(&self) -> Option<usize> {
                Some($count(self))
            })?
        }
    )*};
}

replicated! {
    Counter: plain PnCounter, fingerprint;
    Elements: plain GSet<Value>, fingerprint_of_set, GSet::len;
    OrSet: boxed Causal<OrSet<Value>>, fingerprint;
    MvRegister: boxed Causal<MvRegister<Value>>, fingerprint;
    Cart: boxed Causal<Cart<Arc<str>>>, fingerprint;
    BoundedCounter: plain BoundedCounter, fingerprint;
    Text: boxed Text, fingerprint_of_text;
}

impl fmt::Display for GossipState {
    /// Writes one short line for traces. Large states are shown only by their number of elements.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Counter(counter) => match counter.iter().next() {
                Some((replica, (added, taken))) if counter.iter().len() == 1 => {
                    write!(f, "{} +{added} -{taken}", replica.node)
                }
                _ => write!(f, "{} slots", counter.iter().len()),
            },
            Self::Elements(elements) => match elements.iter().next() {
                Some(element) if elements.len() == 1 => write!(f, "{{{element}}}"),
                _ => write!(f, "{} elements", elements.len()),
            },
            Self::OrSet(set) => write!(f, "{}{}", summarize(set.iter()), RemovedCount(&**set)),
            Self::MvRegister(register) => {
                let values = register.siblings().map(|(_, value)| value);
                write!(f, "{}{}", summarize(values), RemovedCount(&**register))
            }
            Self::Cart(cart) => {
                let line = |(product, quantity): (&Arc<str>, u128)| format!("{quantity} {product}");
                let order = cart
                    .orders()
                    .map(|(dot, _)| format!("order of {}", dot.replica.node));
                let items = cart.lines().map(line).chain(order);
                write!(f, "{}{}", summarize(items), RemovedCount(&**cart))
            }
            Self::BoundedCounter(counter) => {
                let holder =
                    |(replica, rights): &(ReplicaId, u128)| format!("{} {rights}", replica.node);
                write!(
                    f,
                    "rights {}",
                    summarize(counter.holders().iter().map(holder))
                )
            }
            // A delta whose insertions refer to characters outside of it shows no text.
            Self::Text(text) if text.is_empty() => f.write_str("edits"),
            Self::Text(text) => write!(f, "{:?}", shortened(&text.to_string())),
        }
    }
}

/// Lists the items if there are at most three, and otherwise gives their number.
fn summarize<T: fmt::Display>(items: impl Iterator<Item = T>) -> String {
    let items: Vec<T> = items.collect();
    if items.len() > 3 {
        return format!("{} elements", items.len());
    }
    let names: Vec<_> = items.iter().map(ToString::to_string).collect();
    format!("{{{}}}", names.join(", "))
}

/// The first 20 characters of a text.
fn shortened(text: &str) -> String {
    match text.char_indices().nth(20) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// Displays the number of changes that a state marks as removed, or nothing if there are none.
struct RemovedCount<'a, S: quipu_crdt::DotStore>(&'a Causal<S>);

impl<S: quipu_crdt::DotStore> fmt::Display for RemovedCount<'_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut alive = 0;
        self.0.store().for_each_dot(&mut |_| alive += 1);
        match self.0.context().len().saturating_sub(alive) {
            0 => Ok(()),
            gone => write!(f, " and {gone} gone"),
        }
    }
}
