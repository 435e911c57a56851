//! The texts of the scripts that `EVALSHA` can run.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::Hash;
use crate::protocol::ErrorReply;

/// Maximum number of cached scripts that only `EVAL` has added, as in Redis.
const MAX_EVALUATED: usize = 500;

/// Maximum size of the scripts that only `EVAL` has added, in bytes. The latest one stays even if it is larger.
const MAX_EVALUATED_BYTES: usize = 16 << 20;

/// Maximum number of bytes of the scripts from `SCRIPT LOAD`. Clients rely on these, so none is evicted.
const MAX_LOADED_BYTES: usize = 64 << 20;

/// Approximate size of an entry, beside its text.
const ENTRY_OVERHEAD: usize = 128;

const FULL: &str =
    "OOM the script cache is full (64 MB): pass values as arguments, and call SCRIPT FLUSH";

#[derive(Default)]
pub(crate) struct Cache {
    /// The texts, and whether `SCRIPT LOAD` has added them.
    texts: BTreeMap<Hash, (Arc<[u8]>, bool)>,
    /// The hashes by text. Clients send the same text with each `EVAL`, and finding it is faster than hashing
    /// it.
    hashes: BTreeMap<Arc<[u8]>, Hash>,
    /// The scripts that only `EVAL` has added, oldest first.
    evaluated: VecDeque<Hash>,
    evaluated_bytes: usize,
    loaded_bytes: usize,
}

impl Cache {
    /// Adds a script for `SCRIPT LOAD`, which is never evicted. Fails if there is no room.
    pub(crate) fn load(&mut self, hash: Hash, text: &[u8]) -> Result<(), ErrorReply> {
        if self
            .texts
            .get(&hash)
            .is_some_and(|(_, is_loaded)| *is_loaded)
        {
            return Ok(());
        }

        let size = ENTRY_OVERHEAD + text.len();
        if self.loaded_bytes + size > MAX_LOADED_BYTES {
            return Err(ErrorReply::new(FULL));
        }

        self.loaded_bytes += size;
        if self.insert(hash, text, true) {
            self.evaluated.retain(|other| *other != hash);
            self.evaluated_bytes -= size;
        }
        Ok(())
    }

    /// Adds a script for `EVAL`, and evicts the oldest scripts of `EVAL` beyond the limits.
    pub(crate) fn add(&mut self, hash: Hash, text: &[u8]) {
        if self.texts.contains_key(&hash) {
            return;
        }

        self.evaluated_bytes += ENTRY_OVERHEAD + text.len();
        while (self.evaluated.len() >= MAX_EVALUATED || self.evaluated_bytes > MAX_EVALUATED_BYTES)
            && let Some(oldest) = self.evaluated.pop_front()
        {
            if let Some((text, _)) = self.texts.remove(&oldest) {
                self.evaluated_bytes -= ENTRY_OVERHEAD + text.len();
                self.hashes.remove(&text);
            }
        }

        self.insert(hash, text, false);
        self.evaluated.push_back(hash);
    }

    /// Adds or replaces a script. Returns true if it was known.
    fn insert(&mut self, hash: Hash, text: &[u8], is_loaded: bool) -> bool {
        let text = self
            .texts
            .get(&hash)
            .map_or_else(|| text.into(), |(known, _)| Arc::clone(known));
        self.hashes.insert(Arc::clone(&text), hash);
        self.texts.insert(hash, (text, is_loaded)).is_some()
    }

    /// Returns the hash of a script that is known.
    pub(crate) fn hash_of(&self, text: &[u8]) -> Option<Hash> {
        self.hashes.get(text).copied()
    }

    /// Returns the number of scripts, and their bytes.
    pub(crate) fn size(&self) -> (usize, usize) {
        (self.texts.len(), self.evaluated_bytes + self.loaded_bytes)
    }

    /// Returns the lowercase hash and the text of a script. `hash` can be in either case.
    pub(crate) fn find(&self, hash: &[u8]) -> Option<(Hash, &[u8])> {
        let mut key: Hash = hash.try_into().ok()?;
        key.make_ascii_lowercase();
        self.texts.get(&key).map(|(text, _)| (key, &text[..]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::state::hash;

    #[test]
    fn the_cache_has_a_limit_in_bytes() {
        let mut cache = Cache::default();
        let text = vec![b' '; 5 << 20];
        let hash = |number: u8| [b'a' + number; 40];
        (0..5).for_each(|number| cache.add(hash(number), &text));
        assert!(
            (0..5)
                .filter(|number| cache.find(&hash(*number)).is_some())
                .eq([2, 3, 4])
        );

        let loaded = (4..20)
            .take_while(|number| cache.load(hash(*number), &text).is_ok())
            .count();
        assert_eq!(loaded, 12);
        assert!(
            cache.load(hash(4), &text).is_ok(),
            "a script that is loaded needs no room"
        );

        (20..25).for_each(|number| cache.add(hash(number), &text));
        assert!(cache.find(&hash(4)).is_some() && cache.find(&hash(3)).is_none());
        assert_eq!(cache.texts.len(), 12 + 3);
    }

    #[test]
    fn a_script_is_found_by_its_text_until_it_is_evicted() {
        let mut cache = Cache::default();
        let texts: Vec<_> = (0..=MAX_EVALUATED)
            .map(|number| format!("return {number}").into_bytes())
            .collect();
        for text in &texts {
            cache.add(hash(text), text);
        }
        assert_eq!(cache.hash_of(&texts[0]), None);
        assert_eq!(cache.hash_of(&texts[1]), Some(hash(&texts[1])));
        assert_eq!(cache.hashes.len(), MAX_EVALUATED);
    }
}
