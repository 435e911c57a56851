//! The *proofs* on the report's page: smallest sets of operations that contradict each other. Each has a sentence, the
//! operations in words, and a picture.
//!
//! The picture of registers shows each operation from its request to its answer. The picture of transactions shows the
//! cycle of their dependencies.

use std::f64::consts::TAU;
use std::fmt::Write;

use super::data::{PageData, PageProof};
use super::sections::items;
use super::text::escape;
use crate::check::{Checked, Proof, describe_operation};
use crate::history::{Operation, Outcome};

/// Maximum number of contradictions on the page.
const MAX_PROOFS: usize = 5;

/// Width of a character, rounded up.
const CHAR_WIDTH: f64 = 7.2;

/// Pictures with more operations than this would be too dense.
const MAX_DRAWN: usize = 16;

pub(super) fn proofs(history: &[Operation], checked: &Checked) -> Vec<PageProof> {
    let proof = |proof: &Proof| {
        let (picture, caption) = if proof.is_of_transactions(history) {
            (
                draw_cycle(proof),
                "Each arrow leads to a transaction that has to come later, because it replaced a write (ww), read one \
                 (wr), or wrote what the first had not seen (rw).",
            )
        } else {
            (
                draw_bars(proof, history),
                "Time runs to the right, but not to scale. Without colour: an operation that explains a value.",
            )
        };
        PageProof {
            sentence: proof.sentence.clone(),
            story: proof.story(history),
            picture,
            caption: caption.into(),
        }
    };
    checked
        .workload()
        .proofs
        .iter()
        .take(MAX_PROOFS)
        .map(proof)
        .collect()
}

/// The section about the contradictions; empty if there are none.
pub(super) fn section(data: &PageData) -> String {
    if data.proofs.is_empty() {
        return String::new();
    }

    let mut section = String::from(
        "<section aria-labelledby='proofs-title'><h2 id='proofs-title'>What cannot be true</h2>\
         <p class='lead'>The fewest operations that contradict each other.</p>",
    );
    for proof in &data.proofs {
        let class = if proof.picture.is_some() {
            "story"
        } else {
            "story alone"
        };
        append(
            &mut section,
            format_args!(
                "<p class='why'>{}.</p><div class='{class}'><ol>{}</ol>",
                escape(&proof.sentence),
                items(&proof.story)
            ),
        );
        if let Some(picture) = &proof.picture {
            append(
                &mut section,
                format_args!(
                    "<figure><div class='scroll' tabindex='0'>{picture}</div><figcaption>{}</figcaption></figure>",
                    proof.caption
                ),
            );
        }
        section.push_str("</div>");
    }
    section + "</section>"
}

fn append(text: &mut String, more: std::fmt::Arguments<'_>) {
    text.write_fmt(more)
        .expect("writing to a string cannot fail");
}

/// Width of the part of the picture that shows the time.
const BARS_WIDTH: f64 = 300.0;

