//! The clients of a shard that wait for the result of a request: a command that was forwarded to a home, or a blocking
//! command. This file also tracks the *queues* that `INFO` shows, which are keys used by blocking commands.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use quipu_crdt::NodeName;
use quipu_site::{Outcome, Site, Task};
use quipu_store::CommandSpec;

use tokio::sync::Notify;

use crate::info::QueueInfo;
use crate::registry::{Block, Buffer, Client};

/// The maximum number of queues that are shown. The oldest one is dropped first.
const MAX_QUEUES: usize = 100;

/// The longest key that is shown, in bytes.
const MAX_KEY_LENGTH: usize = 256;

/// Characters with a meaning in the lines of `INFO`.
const SPECIAL: &AsciiSet = &CONTROLS.add(b',').add(b'=').add(b'%');

/// The open requests of one shard's clients, by their numbers.
#[derive(Default)]
pub(crate) struct WaitingClients {
    /// The outcomes that their clients have not taken yet.
    answers: BTreeMap<u64, Outcome>,
    /// The clients that wait for elements, with their tasks.
    blocked: BTreeMap<u64, (Rc<Client>, Task)>,
    /// The clients of the other requests, with their tasks.
    forwarded: BTreeMap<u64, (Rc<Client>, Arc<Task>)>,
    /// Wakes the link to a site from its pause between small batches.
    link_wakers: BTreeMap<NodeName, Rc<Notify>>,
    /// The database and key of each queue that is shown.
    queues: VecDeque<(usize, Vec<u8>)>,
    /// The number of blocked clients by database and key.
    waiting: BTreeMap<(usize, Vec<u8>), usize>,
}

impl WaitingClients {
    /// Returns the outcome of a request, if it has arrived.
    pub(crate) fn answer(&self, number: u64) -> Option<&Outcome> {
        self.answers.get(&number)
    }

    pub(crate) fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Stores the outcome of a request, and wakes its client. The reply to a forwarded request counts towards the
    /// client's buffers.
    pub(super) fn add_answer(&mut self, number: u64, outcome: Outcome) {
        if let Some((client, _)) = self.forwarded.get(&number) {
            client.buffers.set(
                Buffer::Results,
                client.buffers.get(Buffer::Results) + size_of_outcome(&outcome),
            );
            client.wake();
        } else if let Some((client, _)) = self.blocked.get(&number) {
            client.wake();
        }

        self.answers.insert(number, outcome);
    }

    /// Registers the client of a request that does not block at the home.
    pub(crate) fn forward(&mut self, number: u64, client: &Rc<Client>, task: &Arc<Task>) {
        self.forwarded
            .insert(number, (Rc::clone(client), Arc::clone(task)));
    }

    /// Returns the id of a request's client, if one of the request's commands may write `key`.
    pub(super) fn writer_of(&self, number: u64, key: &[u8]) -> Option<u64> {
        let (client, task) = if let Some((client, task)) = self.forwarded.get(&number) {
            (client, &**task)
        } else {
            let (client, task) = self.blocked.get(&number)?;
            (client, task)
        };

        let writes = task.commands.iter().any(|args| {
            let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
            CommandSpec::find(&args)
                .is_some_and(|command| command.writes && command.keys_of(&args).contains(&key))
        });
        writes.then_some(client.id)
    }

    /// Returns the notification that makes the link to a site send a request or a result at once.
    pub(crate) fn link_waker(&mut self, site: NodeName) -> &Rc<Notify> {
        self.link_wakers.entry(site).or_default()
    }

    /// Wakes all links, because any of them can have results to send.
    pub(super) fn wake_all_links(&self) {
        for waker in self.link_wakers.values() {
            waker.notify_one();
        }
    }

    pub(crate) fn blocked_clients(&self) -> usize {
        self.blocked.len()
    }

