//! The log of transactions as it is stored: a sequence of short segments.
//!
//! The newest segment, the *head*, is under [`HEAD_KEY`]. A full head is copied to a key of its own before the next
//! segment replaces it. The head never has the same value twice, so a late copy of a swap fails.

use std::sync::Arc;

use crate::{MicroKind, MicroOperation, Value};

/// The key of the newest segment.
pub(super) const HEAD_KEY: &str = "log";

/// The number of entries in a full segment. Longer segments need fewer messages, but larger ones.
const SEGMENT_LENGTH: usize = 8;

/// The key of a full segment.
pub(super) fn segment_key(number: u32) -> String {
    format!("log-{number}")
}

/// Consecutive entries of the log. The default is the head of the empty log.
#[derive(Clone, Debug, Default)]
pub(super) struct Segment {
    pub(super) number: u32,
    pub(super) entries: Vec<Entry>,
}

/// The writes of one transaction.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) tag: u64,
    pub(super) writes: Arc<[MicroOperation]>,
    /// The stored form, `[tag, writes]`, which all versions of the head share.
    value: Value,
}

impl Segment {
    /// Parses a stored value. Returns `None` if [`Segment::to_value`] did not create it.
    pub(super) fn parse(value: &Value) -> Option<Self> {
        let (end, entries) = value.as_list()?.split_first()?;
        let start = u64::try_from(end.as_int()?)
            .ok()?
            .checked_sub(entries.len() as u64)?;
        if entries.len() > SEGMENT_LENGTH || !start.is_multiple_of(SEGMENT_LENGTH as u64) {
            return None;
        }

        Some(Self {
            number: u32::try_from(start / SEGMENT_LENGTH as u64).ok()?,
            entries: entries.iter().map(Entry::parse).collect::<Option<_>>()?,
        })
    }

    /// The stored form: a list of [`Segment::end`] and the entries.
    pub(super) fn to_value(&self) -> Value {
        let entries = self.entries.iter().map(|entry| entry.value.clone());
        Value::List([self.end().into()].into_iter().chain(entries).collect())
    }

    /// Returns the head that results from appending an entry to this one.
    pub(super) fn followed_by(&self, entry: Entry) -> Self {
        let mut entries = if self.is_full() {
            Vec::new()
        } else {
            self.entries.clone()
        };
        entries.push(entry);
        Self {
            number: self.next_entry_segment(),
            entries,
        }
    }

    /// The number of the segment that holds the entry after this segment's last.
    pub(super) fn next_entry_segment(&self) -> u32 {
        self.number.saturating_add(self.is_full().into())
    }

    /// The log position of the first entry.
    pub(super) fn start(&self) -> u64 {
        u64::from(self.number) * SEGMENT_LENGTH as u64
    }

    /// The log position after the last entry.
    pub(super) fn end(&self) -> u64 {
        self.start() + self.entries.len() as u64
    }

    pub(super) const fn is_full(&self) -> bool {
        self.entries.len() == SEGMENT_LENGTH
    }
}

impl Entry {
    /// Creates the entry of a transaction. Its reads are left out.
    pub(super) fn new(tag: u64, operations: &[MicroOperation]) -> Self {
        let writes: Arc<[_]> = operations
            .iter()
            .filter(|operation| operation.kind != MicroKind::Read)
            .cloned()
            .collect();
        let value = Value::List([tag.into(), MicroOperation::to_value(&writes)].into());
        Self { tag, writes, value }
    }

    fn parse(value: &Value) -> Option<Self> {
        let [tag, writes] = value.as_list()? else {
            return None;
        };
        Some(Self {
            tag: tag.as_int()?.try_into().ok()?,
            writes: MicroOperation::from_value(writes)?,
            value: value.clone(),
        })
    }
}
