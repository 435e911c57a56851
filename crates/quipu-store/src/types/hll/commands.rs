//! `HyperLogLog`: estimates the number of distinct elements. Merging the sketches of all sites adds no error.

use quipu_crdt::Lattice;
use quipu_rdb::{hash_for_sketch, read_sketch};

use super::{Shares, Sketch, sketch_of};
use crate::format::TIMED;
use crate::generic::keys::empty;
use crate::keyspace::{Content, NEVER};
use crate::protocol::{Arguments, Failure, Output, Result, integer_of};
use crate::store::Store;
use crate::types::Kind;

const WRONG_TYPE: Failure = Failure::new("WRONGTYPE Key is not a valid HyperLogLog string value.");

impl Store {
    /// Returns the sketch under a key.
    fn sketch(&self, key: &[u8]) -> Result<Option<Sketch>> {
        match self.sketch_image(key)? {
            None => Ok(self.part(key)?.map(Shares::union)),
            copied => Ok(copied),
        }
    }

    /// Returns the sketch if the key has the bytes of one, which a tool has copied with `GET` and `SET`.
    fn sketch_image(&self, key: &[u8]) -> Result<Option<Sketch>> {
        if self.get(key).and_then(Content::kind) != Some(Kind::String) {
            return Ok(None);
        }
        let ranks = self.string(key)?.and_then(|string| read_sketch(&string));
        ranks.map(|ranks| Some(sketch_of(&ranks))).ok_or(WRONG_TYPE)
    }

    /// Prepares a key for registers. A sketch that was copied as a string begins anew, with its registers and its expiry.
    fn open_sketch(&mut self, key: &[u8]) -> Result {
        if let Some(sketch) = self.sketch_image(key)? {
            let expiry = self.get(key).map_or(NEVER, Content::expiry);
            empty(self, key);
            self.add_registers(key, &sketch);
            if expiry != NEVER {
                self.set_expiry(key, expiry);
            }
        }
        Ok(())
    }
}

pub(crate) fn pfadd(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    store.open_sketch(arguments[0])?;
    let known = store.part::<Shares>(arguments[0])?;
    // With the hash of Redis, a sketch can move there and back while elements are added.
    let is_earlier =
        store.format < TIMED || known.is_some_and(|sketch| sketch.has_earlier_hash(&store.incarnations));
    let mut registers = Sketch::default();
    for element in &arguments[1..] {
        let mut one = Sketch::default();
        if is_earlier {
            one.add(element);
        } else {
            one.add_hash(hash_for_sketch(element));
        }
        if !known.is_some_and(|sketch| sketch.has_register(&one)) {
            registers.join(&one);
        }
    }
    let changes = known.is_none() || !registers.is_bottom();
    if changes {
        store.refresh(arguments[0]);
        store.add_registers(arguments[0], &registers);
    }
    out.integer(i64::from(changes));
    Ok(())
}

fn union(store: &Store, keys: &[&[u8]]) -> Result<Sketch> {
    let mut union = Sketch::default();
    for key in keys {
        match store.sketch(key)? {
            Some(first) if union.is_bottom() => union = first,
            Some(sketch) => union.join(&sketch),
            None => {}
        }
    }
    Ok(union)
}

pub(crate) fn pfcount(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    integer_of(usize::try_from(union(store, arguments)?.value()).unwrap_or(usize::MAX), out);
    Ok(())
}

pub(crate) fn pfmerge(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    let union = union(store, arguments)?;
    store.open_sketch(arguments[0])?;
    store.refresh(arguments[0]);
    store.add_registers(arguments[0], &union);
    out.status("OK");
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::Reply;
    use crate::testing::{call, say, store};

    #[test]
    fn a_sketch_is_copied_as_a_string() {
        let mut store = store("paris", 1);
        store.set_time(1_000_000);
        say(&mut store, "PFADD k a b");
        let Reply::Bulk(bytes) = say(&mut store, "GET k") else { panic!("no string") };
        assert_eq!(say(&mut store, "STRLEN k"), Reply::Integer(i64::try_from(bytes.len()).unwrap()));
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
        // A change of single bytes would take the registers apart.
        assert!(matches!(say(&mut store, "APPEND k x"), Reply::Error(_)));
        call(&mut store, &[b"SET", b"copy", &bytes]);
        say(&mut store, "PFMERGE copy k");
        assert_eq!(say(&mut store, "GET copy"), Reply::Bulk(bytes));
    }
}
