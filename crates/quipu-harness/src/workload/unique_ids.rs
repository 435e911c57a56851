//! `unique-ids`: nodes generate unique identifiers.

use std::collections::BTreeMap;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::{Finding, FindingName, Incarnations, Validity};
use crate::history::{Action, Operation, Outcome};
use crate::text::counted;

pub(super) struct UniqueIds;

impl Rules for UniqueIds {
    fn draw(&self, _: &mut Generator) -> Action {
        Action::Generate
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        (*action == Action::Generate).then_some((Request::Generate, ReplyShape::Generate))
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        let mut counts: BTreeMap<_, u64> = BTreeMap::new();
        for op in history {
            if let Outcome::Ok(Reply::Id(id)) = &op.outcome {
                *counts.entry(id).or_default() += 1;
            }
        }

        let duplicates: Vec<_> = counts.iter().filter(|(_, count)| **count > 1).collect();
        let sentence = match duplicates.first() {
            Some((id, count)) => Some(format!(
                "{}, e.g. {id} ({count} times)",
                counted(duplicates.len(), "duplicate id")
            )),
            None => counts.is_empty().then(|| "no id was generated".into()),
        };
        // Maelstrom calls a run without any id valid.
        let validity = if counts.is_empty() {
            Validity::Unknown
        } else {
            Validity::of(duplicates.is_empty())
        };

        let details = json!({
            "attempted-count": history.len(),
            "acknowledged-count": counts.values().sum::<u64>(),
            "duplicated-count": duplicates.len(),
            "duplicated": duplicates.iter().take(48).map(|(id, count)| json!([to_json(id), count])).collect::<Vec<_>>(),
            "range": [counts.keys().next().copied().map(to_json), counts.keys().next_back().copied().map(to_json)],
        });
        let is_duplicate = |op: &Operation| matches!((&op.outcome, duplicates.first()), (Outcome::Ok(Reply::Id(id)), Some((duplicate, _))) if id == **duplicate);
        Finding {
            wrong_reply: history.iter().rposition(is_duplicate),
            maelstrom: Validity::of(duplicates.is_empty()),
            kinds: if duplicates.is_empty() {
                vec![]
            } else {
                vec!["duplicate id"]
            },
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        }
    }

    fn has_final_reads(&self) -> bool {
        false
    }

    fn reuses_client(&self) -> bool {
        true
    }
}

/// An id as JSON; as text if it contains a number beyond 64 bits.
fn to_json(id: &Value) -> serde_json::Value {
    serde_json::to_value(id).unwrap_or_else(|_| json!(id.to_string()))
}
