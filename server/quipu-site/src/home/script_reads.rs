//! The reads of forwarded scripts on keys that they do not declare, for clients that cache what they read.
//!
//! The asking site tracks the declared keys when it sends a script, but only the home sees the others. So the task
//! ends with `QUIPU.READS`, whose reply has each such read and the digest of its reply. The asking site tracks
//! their keys from then on. It also repeats the reads on its own store, because a key can have changed already.

use quipu_store::{
    CommandSpec, Output, Recording, Reply, Store, digest_of_reply, elements_of, play, split_replies,
};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::executor::decode;
use crate::protocol::{Task, arg_slices};

/// Maximum size of the list of one task, in bytes. It is in the log of every site.
const MAX_LIST: usize = 1 << 20;

/// Maximum size of a reply that gets a digest, in bytes. The keys of larger ones count as changed.
const MAX_REPLY: usize = 1 << 20;

/// A read of a script, as the home lists it.
#[derive(Serialize, Deserialize)]
struct ListedRead {
    database: usize,
    args: Vec<ByteBuf>,
    digest: Option<[u8; 20]>,
}

/// The reads of one task at its home.
#[derive(Default)]
pub(super) struct ReadList {
    reads: Vec<ListedRead>,
    /// The size of all reads so far, in bytes.
    bytes: usize,
    /// The keys that the running script declares, sorted.
    declared: Vec<Vec<u8>>,
}

/// The keys of a read that a script has not declared.
pub struct UndeclaredRead {
    /// The database of the keys.
    pub database: usize,
    /// The keys, as a client names them.
    pub keys: Vec<Vec<u8>>,
    /// True if this site's reply to the read differs from the one that the script got, or is too large to compare.
    pub is_stale: bool,
}

impl ReadList {
    pub(super) fn begin_script(&mut self, keys: &[&[u8]]) {
        self.declared = keys.iter().map(|key| key.to_vec()).collect();
        self.declared.sort_unstable();
    }

    /// Runs a command of the script with `run`, and lists it if it reads an undeclared key. Such a read runs twice if
    /// its reply exceeds [`MAX_REPLY`].
    pub(super) fn observe(
        &mut self,
        database: usize,
        command: &CommandSpec,
        args: &[&[u8]],
        out: &mut dyn Output,
        run: &mut dyn FnMut(&mut dyn Output),
    ) {
        let is_declared = |key: &&[u8]| {
            self.declared
                .binary_search_by(|known| known[..].cmp(key))
                .is_ok()
        };
        if command.writes || command.keys_of(args).iter().all(is_declared) {
            return run(out);
        }

        self.bytes += size_of::<ListedRead>() + args.iter().map(|arg| arg.len() + 1).sum::<usize>();
        if self.bytes > MAX_LIST {
            return run(out);
        }

        let reply = record(run);
        match &reply {
            Some(reply) => play(reply, out),
            None => run(out),
        }

        let args = args.iter().copied().map(ByteBuf::from).collect();
        self.reads.push(ListedRead {
            database,
            args,
            digest: reply.as_deref().map(digest_of_reply),
        });
    }

    /// Writes the reply to `QUIPU.READS`. It is null if there are too many reads.
    pub(super) fn write(&self, out: &mut dyn Output) {
        match postcard::to_vec(&self.reads) {
            Ok(list) if self.bytes <= MAX_LIST => out.bulk(&list),
            _ => out.null(),
        }
    }
}

/// Returns the reads that a result lists, or `None` if they are unknown. Repeats each on `store`, to find out whether
/// it is stale.
pub(crate) fn undeclared_reads(
    task: &Task,
    result: &[u8],
    store: &mut Store,
) -> Option<Vec<UndeclaredRead>> {
    let replies = if task.watched.is_some() {
        elements_of(result).unwrap_or_default()
    } else {
        result
    };
    let Some(reply) = split_replies(replies).nth(task.commands.len().checked_sub(1)?) else {
        // The commands have not run.
        return Some(Vec::new());
    };

    let [Reply::Bulk(list)] = &decode(reply)[..] else {
        return None;
    };
    let reads: Vec<ListedRead> = postcard::from_bytes(list).ok()?;
    reads.iter().map(|read| repeat(read, store)).collect()
}

/// Runs a read on the site's own store. Returns `None` if it is not a valid read.
fn repeat(read: &ListedRead, store: &mut Store) -> Option<UndeclaredRead> {
    let args = arg_slices(&read.args);
    let command = CommandSpec::find(&args).filter(|command| command.takes(args.len()))?;
    if command.writes || command.is_script() {
        return None;
    }

    let database = store.database(read.database).ok()?;
    let is_stale = read.digest.is_none_or(|digest| {
        let reply = record(&mut |out| quipu_store::run(store, database, command, &args[1..], out));
        reply.is_none_or(|reply| digest_of_reply(&reply) != digest)
    });
    let keys = command
        .keys_of(&args)
        .into_iter()
        .map(<[u8]>::to_vec)
        .collect();
    Some(UndeclaredRead {
        database: read.database,
        keys,
        is_stale,
    })
}

/// Returns the recorded reply of a read, unless it is too large.
fn record(run: &mut dyn FnMut(&mut dyn Output)) -> Option<Vec<u8>> {
    let mut reply = Recording::default();
    reply
        .within(MAX_REPLY, |reply| run(reply))
        .then_some(reply.0)
}
