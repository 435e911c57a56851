//! Saving the content as an RDB file while it changes.
//!
//! The file shows the content of one moment. Keys are written in the order of their cells, in chunks, and clients are served between
//! them. Before a key changes that is not written yet, its value is. So a save needs memory only for the names of the keys that have
//! changed meanwhile.

use std::collections::BTreeSet;

use quipu_rdb::{put_database, put_expiry, put_library};

use super::Store;
use crate::database::{Places, RESERVED, key_at};
use crate::keyspace::{Content, Keyspace, NEVER};

/// The cost of skipping a key that is already written, in bytes of a chunk's limit.
const SKIPPED: usize = 64;

/// A save that has begun.
pub(crate) struct Save {
    /// The cells before this one are written.
    cell: u32,
    /// Keys in this cell or a later one are newer than the save.
    end: u32,
    /// The names that are not written when their cell comes: their keys have changed or are new.
    done: BTreeSet<Vec<u8>>,
    /// Bytes that are written and not taken yet.
    bytes: Vec<u8>,
    places: Places,
    database: Option<usize>,
    /// The keys, if a `FLUSHALL` has removed them.
    removed: Option<Keyspace>,
}

impl Store {
    /// Begins to save the present content. An earlier save ends.
    pub fn begin_save(&mut self) {
        let mut bytes = Vec::new();
        self.codes_of_libraries().for_each(|code| put_library(&mut bytes, code));
        let places = self.databases.places();
        let (cell, done) = (0, BTreeSet::new());
        let end = u32::try_from(self.keys.table().end()).unwrap_or(u32::MAX);
        self.save = Some(Box::new(Save { cell, end, done, bytes, places, database: None, removed: None }));
    }

    /// Returns a chunk of about `limit` bytes, for [`quipu_rdb::Writer::add`], and true if it is the last one. Returns `None` if there
    /// is no save. Skipped keys count towards the limit, so a chunk can be shorter or empty.
    pub fn save_chunk(&mut self, limit: usize) -> Option<(Vec<u8>, bool)> {
        let mut save = self.save.take()?;
        let (keys, mut skipped) = (save.removed.take(), 0);
        while save.cell < save.end && save.bytes.len() + skipped < limit {
            match keys.as_ref().unwrap_or(&self.keys).at(save.cell) {
                Some((name, _)) if save.done.contains(name) => skipped += SKIPPED,
                Some((name, content)) => self.save_key(&mut save, name, &content),
                None => skipped += 1,
            }
            save.cell += 1;
        }
        let (bytes, is_last) = (std::mem::take(&mut save.bytes), save.cell >= save.end);
        save.removed = keys;
        self.save = Some(save);
        if is_last {
            self.end_save();
        }
        Some((bytes, is_last))
    }

    /// Ends a save, complete or not.
    pub fn end_save(&mut self) {
        if let Some(save) = self.save.take() {
            // Freeing millions of keys or names takes seconds.
            self.keys.lazy_free.add(save);
        }
    }

    /// Must be called before a key changes.
    #[inline]
    pub(crate) fn before_change(&mut self, key: &[u8]) {
        if self.save.is_some() {
            self.save_before(key);
        }
    }

    /// Writes the value of a key before it changes, if the save still needs it.
    #[cold]
    fn save_before(&mut self, key: &[u8]) {
        let Some(mut save) = self.save.take() else { return };
        if save.removed.is_none() && !save.done.contains(key) {
            let is_written = match self.keys.place(key) {
                Some((cell, _)) if cell < save.cell => true,
                Some((_, content)) => {
                    self.save_key(&mut save, key, &content);
                    false
                }
                // The new key can get any cell.
                None => false,
            };
            if !is_written {
                save.done.insert(key.to_vec());
            }
        }
        self.save = Some(save);
    }

    /// Keeps all keys for a save that still needs them.
    pub(crate) fn save_removed(&mut self, keys: Keyspace) {
        match &mut self.save {
            Some(save) if save.removed.is_none() => save.removed = Some(keys),
            _ => self.keys.lazy_free.add(keys),
        }
    }

