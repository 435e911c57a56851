//! Databases 0 to 15.
//!
//! A database has a *place*. The names of keys at the places 1 to 15 are stored with a prefix, and those at place 0 as they are.
//! At first, each database has the place with its own number. `SWAPDB` exchanges two places, so it takes no time in proportion
//! to the content, and all sites learn it as one change: a field of the reserved key.

use std::borrow::Cow;

use crate::collections::Cells;
use crate::store::{Store, note_watched};

/// The key in which a host keeps data that its sites share. Commands that go through all keys skip it.
pub const RESERVED: &[u8] = b"\0quipu";

/// Number of databases.
pub const DATABASES: usize = 16;

/// The first format whose releases know other databases than 0.
const SEVERAL: u8 = 5;

/// The field of the reserved key that has the place of each database.
const PLACES: &[u8] = b"\0";

/// The place of each database.
#[derive(Clone, Copy)]
pub(crate) struct Places([u8; DATABASES]);

impl Places {
    /// Returns the database of a stored name.
    pub(crate) fn database_of(&self, name: &[u8]) -> usize {
        let place = place_of(name);
        self.0.iter().position(|other| *other == place).unwrap_or(0)
    }
}

/// The places of all databases.
pub(crate) struct Databases {
    places: [u8; DATABASES],
    /// The place of the database that the current command uses.
    pub(crate) current: u8,
}

impl Databases {
    pub(crate) const fn places(&self) -> Places {
        Places(self.places)
    }
}

const IN_ORDER: [u8; DATABASES] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];

impl Default for Databases {
    fn default() -> Self {
        Self { places: IN_ORDER, current: 0 }
    }
}

/// Returns the place at which a stored name is.
pub(crate) fn place_of(name: &[u8]) -> u8 {
    match name.strip_prefix(RESERVED) {
        Some([place, ..]) if (1..DATABASES).contains(&usize::from(*place)) => *place,
        _ => 0,
    }
}

/// Returns the key with a stored name.
pub(crate) fn key_at(name: &[u8]) -> &[u8] {
    if place_of(name) == 0 { name } else { &name[RESERVED.len() + 1..] }
}

/// Returns the stored name of a key.
fn name_at(place: u8, key: &[u8]) -> Cow<'_, [u8]> {
    if place == 0 { Cow::Borrowed(key) } else { Cow::Owned([RESERVED, &[place], key].concat()) }
}

