//! The benchmarks. Each is a *row* of a table of results.

mod counters;
mod floors;
mod ids;
mod lists;
mod mv_register;
mod or_set;
mod sketches;
mod text;

pub use text::heap;

use quipu_crdt::{Lattice, wire};

use crate::Error;
use crate::row::Row;

/// The tables in order, each with its notes.
pub const GROUPS: [(&str, &str); 16] = [
    (counters::G_COUNTER, counters::NOTES),
    (counters::PN_COUNTER, counters::NOTES_PN),
    (or_set::OR_SET, or_set::NOTES),
    (mv_register::MV_REGISTER, mv_register::NOTES),
    (sketches::HYPER_LOG_LOG, sketches::NOTES),
    (lists::LISTS, lists::NOTES),
    (text::LOCAL, text::NOTES_LOCAL),
    (text::REMOTE, text::NOTES_REMOTE),
    (text::WIRE, text::NOTES_WIRE),
    (text::HISTORY, text::NOTES_HISTORY),
    (text::SAVE, text::NOTES_SAVE),
    (text::LOAD, text::NOTES_SAVE),
    (text::RESUME, text::NOTES_SAVE),
    (text::COMPACT, text::NOTES_COMPACT),
    (text::HEAP_LIVE, text::NOTES_HEAP),
    (text::HEAP_PEAK, text::NOTES_HEAP),
];

/// Returns all rows, in the order of measuring.
pub fn all() -> Result<Vec<Row>, Error> {
    let mut rows = counters::rows();
    rows.extend(or_set::rows());
    rows.extend(mv_register::rows());
    rows.extend(sketches::rows());
    rows.extend(lists::rows());
    rows.extend(text::rows());
    Ok(rows)
}

/// Encodes our state for the wire: two or three bytes that identify the type, then postcard.
fn encode_ours<T: Lattice + wire::Encoded>(state: &T) -> Vec<u8> {
    wire::encode(state)
}

/// Encodes another library's state in postcard, the most compact binary format that the serde support of all libraries
/// can write.
fn encode(state: &impl serde::Serialize) -> Result<Vec<u8>, Error> {
    postcard::to_vec(state).map_err(|error| Error::Library(format!("cannot encode: {error}")))
}
