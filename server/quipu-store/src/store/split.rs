//! The keys of a store, as a split divides them among ranges.

use super::Store;
use crate::database::{RESERVED, key_at};
use crate::keyspace::Content;
use crate::types::stock::{SOLD_SUFFIX, is_stock};

/// A stored key other than the reserved one.
pub struct SplitKey<'a> {
    /// The position of the key, for [`Store::snapshot_chunk_of`].
    pub cell: u32,
    /// The key without the prefix of its database.
    pub key: &'a [u8],
    /// The stock whose sales the key counts. A sale looks for its ID in the store of the stock, whatever the slot of
    /// this key is.
    pub stock: Option<&'a [u8]>,
    /// False if the key has expired, or only its metadata is left.
    pub is_visible: bool,
}

impl Store {
    /// Returns all keys that a snapshot has, except the reserved one.
    pub fn split_keys(&self) -> impl Iterator<Item = SplitKey<'_>> {
        (0..self.keys.end()).filter_map(|cell| {
            let (name, content) = self.keys.at(cell).filter(|(name, _)| *name != RESERVED)?;
            let stock = name
                .strip_suffix(SOLD_SUFFIX)
                .filter(|stock| self.is_stock(stock));
            Some(SplitKey {
                cell,
                key: key_at(name),
                stock: stock.map(key_at),
                is_visible: content.is_alive() && content.expiry() > self.now,
            })
        })
    }

    /// Returns true if a stored name holds a stock, even an expired one.
    fn is_stock(&self, name: &[u8]) -> bool {
        self.keys
            .content(name)
            .and_then(Content::part)
            .is_some_and(is_stock)
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{apply, frames_of, id, say, store_at};
    use crate::{Frame, Reply, Store};

    #[test]
    fn an_extended_ttl_adds_no_key_to_another_child() {
        let mut parent = store_at("paris", 1, 1000);
        for write in ["INCR likes", "FLUSHALL", "SET lock me EX 10"] {
            say(&mut parent, write);
            assert!(frames_of(&mut parent).iter().any(Frame::writes_values));
        }
        let mut child = Store::restore(id("tokyo", 1), 7, &parent.snapshot_head()).unwrap();

        say(&mut parent, "EXPIRE lock 20");
        let frames = frames_of(&mut parent);
        assert!(!frames.is_empty() && !frames.iter().any(Frame::writes_values));

        apply(&mut child, &frames);
        assert_eq!(say(&mut child, "DBSIZE"), Reply::Integer(0));
    }
}
