//! The state of the connections over which HTTP clients reach the ranges of other servers.
//!
//! The tasks and the messages are in `client/proxy/`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use tokio::sync::oneshot;

use crate::net::frame_queue::FrameQueue;
use crate::registry::{Clients, Push};

/// The minimum number of additions to a [`KeyReaders`] between two sweeps, which remove disconnected clients.
const MIN_SWEEP: usize = 1024;

/// The connections of one server.
#[derive(Default)]
pub(crate) struct Proxies {
    /// The connection to each address. All clients share it.
    pub(crate) links: BTreeMap<String, Rc<ProxyLink>>,
    /// For each range that was unavailable, the clients that must read its keys again.
    pub(crate) stranded: BTreeMap<u16, KeyReaders>,
}

/// The connection to one holder. Its state persists across reconnects.
#[derive(Default)]
pub(crate) struct ProxyLink {
    pub(crate) queue: FrameQueue,
    /// True from a failure until the connection is open again. Requests go to other holders meanwhile.
    pub(crate) is_down: Cell<bool>,
    /// The number of the latest request.
    pub(crate) last_request: Cell<u64>,
    /// The requests without an outcome, by their numbers.
    pub(crate) pending: RefCell<BTreeMap<u64, oneshot::Sender<ProxyOutcome>>>,
    /// The clients that wait for the holder's invalidations.
    pub(crate) readers: RefCell<KeyReaders>,
}

/// The outcome of the commands of one request.
#[derive(Serialize, Deserialize)]
pub(crate) enum ProxyOutcome {
    /// The encoded replies. With `is_last`, some may be missing, and the client's later commands must not run.
    Replied { replies: ByteBuf, is_last: bool },
    /// No command has run.
    NotRun,
    /// The commands may have run.
    Unknown,
}

/// The clients that have read each key. As with `CLIENT TRACKING`, each read gets at most one invalidation.
#[derive(Default)]
pub(crate) struct KeyReaders {
    by_key: BTreeMap<Vec<u8>, BTreeSet<u64>>,
    /// The number of entries that were added since the last sweep.
    added: usize,
    /// The number of entries that the last sweep has kept.
    kept: usize,
}

impl KeyReaders {
    pub(crate) fn add(&mut self, key: &[u8], client: u64, clients: &Clients) {
        self.added += usize::from(self.by_key.entry(key.to_vec()).or_default().insert(client));

        // A key that never changes would keep the ids of all its past readers.
        if self.added > self.kept.max(MIN_SWEEP) {
            self.by_key.retain(|_, readers| {
                readers.retain(|reader| clients.get(*reader).is_some());
                !readers.is_empty()
            });
            self.added = 0;
            self.kept = self.by_key.values().map(BTreeSet::len).sum();
        }
    }

    /// Sends an invalidation to the readers of a key, and forgets them.
    pub(crate) fn invalidate(&mut self, key: &[u8], clients: &Clients) {
        if let Some((key, readers)) = self.by_key.remove_entry(key) {
            notify(key, &readers, clients);
        }
    }

    pub(crate) fn invalidate_all(&mut self, clients: &Clients) {
        for (key, readers) in std::mem::take(self).by_key {
            notify(key, &readers, clients);
        }
    }
}

fn notify(key: Vec<u8>, readers: &BTreeSet<u64>, clients: &Clients) {
    let keys: Rc<[Vec<u8>]> = [key].into();
    for client in readers.iter().filter_map(|reader| clients.get(*reader)) {
        // A client that reads too slowly is disconnected.
        client.send(Push::Invalidation {
            keys: Some(Rc::clone(&keys)),
            is_redirected: false,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::{Level, Logger};
    use crate::registry::Client;

    #[test]
    fn the_readers_of_a_quiet_key_are_forgotten_when_they_have_left() {
        let mut clients = Clients::new(Logger::new(Rc::new(|_, _| {}), Level::Warning));
        let client = clients.add(Client::default());
        let mut messages = client.open_queue();
        let mut readers = KeyReaders::default();

        (client.id..10_000).for_each(|reader| readers.add(b"quiet", reader, &clients));
        assert!(readers.by_key[&b"quiet"[..]].len() <= MIN_SWEEP + 1);

        readers.invalidate(b"quiet", &clients);
        readers.invalidate_all(&clients);
        assert!(messages.try_recv().is_ok() && messages.try_recv().is_err());
    }
}
