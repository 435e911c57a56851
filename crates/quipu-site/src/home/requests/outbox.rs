//! The requests for each home, and when they are sent.

use std::collections::BTreeSet;

use quipu_crdt::{NodeName, ReplicaId, wire};
use serde_bytes::Bytes;

use super::Request;
use crate::Site;
use crate::home::executor::Task;
use crate::protocol::message::Message;
use crate::site::{Effect, Now};

/// Time after which a request is sent again, in milliseconds.
const AGAIN: u64 = 1000;

/// The same for a client that waits for an element.
const AGAIN_WAITING: u64 = 10_000;

/// Bytes of a request for which it is sent again one millisecond later. On a slow link, it is still on its way.
const BYTES_PER_MILLISECOND: usize = 16;

/// Time between two looks for requests to send again, in milliseconds.
const REPEAT_INTERVAL: u64 = 250;

/// Maximum number of requests that one look sends again: of those that the home answers at once, and of those that wait. A link
/// loses nothing until it ends, so repeats are only a safeguard. Their traffic must not grow with the number of clients.
const MAX_REPEATS: [usize; 2] = [16, 1];

/// Size of a message at which further requests wait for the next one, in bytes.
const MAX_BATCH: usize = 1 << 20;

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
    /// Takes the oldest request that has to be sent.
    pub(super) fn pop(&mut self) -> Option<u64> {
        self.unsent.pop_first()
    }

    /// Sends all requests again.
    pub(super) fn repeat_all(&mut self) {
        let repeats = std::mem::take(&mut self.repeats);
        self.unsent.extend(repeats.into_iter().flatten().map(|(_, number)| number));
    }

    /// Sends some of the requests again whose time has come.
    fn repeat_some(&mut self, now: u64) {
        if now < self.next_repeat {
            return;
        }
        self.next_repeat = now + REPEAT_INTERVAL;
        for (repeats, max) in self.repeats.iter_mut().zip(MAX_REPEATS) {
            let due = repeats.extract_if(..=(now, u64::MAX), |_| true).take(max);
            self.unsent.extend(due.map(|(_, number)| number));
        }
    }
}

impl Site {
    /// Puts a request into the outbox of its present home, which gets it at once.
    pub(super) fn schedule(&mut self, number: u64) {
        self.unschedule(number);
        let Some(request) = self.requests.open.get(&number) else { return };
        let home = self.home_of(&request.task).map_or_else(|| self.name(), NodeName::new);
        self.requests.outboxes.entry(home).or_default().unsent.insert(number);
        if let Some(request) = self.requests.open.get_mut(&number) {
            request.home = home;
        }
    }

    /// Takes a request out of its outbox.
    pub(super) fn unschedule(&mut self, number: u64) {
        let Some(Request { home, repeat, .. }) = self.requests.open.get(&number) else { return };
        if let Some(outbox) = self.requests.outboxes.get_mut(home) {
            outbox.unsent.remove(&number);
            for repeats in &mut outbox.repeats {
                repeats.remove(&(*repeat, number));
            }
        }
    }

    /// Sends the requests that a site has to receive now.
    pub(crate) fn send_requests(&mut self, name: NodeName, now: Now, out: &mut Vec<Effect>) {
        self.follow_homes();
        let incarnation = self.store.id();
        let Some(outbox) = self.requests.outboxes.get_mut(&name) else { return };
        outbox.repeat_some(now.steady);
        // A message of a new incarnation, even an empty one, makes the home forget the clients of the earlier one.
        if outbox.unsent.is_empty() && outbox.incarnation.is_none_or(|earlier| earlier == incarnation) {
            return;
        }
        outbox.incarnation = Some(incarnation);
        let (mut requests, mut size) = (Vec::new(), 0);
        while size < MAX_BATCH
            && let Some((serial, task)) = self.next_request(name, now)
        {
            size += task.size();
            requests.push((serial, task));
        }
        let needs_all = requests.iter().any(|(_, task)| task.watches_by_version());
        let version = wire::encode(&if needs_all { self.store.version() } else { self.store.frontier() });
        let (version, before) = (Bytes::new(&version), self.requests.before());
        out.push(Effect::Send(name, Message::Requests { incarnation, version, before, requests }.encode()));
    }

    /// Returns the serial number and the task of the next request for a home, and counts it as sent.
    fn next_request(&mut self, home: NodeName, now: Now) -> Option<(u64, Task)> {
        let number = self.requests.outboxes.get_mut(&home)?.pop()?;
        let request = self.requests.open.get(&number)?;
        let cancel = || Task { key: request.task.key.clone(), ..Task::default() };
        let task = if request.ends() { cancel() } else { self.current_task(request) };
        let waits = request.waits && !request.ends();
        let requests = &mut self.requests;
        let request = requests.open.get_mut(&number)?;
        let serial = *request.serial.get_or_insert_with(|| {
            requests.last_serial += 1;
            requests.sent.insert(requests.last_serial, number);
            requests.last_serial
        });
        let delay = if waits { AGAIN_WAITING } else { AGAIN };
        request.repeat = now.steady + delay + (task.size() / BYTES_PER_MILLISECOND) as u64;
        requests.outboxes.get_mut(&home)?.repeats[usize::from(waits)].insert((request.repeat, number));
        Some((serial, task))
    }
}
