//! Commands that iterate over all keys. They combine the keys that the draft holds with the remaining keys
//! of its source.
//!
//! The *source* is the leader's real store. The draft *holds* a key once it has loaded it from there, even if the key
//! does not exist. Only the draft's version of a held key counts. The source keeps the list of the held keys.

use std::collections::BTreeSet;

use crate::commands::generic::databases::{check_flush, count_keys};
use crate::commands::generic::keys::{matching_keys, resume_scan, scan_keys_in};
use crate::database::Database;
use crate::dispatch::CommandSpec;
use crate::draft::state::{flush_unheld, held_names, holds, holds_all_of, load, open_frames};
use crate::frame::Parsed;
use crate::protocol::{Args, Output, Result, reply};
use crate::store::Store;

/// Number of random keys that `RANDOMKEY` tries before it lists all.
const MAX_TRIES: usize = 100;

type KeylessHandler = fn(&mut Store, &mut Store, Database, Args<'_>, &mut dyn Output) -> Result;

/// Executes a valid call of a command that needs all keys, and returns true if it has written the reply. Otherwise
/// the caller must run the command in the draft. For `FLUSHDB` and `FLUSHALL`, this has then removed the keys that
/// the draft did not hold.
pub(super) fn run(
    draft: &mut Store,
    source: &mut Store,
    database: Database,
    command: &CommandSpec,
    args: Args<'_>,
    out: &mut dyn Output,
) -> bool {
    let handle: KeylessHandler = match command.name {
        "keys" => keys,
        "scan" => scan,
        "dbsize" => dbsize,
        "randomkey" => randomkey,
        "flushdb" => return clear_unheld(draft, source, Some(database), args),
        "flushall" => return clear_unheld(draft, source, None, args),
        _ => return false,
    };

    // After this, every key that the draft does not hold is visible by both stores' clocks, or by neither.
    for name in source.keys.depending_on_time(draft.now()) {
        load(draft, source, &name);
    }
    if let Err(error) = handle(draft, source, database, args, out) {
        command.write_error(&error, args, out);
    }
    true
}

fn keys(
    draft: &mut Store,
    source: &mut Store,
    database: Database,
    args: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    reply(out, all_keys(draft, source, database, args[0]))
}

fn all_keys<'a>(
    draft: &'a Store,
    source: &'a Store,
    database: Database,
    pattern: &[u8],
) -> Vec<&'a [u8]> {
    let mut keys = matching_keys(source, database, pattern);
    keys.retain(|key| !holds(source, &database.name_of(key)));
    keys.extend(matching_keys(draft, database, pattern));
    keys
}

/// Pages through the source's cells, so a cursor outlives the draft's copies. The first page also has the keys that the
/// source lacks or is about to remove: their commit may give them a cell that the cursor has passed.
fn scan(
    draft: &mut Store,
    source: &mut Store,
    database: Database,
    args: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    let draft = &*draft;
    let source = &*source;
    let store_of = |name: &[u8]| if holds(source, name) { draft } else { source };
    let (scan, tag) = resume_scan(source, database, args)?;
    let (next, mut keys) = scan_keys_in(source, &store_of, database, &scan);

    if scan.is_first_page() {
        let removed = removed_by_open_frames(draft);
        let listed: BTreeSet<_> = keys.iter().copied().collect();
        let may_move = |key: &&[u8]| {
            let name = database.name_of(key);
            (!source.has(&name) || removed.contains(&*name)) && !listed.contains(key)
        };
        let (_, held) = scan_keys_in(draft, &|_| draft, database, &scan.whole());
        keys.extend(held.into_iter().filter(may_move));
    }
    reply(out, (scan.cursor_at(next, tag).to_string(), keys))
}

/// Returns the stored names from which the open frames remove anything.
fn removed_by_open_frames(draft: &Store) -> BTreeSet<Vec<u8>> {
    let mut names = BTreeSet::new();
    for frame in open_frames(draft) {
        if let Ok(Parsed { changes, .. }) = Parsed::parse(&frame.bytes) {
            let removals = changes.iter().filter(|change| !change.can_add_value());
            names.extend(removals.map(|change| change.key().to_vec()));
        }
    }
    names
}

fn dbsize(
    draft: &mut Store,
    source: &mut Store,
    database: Database,
    _: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    if holds_all_of(source, database) {
        return reply(out, count_keys(draft, database));
    }

    let both = count_keys(draft, database) + count_keys(source, database);
    let is_counted = |name: &&[u8]| database.key_of(name).is_some() && source.has(name);
    reply(out, both - held_names(source).filter(is_counted).count())
}

fn randomkey(
    draft: &mut Store,
    source: &mut Store,
    database: Database,
    _: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    let mut rng = draft.rng.fork();
    let draft = &*draft;
    let source = &*source;
    let [held, others] = [draft, source].map(|store| store.keys.cells_at(database.namespace()));

    let sample = |_| {
        let rank = rng.usize(..(held.len() + others.len()).max(1));
        let (store, cell) = match rank.checked_sub(held.len()) {
            None => (draft, held.nth(rank)?),
            Some(rank) => (source, others.nth(rank)?),
        };
        let (name, _) = store.keys.at(cell)?;
        // A held key counts only in the draft.
        let is_current = holds(source, name) == (rank < held.len());
        if is_current && store.has(name) {
            database.key_of(name)
        } else {
            None
        }
    };

    let sampled = (0..MAX_TRIES).find_map(sample);
    let key = sampled.or_else(|| rng.choice(all_keys(draft, source, database, b"*")));
    reply(out, key)
}

/// Removes the flushed keys that the draft does not hold. Always returns false, because the ordinary command then
/// removes the held keys and replies.
fn clear_unheld(
    draft: &mut Store,
    source: &mut Store,
    database: Option<Database>,
    mode: Args<'_>,
) -> bool {
    if check_flush(mode).is_ok() {
        flush_unheld(draft, source, database.map(Database::namespace));
    }
    false
}
