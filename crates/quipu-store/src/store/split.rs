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
    pub fn is_stock(&self, name: &[u8]) -> bool {
        self.keys
            .content(name)
            .and_then(Content::part)
            .is_some_and(is_stock)
    }
}