    fn save_key(&self, save: &mut Save, name: &[u8], content: &Content<'_>) {
        let expiry = content.expiry();
        if name == RESERVED || !content.is_alive() || expiry <= self.now {
            return;
        }
        let database = save.places.database_of(name);
        if save.database.replace(database) != Some(database) {
            put_database(&mut save.bytes, database as u64);
        }
        if expiry != NEVER {
            put_expiry(&mut save.bytes, super::real_expiry(expiry));
        }
        self.dump_to(&mut save.bytes, content, Some(key_at(name)));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quipu_rdb::{Input, Item, Reader, Writer, seal_dump};

    use crate::testing::{call, say, store};
    use crate::{Reply, Store};

    /// Returns a digest of each key, and its expiry.
    fn shown(store: &mut Store) -> BTreeMap<Vec<u8>, ([u8; 20], Reply)> {
        let mut names = store.names();
        names.retain(|name| name != super::RESERVED && store.has(name));
        let shown = names.into_iter().map(|name| {
            let expiry = call(store, &[b"PEXPIRETIME", &name]);
            (name.clone(), (store.digest(&name), expiry))
        });
        shown.collect()
    }

    fn restored(file: &[u8]) -> Store {
        let (mut reader, mut store) = (Reader::new(Input::new(file)).unwrap(), store("tokyo", 1));
        store.set_time(1_000_000);
        while let Some(item) = reader.next_item().unwrap() {
            let Item::Value(chunk) = item else { continue };
            let (dump, expiry) = (seal_dump(chunk.content, 10), chunk.expiry.unwrap_or(0).to_string());
            store.select(usize::try_from(chunk.database).unwrap()).unwrap();
            let reply = call(&mut store, &[b"RESTORE", &chunk.key, expiry.as_bytes(), &dump, b"ABSTTL"]);
            assert_eq!(reply, Reply::Status("OK".into()));
            store.select_all();
        }
        store
    }

    #[test]
    fn a_file_has_the_content_of_its_beginning() {
        let forms = "SET K V|INCR N|INCR N|INCRBY N 5|HSET H M V|HINCRBY H M 2|HDEL H M|SADD S M|SREM S M|RPUSH L V|LPOP L|ZADD Z 1 M|ZREM Z M|\
                     PFADD P M|DEL K|DEL N|DEL H|EXPIRE K 100|PERSIST K|SET K V EX 5|XADD X * M V|RENAME K K|FLUSHALL";
        let forms: Vec<&str> = forms.split('|').collect();
        let mut rng = fastrand::Rng::with_seed(3);
        for round in 0..40 {
            let mut paris = store("paris", 1);
            paris.set_time(1_000_000);
            let change = |store: &mut Store, rng: &mut fastrand::Rng| {
                // A flush is rare.
                let form = forms[..forms.len() - usize::from(rng.u8(..) > 1)][rng.usize(..forms.len() - 1)];
                let args = form.split(' ').map(|arg| match arg {
                    "M" | "V" => rng.u8(..9).to_string(),
                    kind if kind.len() == 1 && kind != "*" && kind != "1" && kind != "2" && kind != "5" => {
                        format!("{kind}{}", rng.u8(..40))
                    }
                    other => other.to_owned(),
                });
                let args: Vec<String> = args.collect();
                store.select(rng.usize(..2)).unwrap();
                call(store, &args.iter().map(String::as_bytes).collect::<Vec<_>>());
                store.select_all();
            };
            (0..300).for_each(|_| change(&mut paris, &mut rng));
            let before = shown(&mut paris);
            paris.begin_save();
            let mut writer = Writer::new(Vec::new()).unwrap();
            while let Some((chunk, is_last)) = paris.save_chunk(rng.usize(1..400)) {
                writer.add(&chunk).unwrap();
                if is_last {
                    break;
                }
                (0..rng.usize(..60)).for_each(|_| change(&mut paris, &mut rng));
                if round % 4 == 0 && rng.u8(..20) == 0 {
                    say(&mut paris, "FLUSHALL");
                }
            }
            let mut saved = restored(&writer.finish().unwrap());
            assert_eq!(shown(&mut saved), before, "round {round}");
        }
    }

    #[test]
    fn a_chunk_skips_a_limited_number_of_keys() {
        let mut paris = store("paris", 1);
        let write =
            |store: &mut Store, keys| (0..keys).for_each(|key| _ = say(store, &format!("INCR {key}")));
        write(&mut paris, 1000);
        paris.begin_save();
        write(&mut paris, 5000);
        let chunks = std::iter::from_fn(|| paris.save_chunk(100 * super::SKIPPED)).count();
        assert!((10..=13).contains(&chunks), "{chunks} pieces");
        assert!(!paris.take_lazy_free().is_empty(), "the names of these keys are freed later");
    }
}
