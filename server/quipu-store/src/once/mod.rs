//! The host's part in a transaction that begins with `QUIPU.ONCE`.
//!
//! The client's site [classifies](classify) the transaction, and adds the option [`DECIDE`] to a decision. The site
//! that runs it calls [`begin`], runs the commands while it [may continue](may_continue), and calls [`end`].

use std::collections::BTreeSet;

use crate::commands::transaction::writes::correct_before_reset;
pub use crate::commands::transaction::writes::{
    correct_all_duplicates, correct_duplicates, review_duplicates,
};
use crate::commands::transaction::{self, id_hash};
use crate::database::Database;
use crate::dispatch::key_spec::KeyRange;
use crate::dispatch::{CommandSpec, PoppedKeys};
use crate::protocol::{ErrorReply, is};
use crate::store::Store;
use crate::store::transaction::OnceStage;
use crate::types::transaction::{CountFingerprint, IdHash};

/// The option of `QUIPU.ONCE` that makes its transaction a decision.
pub const DECIDE: &[u8] = b"DECIDE";

/// The length of a call of `QUIPU.ONCE` without options.
pub const PLAIN_CALL: usize = 3;

const COMMAND: &str = "quipu.once";

/// The commands without keys that may precede a write of a count. Others can seal its frame.
const SESSION_READS: [&str; 5] = ["ping", "echo", "time", "quipu.token", "quipu.read-after"];

/// The idempotent writes that replace a value.
const OVERWRITES: [&str; 7] = ["set", "setex", "psetex", "mset", "hset", "hmset", "zadd"];

/// A time that has passed at every site, in milliseconds. The real time could give a retry another kind.
const PAST: u64 = 1_700_000_000_000;

/// Maximum size of the arguments of a count, in bytes. A larger transaction runs as
/// a decision, whose memory the home limits.
const MAX_COUNT_BYTES: usize = 16 << 20;

/// The kind of a transaction with an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnceKind {
    /// It runs where it would run without the id.
    Count {
        /// The index of the last write. The commands after it can seal the frame, so they follow [`end`].
        last_write: usize,
    },
    /// It runs at the home of the id's key.
    Decision,
    /// It would be a decision, but has the option `LOCAL`. It does not run.
    Refused(NeedsHome),
}

/// The reason why a transaction cannot be a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeedsHome {
    /// The command with this name cannot run at two sites.
    Command(&'static str),
    /// The transaction reads a key and then resets it, so a retry needs the first reply.
    Reset,
    /// The arguments are too large.
    Size,
    /// A key is strong.
    StrongKey,
    /// The transaction relies on the order of the home, as after `WATCH`.
    Order,
}

impl From<NeedsHome> for ErrorReply {
    fn from(reason: NeedsHome) -> Self {
        let reason = match reason {
            NeedsHome::Command(name) => &format!("this call of {}", name.to_uppercase()),
            NeedsHome::Reset => "a key that is read and then reset",
            NeedsHome::Size => "more than 16 MB of arguments",
            NeedsHome::StrongKey => "a strong key",
            NeedsHome::Order => "WATCH, or a command that the home must order",
        };
        format!("ERR a transaction with {reason} needs the home, so QUIPU.ONCE cannot be LOCAL")
            .into()
    }
}

/// Returns the kind of a transaction, or `None` if it has no id. The kind depends only on the commands, so it is the
/// same for a retry at any site.
pub fn classify(queue: &[(&CommandSpec, Vec<Vec<u8>>)]) -> Option<OnceKind> {
    let (_, first) = queue
        .first()
        .filter(|(command, _)| command.name == COMMAND)?;
    if transaction::is_decision(&first[1..]) {
        return Some(OnceKind::Decision);
    }

    let last_write = queue.iter().rposition(|(command, _)| command.writes)?;
    let is_local = is_local(queue);
    Some(match check_count(queue, last_write, is_local) {
        Ok(()) => OnceKind::Count { last_write },
        Err(reason) if is_local => OnceKind::Refused(reason),
        Err(_) => OnceKind::Decision,
    })
}

/// Returns true if a transaction has an id with the option `LOCAL`. It never leaves the site of its client.
pub fn is_local(queue: &[(&CommandSpec, Vec<Vec<u8>>)]) -> bool {
    matches!(queue, [(command, call), ..] if command.name == COMMAND && transaction::is_local(&call[1..]))
}

