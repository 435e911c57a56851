//! Tests of the public API, on real directories and in real processes.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod catch_ups;
mod datasets;
mod deleted_text;
mod deploys;
mod directories;
mod exchanges;
mod released;
mod service;
mod updates;
mod values;
mod watchers;

use quipu_crdt::PnCounterMap;
use quipu_replica::{Replica, State};
use tempfile::TempDir;

type Likes = PnCounterMap<String>;

fn open<T: State>(root: &TempDir, name: &str) -> Replica<T> {
    Replica::open(root.path().join(name), "shop", name).unwrap()
}

/// Synchronizes two replicas. Returns the size of each request together with its reply.
fn sync<T: State>(caller: &Replica<T>, peer: &Replica<T>) -> Vec<usize> {
    let mut sizes = Vec::new();
    let send = |request: &[u8]| {
        peer.answer(request)
            .inspect(|reply| sizes.push(request.len() + reply.len()))
    };
    caller.sync_with(peer.id().node.as_str(), send).unwrap();
    sizes
}

fn like(replica: &Replica<Likes>, amount: i64) {
    replica
        .update(|likes, me| likes.add(me, "post".into(), amount))
        .unwrap();
}

fn likes(replica: &Replica<Likes>) -> i128 {
    replica.read(|likes| likes.get("post")).unwrap()
}
