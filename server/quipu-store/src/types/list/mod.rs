//! Lists. Each element has a [position] that is the same at all sites. Changes refer to positions, never to indexes.
//!
//! A position is a path, as in Logoot, and a *step* is one component of it. A pushed element has a single step.
//!
//! The removal of many adjacent elements is a small change, because it names only the first and the last position.
//!
//! `position.rs` has the positions and their encoding.

pub(crate) mod position;

use std::ops::Range;

use quipu_rdb::type_byte;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::change::FieldSum;
use super::{ApplyContext, Few, Older, Part, put_texts};
use crate::causal::{Author, History};
use crate::collections::{Element, Sequence, Write};
use position::{ListPosition, Step, author_hash};

/// The number of elements that a push adds at a time. Limits the temporary memory.
const BATCH: usize = 1024;

/// The elements of a list.
pub(crate) type List = Sequence<Step>;

/// A change of a list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum ListChange<'a> {
    /// Adds elements at the head or the tail. `values` are in list order. Their [steps](Step) have this `time`, and
    /// differ only in their index.
    Push {
        is_head: bool,
        time: i64,
        #[serde(borrow, deserialize_with = "super::small_vec")]
        values: Few<&'a Bytes>,
    },
    /// Writes values at positions, which can be new. They replace the values that the author had seen there.
    Put {
        /// The author's wall clock in milliseconds.
        time: u64,
        #[serde(borrow)]
        values: Vec<(ListPosition, &'a Bytes)>,
    },
    /// Removes the values that the author had seen in ranges of positions.
    Cut(#[serde(deserialize_with = "super::small_vec")] Spans),
}

/// Inclusive ranges of positions, as (first, last). `last` is `None` for a single position.
pub(crate) type Spans = Few<(ListPosition, Option<ListPosition>)>;

/// Reading.
impl List {
    /// Returns the index and position of each element equal to `value`, among the first `max`
    /// elements, or the last `max` if `is_back`.
    pub(crate) fn search(
        &self,
        value: &[u8],
        is_back: bool,
        max: usize,
    ) -> impl Iterator<Item = (usize, ListPosition)> {
        let len = if is_back { self.len() } else { 0 };
        let mut forwards = self.elements(0);
        let mut backwards = self.back();
        let indexed = (0..max).map_while(move |number| {
            if is_back {
                let element = backwards.next()?;
                Some((len - 1 - number, element))
            } else {
                Some((number, forwards.next()?))
            }
        });

        indexed
            .filter(|(_, element)| element.has_value(value))
            .map(|(index, element)| (index, element.position()))
    }

    /// Returns the values in a range of indexes.
    pub(crate) fn range(&self, range: Range<usize>) -> impl Iterator<Item = &[u8]> {
        self.elements(range.start)
            .take(range.len())
            .map(Element::value)
    }

    /// Returns the position of the element at an index.
    pub(crate) fn position(&self, index: usize) -> Option<ListPosition> {
        self.elements(index)
            .next()
            .map(|element| element.position())
    }

    /// Returns the first or the last element.
    pub(crate) fn end_element(&self, is_head: bool) -> Option<Element<'_, Step>> {
        if is_head {
            self.elements(0).next()
        } else {
            self.last_element()
        }
    }

    /// Returns the first step of the position of the first or the last element.
    pub(crate) fn end_step(&self, is_head: bool) -> Option<Step> {
        let end = if is_head {
            self.position(0)
        } else {
            self.last()
        };
        end.map(|position| position.first)
    }
}

impl Part for List {
    type Change<'a> = ListChange<'a>;

    fn apply(
        &mut self,
        change: &ListChange<'_>,
        &ApplyContext {
            author, history, ..
        }: &ApplyContext<'_>,
    ) {
        let has_seen = |dot| author.has_seen(dot);
        match change {
            ListChange::Push {
                is_head,
                time,
                values,
            } => {
                let incarnation = author.dot.incarnation();
                let number = author.dot.number().cast_signed();
                let number = if *is_head { -number } else { number };
                let step = Step {
                    time: *time,
                    author: author_hash(history.id(incarnation)),
                    number,
                    index: 0,
                };

                if let [value] = values[..] {
                    return self.add(&[Element::Simple {
                        incarnation,
                        at: step,
                        value,
                    }]);
                }

                let mut elements = (0..).zip(values).map(|(index, value)| Element::Simple {
                    incarnation,
                    at: Step { index, ..step },
                    value,
                });
                for _ in 0..values.len().div_ceil(BATCH) {
                    self.add(&elements.by_ref().take(BATCH).collect::<Vec<_>>());
                }
            }
            ListChange::Put { time, values } => {
                for (at, value) in values {
                    // The time 0 is reserved for pushed values.
                    let write = Write {
                        time: (*time).max(1),
                        value,
                        dot: author.dot,
                    };
                    self.put(at, write, has_seen);
                }
            }
            ListChange::Cut(ranges) => {
                for (from, until) in ranges {
                    let range = (from, until.as_ref().unwrap_or(from));
                    self.retain(Some(range), &mut |_, write| !has_seen(write.dot));
                }
            }
        }
    }

    fn apply_beside(
        &mut self,
        (older, is_old): Older<'_, Self>,
        change: &ListChange<'_>,
        cx: &ApplyContext<'_>,
    ) {
        let (target, other) = if is_old(cx.author.dot) {
            (older, self)
        } else {
            (self, older)
        };
        target.apply(change, cx);

        match change {
            ListChange::Push { .. } => {}
            ListChange::Put { values, .. } => {
                for (at, _) in values {
                    other.retain(Some((at, at)), &mut |_, write| {
                        !cx.author.has_seen(write.dot)
                    });
                }
            }
            ListChange::Cut(_) => other.apply(change, cx),
        }
    }

    fn adds(change: &ListChange<'_>) -> bool {
        !matches!(change, ListChange::Cut(_))
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.keep(&|dot| !author.has_seen(dot));
    }

    fn encoding(&self, _: &History) -> &'static str {
        "quicklist"
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        put_texts(bytes, self.range(0..usize::MAX));
        type_byte::LIST
    }

    fn memory(&self, samples: usize) -> usize {
        self.chunk_memory(samples)
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let write = |write: Write<'_>| (history.wire_id(write.dot), write.value.to_vec());
        let elements = self.elements(0).map(|element| {
            (
                element.position(),
                super::sorted(element.writes().map(write)),
            )
        });
        let elements: Vec<_> = elements.collect();
        assert!(elements.is_sorted_by(|one, next| one.0 < next.0) && elements.len() == self.len());
        format!("{elements:?}")
    }
}