    /// Returns the number of keys on which clients are blocked.
    pub(crate) fn blocking_keys(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the number of keys whose deletion would end a wait: those of `XREADGROUP`.
    pub(crate) fn keys_awaited_by_groups(&self) -> usize {
        let mut keys = BTreeSet::new();
        for (_, task) in self.blocked.values() {
            let name = task.commands.first().and_then(|args| args.first());
            if name.is_some_and(|name| name.eq_ignore_ascii_case(b"xreadgroup")) {
                keys.extend(task.sources().into_iter().map(|key| (task.database, key)));
            }
        }
        keys.len()
    }

    /// Registers a client that waits for an element.
    pub(crate) fn block(&mut self, number: u64, client: &Rc<Client>, task: Task) {
        self.adjust_waiting(&task, 1);
        self.blocked.insert(number, (Rc::clone(client), task));
    }

    /// Forgets a request. Returns its outcome, if it has one.
    pub(crate) fn remove(&mut self, number: u64) -> Option<Outcome> {
        if let Some((_, task)) = self.blocked.remove(&number) {
            self.adjust_waiting(&task, -1);
        }

        let outcome = self.answers.remove(&number);
        if let (Some((client, _)), Some(outcome)) = (self.forwarded.remove(&number), &outcome) {
            client.buffers.set(
                Buffer::Results,
                client.buffers.get(Buffer::Results) - size_of_outcome(outcome),
            );
        }
        outcome
    }

    /// Wakes all blocked clients with an error. The error is `MOVED` if another server has their keys.
    pub(crate) fn redirect_blocked(&self) {
        for (client, _) in self.blocked.values() {
            client.set_block(Block::Failed);
            client.wake();
        }
    }

    /// Records a key that a client pops elements from, so that `INFO` shows it.
    pub(crate) fn record_queue(&mut self, database: usize, key: &[u8]) {
        if key.len() > MAX_KEY_LENGTH
            || self
                .queues
                .iter()
                .any(|queue| queue.0 == database && queue.1 == key)
        {
            return;
        }

        if self.queues.len() == MAX_QUEUES {
            self.queues.pop_front();
        }
        self.queues.push_back((database, key.to_vec()));
    }

    /// Describes each queue for `INFO`: its home, its length, and the clients of this site that wait for it.
    pub(crate) fn describe_queues(&self, site: &Site) -> impl Iterator<Item = QueueInfo> {
        self.queues.iter().map(|queue @ (database, key)| {
            let home = site.home_of(key).unwrap_or_default();
            let length = site
                .database(*database)
                .map_or(0, |database| site.queue_length(&database.name_of(key)));
            let waiting = self.waiting.get(queue).unwrap_or(&0);
            let [home, key] = [home.as_bytes(), key].map(|name| percent_encode(name, SPECIAL));
            QueueInfo {
                home: home.to_string(),
                db: *database,
                key: key.to_string(),
                length,
                waiting_clients: *waiting,
            }
        })
    }

    /// Adds `clients`, which may be negative, to the number of blocked clients of each key that a task waits for.
    fn adjust_waiting(&mut self, task: &Task, clients: isize) {
        let keys: BTreeSet<&[u8]> = task.sources().into_iter().collect();
        for key in keys {
            let queue = (task.database, key.to_vec());
            let count = self
                .waiting
                .remove(&queue)
                .unwrap_or(0)
                .saturating_add_signed(clients);
            if count > 0 {
                self.waiting.insert(queue, count);
            }
        }
    }
}

impl Drop for WaitingClients {
    /// Wakes the clients of forwarded requests, because their range has moved away and no result will come.
    fn drop(&mut self) {
        for (client, _) in self.forwarded.values() {
            client.buffers.set(Buffer::Results, 0);
            client.wake();
        }
    }
}

const fn size_of_outcome(outcome: &Outcome) -> usize {
    if let Outcome::Reply(reply) = outcome {
        reply.len()
    } else {
        0
    }
}
