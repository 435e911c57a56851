//! Saving the content as an RDB file while it changes.
//!
//! The file shows the content of one moment. Keys are written in the order of their cells, in chunks, and
//! clients are served between them. If a key is about to change before it was written, its old value is written
//! first. So a save holds the names of such keys and of new ones, and the old values only until the next chunk. After
//! a `FLUSHALL` it holds all removed keys. A key that expires before it is written is left out.

use std::collections::BTreeSet;

use quipu_rdb::{REDIS_7_0, REDIS_7_4, put_database, put_expiry, put_library};

use super::omissions::Omissions;
use crate::causal::{History, real_expiry};
use crate::database::{Databases, RESERVED, key_at};
use crate::keyspace::{Content, Keyspace, NEVER};
use crate::script::state::Libraries;

/// The cost of skipping a key that is already written, in bytes of a chunk's limit.
const SKIP_COST: usize = 64;

/// A save that has begun.
#[derive(Default)]
pub(super) struct Save {
    /// The cells before this one are written.
    cell: u32,
    /// Keys in this cell or a later one are newer than the save.
    end: u32,
    /// The keys to skip when the scan reaches their cell: they were written early because they changed, or
    /// they are newer than the save.
    done: BTreeSet<Vec<u8>>,
    /// Bytes that are written and not taken yet.
    bytes: Vec<u8>,
    databases: Databases,
    /// The database that the file has selected last.
    database: Option<usize>,
    /// The oldest version of the RDB format that can hold the content.
    version: u16,
    /// The keys, if a `FLUSHALL` has removed them.
    removed: Option<Keyspace>,
    pub(super) omissions: Omissions,
}

impl Save {
    /// Begins a file with the code of the function libraries.
    pub(super) fn new(
        keys: &Keyspace,
        databases: Databases,
        libraries: &Libraries,
        omissions: Omissions,
    ) -> Self {
        let mut bytes = Vec::new();
        for code in libraries.codes() {
            put_library(&mut bytes, code);
        }

        let version = if keys.fields().has_any() {
            REDIS_7_4
        } else {
            REDIS_7_0
        };
        Self {
            end: keys.end(),
            bytes,
            databases,
            version,
            omissions,
            ..Self::default()
        }
    }

    pub(super) const fn version(&self) -> u16 {
        self.version
    }

    /// Returns the next chunk of about `limit` bytes, and true if it is the last one.
    pub(super) fn chunk(
        &mut self,
        keys: &Keyspace,
        history: &History,
        limit: usize,
    ) -> (Vec<u8>, bool) {
        let removed = self.removed.take();
        let mut skipped = 0;
        while self.cell < self.end && self.bytes.len() + skipped < limit {
            match removed.as_ref().unwrap_or(keys).at(self.cell) {
                Some((name, _)) if self.done.contains(name) => skipped += SKIP_COST,
                Some((name, content)) => self.put_key(name, content, history, keys.now()),
                None => skipped += 1,
            }
            self.cell += 1;
        }

        self.removed = removed;
        (std::mem::take(&mut self.bytes), self.cell >= self.end)
    }

    /// Writes the value of a key before it changes, if the file still needs it.
    #[cold]
    pub(super) fn before_change(&mut self, key: &[u8], keys: &Keyspace, history: &History) {
        if self.removed.is_some() || self.done.contains(key) {
            return;
        }

        // A new key can get any cell.
        if let Some(cell) = keys.table().find(key)
            && let Some((_, content)) = keys.at(cell)
        {
            if cell < self.cell {
                return;
            }
            self.put_key(key, content, history, keys.now());
        }
        self.done.insert(key.to_vec());
    }

    /// Returns true until a flush has removed the keys that the file needs.
    pub(super) const fn needs_keys(&self) -> bool {
        self.removed.is_none()
    }

    /// Keeps the keys that a flush has removed.
    pub(super) fn keep(&mut self, keys: Keyspace) {
        self.removed = Some(keys);
    }

