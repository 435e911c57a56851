//! The queues that `INFO` shows: keys on which clients of this site have called a command that waits for an element.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::{self, Write as _};

use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use quipu_site::Task;
use quipu_store::{Replies, Reply, lean};

use crate::server::Server;

/// Maximum number of queues that are shown. The one that was used first makes room.
const MAX_QUEUES: usize = 100;

/// Longest key that is shown, in bytes.
const LONGEST: usize = 256;

/// Characters with a meaning in the lines of `INFO`.
const SPECIAL: &AsciiSet = &CONTROLS.add(b',').add(b'=').add(b'%');

/// The queues of a shard.
#[derive(Default)]
pub(crate) struct Queues {
    shown: VecDeque<Queue>,
    /// The number of blocked clients by database and key.
    waiting: BTreeMap<(usize, Vec<u8>), usize>,
}

struct Queue {
    database: usize,
    key: Vec<u8>,
    /// The number of elements at the latest [`Server::measure_queues`].
    length: i64,
}

impl Queues {
    /// Notes a key that a client takes elements from.
    pub(crate) fn note(&mut self, database: usize, key: &[u8]) {
        if key.len() > LONGEST
            || self.shown.iter().any(|queue| queue.key == key && queue.database == database)
        {
            return;
        }
        if self.shown.len() == MAX_QUEUES {
            self.shown.pop_front();
        }
        self.shown.push_back(Queue { database, key: key.to_vec(), length: 0 });
    }

    /// Adds to the number of blocked clients for each key of a task.
    pub(crate) fn count(&mut self, task: &Task, clients: isize) {
        let keys: BTreeSet<&[u8]> = lean::collect(task.sources());
        for key in keys {
            let queue = (task.database, key.to_vec());
            let count = self.waiting.remove(&queue).unwrap_or(0).saturating_add_signed(clients);
            if count > 0 {
                self.waiting.insert(queue, count);
            }
        }
    }
}

impl Server {
    /// Counts the elements of all queues.
    pub(crate) fn measure_queues(&mut self) {
        for shard in self.shards_mut() {
            let store = &mut shard.site.store;
            for queue in &mut shard.queues.shown {
                let mut replies = Replies::default();
                if store.select(queue.database).is_ok() {
                    // Those for other types fail.
                    for command in ["LLEN", "ZCARD", "XLEN"] {
                        store.execute(&[command.as_bytes(), &queue.key], &mut replies);
                    }
                }
                store.select_all();
                let length = |reply| if let Reply::Integer(length) = reply { length } else { 0 };
                queue.length = replies.take().into_iter().map(length).sum();
            }
        }
    }

    /// Writes a line for each queue: its home, its length, and the clients of this site that wait for it.
    pub(crate) fn write_queues(&self, text: &mut String) -> fmt::Result {
        let all = self.shards().flat_map(|shard| shard.queues.shown.iter().map(move |queue| (shard, queue)));
        for (number, (shard, Queue { database, key, length })) in all.enumerate() {
            let home = shard.site.store.home_of(key).map_or("", |(_, home)| &home.site);
            let waiting = shard.queues.waiting.get(&(*database, key.clone())).unwrap_or(&0);
            let [home, name] = [home.as_bytes(), key].map(|name| percent_encode(name, SPECIAL));
            write!(text, "queue{number}:home={home},db={database},key={name},length={length},")?;
            write!(text, "waiting_clients={waiting}\r\n")?;
        }
        Ok(())
    }
}
