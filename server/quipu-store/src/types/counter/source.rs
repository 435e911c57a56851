//! The *source mark*: a flag on a string that holds the position up to which a source of events has been counted.
//!
//! Without that position, the source's events would be counted again, so eviction skips marked keys. `QUIPU.FROM`
//! writes the mark with each position. Readers never see it, and any change that removes or replaces the string
//! removes it. It is unrelated to the marks of expiries.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::causal::{Author, Dot, History, Sides};
use crate::collections::{Container, OVERHEAD};
use crate::database::key_at;
use crate::types::change::FieldSum;
use crate::types::{ApplyContext, ENTRY, Part};

/// The prefix of the keys that hold the positions of HTTP clients' outboxes. Eviction recognizes these keys by name,
/// so they need no mark.
pub const OUTBOX_PREFIX: &str = "quipu:source:";

/// Returns true if the key with a stored name belongs to an outbox.
pub(crate) fn is_of_outbox(name: &[u8]) -> bool {
    key_at(name).starts_with(OUTBOX_PREFIX.as_bytes())
}

/// A flag that protects a source's position from eviction: the changes that have set it, and that no removal
/// has seen.
#[derive(Clone, Default)]
pub(crate) struct SourceMarks(Vec<Dot>);

/// The change that marks a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct MarkSource;

impl SourceMarks {
    fn add(&mut self, dots: impl IntoIterator<Item = Dot>) {
        self.0.extend(dots);
        self.0.sort_unstable();
        self.0.dedup();
    }
}

impl Part for SourceMarks {
    type Change<'a> = MarkSource;

    fn apply(&mut self, _: &MarkSource, cx: &ApplyContext<'_>) {
        self.add([cx.author.dot]);
    }

    fn adds(_: &MarkSource) -> bool {
        false
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.0.retain(|dot| !author.has_seen(*dot));
    }

    fn encoding(&self, _: &History) -> &'static str {
        "embstr"
    }

    fn memory(&self, _: usize) -> usize {
        ENTRY
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        format!(
            "{:?}",
            crate::types::sorted(self.0.iter().map(|dot| history.wire_id(*dot)))
        )
    }
}

impl Container for SourceMarks {
    type Snapshot<'a> = Vec<Dot>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn is_visible(&self) -> bool {
        false
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.0.iter().copied().any(test)
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, _: u64) -> Self {
        Self(self.0.extract_if(.., |dot| is_old(*dot)).collect())
    }

    fn join(&mut self, other: Self) {
        self.add(other.0);
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        let ours = std::mem::take(&mut self.0);
        self.add(sides.merge(&ours, &other.0, |dot| *dot));
    }

    /// All marks are in cell 0.
    fn end(&self) -> usize {
        1
    }

    fn size_at(&self, _: u32) -> usize {
        OVERHEAD * self.0.len()
    }

    fn snapshot(&self, cells: Range<u32>) -> Vec<Dot> {
        if cells.contains(&0) {
            self.0.clone()
        } else {
            Vec::new()
        }
    }

    fn restore(&mut self, snapshot: Vec<Dot>, name: &impl Fn(Dot) -> Dot, _: u64) {
        self.add(snapshot.into_iter().map(name));
    }
}