impl Store {
    /// Chooses the database that the next commands use. The host chooses 0 again before it does anything else.
    ///
    /// # Errors
    /// The reason for which the database cannot be used.
    #[inline]
    pub fn select(&mut self, database: usize) -> Result<(), &'static str> {
        self.databases.current = self.place(database)?;
        Ok(())
    }

    /// Makes the next commands use the names as they are stored.
    #[inline]
    pub const fn select_all(&mut self) {
        self.databases.current = 0;
    }

    /// Returns the place of a database.
    #[inline]
    fn place(&self, database: usize) -> Result<u8, &'static str> {
        let place = self.databases.places.get(database).ok_or("ERR DB index is out of range")?;
        if database > 0 && self.format < SEVERAL {
            return Err("ERR only database 0 can be used until all sites run the newer Quipu");
        }
        Ok(*place)
    }

    /// Returns the stored name of a key in the current database.
    pub fn name_of<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]> {
        name_at(self.databases.current, key)
    }

    /// Returns the stored name in another database of a key with this stored name.
    pub(crate) fn name_in(&self, database: usize, name: &[u8]) -> Result<Vec<u8>, &'static str> {
        let place = self.place(database)?;
        Ok(name_at(place, key_at(name)).into_owned())
    }

    /// Returns the key with a stored name, if it is in the current database.
    pub(crate) fn key_of<'a>(&self, name: &'a [u8]) -> Option<&'a [u8]> {
        (place_of(name) == self.databases.current && name != RESERVED).then(|| key_at(name))
    }

    /// Returns the database of a stored name, and the key.
    pub fn database_of<'a>(&self, name: &'a [u8]) -> (usize, &'a [u8]) {
        (self.databases.places().database_of(name), key_at(name))
    }

    /// Returns the number of keys in a database that clients can see, and how many keys there have an expiry.
    pub fn keys_in(&self, database: usize) -> (usize, usize) {
        self.databases.places.get(database).map_or((0, 0), |place| self.keys_at(*place))
    }

    /// Returns the same for the current database.
    pub(crate) fn keys_here(&self) -> (usize, usize) {
        self.keys_at(self.databases.current)
    }

    /// Returns the cells of the names in the current database.
    pub(crate) fn cells_here(&self) -> &Cells {
        self.keys.cells_at(self.databases.current)
    }

    fn keys_at(&self, place: u8) -> (usize, usize) {
        let count = self.keys.count_at(place);
        (count.shown() - usize::from(place == 0 && self.has(RESERVED)), count.expiring)
    }

    /// Exchanges the content of two databases.
    pub(crate) fn swap(&mut self, one: usize, other: usize) -> Result<(), &'static str> {
        self.place(one).and(self.place(other))?;
        let mut places = self.databases.places;
        places.swap(one, other);
        self.write_field(RESERVED, PLACES, &places);
        Ok(())
    }

    /// Reads the places again, after the reserved key has changed.
    pub(crate) fn learn_places(&mut self) {
        self.scripts.libraries.take();
        let stored = self.field(RESERVED, PLACES).ok().flatten().and_then(|places| places.to_bytes());
        let stored = stored.and_then(|places| <[u8; DATABASES]>::try_from(&*places).ok());
        let is_sound = |places: &[u8; DATABASES]| (0..).take(DATABASES).all(|place| places.contains(&place));
        let places = stored.filter(is_sound).unwrap_or(IN_ORDER);
        if places == self.databases.places {
            return;
        }
        let before = std::mem::replace(&mut self.databases.places, places);
        let is_changed = |name: &&Vec<u8>| {
            let here = place_of(name);
            let now =
                before.iter().zip(places).find(|(before, _)| **before == here).map_or(here, |(_, now)| now);
            now != here && (self.has(name) || self.has(&name_at(now, key_at(name))))
        };
        let changed: Vec<_> = self.watched.counts.keys().filter(is_changed).cloned().collect();
        for name in &changed {
            note_watched(&mut self.watched, name);
        }
        self.watched.note_swap();
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::{NodeName, ReplicaId};

    use crate::{FORMAT, Receipt, Replies, Reply, Store};

    fn call(store: &mut Store, database: usize, line: &str) -> Reply {
        let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        store.select(database).unwrap();
        store.execute(&args, &mut replies);
        store.select_all();
        replies.take().pop().unwrap()
    }

    #[test]
    fn databases_are_apart_and_other_sites_have_the_same() {
        let store = |name: &str| Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
        let (mut paris, mut tokyo) = (store("paris"), store("tokyo"));
        assert!(paris.select(1).is_err(), "earlier releases would show the keys under other names");
        paris.write_format(FORMAT);
        let text = |text: &str| Reply::Bulk(text.into());
        for (database, line, reply) in [
            (0, "SET k zero", Reply::Status("OK".into())),
            (1, "GET k", Reply::Null),
            (1, "MSET k one n 5", Reply::Status("OK".into())),
            (1, "INCR n", Reply::Integer(6)),
            (1, "DBSIZE", Reply::Integer(2)),
            (0, "DBSIZE", Reply::Integer(1)),
            (0, "KEYS *", Reply::Array(vec![text("k")])),
            (1, "KEYS n*", Reply::Array(vec![text("n")])),
            (1, "SCAN 0 MATCH n", Reply::Array(vec![text("0"), Reply::Array(vec![text("n")])])),
            (0, "RANDOMKEY", text("k")),
            (1, "MOVE k 0", Reply::Integer(0)),
            (1, "MOVE n 0", Reply::Integer(1)),
            (0, "COPY k k2 DB 2", Reply::Integer(1)),
            (2, "GET k2", text("zero")),
            (0, "SINTERCARD 2 a b", Reply::Integer(0)),
            (2, "RPUSH l a", Reply::Integer(1)),
            (2, "LMPOP 1 l LEFT", Reply::Array(vec![text("l"), Reply::Array(vec![text("a")])])),
            (2, "ZADD z 1 a", Reply::Integer(1)),
            (
                2,
                "ZMPOP 1 z MIN",
                Reply::Array(vec![text("z"), Reply::Array(vec![Reply::Array(vec![text("a"), text("1")])])]),
            ),
            (0, "SWAPDB 0 1", Reply::Status("OK".into())),
            (0, "GET k", text("one")),
            (1, "GET n", text("6")),
            (1, "FLUSHDB", Reply::Status("OK".into())),
            (1, "DBSIZE", Reply::Integer(0)),
            (0, "GET k", text("one")),
        ] {
            assert_eq!(call(&mut paris, database, line), reply, "{line}");
        }
        for frame in paris.take_frames() {
            assert_eq!(tokyo.receive(&frame.bytes), Ok(Receipt::Applied));
        }
        assert_eq!((call(&mut tokyo, 0, "GET k"), tokyo.keys_in(2)), (text("one"), (1, 0)));
        assert_eq!((tokyo.len(), tokyo.database_of(b"k")), (2, (1, &b"k"[..])));
        call(&mut tokyo, 5, "FLUSHALL");
        assert!(tokyo.is_empty());
    }
}
