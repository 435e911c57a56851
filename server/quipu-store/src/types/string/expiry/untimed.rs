//! The expiries of fields in format 6. They are *untimed*: they hide the whole field, regardless of when its values
//! were written.
//!
//! A field follows these rules until it gets an expiry of format 7:
//!
//! - An expiry belongs to the written values that its author had seen. If a concurrent `HSET` wins, the field
//!   has the expiry of that value, or none.
//! - Of concurrent expiries, the one that expires last wins. `HPERSIST` sets the expiry [`NEVER`].
//! - An increment *retains* the expiry that its author saw. That one counts only if no client has set one.

use serde::{Deserialize, Serialize};

use super::{AnnotationKind, annotation_of, new_annotation};
use crate::causal::{Author, Dot, NEVER};
use crate::types::expiries::{Expiry, Since};
use crate::types::string::value::ScalarWrite;
use crate::types::string::{Scalar, is_seen};

/// One expiry of a field, as frames and snapshots encode it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UntimedExpiry {
    /// The time from which the field is hidden, in milliseconds since 1970.
    until: u64,
    is_retained: bool,
    /// The [tags](tag) of the written values that the author had seen.
    writes: Vec<(u64, u64)>,
}

impl UntimedExpiry {
    /// Returns the expiry that format 6 stores for the current content of a field.
    #[cfg(test)]
    pub(crate) fn new(field: &Scalar, until: u64, is_retained: bool) -> Self {
        Self {
            until,
            is_retained,
            writes: field.present_writes().map(tag).collect(),
        }
    }

    /// Adds the expiry to a field. It replaces those that its author had seen, but a retained expiry replaces only
    /// retained ones.
    pub(crate) fn add_to(&self, field: &mut Scalar, author: &Author<'_>) {
        let is_replaced = |old: &ScalarWrite| match annotation_of(old) {
            Some(AnnotationKind::Untimed) => {
                !self.is_retained || decode(old).is_some_and(|old| old.is_retained)
            }
            Some(AnnotationKind::Expiry) => !self.is_retained,
            _ => false,
        };
        field.take_all(|write| is_seen(author, write.dot) && is_replaced(write));

        let bytes = postcard::to_vec(self).expect("an expiry has no part that cannot be encoded");
        field.insert(new_annotation(AnnotationKind::Untimed, author.dot, bytes));
        if let Some(more) = &mut field.more {
            more.writes.shrink_to_fit();
        }
        field.tidy();
    }

    /// Returns the expiry that has the same effect under the [rules of keys](crate::types::expiries).
    pub(super) fn converted(&self, dot: Dot) -> Expiry {
        if self.is_retained {
            return Expiry::retained(dot, 0, self.until);
        }

        let written = self
            .writes
            .iter()
            .map(|(at, _)| *at)
            .max()
            .filter(|at| *at < self.until);
        Expiry {
            dot,
            since: written.map_or(Since::at(0), Since::ranked),
            until: self.until,
        }
    }

    /// Returns true if a client has set this expiry while it saw `write`.
    pub(super) fn is_set_for(&self, write: &ScalarWrite) -> bool {
        !self.is_retained && self.writes.contains(&tag(write))
    }
}

/// Returns the time from which a field with a value is hidden, or [`NEVER`] if none of its expiries counts.
pub(super) fn effective_expiry(field: &Scalar) -> u64 {
    let expiry_of = |write: Option<&ScalarWrite>| {
        let belongs =
            |expiry: &UntimedExpiry| write.is_none_or(|write| expiry.writes.contains(&tag(write)));
        let expiries = field.writes().filter_map(decode).filter(belongs);
        expiries
            .map(|expiry| (!expiry.is_retained, expiry.until))
            .max()
            .map_or(NEVER, |(_, until)| until)
    };

    // Among values from the same millisecond, any may be the visible one, so use the longest of their TTLs.
    let latest = field
        .present_writes()
        .map(|write| (write.at, expiry_of(Some(write))))
        .max();
    latest.map_or_else(|| expiry_of(None), |(_, until)| until)
}

/// Returns the time and the number of a write. Unlike its dot, they are the same at all sites.
const fn tag(write: &ScalarWrite) -> (u64, u64) {
    (write.at, write.dot.number())
}

/// Decodes an expiry of format 6, which a field stores as an [annotation](super) among its writes. Returns `None` for
/// any other write.
pub(super) fn decode(write: &ScalarWrite) -> Option<UntimedExpiry> {
    if annotation_of(write) != Some(AnnotationKind::Untimed) {
        return None;
    }
    postcard::from_bytes(write.value.bytes()).ok()
}
