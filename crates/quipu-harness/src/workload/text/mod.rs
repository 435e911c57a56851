//! `text`: a text that all clients edit. Every acknowledged character that was not deleted must be present once, and
//! all reads must agree on an order.
//!
//! Clients insert each character once, so a character identifies its insertion ([`chars`]). This allows an exact
//! check of the *strong list specification* (Attiya et al., 2016) in [`order`]. Each edit is also compared with what
//! its node showed before and after it ([`positions`]).

mod chars;
mod order;
mod positions;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request, Time};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::{Finding, Incarnations, ReadCheck, ReadCheckName, finals};
use crate::history::{Action, Operation, Outcome};
use chars::{Chars, InsertedChar};

pub(super) struct Text;

impl Rules for Text {
    #[expect(clippy::cast_possible_truncation, reason = "up to 1000")]
    fn draw(&self, generator: &mut Generator) -> Action {
        let draw = generator.rng.below(20);
        if draw < 8 {
            return Action::Read;
        }

        let at = generator.rng.below(1001) as u16;
        let length = 1 + generator.rng.below(3);
        if draw >= 15 {
            return Action::Delete { at, length };
        }
        let text: String = (0..length)
            .filter_map(|_| character(generator.next_number()))
            .collect();
        // All characters have been used.
        if text.is_empty() {
            Action::Read
        } else {
            Action::Insert { at, text }
        }
    }

    fn request(&self, action: &Action, view: &ClientView) -> Option<(Request, ReplyShape)> {
        Some(match action {
            Action::Insert { at, text } => {
                let position = view.position(*at);
                (
                    Request::Insert {
                        position,
                        text: text.as_str().into(),
                    },
                    ReplyShape::Insert,
                )
            }
            Action::Delete { at, length } => {
                let position = view.position(*at);
                let length = view.clamp_length(position, *length);
                (Request::Delete { position, length }, ReplyShape::Delete)
            }
            Action::Read => (Request::Read, ReplyShape::ReadText),
            _ => return None,
        })
    }

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        let chars = Chars::new(incarnations, history);
        let is_deleted = |inserted_char: &InsertedChar| !inserted_char.deleted_by.is_empty();
        let stays = |inserted_char: &InsertedChar| {
            history[inserted_char.op].is_ok() && !is_deleted(inserted_char)
        };
        let expected: Vec<usize> = (0..chars.all.len())
            .filter(|id| stays(&chars.all[*id]))
            .collect();
        let anomalies = |text: &String| {
            chars.anomalies(
                text,
                Time::from_nanos(u64::MAX),
                expected.iter(),
                is_deleted,
            )
        };

        let mut history_anomalies = positions::anomalies(incarnations, &chars);
        // The order comes first, because its sentence names the misplaced character.
        history_anomalies.splice(0..0, order::anomaly(history));
        finals::finding(
            history,
            |op| shown(op).map(String::from),
            |text| json!(text),
            anomalies,
            history_anomalies,
        )
    }

    fn refusable(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<bool> {
        positions::beyond_end(incarnations, &Chars::new(incarnations, history))
    }

    /// Checks that every read shows what its node acknowledged, and nothing that had not been inserted by then.
    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let chars = Chars::new(incarnations, history);
        let mut acknowledged: Vec<usize> = (0..chars.all.len())
            .filter(|id| history[chars.all[*id].op].is_ok())
            .collect();
        acknowledged.sort_by_key(|id| history[chars.all[*id].op].completed);
        let mut acknowledged = acknowledged.into_iter().peekable();

        // For each node, the characters that it acknowledged and that no client has asked to delete yet.
        let mut own: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        let mut check = ReadCheck::new(ReadCheckName::OwnChanges);
        for (index, read) in history.iter().enumerate() {
            let Some(text) = shown(read) else { continue };
            let by = |id: &usize| &history[chars.all[*id].op];
            while let Some(id) = acknowledged.next_if(|id| by(id).completed < read.invoked) {
                own.entry(by(&id).node).or_default().push(id);
            }

            let own = own.entry(read.node).or_default();
            let deleted = |id: &usize, when: Time| {
                chars.all[*id]
                    .deleted_by
                    .iter()
                    .any(|deletion| history[*deletion].invoked <= when)
            };
            own.retain(|id| !deleted(id, read.invoked));
            let deleted_here = |inserted_char: &InsertedChar| {
                let mut deletions = inserted_char
                    .deleted_by
                    .iter()
                    .map(|deletion| &history[*deletion]);
                deletions
                    .any(|deletion| deletion.node == read.node && deletion.completed < read.invoked)
            };

            let expected = own.iter().filter(|id| !deleted(id, read.completed));
            let anomaly = chars
                .anomalies(text, read.completed, expected, deleted_here)
                .into_iter()
                .next();
            check.record(
                index,
                anomaly.map(|anomaly| format!("n{} {}", read.node, anomaly.text)),
            );
        }
        vec![check]
    }
}

/// The characters to insert, each once, as ranges of first character and length. Letters and digits come first.
/// Characters that take two UTF-16 units follow early, so that a short run detects a node that counts these units.
const CHARACTERS: [(u32, u32); 8] = [
    ('a' as u32, 26),
    ('A' as u32, 26),
    ('0' as u32, 10),
    (0x1F600, 80),
    (0x4E00, 20_000),
    (0x2_0000, 42_000),
    (0xF_0000, 65_000),
    (0x10_0000, 65_000),
];

/// The character with this number; none past the last.
fn character(mut number: u64) -> Option<char> {
    for (first, count) in CHARACTERS {
        match u32::try_from(number) {
            Ok(offset) if offset < count => return char::from_u32(first + offset),
            _ => number = number.saturating_sub(count.into()),
        }
    }
    None
}

/// The text that a read shows.
fn shown(op: &Operation) -> Option<&str> {
    match &op.outcome {
        Outcome::Ok(Reply::Text(text)) => Some(text),
        _ => None,
    }
}
