//! The characters of a history, with the operations that inserted and deleted each, or may have.
//!
//! Clients insert each code point at most once, so a character identifies its insertion.

use std::cmp::Reverse;

use quipu_node::{Reply, Time};

use crate::check::Incarnations;
use crate::check::finals::Anomaly;
use crate::history::{Action, Operation, Outcome};
use crate::workload::with_client_views;

const LOST: &str = "an acknowledged character is lost";
const RESURRECTED: &str = "a deleted character came back";
const NEVER_INSERTED: &str = "a character is shown twice, or was never inserted";

/// A character with its insertion and deletions.
pub(super) struct InsertedChar {
    pub(super) char: char,
    /// The operation that inserted it or may have.
    pub(super) op: usize,
    /// The acknowledged deletions of it.
    pub(super) deleted_by: Vec<usize>,
}

/// All characters that were inserted, or may have been.
pub(super) struct Chars<'a> {
    pub(super) history: &'a [Operation],
    /// The characters in the order of their insertions.
    pub(super) all: Vec<InsertedChar>,
    /// For each code point, its index in `all` plus 1, or 0.
    ids_by_char: Vec<u32>,
    /// The deletions without an answer, in descending order of `last`.
    indeterminate: Vec<IndeterminateDeletion>,
}

/// A deletion that may have happened.
struct IndeterminateDeletion {
    invoked: Time,
    /// The last time at which it may have taken effect.
    last: Time,
    /// The number of characters to delete.
    length: usize,
}

impl<'a> Chars<'a> {
    pub(super) fn new(incarnations: &Incarnations, history: &'a [Operation]) -> Self {
        let mut chars = Self {
            history,
            all: Vec::new(),
            ids_by_char: vec![0; 1 + char::MAX as usize],
            indeterminate: Vec::new(),
        };

        for (index, (op, view)) in with_client_views(history).enumerate() {
            let Some(last) = incarnations.last_effect(op) else {
                continue;
            };
            match (&op.action, &op.outcome) {
                (Action::Insert { text, .. }, _) => {
                    for char in text.chars() {
                        chars.all.push(InsertedChar {
                            char,
                            op: index,
                            deleted_by: Vec::new(),
                        });
                        chars.ids_by_char[char as usize] =
                            u32::try_from(chars.all.len()).unwrap_or(0);
                    }
                }
                (Action::Delete { at, length }, Outcome::Info(_)) => {
                    let length = view.clamp_length(view.position(*at), *length);
                    let length = usize::try_from(length).unwrap_or(usize::MAX);
                    chars.indeterminate.push(IndeterminateDeletion {
                        invoked: op.invoked,
                        last,
                        length,
                    });
                }
                _ => {}
            }
        }

        chars
            .indeterminate
            .sort_by_key(|deletion| Reverse(deletion.last));
        for (index, op) in history.iter().enumerate() {
            if let Outcome::Ok(Reply::Deleted(text)) = &op.outcome {
                for id in text
                    .chars()
                    .filter_map(|char| chars.find(char))
                    .collect::<Vec<_>>()
                {
                    chars.all[id].deleted_by.push(index);
                }
            }
        }
        chars
    }

    /// The index of a character in `all`, if it can have been inserted.
    pub(super) fn find(&self, char: char) -> Option<usize> {
        self.ids_by_char[char as usize]
            .checked_sub(1)
            .map(|id| id as usize)
    }

    /// The indices in `all` of a text's characters, without those that cannot have been inserted.
    pub(super) fn ids(&self, text: &str) -> impl Iterator<Item = usize> {
        text.chars().filter_map(|char| self.find(char))
    }

    /// A lower bound for the length, at the time `by`, of a node's text that was `shown` earlier: its characters, minus
    /// all that may have been deleted by then.
    pub(super) fn min_length(&self, shown: &str, by: Time) -> usize {
        let is_there = |id: &usize| {
            self.all[*id]
                .deleted_by
                .iter()
                .all(|deletion| self.history[*deletion].invoked > by)
        };
        let maybe_deleted: usize = self
            .indeterminate
            .iter()
            .filter(|deletion| deletion.invoked <= by)
            .map(|deletion| deletion.length)
            .sum();
        self.ids(shown)
            .filter(is_there)
            .count()
            .saturating_sub(maybe_deleted)
    }

    /// The time at which a character's insertion was invoked.
    pub(super) fn inserted_at(&self, inserted_char: &InsertedChar) -> Time {
        self.history[inserted_char.op].invoked
    }

    /// The anomalies of a text that was shown at the time `by`. It must contain `expected`, which are indices into
    /// `all`, except those that indeterminate deletions explain. It must not contain a character twice, before its
    /// insertion, or if `is_deleted` holds for it.
    pub(super) fn anomalies<'l>(
        &'l self,
        text: &str,
        by: Time,
        expected: impl Iterator<Item = &'l usize>,
        is_deleted: impl Fn(&InsertedChar) -> bool,
    ) -> Vec<Anomaly> {
        let mut anomalies = Vec::new();
        let mut anomaly = |kind, text| anomalies.push(Anomaly { kind, text });

        let mut is_shown = vec![false; self.all.len()];
        let mut resurrected = Vec::new();
        for char in text.chars() {
            match self
                .find(char)
                .filter(|id| self.inserted_at(&self.all[*id]) <= by)
            {
                None => anomaly(
                    NEVER_INSERTED,
                    format!("shows {char:?}, which had not been inserted"),
                ),
                Some(id) if is_shown[id] => {
                    anomaly(NEVER_INSERTED, format!("shows {char:?} twice"));
                }
                Some(id) => {
                    is_shown[id] = true;
                    if is_deleted(&self.all[id]) {
                        resurrected.push(char);
                    }
                }
            }
        }

        let missing: Vec<&InsertedChar> = expected
            .filter(|id| !is_shown[**id])
            .map(|id| &self.all[*id])
            .collect();
        if let Some(first) = missing.first() {
            match self.count_unexplained(missing.clone(), by) {
                0 => {}
                1 => anomaly(
                    LOST,
                    format!("lacks {:?}, which was inserted and not deleted", first.char),
                ),
                count => {
                    let example = first.char;
                    anomaly(
                        LOST,
                        format!(
                            "lacks {count} characters that were inserted and not deleted, e.g. {example:?}"
                        ),
                    );
                }
            }
        }

        match resurrected[..] {
            [] => {}
            [one] => anomaly(RESURRECTED, format!("shows {one:?}, which was deleted")),
            [one, ..] => {
                anomaly(
                    RESURRECTED,
                    format!(
                        "shows {} characters that were deleted, e.g. {one:?}",
                        resurrected.len()
                    ),
                );
            }
        }
        anomalies
    }

    /// The number of missing characters that no indeterminate deletion explains. Such a deletion removes at most the
    /// requested number of characters, and none that was inserted after it.
    fn count_unexplained(&self, mut missing: Vec<&InsertedChar>, by: Time) -> usize {
        missing.sort_by_key(|inserted_char| Reverse(self.inserted_at(inserted_char)));
        let mut indeterminate = self
            .indeterminate
            .iter()
            .filter(|deletion| deletion.invoked <= by)
            .peekable();
        let mut deletable = 0_usize;
        let mut unexplained = 0;
        for (count, inserted_char) in missing.into_iter().enumerate() {
            while let Some(deletion) =
                indeterminate.next_if(|deletion| self.inserted_at(inserted_char) <= deletion.last)
            {
                deletable = deletable.saturating_add(deletion.length);
            }
            unexplained = unexplained.max((count + 1).saturating_sub(deletable));
        }
        unexplained
    }
}
