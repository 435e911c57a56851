//! The writes of states: joins, settlements, copies and restored dumps.
//!
//! A *settlement* replicates a site's whole state to end a *dispute*: different contents under one id, after two
//! clients have written with the same replica id.

use quipu_crdt::dynamic::{AnyError, AnyState};
use quipu_crdt::wire::DecodeError;
use quipu_rdb::Value;
use serde_bytes::Bytes;

use crate::protocol::{ErrorReply, Result, STATE_MISMATCH};
use crate::store::{Portable, Store};
use crate::types::state::{DUMP_PREFIX, Generations, StateChange};
use crate::types::{AnyChange, Change};

/// Maximum number of states that are settled at a time.
const MAX_SETTLED: usize = 8;

/// Joins an encoded delta or state into the state under a key, and replicates only the part that is new. Returns
/// true if the key has changed.
///
/// Fails if the state would grow beyond `limit` bytes. For an existing state, that may be judged by an estimate that
/// errs on the high side. An empty delta creates a missing key only if `creates` is true.
pub(super) fn join_state(
    store: &mut Store,
    key: &[u8],
    bytes: &[u8],
    limit: usize,
    creates: bool,
) -> Result<bool> {
    let current = store.part(key)?.and_then(Generations::visible);
    let mut delta = AnyState::decode(bytes).map_err(|error| decode_error("delta", &error))?;

    let Some(current) = current else {
        if delta.is_bottom() && !creates {
            return Ok(false);
        }
        drop_early_events(store, &mut delta)?;
        let state = delta.encode();
        if state.len() > limit {
            return Err(too_large(state.len(), limit));
        }
        store.open_for_write(key);
        write(store, key, StateChange::Create(Bytes::new(&state)));
        return Ok(true);
    };

    let Some(mut changes) = current
        .state()
        .delta_from(&delta)
        .map_err(|error| decode_error("delta", &error))?
    else {
        return Ok(false);
    };
    drop_early_events(store, &mut changes)?;
    changes.keep_defaults_of(current.state());
    let encoded = changes.encode();
    if let Some(size) = current.excess(&changes, encoded.len(), limit, store.now()) {
        return Err(too_large(size, limit));
    }
    write(store, key, StateChange::Join(Bytes::new(&encoded)));
    Ok(true)
}

/// Resolves a few of the states in which sites may differ, because clients have shared a replica id. For each, this
/// site replicates its whole state. A site that accepts writes must call this regularly.
pub fn settle_disputes(store: &mut Store) {
    for _ in 0..MAX_SETTLED {
        let Some(cell) = store.keys.take_disputed() else {
            return;
        };
        let due = store.keys.at(cell).and_then(|(key, content)| {
            let generations = content.part::<Generations>()?;
            Some((
                generations.dispute.due_round()?,
                generations.visible()?.encode(),
                key.to_vec(),
            ))
        });
        if let Some((round, state, key)) = due {
            let state = Bytes::new(&state);
            write(store, &key, StateChange::Settle { round, state });
        }
    }
}

/// Returns the reply for a delta or a version that the library has refused. `what` names the argument.
pub(super) fn decode_error(what: &str, error: &AnyError) -> ErrorReply {
    // The message can contain names that users have chosen, and an error reply must be one line.
    let cause = error.to_string().replace(char::is_control, " ");
    match error {
        AnyError::Mismatch { .. }
        | AnyError::Decode(DecodeError::Kind { .. } | DecodeError::Parameters) => {
            format!("{STATE_MISMATCH}: {cause}")
        }
        _ => format!("BADSTATE the {what} is damaged or not from quipu-crdt: {cause}"),
    }
    .into()
}

fn too_large(size: usize, limit: usize) -> ErrorReply {
    format!("TOOLARGE the state would take about {size} bytes, and the limit is {limit}").into()
}

/// Drops the events of a fast clock, which would close the present window of a counter for all readers. Only the site
/// that receives a delta does this, so all sites join the same changes.
///
/// Fails if nothing else is left. Other changes are accepted, so that a wrong clock does not block the edits of a text.
fn drop_early_events(store: &Store, changes: &mut AnyState) -> Result {
    let now = store.now().saturating_add(store.lag());
    match changes.drop_early_events(now) {
        Some(time) if changes.is_bottom() => {
            let seconds = time.saturating_sub(now) / 1000;
            let message = format!(
                "ERR the events are {seconds} s in the future: correct the clock of the device or of this site"
            );
            Err(message.into())
        }
        _ => Ok(()),
    }
}

fn write(store: &mut Store, key: &[u8], change: StateChange<'_>) {
    store.change(&Change::Part {
        key: Bytes::new(key),
        change: AnyChange::State(change),
    });
}

/// Returns the state in a value of `RESTORE`, if `DUMP` or `SAVE` has written one there.
fn dumped_state(value: &Value) -> Option<AnyState> {
    let Value::String(text) = value else {
        return None;
    };
    AnyState::decode(text.strip_prefix(DUMP_PREFIX)?).ok()
}

impl Portable for Generations {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        if let Some(content) = self.visible() {
            write(
                store,
                key,
                StateChange::Create(Bytes::new(&content.encode())),
            );
        }
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let state = dumped_state(value)?.encode();
        write(store, key, StateChange::Create(Bytes::new(&state)));
        Some(())
    }
}
