//! Replaces the amounts of a failing run by 1, 2, 4 and so on, so that a wrong sum shows which adds it contains.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Search;
use crate::history::{Action, Options, Script};

/// The preferred amounts. No two subsets have the same sum.
const SIMPLE: [i64; 6] = [1, 2, 4, 8, 16, 32];

/// An amount of at least this size may cause a failure by itself, through rounding or overflow.
const LARGE: u64 = 1 << 24;

/// The number of large amounts that are tried alone.
const MAX_LARGE: usize = 80;

impl Search<'_> {
    /// Tries each large amount alone on one node. Dropping operations seldom finds such a run, because each change of
    /// the sum rounds differently.
    pub(super) fn isolate_large_amount(&mut self) {
        let is_large = |amount: i64| amount.unsigned_abs() >= LARGE;
        let mut large = self.best.script.operations.clone();
        large.retain(|op| amount(&op.action).is_some_and(is_large));

        let options = Options {
            node_count: 1,
            idle_nodes: 0,
            concurrency: 1,
            ..self.best.options.clone()
        };
        for mut operation in large.into_iter().take(MAX_LARGE) {
            operation.at = Duration::ZERO;
            operation.worker = 0;
            let script = Script {
                operations: vec![operation],
                faults: Vec::new(),
                final_reads: vec![0],
            };
            if self.try_candidate(options.clone(), script) {
                return;
            }
        }
    }

    /// Tries simple amounts for all operations at once, and then for each one.
    pub(super) fn simplify_amounts(&mut self) {
        let old = self.amounts();
        if old.len() > SIMPLE.len() {
            return self.replace_zeros();
        }

        // Some failures depend on the signs, and on which amount is larger.
        let size = |index: usize| (old[index].unsigned_abs(), index);
        let rank = |index| (0..old.len()).filter(|it| size(*it) < size(index)).count();
        let ranked: Vec<_> = (0..old.len())
            .map(|index| with_sign_of(old[index], SIMPLE[rank(index)]))
            .collect();
        self.try_amounts(&SIMPLE[..old.len()]);
        self.try_amounts(&ranked);

        for index in 0..old.len() {
            let mut new = self.amounts();
            let is_unused = |size: &i64| !new.contains(size) && !new.contains(&-size);
            if let Some(size) = SIMPLE.into_iter().find(is_unused) {
                new[index] = with_sign_of(new[index], size);
                self.try_amounts(&new);
            }
        }
        self.replace_zeros();
    }

    /// Replaces each `add 0` by `add 1`.
    fn replace_zeros(&mut self) {
        let nonzero = |amount| if amount == 0 { 1 } else { amount };
        let new: Vec<_> = self.amounts().into_iter().map(nonzero).collect();
        self.try_amounts(&new);
    }

    /// Tries these amounts, if they are simpler than the current ones.
    fn try_amounts(&mut self, new: &[i64]) {
        if complexity(new) >= complexity(&self.amounts()) {
            return;
        }

        self.try_script_change(|script| {
            let actions = script.operations.iter_mut().map(|op| &mut op.action);
            for (action, new) in actions.filter(|it| amount(it).is_some()).zip(new) {
                match action {
                    Action::Add(delta) | Action::Count { delta, .. } => *delta = *new,
                    Action::AddItem { quantity, .. } | Action::SetQuantity { quantity, .. } => {
                        *quantity = new.unsigned_abs();
                    }
                    _ => {}
                }
            }
        });
    }

    fn amounts(&self) -> Vec<i64> {
        let operations = self.best.script.operations.iter();
        operations.filter_map(|op| amount(&op.action)).collect()
    }
}

/// The amount of an action. `None` if it has none, or if 0 turns it into a read or a removal.
fn amount(action: &Action) -> Option<i64> {
    match action {
        Action::Count { delta: 0, .. } | Action::SetQuantity { quantity: 0, .. } => None,
        Action::Add(delta) | Action::Count { delta, .. } => Some(*delta),
        Action::AddItem { quantity, .. } | Action::SetQuantity { quantity, .. } => {
            (*quantity).try_into().ok()
        }
        _ => None,
    }
}

const fn with_sign_of(old: i64, size: i64) -> i64 {
    if old < 0 { -size } else { size }
}

/// Ranks amounts by how hard they are to follow. Each accepted change lowers the rank, so simplifying terminates.
fn complexity(amounts: &[i64]) -> ([usize; 4], u128) {
    let count = |is_hard: fn(i64) -> bool| amounts.iter().filter(|it| is_hard(**it)).count();
    let sizes = || amounts.iter().map(|amount| amount.unsigned_abs());

    let zeros = count(|amount| amount == 0);
    let repeats = amounts.len() - sizes().collect::<BTreeSet<_>>().len();
    let irregular = count(|amount| !SIMPLE.contains(&amount.saturating_abs()));
    let negative = count(i64::is_negative);
    (
        [zeros, repeats, irregular, negative],
        sizes().map(u128::from).sum(),
    )
}
