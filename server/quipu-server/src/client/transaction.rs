//! The state of a client's transaction. `commands/transaction.rs` runs it.

use quipu_site::{Site, WatchedKey};
use quipu_store::CommandSpec;

use super::error::TransactionError;
use crate::server::Shards;

/// A client's transaction, and the keys that it watches.
#[derive(Default)]
pub(super) struct Transaction {
    stage: TransactionStage,
    /// True if a command could not be queued.
    has_queue_error: bool,
    /// The indexes of the queued `QUIPU.READ-AFTER` calls for which `EXEC` has not waited yet.
    preconditions: Vec<usize>,
    watched: Vec<WatchedKey>,
    /// The range of the watched keys.
    range: u16,
    /// The approximate memory of the queued commands, and of the watched keys.
    queued_bytes: usize,
    watched_bytes: usize,
}

/// A queued command with its arguments.
pub(super) type Queued = (&'static CommandSpec, Vec<Vec<u8>>);

/// The maximum size of the queued commands, in bytes. It is also that of one command.
const MAX_QUEUED: usize = 1 << 30;

/// The approximate memory of an argument or a watched key in addition to its bytes.
const OVERHEAD: usize = 48;

#[derive(Default)]
enum TransactionStage {
    #[default]
    None,
    /// After `MULTI`: the commands so far.
    Queueing(Vec<Queued>),
    /// `EXEC` executes the commands.
    Running,
}

impl Transaction {
    pub(super) fn open(&mut self) {
        self.stage = TransactionStage::Queueing(Vec::new());
    }

    /// Stops queueing, and returns the commands. Fails if one could not be queued, or no transaction is open.
    pub(super) fn take_queue(&mut self) -> Result<Vec<Queued>, TransactionError> {
        match std::mem::take(&mut self.stage) {
            TransactionStage::Queueing(queue) if !self.has_queue_error => Ok(queue),
            _ => Err(TransactionError::Aborted),
        }
    }

    /// Marks the transaction as running, and unwatches all keys.
    pub(super) fn start(&mut self, shards: &mut Shards) {
        self.unwatch(shards);
        self.stage = TransactionStage::Running;
    }

    /// Returns true between `MULTI` and `EXEC`.
    pub(super) const fn is_open(&self) -> bool {
        matches!(self.stage, TransactionStage::Queueing(_))
    }

    pub(super) const fn is_running(&self) -> bool {
        matches!(self.stage, TransactionStage::Running)
    }

    /// Returns the number of queued commands, if a transaction is open.
    pub(super) fn queued(&self) -> Option<usize> {
        self.is_open().then(|| self.commands().len())
    }

    pub(super) fn commands(&self) -> std::slice::Iter<'_, Queued> {
        if let TransactionStage::Queueing(queue) = &self.stage {
            queue.iter()
        } else {
            [].iter()
        }
    }

    /// Returns true if `EXEC` must first wait for a token.
    pub(super) const fn has_preconditions(&self) -> bool {
        !self.preconditions.is_empty() && !self.has_queue_error
    }

    /// Returns a queued call for which `EXEC` must wait. Each is returned once.
    pub(super) fn next_precondition(&mut self) -> Option<&Queued> {
        let index = self.preconditions.pop()?;
        self.commands().nth(index)
    }

    /// Makes `EXEC` fail, if a transaction is open.
    pub(super) const fn abort_at_exec(&mut self) {
        self.has_queue_error = self.is_open();
    }

    /// Returns true if a queued command can change something.
    pub(super) fn may_write(&self) -> bool {
        self.commands().any(|(command, _)| command.writes)
    }

    /// Adds a command to the queue, if a transaction is open. Fails if the queue would exceed [`MAX_QUEUED`], or if a
    /// command that begins a batch is not the first.
    pub(super) fn push(
        &mut self,
        command: &'static CommandSpec,
        args: &[&[u8]],
    ) -> Result<(), TransactionError> {
        let TransactionStage::Queueing(queue) = &mut self.stage else {
            return Ok(());
        };
        if !queue.is_empty() && command.begins_batch(&args[1..]) {
            return Err(TransactionError::BatchNotFirst(command.name));
        }

        let bytes = self.queued_bytes + args.iter().map(|arg| OVERHEAD + arg.len()).sum::<usize>();
        if bytes > MAX_QUEUED {
            return Err(TransactionError::TooLarge);
        }

        if command.name == "quipu.read-after" {
            self.preconditions.push(queue.len());
        }
        self.queued_bytes = bytes;
        queue.push((command, args.iter().map(|arg| arg.to_vec()).collect()));
        Ok(())
    }

    /// Returns the approximate memory of the transaction, in bytes.
    pub(super) const fn bytes(&self) -> usize {
        self.queued_bytes + self.watched_bytes
    }

    /// Returns the stored names of the watched keys.
    pub(super) fn watched(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.watched.iter().map(WatchedKey::name)
    }

    /// Drops the queue and the watched keys.
    pub(super) fn end(&mut self, shards: &mut Shards) {
        self.unwatch(shards);
        *self = Self::default();
    }

    pub(super) fn unwatch(&mut self, shards: &mut Shards) {
        if let Some(shard) = shards.get_mut(self.range) {
            for watched in &self.watched {
                shard.host.site_mut().unwatch(watched);
            }
        }
        self.watched.clear();
        self.watched_bytes = 0;
    }

    /// Watches a key, given by its stored name, in the site of `range`.
    pub(super) fn watch(&mut self, range: u16, site: &mut Site, key: Vec<u8>) {
        self.range = range;
        if self.watched.iter().all(|watched| watched.name() != key) {
            self.watched_bytes += 2 * (OVERHEAD + key.len());
            self.watched.push(site.watch(key));
        }
    }

    /// Returns true if keys of another range are watched.
    pub(super) const fn watches_other_range(&self, range: u16) -> bool {
        !self.watched.is_empty() && self.range != range
    }

    /// Returns true if a watched key was changed or has expired.
    pub(super) fn has_changed_key(&self, site: &Site) -> bool {
        self.watched.iter().any(|key| site.has_changed(key))
    }
}

pub(super) fn borrowed(args: &[Vec<u8>]) -> Vec<&[u8]> {
    args.iter().map(Vec::as_slice).collect()
}
