//! `QUIPU.STATE`: joins into a state, and reads it as a version, a delta or JSON.

pub(crate) mod orders;
pub(crate) mod writes;

use quipu_crdt::ReplicaId;
use quipu_crdt::dynamic::AnyState;

use crate::protocol::{Args, ErrorReply, Null, OptionParser, Output, Result, reply, unsigned};
use crate::store::Store;
use crate::store::class::GENERIC;
use crate::types::state::recent::RecentDeltas;
use crate::types::state::{Generations, MeasuredState};
use writes::{decode_error, join_state};

const REMOVED: ErrorReply = ErrorReply::new(
    "REMOVED the state of this generation was deleted, has expired or was replaced",
);
const NO_GENERATION: ErrorReply = ErrorReply::new(
    "BADSTATE the generation is damaged: send what QUIPU.STATE GENERATION returned",
);

/// `QUIPU.STATE JOIN key bytes [GENERATION generation] [MAXSIZE bytes] [CREATE]`: joins a delta or a state into the
/// key. Replies with 1 if the state has changed, and otherwise 0.
///
/// Fails if `generation` was removed, or if the state would exceed `MAXSIZE`. An empty delta creates a missing key only
/// with `CREATE`.
pub(crate) fn join(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut options = OptionParser(&args[2..]);
    let mut limit = usize::MAX;
    let mut creates = false;
    while options.has_more() {
        if let Some(known) = options.value("generation") {
            check_generation(store, args[0], known)?;
        } else if let Some(bytes) = options.value("maxsize") {
            limit = unsigned(bytes, "ERR MAXSIZE must be a number of bytes")?;
        } else if options.flag("create") {
            creates = true;
        } else {
            return Err(ErrorReply::MISUSE);
        }
    }

    let is_changed = join_state(store, args[0], args[1], limit, creates)?;
    if is_changed {
        store.raise(GENERIC, "join", args[0]);
    }
    reply(out, is_changed)
}

/// `QUIPU.STATE GET key`: replies with the value as JSON.
pub(crate) fn get(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(
        out,
        state_at(store, args[0])?.map(|state| state.to_json(store.now())),
    )
}

/// `QUIPU.STATE VERSION key`: replies with the encoded version, for `SINCE` at another replica.
pub(crate) fn version(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(out, state_at(store, args[0])?.map(AnyState::version))
}

/// `QUIPU.STATE SINCE key version`: replies with the delta that a replica with this version lacks.
pub(crate) fn since(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let Some(state) = state_at(store, args[0])? else {
        return reply(out, Null);
    };
    // Readers must not get deleted text. Drop it from the whole state first, because a delta alone does not always show
    // which of its text is deleted.
    let mut state = state.clone();
    state.drop_deleted_text();
    let delta = state
        .since(args[1])
        .map_err(|error| decode_error("version", &error))?;
    reply(out, delta.encode())
}

/// `QUIPU.STATE GENERATION key [known]`: replies with the key's generation. Fails if the generation `known`
/// was removed.
pub(crate) fn generation(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    match args {
        [_] => {}
        [key, known] => check_generation(store, key, known)?,
        _ => return Err(ErrorReply::MISUSE),
    }
    let creations = creations_at(store, args[0])?;
    reply(
        out,
        (!creations.is_empty()).then(|| generation_name(&creations)),
    )
}

/// `QUIPU.STATE CHANGES key cursor`: replies with a new cursor, and the delta since the given one. The delta
/// is empty if nothing has changed, and null if the cursor is unknown: the reader then needs `SINCE`.
///
/// A *cursor* is a position in the deltas that this site has applied to the key. The first call starts recording them.
pub(crate) fn changes(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let start = store.rng.u64(..);
    let Some(generations) = store.part::<Generations>(args[0])? else {
        return reply(out, Null);
    };

    let recent = generations.recent.get_or_init(|| RecentDeltas::new(start));
    let cursor = str::from_utf8(args[1])
        .ok()
        .and_then(|digits| u64::from_str_radix(digits, 16).ok());
    let delta = cursor
        .and_then(|cursor| recent.after(cursor))
        .and_then(|deltas| join_deltas(&deltas));

    out.array(2);
    out.bulk(format!("{:x}", recent.cursor()).as_bytes());
    reply(out, delta)
}

/// Returns the encoded join of encoded deltas: no bytes if there are none, and `None` if decoding fails.
fn join_deltas(deltas: &[&[u8]]) -> Option<Vec<u8>> {
    let [first, others @ ..] = deltas else {
        return Some(Vec::new());
    };
    if others.is_empty() {
        return Some(first.to_vec());
    }

    let mut all = AnyState::decode(first).ok()?;
    for delta in others {
        all.merge(&AnyState::decode(delta).ok()?);
    }
    Some(all.encode())
}

fn state_at<'a>(store: &'a Store, key: &[u8]) -> Result<Option<&'a AnyState>> {
    Ok(store
        .part(key)?
        .and_then(Generations::visible)
        .map(MeasuredState::state))
}

/// The id by which all sites know the change that created a generation.
type Creation = (ReplicaId, u64);

/// Returns the ids of the changes that created a key's generations, sorted.
fn creations_at(store: &Store, key: &[u8]) -> Result<Vec<Creation>> {
    let dots = store
        .part(key)?
        .into_iter()
        .flat_map(Generations::creations);
    let mut creations: Vec<_> = dots.map(|dot| store.history.wire_id(dot)).collect();
    creations.sort();
    Ok(creations)
}

/// Fails if all generations that the client names were removed: this site knows their creation, but no
/// longer has them. A site that lags or has lost its data cannot tell, and accepts the client's copy.
fn check_generation(store: &Store, key: &[u8], known: &[u8]) -> Result {
    let known = parse_name(known)
        .filter(|known| !known.is_empty())
        .ok_or(NO_GENERATION)?;
    let alive = creations_at(store, key)?;
    let is_removed =
        |creation: &Creation| store.knows_change(*creation) && !alive.contains(creation);
    if known.iter().all(is_removed) {
        Err(REMOVED)
    } else {
        Ok(())
    }
}

/// Returns the string that identifies a key's generations to clients. It is in hex, because the name of a site can be
/// any text.
fn generation_name(creations: &[Creation]) -> String {
    let bytes = postcard::to_vec(creations).expect("ids and numbers can always be encoded");
    hex::encode(bytes)
}

/// Decodes the result of [`generation_name`].
fn parse_name(name: &[u8]) -> Option<Vec<Creation>> {
    postcard::from_bytes(&hex::decode(name).ok()?).ok()
}
