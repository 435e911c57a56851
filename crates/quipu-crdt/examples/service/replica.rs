//! This process's copy of the shop. A change is durable before a client or a peer can see it.

use std::net::SocketAddr;
use std::path::Path;
use std::process;
use std::sync::{Mutex, MutexGuard};

use quipu_crdt::{Lattice, NodeName, ReplicaId, Versioned, fresh_replica_id};

use crate::Result;
use crate::log::{Directory, Log};
use crate::shop::{Shop, ShopVersion};

pub(crate) struct Replica {
    id: ReplicaId,
    shop: Shop,
    log: Log,
}

impl Replica {
    /// Loads the shop from its directory, catches up with the peers, and chooses the replica id.
    ///
    /// A fresh id is always safe, but each one adds entries to the state. The stored id is safe only if no peer has
    /// a change of it that this replica lacks. The directory may be an old backup, so that is certain only when all
    /// peers have answered.
    pub(crate) fn open(
        name: &str,
        path: &Path,
        peers: &[SocketAddr],
        fetch: impl Fn(SocketAddr, &ShopVersion) -> Result<Shop>,
    ) -> Result<Self> {
        let directory = Directory::lock(path)?;
        let (stored_id, mut shop) = directory.load()?;

        let mut all_answered = true;
        for &peer in peers {
            match fetch(peer, &shop.version()) {
                Ok(delta) => shop.join(&delta),
                Err(_) => all_answered = false,
            }
        }

        // An id with another name comes from a copy of a peer's directory.
        let id = match stored_id {
            Some(id) if all_answered && id.node == NodeName::new(name) => id,
            _ => fresh_replica_id!(name),
        };
        let log = Log::create(directory, id, &shop)?;
        Ok(Self { id, shop, log })
    }

    pub(crate) fn id(&self) -> ReplicaId {
        self.id
    }

    pub(crate) fn shop(&self) -> &Shop {
        &self.shop
    }

    /// Makes a local change, and stores the delta that it returns.
    pub(crate) fn write(
        &mut self,
        change: impl FnOnce(&mut Shop, ReplicaId) -> Result<Shop>,
    ) -> Result<()> {
        let delta = change(&mut self.shop, self.id)?;
        self.persist(&delta);
        Ok(())
    }

    /// Joins and stores a peer's delta, unless it has nothing new.
    pub(crate) fn receive(&mut self, delta: &Shop) {
        if !self.shop.includes(delta) {
            self.shop.join(delta);
            self.persist(delta);
        }
    }

    /// Stores a delta that the shop already includes. On failure the process exits while it still holds the lock,
    /// so nobody sees the change that the disk lacks.
    fn persist(&mut self, delta: &Shop) {
        let stored = if self.log.is_full() {
            self.log.compact(self.id, &self.shop)
        } else {
            self.log.append(delta)
        };

        if let Err(error) = stored {
            eprintln!("error: cannot write the log: {error}; check the disk, and start again");
            process::exit(1);
        }
    }
}

pub(crate) fn lock(replica: &Mutex<Replica>) -> MutexGuard<'_, Replica> {
    replica
        .lock()
        .expect("no thread panics while it holds the lock")
}