    /// Appends a key to the file, unless clients do not see it.
    fn put_key(&mut self, name: &[u8], content: Content<'_>, history: &History, now: u64) {
        let expiry = content.expiry();
        let is_visible = name != RESERVED && content.is_alive() && expiry > now;
        self.omissions.add_key(name, content, is_visible, history);
        if !is_visible {
            return;
        }

        let database = self.databases.number_of(name);
        if self.database.replace(database) != Some(database) {
            put_database(&mut self.bytes, database as u64);
        }
        if expiry != NEVER {
            put_expiry(&mut self.bytes, real_expiry(expiry));
        }
        content.put_rdb(&mut self.bytes, Some(key_at(name)), history);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quipu_rdb::{Input, Item, Reader, Writer, seal_dump};

    use crate::testing::{call, call_in, ok, say, store, store_at};
    use crate::{Reply, Store};

    /// Returns a digest of each key, and its expiry.
    fn visible(store: &mut Store) -> BTreeMap<Vec<u8>, ([u8; 20], Reply)> {
        let mut names = store.names();
        names.retain(|name| name != super::RESERVED && store.has(name));
        let visible = names.into_iter().map(|name| {
            let expiry = call(store, &[b"PEXPIRETIME", &name]);
            (name.clone(), (crate::digest(store, &name), expiry))
        });
        visible.collect()
    }

    fn restored(file: &[u8]) -> Store {
        let mut reader = Reader::new(Input::new(file)).unwrap();
        let mut store = store_at("tokyo", 1, 1_000_000);
        while let Some(item) = reader.next_item().unwrap() {
            let Item::Value(chunk) = item else { continue };
            let dump = seal_dump(chunk.content, 10);
            let expiry = chunk.expiry.unwrap_or(0).to_string();
            let database = store
                .database(usize::try_from(chunk.database).unwrap())
                .unwrap();
            let args: [&[u8]; 5] = [b"RESTORE", &chunk.key, expiry.as_bytes(), &dump, b"ABSTTL"];
            assert_eq!(call_in(&mut store, database, &args), ok());
        }
        store
    }

    #[test]
    #[ignore = "slow: many random cases"]
    fn a_file_has_the_content_of_its_beginning() {
        let templates = "SET K V|INCR N|INCR N|INCRBY N 5|HSET H M V|HINCRBY H M 2|HDEL H M|SADD S M|SREM S M|RPUSH L V|LPOP L|ZADD Z 1 M|ZREM Z M|\
                     PFADD P M|DEL K|DEL N|DEL H|EXPIRE K 100|PERSIST K|SET K V EX 5|XADD X * M V|RENAME K K|FLUSHALL";
        let templates: Vec<&str> = templates.split('|').collect();
        let mut rng = fastrand::Rng::with_seed(3);
        for round in 0..40 {
            let mut paris = store_at("paris", 1, 1_000_000);
            let change = |store: &mut Store, rng: &mut fastrand::Rng| {
                // A flush is rare.
                let choices = templates.len() - usize::from(rng.u8(..) > 1);
                let template = templates[rng.usize(..choices)];
                let args = template.split(' ').map(|arg| match arg {
                    "M" | "V" => rng.u8(..9).to_string(),
                    "K" | "N" | "H" | "S" | "L" | "Z" | "P" | "X" => {
                        format!("{arg}{}", rng.u8(..40))
                    }
                    other => other.to_owned(),
                });
                let args: Vec<String> = args.collect();
                let database = store.database(rng.usize(..2)).unwrap();
                call_in(
                    store,
                    database,
                    &args.iter().map(String::as_bytes).collect::<Vec<_>>(),
                );
            };

            (0..300).for_each(|_| change(&mut paris, &mut rng));
            let before = visible(&mut paris);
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

            assert_eq!(
                visible(&mut restored(&writer.finish().unwrap())),
                before,
                "round {round}"
            );
        }
    }

    #[test]
    fn a_file_has_the_only_key_although_a_flush_has_removed_it() {
        let mut paris = store_at("paris", 1, 1_000_000);
        say(&mut paris, "SET k v");
        let before = visible(&mut paris);
        paris.begin_save();
        say(&mut paris, "FLUSHALL");

        let (chunk, is_last) = paris.save_chunk(1000).unwrap();
        assert!(is_last);
        let mut writer = Writer::new(Vec::new()).unwrap();
        writer.add(&chunk).unwrap();
        assert_eq!(visible(&mut restored(&writer.finish().unwrap())), before);
    }

    #[test]
    fn a_chunk_skips_a_limited_number_of_keys() {
        let mut paris = store("paris", 1);
        let write = |store: &mut Store, keys| {
            (0..keys).for_each(|key| _ = say(store, &format!("INCR {key}")));
        };
        write(&mut paris, 1000);
        paris.begin_save();
        write(&mut paris, 5000);
        let chunks = std::iter::from_fn(|| paris.save_chunk(100 * super::SKIP_COST)).count();
        assert!((10..=13).contains(&chunks), "{chunks} chunks");
        assert!(
            !paris.keys.take_lazy_free().is_empty(),
            "the names of these keys are freed later"
        );
    }
}
