//! `XDELEX` and `XACKDEL`: removals that specify what happens to the references of consumer groups.

use super::parse_id;
use crate::commands::stream::writes::{change_group, cut_entries};
use crate::protocol::{Args, ErrorReply, OptionParser, Output, Result, at_least, choice, reply};
use crate::store::Store;
use crate::store::class::STREAM;
use crate::types::Stream;
use crate::types::stream::groups::GroupChange;
use crate::types::stream::id::Id;

// The integer replies for one id, as in Redis.
const NOT_FOUND: i64 = -1;
const REMOVED: i64 = 1;
const STILL_REFERENCED: i64 = 2;

/// The effect of a removal on entries that consumer groups refer to.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum References {
    /// `KEEPREF`: removed entries stay in the pending lists.
    #[default]
    Keep,
    /// `DELREF`: removed entries also leave the pending lists of all groups.
    Delete,
    /// `ACKED`: only entries that all groups have read and acknowledged are removed.
    Acked,
}

impl References {
    pub(crate) fn parse(arg: &[u8]) -> Option<Self> {
        choice(
            arg,
            &[
                ("keepref", Self::Keep),
                ("delref", Self::Delete),
                ("acked", Self::Acked),
            ],
        )
    }
}

/// `XDELEX key [KEEPREF|DELREF|ACKED] IDS count id...`.
pub(crate) fn xdelex(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    delete(store, args[0], None, &args[1..], out)
}

/// `XACKDEL key group [KEEPREF|DELREF|ACKED] IDS count id...`.
pub(crate) fn xackdel(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    delete(store, args[0], Some(args[1]), &args[2..], out)
}

/// Removes entries. With a group, only its pending entries are acknowledged and removed.
fn delete(
    store: &mut Store,
    key: &[u8],
    group: Option<&[u8]>,
    options: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    let stream = store.part::<Stream>(key)?;
    let (references, ids) = parse(options)?;
    if stream.is_none_or(|stream| group.is_some_and(|name| stream.group(name).is_none())) {
        return reply(out, vec![NOT_FOUND; ids.len()]);
    }
    let ids = ids
        .iter()
        .map(|text| parse_id(text, 0))
        .collect::<Result<Vec<_>>>()?;

    let mut has_removed = false;
    let results: Vec<_> = ids
        .into_iter()
        .map(|id| delete_one(store, key, group, references, id, &mut has_removed))
        .collect();
    if has_removed {
        store.raise(STREAM, "xdel", key);
    }
    reply(out, results)
}

/// Acknowledges one entry for `group`, if there is one, and removes it as `references` allows. Returns the reply
/// for the id. Sets `has_removed` if the entry existed and was removed.
fn delete_one(
    store: &mut Store,
    key: &[u8],
    group: Option<&[u8]>,
    references: References,
    id: Id,
    has_removed: &mut bool,
) -> i64 {
    if group.is_some_and(|name| !acknowledge(store, key, name, id)) {
        return NOT_FOUND;
    }
    let Ok(Some(stream)) = store.part::<Stream>(key) else {
        return NOT_FOUND;
    };

    let exists = stream.has_entry(id);
    match references {
        References::Acked if stream.is_referenced(id) => return STILL_REFERENCED,
        References::Delete => {
            let pending = stream
                .groups()
                .filter(|group| group.pending.at(id).is_some());
            for name in pending.map(|group| group.name.clone()).collect::<Vec<_>>() {
                acknowledge(store, key, &name, id);
            }
        }
        References::Keep | References::Acked => {}
    }

    if exists {
        cut_entries(store, key, vec![(id, None)]);
        *has_removed = true;
    }
    if exists || group.is_some() {
        REMOVED
    } else {
        NOT_FOUND
    }
}

/// Acknowledges an entry for a group. Returns false if it is not pending there.
fn acknowledge(store: &mut Store, key: &[u8], name: &[u8], id: Id) -> bool {
    let group = store
        .part::<Stream>(key)
        .ok()
        .flatten()
        .and_then(|stream| stream.group(name));
    let is_pending = group.is_some_and(|group| group.pending.at(id).is_some());
    if is_pending {
        change_group(store, key, name, 0, GroupChange::Acknowledge(vec![id]));
    }
    is_pending
}

/// Parses the options, which can come in any order. Returns the ids as text.
fn parse(args: Args<'_>) -> Result<(References, Args<'_>)> {
    let mut references = None;
    let mut ids = None;
    let mut options = OptionParser(args);
    while let [option, rest @ ..] = options.0 {
        if let Some(count) = options.value("ids") {
            let count = at_least(1, count, "ERR Number of IDs must be a positive integer")?;
            let too_few = "ERR The `numids` parameter must match the number of arguments";
            let (listed, rest) = options.0.split_at_checked(count).ok_or(too_few)?;
            ids = Some(listed);
            options.0 = rest;
        } else if references.is_none()
            && let Some(parsed) = References::parse(option)
        {
            references = Some(parsed);
            options.0 = rest;
        } else {
            return Err(ErrorReply::SYNTAX);
        }
    }
    Ok((
        references.unwrap_or_default(),
        ids.ok_or(ErrorReply::SYNTAX)?,
    ))
}
