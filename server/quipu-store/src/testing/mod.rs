//! Helpers for unit tests: they create stores, execute commands, and pass frames between stores.
//!
//! Tests of more than a few steps at several sites use a [`Cluster`].

mod cluster;

use quipu_crdt::{NodeName, ReplicaId};

use crate::causal::Author;
use crate::types::Change;
use crate::{Database, FORMAT, Frame, Receipt, Replies, Reply, Store, execute};

pub(crate) use cluster::Cluster;

/// Returns an empty store that writes the latest format.
pub(crate) fn store(name: &str, incarnation: u64) -> Store {
    let mut store = Store::new(id(name, incarnation), 7);
    store.upgrade_format(FORMAT);
    store
}

/// Returns an empty store that writes the latest format, with its clock at a time.
pub(crate) fn store_at(name: &str, incarnation: u64, time: u64) -> Store {
    let mut store = store(name, incarnation);
    store.set_time(time);
    store
}

/// Returns the empty stores of the sites `paris` and `tokyo`.
pub(crate) fn pair() -> [Store; 2] {
    ["paris", "tokyo"].map(|name| store(name, 1))
}

pub(crate) fn call(store: &mut Store, args: &[&[u8]]) -> Reply {
    call_in(store, Database::STORED, args)
}

pub(crate) fn call_in(store: &mut Store, database: Database, args: &[&[u8]]) -> Reply {
    let mut replies = Replies::default();
    execute(store, database, args, &mut replies);
    replies.take().remove(0)
}

/// Splits a command line at spaces, executes it, and returns the reply.
pub(crate) fn say(store: &mut Store, line: &str) -> Reply {
    let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
    call(store, &args)
}

/// Executes commands that are separated by semicolons.
pub(crate) fn say_all(store: &mut Store, lines: &str) {
    for line in lines.split("; ") {
        say(store, line);
    }
}

pub(crate) fn ok() -> Reply {
    Reply::Status("OK".into())
}

pub(crate) fn bulk(text: &str) -> Reply {
    Reply::Bulk(text.into())
}

/// Takes the frames that a store has not handed out yet.
pub(crate) fn frames_of(store: &mut Store) -> Vec<Frame> {
    store.take_frames().collect()
}

/// Lets a store receive frames, all of which it must apply.
#[track_caller]
pub(crate) fn apply(store: &mut Store, frames: &[Frame]) {
    for frame in frames {
        assert_eq!(store.receive(&frame.bytes), Ok(Receipt::Applied));
    }
}

/// Applies all frames that a store lacks and can apply, whatever their order.
pub(crate) fn receive_all(store: &mut Store, frames: &[Frame]) {
    loop {
        let applied = frames
            .iter()
            .filter(|frame| store.receive(&frame.bytes) == Ok(Receipt::Applied));
        if applied.count() == 0 {
            return;
        }
    }
}

/// Relabels frames with an older format. Their changes must exist in that format.
pub(crate) fn in_format(format: u8, frames: Vec<Frame>) -> Vec<Frame> {
    let relabel =
        |frame: Frame| Frame::from_bytes([&[format], &frame.bytes[1..]].concat()).unwrap();
    frames.into_iter().map(relabel).collect()
}

/// Removes a key with [`Change::UnlinkMaps`], which does not list the sums in its fields and scores.
pub(crate) fn unlink_without_list(store: &mut Store, key: &str) {
    let key = key.as_bytes();
    if !store.has(key) {
        return;
    }

    store.seal();
    let change = Change::UnlinkMaps {
        key: serde_bytes::Bytes::new(key),
        found: Vec::new(),
    };
    let dot = store.append(&change);
    let seen = &store.history.all_known().to_vec();
    store.apply_change(&change, &Author { dot, seen }, FORMAT, false);
    store.delete(key);
}

/// Returns an empty store that takes itself for the only site, and so writes patches in place of edits.
pub(crate) fn single_store(name: &str) -> Store {
    let mut store = store(name, 1);
    store.update_stable(&[]);
    store
}

/// Passes the new frames of one store to another, and returns the receipts.
pub(crate) fn pass(from: &mut Store, to: &mut Store) -> Vec<Receipt> {
    from.take_frames()
        .map(|frame| to.receive(&frame.bytes).unwrap())
        .collect()
}

/// Returns a new incarnation that is restored from a snapshot of `store`.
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
