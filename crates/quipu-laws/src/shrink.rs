//! Shrinks a failing script to a shorter and simpler one that still fails.
//!
//! A *script* is the list of steps of an execution. The *alphabet* is the type's operations, the simplest first.

use crate::erased::Operation;
use crate::step::Step;

/// Removes steps, in large chunks first, then replaces operations by earlier ones of the alphabet.
pub(crate) fn shrink(
    mut steps: Vec<Step>,
    alphabet: &[Operation],
    fails: &mut dyn FnMut(&[Step]) -> bool,
) -> Vec<Step> {
    loop {
        let before = steps.len();
        steps = remove_chunks(steps, fails);
        if steps.len() == before {
            break;
        }
    }
    simplify_operations(steps, alphabet, fails)
}

/// Removes each chunk of steps without which the script still fails. The length of the chunks is halved in each round.
fn remove_chunks(mut steps: Vec<Step>, fails: &mut dyn FnMut(&[Step]) -> bool) -> Vec<Step> {
    let mut chunk_len = steps.len() / 2;
    while chunk_len > 0 {
        let mut start = 0;
        while start < steps.len() {
            let mut shorter = steps.clone();
            shorter.drain(start..(start + chunk_len).min(steps.len()));
            if fails(&shorter) {
                steps = shorter;
            } else {
                start += chunk_len;
            }
        }
        chunk_len /= 2;
    }
    steps
}

/// Replaces each operation by the first one of the alphabet with which the script still fails.
fn simplify_operations(
    mut steps: Vec<Step>,
    alphabet: &[Operation],
    fails: &mut dyn FnMut(&[Step]) -> bool,
) -> Vec<Step> {
    for index in 0..steps.len() {
        let Step::Edit { node, tag, .. } = steps[index] else {
            continue;
        };
        for operation in alphabet {
            let mut simpler = steps.clone();
            simpler[index] = Step::Edit {
                node,
                operation: operation.clone(),
                tag,
            };
            if fails(&simpler) {
                steps = simpler;
                break;
            }
        }
    }
    steps
}