/// Draws each operation as a bar from its request to its answer. The times are evenly spaced, so only their order
/// shows. Returns `None` for a single operation, or for too many.
fn draw_bars(proof: &Proof, history: &[Operation]) -> Option<String> {
    let shown = proof.story_order(history);
    if shown.len() < 2 || shown.len() > MAX_DRAWN {
        return None;
    }

    let is_open = |op: &Operation| matches!(op.outcome, Outcome::Info(_));
    let mut times: Vec<_> = shown
        .iter()
        .flat_map(|index| [history[*index].invoked, history[*index].completed])
        .collect();
    times.sort();
    times.dedup();

    let name = |index: &usize| {
        format!(
            "{} n{}",
            describe_operation(&history[*index]),
            history[*index].node
        )
    };
    let longest = shown
        .iter()
        .map(|index| name(index).chars().count())
        .max()
        .unwrap_or(0);
    let left = 16.0 + CHAR_WIDTH * longest as f64;
    let right = left + BARS_WIDTH;
    let step = BARS_WIDTH / times.len().max(2) as f64;
    let x = |time| left + step * (0.5 + times.partition_point(|other| *other < time) as f64);

    let mut svg = String::new();
    for (row, index) in shown.iter().enumerate() {
        let op = &history[*index];
        let y = 16.0 + 34.0 * row as f64;
        let class = if proof.operations.contains(index) {
            "bar wrong"
        } else {
            "bar"
        };
        let end = if is_open(op) { right } else { x(op.completed) };
        let open = if is_open(op) { " open" } else { "" };
        append(
            &mut svg,
            format_args!(
                "<path class='row' d='M{left:.0} {middle}H{right:.0}'/>\
                 <text x='{:.0}' y='{:.0}' text-anchor='end'>{} <tspan class='at'>n{}</tspan></text>\
                 <rect class='{class}{open}' x='{:.1}' y='{y}' width='{:.1}' height='20' rx='5'/>",
                left - 6.0,
                y + 14.5,
                escape(&describe_operation(op)),
                op.node,
                x(op.invoked),
                (end - x(op.invoked)).max(6.0),
                middle = y + 10.0,
            ),
        );
    }

    let height = 16.0 + 34.0 * shown.len() as f64;
    Some(format!(
        "<svg class='proof' width='{width:.0}' viewBox='0 0 {width:.0} {height:.0}' role='img' aria-label='Operations from request to answer; \
         time runs to the right'>{svg}</svg>",
        width = right + 10.0
    ))
}

/// Draws the transactions on a circle, each with an arrow to the one that must follow it. Returns `None` if there are
/// no dependencies, or too few or too many transactions.
fn draw_cycle(proof: &Proof) -> Option<String> {
    let count = proof.operations.len();
    if proof.links.is_empty() || !(2..=MAX_DRAWN).contains(&count) {
        return None;
    }

    let radius = 62.0 + 12.0 * count as f64;
    let middle_x = radius + 110.0;
    let middle_y = radius + 34.0;
    let point = |turn: f64, radius: f64| {
        // The first transaction is on the left, and the circle turns clockwise.
        let angle = TAU * (turn / count as f64 + 0.5);
        (
            middle_x + radius * angle.cos(),
            middle_y + radius * angle.sin(),
        )
    };
    // The fraction of an arc that stays free at each end, so that arrows do not touch the transactions.
    let gap = 29.0 / (radius * TAU / count as f64);

    let mut svg = String::new();
    for link in &proof.links {
        let turn = link.from as f64;
        let (from_x, from_y) = point(turn + gap, radius);
        let (to_x, to_y) = point(turn + 1.0 - gap, radius);
        let (label_x, label_y) = point(turn + 0.5, radius + 14.0);
        let side = label_x - middle_x;
        let anchor = if side > 8.0 {
            "start"
        } else if side < -8.0 {
            "end"
        } else {
            "middle"
        };
        append(
            &mut svg,
            format_args!(
                "<path class='link' marker-end='url(#proof-tip)' d='M{from_x:.1} {from_y:.1}A{radius} {radius} 0 0 1 {to_x:.1} {to_y:.1}'>\
                 <title>{}</title></path><text x='{label_x:.1}' y='{:.1}' text-anchor='{anchor}'>{}</text>",
                escape(&link.description),
                label_y + 4.0,
                escape(&link.label)
            ),
        );
    }

    for number in 0..count {
        let (x, y) = point(number as f64, radius);
        append(
            &mut svg,
            format_args!(
                "<circle class='transaction' cx='{x:.1}' cy='{y:.1}' r='20'/>\
                 <text class='name' x='{x:.1}' y='{:.1}' text-anchor='middle'>T{}</text>",
                y + 4.5,
                number + 1
            ),
        );
    }

    Some(format!(
        "<svg class='proof' width='{:.0}' viewBox='0 0 {0:.0} {:.0}' role='img' aria-label='Transactions, each with an arrow to one that \
         has to come later'><defs><marker id='proof-tip' viewBox='0 0 8 8' refX='7' refY='4' markerWidth='7' markerHeight='7' \
         orient='auto'><path d='M0 0l8 4l-8 4z'/></marker></defs>{svg}</svg>",
        2.0 * middle_x,
        2.0 * middle_y
    ))
}