fn check_count(
    queue: &[(&CommandSpec, Vec<Vec<u8>>)],
    last_write: usize,
    is_local: bool,
) -> Result<(), NeedsHome> {
    for (command, call) in &queue[1..=last_write] {
        let args = &call[1..];
        let can_repeat = if command.writes {
            command.repetition(args).is_some()
                || is_local && command.local_repetition(args).is_some()
        } else {
            command.is_store() && command.key_range != KeyRange::NONE
                || SESSION_READS.contains(&command.name)
        };
        if !can_repeat {
            return Err(NeedsHome::Command(command.name));
        }
    }

    let bytes: usize = queue.iter().flat_map(|(_, call)| call).map(Vec::len).sum();
    if bytes > MAX_COUNT_BYTES {
        Err(NeedsHome::Size)
    } else if read_and_reset(&queue[1..=last_write]).is_empty() {
        Ok(())
    } else {
        Err(NeedsHome::Reset)
    }
}

/// Returns the keys that commands read, and then overwrite or remove. Only their reply has the old value.
fn read_and_reset<'a>(commands: &'a [(&CommandSpec, Vec<Vec<u8>>)]) -> Vec<&'a [u8]> {
    let mut read: BTreeSet<&[u8]> = BTreeSet::new();
    let mut reset = Vec::new();
    let mut popped = PoppedKeys::default();
    for (command, call) in commands.iter().skip_while(|(command, _)| command.writes) {
        let call: Vec<&[u8]> = call.iter().map(Vec::as_slice).collect();
        if !command.writes {
            read.extend(command.keys_of(&call));
        } else if OVERWRITES.contains(&command.name) {
            reset.extend(
                command
                    .keys_of(&call)
                    .into_iter()
                    .filter(|key| read.contains(key)),
            );
        }
        popped.add(command, &call[1..], PAST);
    }
    reset.extend(popped.into_keys());
    reset
}

/// Subtracts the duplicates in the keys that a transaction reads and resets. Call it before any transaction runs.
pub fn correct_reset_keys(
    store: &mut Store,
    database: Database,
    queue: &[(&CommandSpec, Vec<Vec<u8>>)],
) {
    if store.keys.has_contested_ids() {
        for key in read_and_reset(queue) {
            correct_before_reset(store, &database.name_of(key));
        }
    }
}

/// Prepares a transaction with these calls. Returns false, and does nothing, if it has no id.
pub fn begin(store: &mut Store, calls: &[Vec<impl AsRef<[u8]>>]) -> bool {
    let has_id = |call: &&Vec<_>| {
        call.first()
            .is_some_and(|name| is(AsRef::as_ref(name), COMMAND))
    };
    match calls.first().filter(has_id) {
        Some(first) if transaction::is_decision(&first[1..]) => {
            store.once = OnceStage::Announced {
                fingerprint: fingerprint(calls),
                increments: CountFingerprint::default(),
            };
        }
        Some(_) => begin_count(store, calls.iter().map(Vec::as_slice)),
        None => return false,
    }
    true
}

/// Prepares a transaction with these calls, which is known to be a count.
pub fn begin_count<'a, A: AsRef<[u8]> + 'a>(
    store: &mut Store,
    calls: impl Iterator<Item = &'a [A]>,
) {
    store.once = OnceStage::Announced {
        fingerprint: IdHash::default(),
        increments: CountFingerprint::of(calls),
    };
}

/// Returns false if `QUIPU.ONCE` has failed, or has found the outcome of an earlier decision.
pub const fn may_continue(store: &Store) -> bool {
    !matches!(
        store.once,
        OnceStage::Announced { .. } | OnceStage::RepeatedDecision(_)
    )
}

/// Ends a transaction, and records its id. `reply` is the recorded reply to `EXEC`, which a count may leave empty.
/// Returns the reply for the client: the first outcome for a repeated decision, and otherwise `reply`.
pub fn end(store: &mut Store, reply: Vec<u8>) -> Vec<u8> {
    store.end_transaction(reply)
}

/// Hashes the names and keys of the store's commands. A retry thus gets only replies that it has permission to read.
fn fingerprint(calls: &[Vec<impl AsRef<[u8]>>]) -> IdHash {
    let mut hasher = sha1_smol::Sha1::new();
    for call in calls {
        let call: Vec<&[u8]> = call.iter().map(AsRef::as_ref).collect();
        let Some(command) = CommandSpec::find(&call).filter(|it| it.takes(call.len())) else {
            continue;
        };

        // Clients choose between `EVAL` and `EVALSHA` for each attempt.
        let name = if command.is_script() {
            "eval"
        } else {
            command.name
        };
        for word in [name.as_bytes()].into_iter().chain(command.keys_of(&call)) {
            hasher.update(&(word.len() as u64).to_le_bytes());
            hasher.update(word);
        }
    }
    id_hash(&hasher)
}

#[cfg(test)]
mod tests;
