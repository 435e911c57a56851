//! The network's state for one destination.
//!
//! A message passes three stages: it waits in `queue`, the destination's *reader* picks it up and holds it until its
//! deadline, and it spends the processing time in `arriving`. See [`crate::network`] for the model.

use std::cmp::Ordering;
use std::collections::{BinaryHeap, VecDeque};

use quipu_node::Time;

use crate::network::Envelope;

/// A destination's queue, the message its reader holds, and the messages that will arrive shortly.
#[derive(Debug)]
pub(crate) struct Inbox<P> {
    /// The messages that the reader has not picked up yet, with the earliest deadline on top.
    pub(crate) queue: BinaryHeap<Queued<P>>,
    /// The message that the reader has picked up. The reader waits for its deadline.
    pub(crate) picked: Option<Envelope<P>>,
    /// The messages that the reader has passed on, each with its time of arrival, in that order.
    pub(crate) arriving: VecDeque<(Time, Envelope<P>)>,
    /// The arrival time of the message that was read last. Later ones may not overtake it.
    pub(crate) last_arrival: Time,
    /// The number of messages at the front of `arriving` that would have arrived by now if the destination were not
    /// paused.
    pub(crate) overdue: usize,
    /// True while deliveries are suspended, because the node is paused.
    pub(crate) is_held: bool,
    /// True while the node is dead.
    pub(crate) is_down: bool,
    /// The number of calls of [`Inbox::drop_all`]. The network ignores its events for the dropped messages.
    /// A delayed message that has yet to join `queue` is not affected.
    pub(crate) generation: u32,
}

/// A message in a queue.
#[derive(Debug)]
pub(crate) struct Queued<P> {
    /// The time of sending plus the latency.
    pub(crate) deadline: Time,
    /// Order of sending, for equal deadlines.
    pub(crate) order: u64,
    pub(crate) envelope: Envelope<P>,
}

impl<P> Inbox<P> {
    /// Takes the message that arrives now.
    pub(crate) fn pop_arriving(&mut self) -> Option<Envelope<P>> {
        self.arriving.pop_front().map(|(_, envelope)| envelope)
    }

    /// Resets the count of overdue messages, and returns the times at which they should have arrived. The messages stay
    /// in `arriving`.
    pub(crate) fn take_overdue(&mut self) -> Vec<Time> {
        let overdue = std::mem::take(&mut self.overdue);
        self.arriving
            .iter()
            .take(overdue)
            .map(|(at, _)| *at)
            .collect()
    }

    /// Removes and returns all messages. Increments `generation`, which cancels the events that were scheduled for
    /// them.
    pub(crate) fn drop_all(&mut self) -> Vec<Envelope<P>> {
        self.generation += 1;
        self.overdue = 0;
        let arriving = self.arriving.drain(..).map(|(_, envelope)| envelope);
        let mut dropped: Vec<Envelope<P>> = arriving.chain(self.picked.take()).collect();
        while let Some(queued) = self.queue.pop() {
            dropped.push(queued.envelope);
        }
        dropped
    }
}

impl<P> Default for Inbox<P> {
    fn default() -> Self {
        Self {
            queue: BinaryHeap::new(),
            picked: None,
            arriving: VecDeque::new(),
            last_arrival: Time::ZERO,
            overdue: 0,
            is_held: false,
            is_down: false,
            generation: 0,
        }
    }
}

impl<P> Ord for Queued<P> {
    /// Reversed, so that the earliest deadline is the greatest and tops the heap.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.deadline, other.order).cmp(&(self.deadline, self.order))
    }
}

impl<P> PartialOrd for Queued<P> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<P> PartialEq for Queued<P> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<P> Eq for Queued<P> {}
