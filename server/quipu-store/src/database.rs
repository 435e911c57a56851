//! Databases 0 to 15.
//!
//! A database has a *namespace*. Keys in the namespaces 1 to 15 are stored with a prefix, and those in
//! namespace 0 as they are. At first, each database has the namespace with its own number. `SWAPDB` exchanges two
//! namespaces, so it takes constant time, and all sites learn it as one change: a field of the reserved key.

use std::borrow::Cow;

/// The *reserved key*, a hash with the metadata that all sites share. Commands that go through all keys skip it. It
/// is also the prefix of the stored names in the namespaces 1 to 15.
pub const RESERVED: &[u8] = b"\0quipu";

/// Number of databases.
pub const DATABASES: usize = 16;

/// A database, for commands and for the stored names of their keys.
///
/// `SWAPDB` renumbers them, so a host asks [`Store::database`](crate::Store::database) for each command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Database {
    namespace: u8,
}

impl Database {
    /// The database in which each key is its own stored name, so it can address the keys of all databases.
    /// It is database 0 until `SWAPDB` swaps database 0 with another.
    pub const STORED: Self = Self { namespace: 0 };

    /// Returns the stored name of a key.
    #[inline]
    pub fn name_of(self, key: &[u8]) -> Cow<'_, [u8]> {
        if self.namespace == 0 {
            Cow::Borrowed(key)
        } else {
            Cow::Owned([RESERVED, &[self.namespace], key].concat())
        }
    }

    /// Converts a stored name back into its key. Returns `None` for a name of another database, and for the
    /// reserved key.
    pub(crate) fn key_of(self, name: &[u8]) -> Option<&[u8]> {
        (namespace_of(name) == self.namespace && name != RESERVED).then(|| key_at(name))
    }

    pub(crate) const fn namespace(self) -> u8 {
        self.namespace
    }
}

/// The namespace of each database.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Databases([u8; DATABASES]);

impl Default for Databases {
    fn default() -> Self {
        Self([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15])
    }
}

impl Databases {
    /// The field of the reserved key that has the namespaces.
    pub(crate) const FIELD: &[u8] = b"\0";

    /// Reads the value of that field. Returns `None` if it is corrupt.
    pub(crate) fn parse(value: &[u8]) -> Option<Self> {
        let namespaces = <[u8; DATABASES]>::try_from(value).ok()?;
        let is_permutation = (0..)
            .take(DATABASES)
            .all(|namespace| namespaces.contains(&namespace));
        is_permutation.then_some(Self(namespaces))
    }

    /// Returns the field's new value after swapping two databases.
    pub(crate) const fn swapped(mut self, one: usize, other: usize) -> [u8; DATABASES] {
        self.0.swap(one, other);
        self.0
    }

    /// Returns the database with this number, or `None` if the number is out of range.
    #[inline]
    pub(crate) fn get(&self, number: usize) -> Option<Database> {
        self.0.get(number).map(|namespace| Database {
            namespace: *namespace,
        })
    }

    /// Returns the number of the database that has a stored name.
    pub(crate) fn number_of(&self, name: &[u8]) -> usize {
        let namespace = namespace_of(name);
        self.0
            .iter()
            .position(|other| *other == namespace)
            .unwrap_or(0)
    }
}

/// Returns the namespace of a stored name.
#[inline]
pub(crate) fn namespace_of(name: &[u8]) -> u8 {
    match name.strip_prefix(RESERVED) {
        Some([namespace, ..]) if (1..DATABASES).contains(&usize::from(*namespace)) => *namespace,
        _ => 0,
    }
}

/// Strips the namespace prefix from a stored name, and returns the key as clients see it.
#[inline]
pub(crate) fn key_at(name: &[u8]) -> &[u8] {
    if namespace_of(name) == 0 {
        name
    } else {
        &name[RESERVED.len() + 1..]
    }
}
