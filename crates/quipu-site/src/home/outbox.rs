//! The requests for one home, and when they are sent.

use std::collections::BTreeSet;

use quipu_crdt::ReplicaId;

/// Time after which a request is sent again, in milliseconds.
const AGAIN: u64 = 1000;

/// Time after which the request of a blocked client is sent again, in milliseconds.
const AGAIN_WAITING: u64 = 10_000;

/// Bytes of a request for which it is sent again one millisecond later. On a slow link, it is still on its way.
const BYTES_PER_MILLISECOND: usize = 16;

/// Time between two looks for requests to send again, in milliseconds.
const REPEAT_INTERVAL: u64 = 250;

/// Maximum number of requests that one look sends again: of those that the home answers at once, and of those that wait. A link
/// loses nothing until it ends, so repeats are only a safeguard. Their traffic must not grow with the number of clients.
const MAX_REPEATS: [usize; 2] = [16, 1];

/// The numbers of the open requests for one home.
#[derive(Default)]
pub(super) struct Outbox {
    unsent: BTreeSet<u64>,
    /// The sent ones by the time at which they are sent again, divided as in [`MAX_REPEATS`].
    repeats: [BTreeSet<(u64, u64)>; 2],
    next_repeat: u64,
    /// The incarnation that has last sent requests to this home.
    incarnation: Option<ReplicaId>,
}

impl Outbox {
    /// Adds a request that is to be sent at once.
    pub(super) fn push(&mut self, number: u64) {
        self.unsent.insert(number);
    }

    /// Takes the oldest request that has to be sent.
    pub(super) fn pop(&mut self) -> Option<u64> {
        self.unsent.pop_first()
    }

    /// Removes a request that would be sent again at the time `repeat`.
    pub(super) fn remove(&mut self, number: u64, repeat: u64) {
        self.unsent.remove(&number);
        for repeats in &mut self.repeats {
            repeats.remove(&(repeat, number));
        }
    }

    /// Notes that a request of this size was sent, and returns the time at which it is sent again.
    pub(super) fn note_sent(&mut self, number: u64, size: usize, waits: bool, now: u64) -> u64 {
        let repeat = now + if waits { AGAIN_WAITING } else { AGAIN } + (size / BYTES_PER_MILLISECOND) as u64;
        self.repeats[usize::from(waits)].insert((repeat, number));
        repeat
    }

    /// Sends all requests again.
    pub(super) fn repeat_all(&mut self) {
        let repeats = std::mem::take(&mut self.repeats);
        self.unsent.extend(repeats.into_iter().flatten().map(|(_, number)| number));
    }

    /// Repeats some of the requests whose time has come. Returns true if this incarnation has to send a message now.
    pub(super) fn prepare(&mut self, incarnation: ReplicaId, now: u64) -> bool {
        if now >= self.next_repeat {
            self.next_repeat = now + REPEAT_INTERVAL;
            for (repeats, max) in self.repeats.iter_mut().zip(MAX_REPEATS) {
                let due = repeats.extract_if(..=(now, u64::MAX), |_| true).take(max);
                self.unsent.extend(due.map(|(_, number)| number));
            }
        }
        // A message of a new incarnation, even an empty one, makes the home forget the clients of the earlier one.
        let is_due =
            !self.unsent.is_empty() || self.incarnation.is_some_and(|earlier| earlier != incarnation);
        if is_due {
            self.incarnation = Some(incarnation);
        }
        is_due
    }
}
