//! Histories of a correct log server.

use fastrand::Rng;
use quipu_histories::Operation;
use quipu_histories::log::{Action, Message};

/// A valid history of `count` operations by `clients` clients on ten logs, and final polls of everything. Consecutive
/// offsets differ by `scale`.
pub(crate) fn history(count: u64, clients: u32, scale: u64, seed: u64) -> Vec<Operation<Action>> {
    let mut rng = Rng::with_seed(seed);
    let mut logs: Vec<Vec<Message>> = vec![Vec::new(); 10];
    let mut positions = vec![[0; 10]; clients as usize];
    let mut history = Vec::new();

    let mut add = |process, action| {
        let at = 2 * history.len() as u64;
        history.push(Operation::ok(process, at, at + 1, action));
    };
    let poll = |logs: &[Vec<Message>], positions: &mut [usize; 10], max: usize| {
        let polled = (0..)
            .zip(logs)
            .zip(positions)
            .map(|((key, log), position)| {
                let messages: Vec<_> = log[*position..].iter().take(max).copied().collect();
                *position += messages.len();
                (key, messages)
            });
        Action::Poll {
            messages: polled.collect(),
        }
    };

    for number in 0..count {
        let process = rng.u32(0..clients);
        if rng.bool() {
            let key = rng.usize(0..10);
            let offset = scale * logs[key].len() as u64;
            let value = i64::try_from(number).unwrap_or(0);
            logs[key].push(Message { offset, value });
            add(
                process,
                Action::Send {
                    key: key as u64,
                    value,
                    offset: Some(offset),
                },
            );
        } else {
            add(process, poll(&logs, &mut positions[process as usize], 5));
        }
    }

    for (process, positions) in (0..).zip(&mut positions) {
        add(process, poll(&logs, positions, usize::MAX));
    }

    history
}
