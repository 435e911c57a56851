//! Histories of a correct, linearizable register.

use fastrand::Rng;
use quipu_histories::register::{Access, Action};
use quipu_histories::{Completion, Operation};

/// The size and shape of a history.
pub(crate) struct Load {
    /// The number of operations.
    pub(crate) operations: usize,
    /// The number of keys.
    pub(crate) keys: u64,
    /// The number of clients that run at once on each key.
    pub(crate) clients: u64,
    /// Written values are below this number.
    pub(crate) values: i64,
    /// The fraction of operations that are indeterminate. About half of them take effect.
    pub(crate) lost: f64,
    /// The seed of the random choices.
    pub(crate) seed: u64,
}

/// A linearizable history: half reads, one sixth writes, one third swaps, as in Maelstrom.
pub(crate) fn history(load: &Load) -> Vec<Operation<Access>> {
    let mut rng = Rng::with_seed(load.seed);
    let mut history = Vec::with_capacity(load.operations);
    let mut registers = vec![None; usize::try_from(load.keys).unwrap_or(0)];

    for number in 0..load.operations as u64 {
        let key = number % load.keys;
        let value = &mut registers[usize::try_from(key).unwrap_or(0)];

        // Each operation takes effect at `at`. It overlaps with as many others of its key as there are clients.
        let at = 1_000_000 + 10 * number;
        let width = 5 * load.clients * load.keys;
        let from = rng.i64(0..load.values);
        let to = rng.i64(0..load.values);
        let action = match rng.u8(0..6) {
            0..3 => Action::Read(*value),
            3 => Action::Write(to),
            _ => Action::CompareAndSwap { from, to },
        };

        let is_refused =
            matches!(action, Action::CompareAndSwap { from, .. } if *value != Some(from));
        let is_lost = rng.f64() < load.lost;
        if !(is_refused || is_lost && rng.bool()) {
            *value = match action {
                Action::Read(seen) => seen,
                Action::Write(to) | Action::CompareAndSwap { to, .. } => Some(to),
            };
        }

        let completion = match () {
            () if is_lost => Completion::Indeterminate,
            () if is_refused => Completion::Failed,
            () => Completion::Ok(at + rng.u64(0..=width)),
        };
        let invoked = at - rng.u64(0..=width);
        history.push(Operation {
            process: 0,
            invoked,
            completion,
            action: Access { key, action },
        });
    }

    history
}
