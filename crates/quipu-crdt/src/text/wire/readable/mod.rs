//! The encoding of a text in human-readable formats: runs by id, and deletions.

use alloc::string::String;
use alloc::vec::Vec;

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};

use super::delta::check_run;
use super::{Malformed, disjoint_ranges};
use crate::ReplicaId;
use crate::text::Text;
use crate::text::change::{Id, IdRange, Part, Ranges, Run};
use crate::text::knowledge::Parts;
use crate::text::sequence::Sequence;
use crate::text::span::{Measure, Span, narrow};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadableText {
    runs: Vec<ReadableRun>,
    deleted: Vec<(ReplicaId, u32, u32)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReadableRun {
    id: (ReplicaId, u32),
    left: Option<(ReplicaId, u32)>,
    right: Option<(ReplicaId, u32)>,
    text: Option<String>,
    /// The number of characters of a deleted run whose text is no longer stored. A run has either this or `text`.
    dropped: Option<u32>,
}

// Both are written as maps. Formats that write structs as lists could not leave out a field, nor distinguish
// the encoding from bytes.

impl Serialize for ReadableText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("runs", &self.runs)?;
        map.serialize_entry("deleted", &self.deleted)?;
        map.end()
    }
}

impl Serialize for ReadableRun {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self {
            id,
            left,
            right,
            text,
            dropped,
        } = self;
        let ids = [
            ("id", Some(id)),
            ("left", left.as_ref()),
            ("right", right.as_ref()),
        ];
        let present = [
            left.is_some(),
            right.is_some(),
            text.is_some(),
            dropped.is_some(),
        ];

        let mut map = serializer
            .serialize_map(Some(1 + present.into_iter().filter(|there| *there).count()))?;
        for (name, id) in ids {
            if let Some(id) = id {
                map.serialize_entry(name, id)?;
            }
        }
        if let Some(text) = text {
            map.serialize_entry("text", text)?;
        }
        if let Some(dropped) = dropped {
            map.serialize_entry("dropped", dropped)?;
        }
        map.end()
    }
}

impl ReadableText {
    pub(super) fn of(sequence: &Sequence) -> Self {
        let pair = |id: Id| (id.replica, id.seq);
        let readable = |run: Run| ReadableRun {
            id: pair(run.id),
            left: run.left().map(pair),
            right: run.right().map(pair),
            dropped: run.text.is_none().then_some(run.chars),
            text: run.text.map(|text| text.as_str().into()),
        };
        let deleted = Ranges::of(sequence.deleted().collect());
        Self {
            runs: sequence.runs().into_iter().map(readable).collect(),
            deleted: deleted
                .as_slice()
                .iter()
                .map(|range| (range.replica, range.start, range.end))
                .collect(),
        }
    }

    pub(super) fn into_text(self) -> Result<Text, Malformed> {
        let mut parts = Parts::default();
        for (replica, start, end) in self.deleted {
            if start == 0 || start >= end {
                return Err(Malformed::BadRange);
            }
            parts.deleted.push(IdRange {
                replica,
                start,
                end,
            });
        }
        let deleted = disjoint_ranges(parts.deleted)?;
        parts.deleted = deleted.as_slice().into();

        for run in self.runs {
            let run = run.into_run()?;
            if run.text.is_none() && !deleted.covers(&run) {
                return Err(Malformed::TextLost);
            }
            parts.runs.push(run);
        }

        Run::sort(&mut parts.runs);
        let overlap = |pair: &[Run]| {
            pair[0].id.replica == pair[1].id.replica && pair[0].end() > pair[1].id.seq
        };
        if parts.runs.windows(2).any(overlap) {
            return Err(Malformed::Twice);
        }
        Ok(Text::from_parts(parts))
    }
}

impl ReadableRun {
    fn into_run(self) -> Result<Run, Malformed> {
        let id = |(replica, seq): (ReplicaId, u32)| {
            if seq == 0 {
                Err(Malformed::BadNumber)
            } else {
                Ok(Id { replica, seq })
            }
        };
        let (chars, text) = match (self.text.as_deref(), self.dropped) {
            (Some(text), None) if text.len() <= Span::MAX_BYTES => {
                (narrow(Measure::of(text).chars), Some(text))
            }
            (None, Some(chars)) => (chars, None),
            _ => return Err(Malformed::BadText),
        };

        let left = self.left.map(id).transpose()?;
        let right = self.right.map(id).transpose()?;
        check_run(Part {
            id: id(self.id)?,
            left,
            right,
            chars,
            text,
        })
    }
}

#[cfg(test)]
mod tests;
