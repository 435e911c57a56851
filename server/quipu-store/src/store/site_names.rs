//! The names of sites that are too long for a [`NodeName`].
//!
//! Frames and links carry a hash of such a name. Its site writes the full name into the reserved key, so that
//! messages for operators can show it.

use std::collections::BTreeSet;

use quipu_crdt::NodeName;

use super::Store;

/// The beginning of the field for a long name. The name follows, and the value is empty.
const FIELD: &[u8] = b"\0name ";

/// The long names of a cluster's sites.
#[derive(Clone, Debug, Default)]
pub struct SiteNames(BTreeSet<String>);

impl SiteNames {
    /// Adds the names in a store.
    pub fn read(&mut self, store: &Store) {
        let fields = store.reserved_fields(FIELD).into_iter();
        self.0.extend(
            fields.map(|(field, _)| String::from_utf8_lossy(&field[FIELD.len()..]).into_owned()),
        );
    }

    /// Adds a name, if it is long.
    pub fn add(&mut self, name: &str) {
        if NodeName::new(name).as_str() != name {
            self.0.insert(name.to_owned());
        }
    }

    /// Replaces the hashes of names in a text with those names.
    pub fn spell_out(&self, text: impl Into<String>) -> String {
        self.0.iter().fold(text.into(), |text, name| {
            text.replace(NodeName::new(name).as_str(), name)
        })
    }

    /// Publishes the name of a store's site to all sites, if it is long.
    pub fn declare(store: &mut Store, name: &str) {
        if name == store.id().node.as_str() {
            return;
        }
        let field = [FIELD, name.as_bytes()].concat();
        if store.reserved_field(&field).is_none() {
            store.write_reserved(&field, b"");
        }
    }
}
