//! `QUIPU.ONCE`, which gives its transaction an id.

pub(crate) mod writes;

use crate::commands::counter::once::{EMPTY_ID, require_home};
use crate::protocol::{Args, ErrorReply, Output, Result, integer, is, reply};
use crate::store::transaction::OnceStage;
use crate::store::{Portable, Store};
use crate::types::transaction::{IdHash, TransactionIds};

const NOT_IN_TRANSACTION: &str =
    "ERR QUIPU.ONCE must be the first command of a transaction: send it after MULTI";

const OTHER_COMMANDS: &str = "ERR this id belongs to a transaction with other commands or keys: give each transaction its own id";

const OTHER_INCREMENTS: &str = "ERR this id belongs to a transaction with other amounts or keys: give each transaction its own id";

/// Returns true if the arguments of `QUIPU.ONCE` have the option `LOCAL`.
pub(crate) fn is_local(args: &[impl AsRef<[u8]>]) -> bool {
    matches!(args, [_, _, option] if is(option.as_ref(), "local"))
}

/// Returns true if the arguments of `QUIPU.ONCE` ask for a decision.
pub(crate) fn is_decision(args: &[impl AsRef<[u8]>]) -> bool {
    args.len() > 2 && !is_local(args)
}

/// `QUIPU.ONCE key id [LOCAL | DECIDE [EX seconds]]`: replies with 1 if the id is new, and otherwise with 0.
pub(crate) fn once(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (is_decision, until) = match args[2..] {
        _ if !is_decision(args) => (false, None),
        [decide] if is(decide, "decide") => (true, None),
        [decide, ex, seconds] if is(decide, "decide") && is(ex, "ex") => {
            (true, Some(deadline(seconds, store.now())?))
        }
        _ => return Err(ErrorReply::MISUSE),
    };
    let OnceStage::Announced {
        fingerprint,
        increments,
    } = store.once
    else {
        return Err(NOT_IN_TRANSACTION.into());
    };
    if args[1].is_empty() {
        return Err(EMPTY_ID.into());
    }

    let (key, id) = (args[0], id_hash(&sha1_smol::Sha1::from(args[1])));
    let ids = store.keys.object(key).and_then(|it| it.transaction_ids());
    if let Some(record) = ids.and_then(|ids| ids.get(id)) {
        // Without `LOCAL`, a retry may add to the keys of a later period.
        let first = record.kind.fingerprint();
        if increments.has_other_amounts(first)
            || is_local(args) && increments.has_other_names(first)
        {
            return Err(OTHER_INCREMENTS.into());
        }

        store.once = match record.outcome() {
            None if !is_decision => OnceStage::RepeatedCount,
            Some(outcome) if is_decision && outcome.fingerprint == fingerprint => {
                OnceStage::RepeatedDecision(outcome.reply.clone())
            }
            _ => return Err(OTHER_COMMANDS.into()),
        };
        return reply(out, 0_i64);
    }

    if is_decision {
        require_home(store, key)?;
        store.begin_decision(key, id, fingerprint, until);
    } else {
        store.begin_count(key, id, increments);
    }
    reply(out, 1_i64)
}

/// Returns the first bytes of a hash.
pub(crate) fn id_hash(hasher: &sha1_smol::Sha1) -> IdHash {
    *hasher
        .digest()
        .bytes()
        .first_chunk()
        .expect("a hash has 20 bytes")
}

fn deadline(seconds: &[u8], now: u64) -> Result<u64> {
    let seconds = u64::try_from(integer(seconds)?).ok().filter(|it| *it > 0);
    seconds
        .and_then(|seconds| seconds.checked_mul(1000)?.checked_add(now))
        .ok_or_else(|| ErrorReply::expire_time("quipu.once"))
}

impl Portable for TransactionIds {
    /// Readers never see the ids, so a copy has none.
    fn copy_to(&self, _: &mut Store, _: &[u8]) {}
}
