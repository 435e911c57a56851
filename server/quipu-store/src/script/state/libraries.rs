//! Function libraries. Each is a field of the reserved key, so it is replicated, and survives `FLUSHALL`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::flags::ScriptFlags;
use super::{Hash, hash};

/// The prefix of the reserved key's fields that hold libraries. The library's name follows.
pub(crate) const LIBRARY_FIELD: &[u8] = b"\0function ";

/// A function of a library, without its code.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LibraryFunction {
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    /// A bit for each of the [flags](super::FLAGS).
    pub(crate) flags: u8,
}

/// A library as it is stored.
#[derive(Serialize, Deserialize)]
pub(crate) struct Library {
    pub(crate) functions: Vec<LibraryFunction>,
    #[serde(with = "serde_bytes")]
    pub(crate) code: Vec<u8>,
}

/// The libraries of a store.
#[derive(Default)]
pub struct Libraries {
    all: BTreeMap<String, Arc<Library>>,
    /// The functions by their name in lower case.
    functions: BTreeMap<String, (LibraryFunction, Hash, Arc<Library>)>,
    /// The hashes of the libraries' code.
    hashes: BTreeSet<Hash>,
}

impl Libraries {
    /// Reads fields of the reserved key, which must all begin with [`LIBRARY_FIELD`]. Skips those that cannot be
    /// decoded. Of two functions with one name, that of the library whose name sorts first wins.
    pub(super) fn read(mut fields: Vec<(Vec<u8>, Vec<u8>)>) -> Self {
        fields.sort();
        let mut libraries = Self::default();
        for (field, value) in fields {
            if let Ok(name) = std::str::from_utf8(&field[LIBRARY_FIELD.len()..])
                && let Ok(library) = postcard::from_bytes(&value)
            {
                libraries.add(name.to_owned(), library);
            }
        }
        libraries
    }

    /// Returns the numbers of libraries and of functions.
    pub fn counts(&self) -> (usize, usize) {
        let functions = self.all.values().map(|library| library.functions.len());
        (self.all.len(), functions.sum())
    }

    /// Returns the code of the library that has a function.
    pub fn code_of(&self, function: &[u8]) -> Option<&[u8]> {
        self.find(function).map(|(_, _, library)| &library.code[..])
    }

    /// Returns the flags of a function. An unknown one has none.
    pub(crate) fn flags_of(&self, function: &[u8]) -> ScriptFlags {
        ScriptFlags(self.find(function).map(|(function, ..)| function.flags))
    }

    pub(crate) const fn all(&self) -> &BTreeMap<String, Arc<Library>> {
        &self.all
    }

    /// Returns true if the code of a library has this hash.
    pub(crate) fn contains(&self, hash: &Hash) -> bool {
        self.hashes.contains(hash)
    }

    pub(crate) fn codes(&self) -> impl Iterator<Item = &[u8]> {
        self.all.values().map(|library| &library.code[..])
    }

    fn add(&mut self, name: String, library: Library) {
        let hash = hash(&library.code);
        let library = Arc::new(library);
        for function in &library.functions {
            // Sites that could not reach each other can have loaded two functions with one name.
            let entry = self.functions.entry(function.name.to_ascii_lowercase());
            entry.or_insert_with(|| (function.clone(), hash, Arc::clone(&library)));
        }
        self.all.insert(name, library);
        self.hashes.insert(hash);
    }

    /// Returns a function, with the hash of its library and the library.
    pub(crate) fn find(&self, name: &[u8]) -> Option<&(LibraryFunction, Hash, Arc<Library>)> {
        self.functions
            .get(&std::str::from_utf8(name).ok()?.to_ascii_lowercase())
    }
}
