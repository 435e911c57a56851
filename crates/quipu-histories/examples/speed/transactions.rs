//! Histories of a strictly serializable database.

use fastrand::Rng;
use quipu_histories::transaction::{Action, Transaction};

/// A valid history of `count` transactions. Each has its own process, and about `clients / 2` overlap at any time.
///
/// As in Maelstrom, clients use ten keys at a time, and a key retires after 16 writes.
/// `read_result` makes the result of a read from the values written so far.
pub(crate) fn history<R>(
    count: u64,
    clients: u64,
    seed: u64,
    read_result: fn(&[i64]) -> R,
) -> Vec<Transaction<R>> {
    let mut rng = Rng::with_seed(seed);
    let mut keys: Vec<(u64, Vec<i64>)> = (0..10).map(|key| (key, Vec::new())).collect();
    let mut next_key = 10;
    let mut history = Vec::new();

    for number in 0..count {
        let action = (0..rng.usize(1..=4)).map(|_| {
            let index = rng.usize(0..keys.len());
            if keys[index].1.len() == 16 {
                keys[index] = (next_key, Vec::new());
                next_key += 1;
            }
            let (key, list) = &mut keys[index];
            if rng.bool() {
                return Action::Read {
                    key: *key,
                    result: read_result(list),
                };
            }
            let value = list.last().map_or(1, |last| last + 1);
            list.push(value);
            Action::Write { key: *key, value }
        });
        let action = action.collect();

        // Each transaction takes effect at `at`.
        let at = 1_000_000 + 10 * number;
        let width = 5 * clients;
        let process = u32::try_from(number).unwrap_or(0);
        let invoked = at - rng.u64(0..width);
        history.push(Transaction::ok(
            process,
            invoked,
            at + rng.u64(0..width),
            action,
        ));
    }

    history
}
