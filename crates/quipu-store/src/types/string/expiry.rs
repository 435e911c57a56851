//! The expiry of a hash field.
//!
//! An expiry is stored among the writes of its [`Scalar`]. It is therefore removed, copied and merged like a
//! written value, and a field without one needs no memory for it. Three rules decide which expiry counts:
//!
//! - An expiry belongs to the written values that its author had seen. If a concurrent `HSET` wins, the field
//!   has the expiry of that value, or none.
//! - Of concurrent expiries the latest counts. `HPERSIST` sets one that never comes.
//! - An increment *retains* the expiry that its author saw, so that it survives a concurrent `HDEL` together with
//!   the increment. A retained expiry counts only if no client has set one.

use serde::{Deserialize, Serialize};

use super::value::{ScalarWrite, Value, ValueState};
use super::{Scalar, is_seen};
use crate::causal::{Author, Dot, NEVER};

/// One expiry of a field, as frames and snapshots encode it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FieldExpiry {
    /// The time from which the field is hidden, in milliseconds since 1970.
    until: u64,
    is_retained: bool,
    /// The [tags](tag) of the written values that the author had seen.
    writes: Vec<(u64, u64)>,
}

impl FieldExpiry {
    /// Returns an expiry for the current content of a field.
    pub(crate) fn new(field: Option<&Scalar>, until: u64, is_retained: bool) -> Self {
        Self { until, is_retained, writes: field.into_iter().flat_map(Scalar::present).map(tag).collect() }
    }

    /// Adds the expiry to a field. It replaces those that its author had seen; a retained one only its own kind.
    pub(crate) fn add_to(&self, field: &mut Scalar, author: &Author<'_>) {
        let is_replaced = |old: Self| old.is_retained || !self.is_retained;
        field.take_all(|write| is_seen(author, write.dot) && decode(write).is_some_and(is_replaced));
        let bytes = postcard::to_allocvec(self).expect("an expiry has no part that cannot be encoded");
        let value = Value::in_state(ValueState::Expiry, bytes);
        field.insert(ScalarWrite { dot: author.dot, at: 0, value });
        field.more.iter_mut().for_each(|more| more.writes.shrink_to_fit());
        field.tidy();
    }
}

/// Returns the time from which a field is hidden: [`NEVER`] if none of its expiries counts, and 0 if it has no
/// value. Returns `None` if it stores no expiry.
#[inline]
pub(crate) fn expiry_of(field: &Scalar) -> Option<u64> {
    expiry_dots(field).next().map(|_| if field.is_alive() { counting(field) } else { 0 })
}

/// Returns the changes that have set or retained the expiries of a field.
#[inline]
pub(crate) fn expiry_dots(field: &Scalar) -> impl Iterator<Item = Dot> {
    field.writes().filter(|write| write.value.state() == Some(ValueState::Expiry)).map(|write| write.dot)
}

fn counting(field: &Scalar) -> u64 {
    let of = |write: Option<&ScalarWrite>| {
        let belongs = |expiry: &FieldExpiry| write.is_none_or(|write| expiry.writes.contains(&tag(write)));
        let expiries = field.writes().filter_map(decode).filter(belongs);
        expiries.map(|expiry| (!expiry.is_retained, expiry.until)).max().map_or(NEVER, |(_, until)| until)
    };
    // Of values from the same millisecond, readers see any. It stays as long as the longest of them.
    let latest = field.present().map(|write| (write.at, of(Some(write)))).max();
    latest.map_or_else(|| of(None), |(_, until)| until)
}

/// Returns the time and the number of a write. Unlike its dot, they are the same at all sites.
const fn tag(write: &ScalarWrite) -> (u64, u64) {
    (write.at, write.dot.number())
}

fn decode(write: &ScalarWrite) -> Option<FieldExpiry> {
    let bytes = (write.value.state() == Some(ValueState::Expiry)).then(|| write.value.bytes())?;
    postcard::from_bytes(bytes).ok()
}
