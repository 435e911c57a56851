//! `PFADD`, `PFCOUNT` and `PFMERGE`. Merging the HLLs of all sites adds no error to the estimate.

use quipu_crdt::{Lattice, wire};
use quipu_rdb::{Value, hash_for_hll, read_hll};
use serde_bytes::Bytes;

use super::{Hll, HllSketches, hll_of};
use crate::format::TIMED;
use crate::keyspace::{Content, NEVER};
use crate::protocol::{Args, ErrorReply, OK, Output, Result, reply};
use crate::store::class::STRING;
use crate::store::{Portable, Store};
use crate::types::{Change, Kind};

const WRONG_TYPE: ErrorReply =
    ErrorReply::new("WRONGTYPE Key is not a valid HyperLogLog string value.");

/// Returns the HLL under a key, whether it is stored as registers or as a string.
fn hll(store: &Store, key: &[u8]) -> Result<Option<Hll>> {
    match hll_in_string(store, key)? {
        None => Ok(store.part(key)?.map(HllSketches::union)),
        found => Ok(found),
    }
}

/// Decodes an HLL that a tool has copied with `GET` and `SET`. Returns `None` if the key holds no string, and fails
/// if it holds any other string.
fn hll_in_string(store: &Store, key: &[u8]) -> Result<Option<Hll>> {
    if store.get(key).and_then(Content::kind) != Some(Kind::String) {
        return Ok(None);
    }
    let ranks = store.string(key)?.and_then(|string| read_hll(&string));
    ranks.map(|ranks| Some(hll_of(&ranks))).ok_or(WRONG_TYPE)
}

/// Converts an HLL that was copied as a string into registers. Its expiry stays.
fn convert_string(store: &mut Store, key: &[u8]) -> Result {
    if let Some(hll) = hll_in_string(store, key)? {
        let expiry = store.get(key).map_or(NEVER, Content::expiry);
        store.reset_key(key);
        add_registers(store, key, &hll);
        if expiry != NEVER {
            store.set_expiry(key, expiry);
        }
    }
    Ok(())
}

pub(crate) fn pfadd(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let sketches = if let Ok(sketches) = store.part::<HllSketches>(args[0]) {
        sketches
    } else {
        convert_string(store, args[0])?;
        store.part(args[0])?
    };

    // Using Redis's hash function lets an HLL be copied to Redis and back without counting elements twice. An HLL
    // with elements from before format 5 keeps the hash of `quipu-crdt`, as does every HLL while the store has such a
    // format.
    let is_legacy =
        store.format() < TIMED || sketches.is_some_and(|hll| hll.has_legacy_hash(&store.history));
    let mut registers = Hll::default();
    for element in &args[1..] {
        let mut one = Hll::default();
        if is_legacy {
            one.add(element);
        } else {
            one.add_hash(hash_for_hll(element));
        }
        if !sketches.is_some_and(|hll| hll.has_register(&one)) {
            registers.join(&one);
        }
    }

    let is_changed = sketches.is_none() || !registers.is_bottom();
    if is_changed {
        store.open_for_write(args[0]);
        add_registers(store, args[0], &registers);
        store.raise(STRING, "pfadd", args[0]);
    }
    reply(out, is_changed)
}

fn union(store: &Store, keys: &[&[u8]]) -> Result<Hll> {
    let mut union = Hll::default();
    for key in keys {
        match hll(store, key)? {
            Some(first) if union.is_bottom() => union = first,
            Some(hll) => union.join(&hll),
            None => {}
        }
    }
    Ok(union)
}

pub(crate) fn pfcount(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let count = match args {
        [key] if let Ok(Some(hll)) = store.part::<HllSketches>(key) => hll.count(),
        _ => union(store, args)?.value(),
    };
    reply(out, usize::try_from(count).unwrap_or(usize::MAX))
}

pub(crate) fn pfmerge(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let union = union(store, args)?;
    convert_string(store, args[0])?;
    store.open_for_write(args[0]);
    add_registers(store, args[0], &union);
    store.raise(STRING, "pfadd", args[0]);
    reply(out, OK)
}

fn add_registers(store: &mut Store, key: &[u8], registers: &Hll) {
    let registers = wire::encode(registers);
    store.change(&Change::Hll {
        key: Bytes::new(key),
        registers: Bytes::new(&registers),
    });
}

impl Portable for HllSketches {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        add_registers(store, key, &self.union());
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let Value::String(text) = value else {
            return None;
        };
        add_registers(store, key, &hll_of(&read_hll(text)?));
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
