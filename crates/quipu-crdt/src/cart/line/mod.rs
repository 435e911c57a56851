//! The state of one product in a cart. `quantity.rs` has the rule for its quantity, and `history.rs` its annotations.

// The functions are `#[inline]`, so that a program compiles them with its own settings, as it does the generic cart.

mod history;
mod quantity;

use alloc::string::String;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use super::annotation::Annotation;
use crate::{
    CausalContext, Dot, DotFun, DotStore, Lattice, MvRegister, Overflow, ResettableCounter, Writer,
};
pub(super) use history::OpenOrders;

/// The live changes of one product.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    added: ResettableCounter,
    /// The quantities that were set (*settings*).
    set: MvRegister<u32>,
    notes: MvRegister<String>,
    /// The decrements, and the [annotations](Annotation), which are stored like them.
    decrements: DotFun<Decrement>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
struct Decrement {
    quantity: u32,
    /// The newest addition or setting of each replica in the author's line, ascending. The decrement *covers* these
    /// changes and the earlier ones of the same replicas. One more dot holds its offset: see `quantity.rs`.
    #[cfg_attr(
        feature = "serde",
        serde(deserialize_with = "crate::encoding::untrusted_vec::list")
    )]
    seen: Vec<Dot>,
}

impl Line {
    #[inline]
    pub(super) fn add(&mut self, writer: &mut Writer<'_>, quantity: u32) -> Result<Self, Overflow> {
        Ok(Self {
            added: self.added.add(writer, quantity.into())?,
            ..Self::default()
        })
    }

    #[inline]
    pub(super) fn set_quantity(
        &mut self,
        writer: &mut Writer<'_>,
        quantity: u32,
    ) -> Result<Self, Overflow> {
        let replaced = self.replaced_by_next_setting();
        writer.reserve(1 + u64::from(replaced.is_some()))?;
        let mut delta = Self {
            set: self.set.set(writer, quantity)?,
            ..Self::default()
        };

        self.added.reset(writer);
        for dot in self.decrements.dots_within(&self.content_dots()).dots() {
            self.decrements.remove(dot);
            writer.forget(dot);
        }

        if let Some(replaced) = replaced {
            self.annotate(writer, &Annotation::Replaced(replaced), &mut delta)?;
        }
        Ok(delta)
    }

    #[inline]
    pub(super) fn set_note(
        &mut self,
        writer: &mut Writer<'_>,
        note: String,
    ) -> Result<Self, Overflow> {
        Ok(Self {
            notes: self.notes.set(writer, note)?,
            ..Self::default()
        })
    }

    /// The dots of the additions and settings.
    #[inline]
    pub(super) fn quantity_dots(&self) -> CausalContext {
        self.added.dots().joined(&self.set.dots())
    }

    #[inline]
    pub(super) fn notes(&self) -> Vec<&str> {
        self.notes.value().into_iter().map(String::as_str).collect()
    }

    #[inline]
    pub(super) fn has_decrements(&self) -> bool {
        !self.decrements.is_empty()
    }
}

/// Gossip compares states by their hashes. Like the encoding, the hash leaves out an empty list of decrements.
impl Hash for Line {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.added, &self.set, &self.notes).hash(state);
        if self.has_decrements() {
            self.decrements.hash(state);
        }
    }
}

impl DotStore for Line {
    crate::__dot_store_by_parts! { @dots added set notes decrements }

    /// The cart's map hides a line of which only receipts are left, so that old products cost no time.
    #[inline]
    fn shows_value(&self) -> bool {
        !self.added.is_empty()
            || !self.set.is_empty()
            || !self.notes.is_empty()
            || self.receipts().len() < self.decrements.len()
    }
}

/// A line without decrements is `[added, set, notes]`. A line with decrements is
/// `[{}, [], [], [added, set, notes, decrements]]`. No line is empty, so three empty parts announce the fourth even in
/// formats that do not store the length of a tuple.
#[cfg(feature = "serde")]
mod wire {
    use core::fmt;

    use serde::de::{Error, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Decrement, Line};
    use crate::{DotFun, DotStore, Lattice};

    impl Serialize for Line {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            if !self.has_decrements() {
                return (&self.added, &self.set, &self.notes).serialize(serializer);
            }

            let empty = Self::default();
            let parts = (&self.added, &self.set, &self.notes, &self.decrements);
            (&empty.added, &empty.set, &empty.notes, parts).serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for Line {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let line = deserializer.deserialize_tuple(4, LineVisitor)?;
            if line.is_valid() {
                Ok(line)
            } else {
                Err(D::Error::custom(
                    "a line has a subtraction, a setting to 0, an invalid decrement, or a dot twice",
                ))
            }
        }
    }

    struct LineVisitor;

    impl<'de> Visitor<'de> for LineVisitor {
        type Value = Line;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("the additions, settings and notes of a product")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Line, A::Error> {
            let missing = |at| A::Error::invalid_length(at, &self);
            let line = Line {
                added: seq.next_element()?.ok_or_else(|| missing(0))?,
                set: seq.next_element()?.ok_or_else(|| missing(1))?,
                notes: seq.next_element()?.ok_or_else(|| missing(2))?,
                decrements: DotFun::default(),
            };
            if !line.is_empty() {
                return Ok(line);
            }

            let (added, set, notes, decrements) = seq.next_element()?.ok_or_else(|| missing(3))?;
            let line = Line {
                added,
                set,
                notes,
                decrements,
            };
            if line.has_decrements() {
                Ok(line)
            } else {
                Err(A::Error::custom("a line of four parts has no decrement"))
            }
        }
    }

    impl Line {
        #[inline]
        fn is_valid(&self) -> bool {
            let quantities = self.quantity_dots();
            !self.added.has_decrements()
                && self.set.siblings().all(|(_, quantity)| *quantity > 0)
                && self
                    .decrements
                    .iter()
                    .all(|(_, decrement)| decrement.is_valid())
                && self.added.dots_within(&self.set.dots()).is_empty()
                && self.notes.dots_within(&quantities).is_empty()
                && self
                    .decrements
                    .dots_within(&quantities.joined(&self.notes.dots()))
                    .is_empty()
        }
    }

    impl Decrement {
        #[inline]
        fn is_valid(&self) -> bool {
            self.quantity > 0
                && !self.seen.is_empty()
                && self.seen.is_sorted_by(|a, b| a.replica < b.replica)
        }
    }
}
