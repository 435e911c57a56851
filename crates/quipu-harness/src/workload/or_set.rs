//! `or-set`: a set with removal. An element is present if and only if it has an add that no removal had seen.
//!
//! The check builds on `check::ledger`, in which each add is a *contribution* to its element.

use std::collections::BTreeSet;

use quipu_maelstrom::{ChangeKind, ReplyShape};
use quipu_node::Request;
use serde_json::json;

use super::{ClientView, Generator, Rules, element_of};
use crate::check::finals::{self, Anomaly};
use crate::check::ledger::{Ledger, SurvivorCursor, View};
use crate::check::names::{Intent, Removes};
use crate::check::{Finding, Incarnations, ReadCheck, ReadCheckName};
use crate::history::{Action, Operation};

/// Number of different elements that are added and removed. It is small, so that operations conflict.
const ELEMENTS: u64 = 10;

const LOST: &str = "an acknowledged add is lost";
const RESURRECTED: &str = "a removed element came back";
const NEVER_ADDED: &str = "an element is shown twice, or was never added";

pub(super) struct OrSet;

impl Rules for OrSet {
    fn draw(&self, generator: &mut Generator) -> Action {
        let rng = &mut generator.rng;
        match rng.below(20) {
            0..8 => Action::Read,
            8..15 => Action::AddElement(rng.below(ELEMENTS)),
            _ => Action::RemoveElement(rng.below(ELEMENTS)),
        }
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        Some(match action {
            Action::AddElement(element) => (
                Request::AddElement((*element).into()),
                ReplyShape::Changed(ChangeKind::Add),
            ),
            Action::RemoveElement(element) => (
                Request::RemoveElement((*element).into()),
                ReplyShape::Changed(ChangeKind::Remove),
            ),
            Action::Read => (Request::Read, ReplyShape::ReadElements),
            _ => return None,
        })
    }

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        let mut ledger = ledger(incarnations, history);
        let history_anomalies = std::mem::take(&mut ledger.anomalies);
        let check_read = |elements: &Vec<u64>| {
            anomalies(&ledger, elements, View::End, &|element| {
                ledger.must_end_with(element)
            })
        };
        finals::finding(
            history,
            shown,
            |elements| json!(elements),
            check_read,
            history_anomalies,
        )
        .unknown_if(ledger.inconclusive_reason(shows))
    }

    /// Checks that every read reflects the adds and removes that its node had acknowledged, and shows nothing that had
    /// not been added by then.
    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let ledger = ledger(incarnations, history);
        let mut standing = SurvivorCursor::new(&ledger);
        let mut check = ReadCheck::new(ReadCheckName::OwnChanges);
        for (index, read) in history.iter().enumerate() {
            if let Some(elements) = shown(read) {
                standing.advance(index);
                let must = |element: &u64| standing.must_show(read, element);
                let anomaly = anomalies(&ledger, &elements, View::At(read), &must)
                    .into_iter()
                    .next();
                check.record(
                    index,
                    anomaly.map(|anomaly| format!("a read at n{} {}", read.node, anomaly.text)),
                );
            }
        }
        vec![check]
    }
}

/// The additions and removals of each element.
fn ledger<'a>(incarnations: &Incarnations, history: &'a [Operation]) -> Ledger<'a, u64> {
    let intent = |_, op: &Operation| match op.action {
        Action::AddElement(element) => Some(Intent {
            makes: Some(element),
            names: 1..=1,
            removes: Removes::Merged(element),
        }),
        Action::RemoveElement(element) => Some(Intent {
            makes: None,
            names: 0..=0,
            removes: Removes::Under(element),
        }),
        _ => None,
    };
    Ledger::new(incarnations, history, intent, shows)
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "a ledger passes its keys by reference"
)]
fn shows(read: &Operation, element: &u64) -> bool {
    read.elements()
        .unwrap_or_default()
        .iter()
        .any(|shown| element_of(shown) == Some(*element))
}

/// A placeholder for any value that is not a number, which no client can have added.
const NOT_A_NUMBER: u64 = u64::MAX;

/// The elements that a successful read returned, sorted and with any duplicates.
fn shown(op: &Operation) -> Option<Vec<u64>> {
    let id = |value| element_of(value).unwrap_or(NOT_A_NUMBER);
    let mut shown: Vec<u64> = op.elements()?.iter().map(id).collect();
    shown.sort_unstable();
    Some(shown)
}

/// The anomalies of a read that shows these elements. `must` returns whether an element must be shown.
fn anomalies(
    ledger: &Ledger<'_, u64>,
    elements: &[u64],
    view: View<'_>,
    must: &dyn Fn(&u64) -> bool,
) -> Vec<Anomaly> {
    let shown: BTreeSet<u64> = elements.iter().copied().collect();
    let mut anomalies = Vec::new();
    let mut anomaly = |kind, text| anomalies.push(Anomaly { kind, text });
    if shown.len() < elements.len() {
        anomaly(NEVER_ADDED, "shows an element twice".into());
    }

    for (element, _) in ledger.keys() {
        if shown.contains(element) {
            if !ledger.may_show(element, view) {
                anomaly(
                    RESURRECTED,
                    format!("shows {element}, although it was removed"),
                );
            }
        } else if must(element) {
            let reason = "an add of it was acknowledged, and no remove had seen it";
            anomaly(LOST, format!("lacks element {element}: {reason}"));
        }
    }

    if let Some(unknown) = shown.iter().find(|element| !ledger.contains_key(element)) {
        let what = if *unknown == NOT_A_NUMBER {
            "a value that is not a number".into()
        } else {
            unknown.to_string()
        };
        anomaly(NEVER_ADDED, format!("shows {what}, which was never added"));
    }
    anomalies
}
