//! Shrinks a failing script while it still fails.

use crate::erased::Operation;
use crate::step::Step;

/// Removes steps, in large pieces first, then replaces operations by earlier ones of the alphabet.
pub(crate) fn shrink(
    mut steps: Vec<Step>,
    alphabet: &[Operation],
    fails: &mut dyn FnMut(&[Step]) -> bool,
) -> Vec<Step> {
    loop {
        let before = steps.len();
        steps = without_needless(steps, fails);
        if steps.len() == before {
            break;
        }
    }
    with_simpler_operations(steps, alphabet, fails)
}

/// Removes each piece without which the script still fails. The size of the pieces is halved in each round.
fn without_needless(mut steps: Vec<Step>, fails: &mut dyn FnMut(&[Step]) -> bool) -> Vec<Step> {
    let mut piece = steps.len() / 2;
    while piece > 0 {
        let mut start = 0;
        while start < steps.len() {
            let mut shorter = steps.clone();
            shorter.drain(start..(start + piece).min(steps.len()));
            if fails(&shorter) {
                steps = shorter;
            } else {
                start += piece;
            }
        }
        piece /= 2;
    }
    steps
}

/// Replaces each operation by the first one of the alphabet with which the script still fails.
fn with_simpler_operations(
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
