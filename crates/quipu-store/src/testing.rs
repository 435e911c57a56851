//! Stores for unit tests.

use quipu_crdt::{NodeName, ReplicaId};

use crate::{Database, FORMAT, Receipt, Replies, Reply, Store, execute};

/// Returns an empty store that writes the latest format.
pub(crate) fn store(name: &str, incarnation: u64) -> Store {
    let mut store = Store::new(id(name, incarnation), 7);
    store.write_format(FORMAT);
    store
}

/// Returns the reply to a command.
pub(crate) fn call(store: &mut Store, args: &[&[u8]]) -> Reply {
    call_in(store, Database::STORED, args)
}

/// Returns the reply to a command in a database.
pub(crate) fn call_in(store: &mut Store, database: Database, args: &[&[u8]]) -> Reply {
    let mut replies = Replies::default();
    execute(store, database, args, &mut replies);
    replies.take().remove(0)
}

/// Returns the reply to a command whose arguments contain no space.
pub(crate) fn say(store: &mut Store, line: &str) -> Reply {
    call(store, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}

/// Returns an empty store that writes the oldest format.
pub(crate) fn old_store(name: &str) -> Store {
    Store::new(id(name, 1), 7)
}

/// Passes the new frames of one store to another, and returns the receipts.
pub(crate) fn pass(from: &mut Store, to: &mut Store) -> Vec<Receipt> {
    from.take_frames().map(|frame| to.receive(&frame.bytes).unwrap()).collect()
}

/// Returns a new incarnation with the content of a store.
pub(crate) fn restored(store: &Store, name: &str, incarnation: u64) -> Store {
    let mut new = Store::restore(id(name, incarnation), 7, &store.snapshot_head()).unwrap();
    for chunk in store.chunks(1000) {
        new.add_chunk(&chunk).unwrap();
    }
    new
}

pub(crate) fn id(name: &str, incarnation: u64) -> ReplicaId {
    ReplicaId::new(NodeName::new(name), incarnation)
}
