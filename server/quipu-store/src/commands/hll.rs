//! `PFADD`, `PFCOUNT` and `PFMERGE`. Merging the HLLs of all sites adds no error to the estimate.

use quipu_rdb::{Value, hash_for_hll, read_hll};
use serde_bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::keyspace::{Content, NEVER};
use crate::protocol::{Args, ErrorReply, OK, Output, Result, reply};
use crate::store::class::STRING;
use crate::store::{Portable, Store};
use crate::types::hll::registers::{Ranks, Register, pack};
use crate::types::hll::{Hll, HllChange};
use crate::types::{AnyChange, Change, Few, Kind};

const WRONG_TYPE: ErrorReply =
    ErrorReply::new("WRONGTYPE Key is not a valid HyperLogLog string value.");

/// Decodes the ranks of an HLL that a tool has copied with `GET` and `SET`. Returns `None` if the key holds no string,
/// and fails if it holds any other string.
fn ranks_in_string(store: &Store, key: &[u8]) -> Result<Option<Vec<u8>>> {
    if store.get(key).and_then(Content::kind) != Some(Kind::String) {
        return Ok(None);
    }
    let ranks = store.string(key)?.and_then(|string| read_hll(&string));
    ranks.map(Some).ok_or(WRONG_TYPE)
}

/// Converts an HLL that was copied as a string into registers. Its expiry stays.
fn convert_string(store: &mut Store, key: &[u8]) -> Result {
    if let Some(ranks) = ranks_in_string(store, key)? {
        let expiry = store.get(key).map_or(NEVER, Content::expiry);
        store.reset_key(key);
        add_ranks(store, key, ranks);
        if expiry != NEVER {
            store.set_expiry(key, expiry);
        }
    }
    Ok(())
}

pub(crate) fn pfadd(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let hll = if let Ok(hll) = store.part::<Hll>(args[0]) {
        hll
    } else {
        convert_string(store, args[0])?;
        store.part(args[0])?
    };

    // Using Redis's hash function lets an HLL be copied to Redis and back without counting elements twice. An HLL
    // with elements from before format 5 keeps the hash of `quipu-crdt`.
    let is_legacy = hll.is_some_and(|hll| hll.has_legacy_hash(&store.history));
    let hash = if is_legacy { xxh3_64 } else { hash_for_hll };
    let mut raised: Few<Register> = args[1..]
        .iter()
        .map(|element| Register::of_hash(hash(element)))
        .filter(|register| !hll.is_some_and(|hll| hll.covers(*register)))
        .collect();

    let is_changed = hll.is_none() || !raised.is_empty();
    if is_changed {
        store.open_for_write(args[0]);
        add_packed(store, args[0], &pack(&mut raised));
        store.raise(STRING, "pfadd", args[0]);
    }
    reply(out, is_changed)
}

/// Returns the union of the HLLs under some keys, whether they are stored as registers or as strings.
fn union(store: &Store, keys: &[&[u8]]) -> Result<Ranks> {
    let mut union = Ranks::default();
    let mut hlls = Vec::new();
    for key in keys {
        match store.part::<Hll>(key) {
            Ok(hll) => hlls.extend(hll),
            Err(error) => union.raise_all(ranks_in_string(store, key)?.ok_or(error)?),
        }
    }
    Hll::raise_union(&hlls, &mut union);
    Ok(union)
}

pub(crate) fn pfcount(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let count = match args {
        [key] if let Ok(hll) = store.part::<Hll>(key) => hll.map_or(0, Hll::count),
        _ => union(store, args)?.count(),
    };
    reply(out, usize::try_from(count).unwrap_or(usize::MAX))
}

pub(crate) fn pfmerge(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let known = union(store, &[key])?;
    let mut raised = union(store, &args[1..])?;
    convert_string(store, key)?;

    // Adding the destination's own registers again would undo a concurrent removal.
    raised.subtract(&known);
    let packed = raised.pack();
    if packed.is_empty() && store.has(key) {
        store.notify(key);
    } else {
        store.open_for_write(key);
        add_packed(store, key, &packed);
    }
    store.raise(STRING, "pfadd", key);
    reply(out, OK)
}

/// Adds the rank of each register.
fn add_ranks(store: &mut Store, key: &[u8], ranks: Vec<u8>) {
    let mut all = Ranks::default();
    all.raise_all(ranks);
    add_packed(store, key, &all.pack());
}

fn add_packed(store: &mut Store, key: &[u8], packed: &[u8]) {
    store.change(&Change::Part {
        key: Bytes::new(key),
        change: AnyChange::Hll(HllChange::Add(Bytes::new(packed))),
    });
}

impl Portable for Hll {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        add_packed(store, key, &self.ranks().pack());
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let Value::String(text) = value else {
            return None;
        };
        add_ranks(store, key, read_hll(text)?);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use crate::Reply;
    use crate::testing::{call, say, store};

    #[test]
    fn an_hll_is_copied_as_a_string() {
        let mut store = store("paris", 1);
        store.set_time(1_000_000);
        say(&mut store, "PFADD k a b");
        let Reply::Bulk(bytes) = say(&mut store, "GET k") else {
            panic!("no string")
        };
        assert_eq!(
            say(&mut store, "STRLEN k"),
            Reply::Integer(i64::try_from(bytes.len()).unwrap())
        );
        call(&mut store, &[b"SET", b"copy", &bytes, b"EX", b"100"]);
        for (command, reply) in [
            ("PFCOUNT copy k", 2),
            ("PFADD copy b", 0),
            ("PFADD copy c", 1),
            ("PFCOUNT copy", 3),
            ("TTL copy", 100),
        ] {
            assert_eq!(say(&mut store, command), Reply::Integer(reply), "{command}");
        }
        // Editing single bytes would corrupt the registers.
        assert!(matches!(say(&mut store, "APPEND k x"), Reply::Error(_)));
        call(&mut store, &[b"SET", b"copy", &bytes]);
        say(&mut store, "PFMERGE copy k");
        assert_eq!(say(&mut store, "GET copy"), Reply::Bulk(bytes));
    }
}
