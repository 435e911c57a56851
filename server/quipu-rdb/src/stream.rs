//! Redis streams, and their decoding. `write.rs` encodes them.
//!
//! The entries are stored in listpacks of up to a hundred. Each listpack starts with the field names of its
//! first entry. Entries with the same field names store only their values.

use std::collections::BTreeMap;

use crate::packs::{Element, listpack};
use crate::text::Cursor;
use crate::value::{Texts, type_byte};

/// The ID of an entry: milliseconds since 1970, and a sequence number.
pub type Id = (u64, u64);

/// The flag of an entry that was deleted but is still in its listpack.
const REMOVED: i64 = 1;
/// The flag of an entry that has the same field names as the first entry of its listpack.
const SAME_NAMES: i64 = 2;

/// The content of a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stream {
    /// The ID of each entry, with the number of its strings in `texts`.
    pub entries: Vec<(Id, usize)>,
    /// The field names and values of all entries, alternating.
    pub texts: Texts,
    /// The highest id that was ever assigned.
    pub last: Id,
    /// The number of entries that were ever added.
    pub added: u64,
    /// The highest id that was removed by `XDEL`.
    pub removed: Id,
    /// The consumer groups.
    pub groups: Vec<Group>,
}

/// A consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// The name.
    pub name: Vec<u8>,
    /// The last id that was delivered.
    pub last: Id,
    /// The group's `entries-read`: the number of entries that were ever added up to `last`, if it is known.
    pub read: Option<u64>,
    /// The consumers, each with the time at which it was last seen.
    pub consumers: Vec<(Vec<u8>, u64)>,
    /// The entries that are not acknowledged.
    pub pending: Vec<Pending>,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// The id.
    pub id: Id,
    /// The consumer's index in [`Group::consumers`]. `None` if the entry is pending, but its consumer has released it.
    pub consumer: Option<usize>,
    /// The time of the last delivery in milliseconds.
    pub time: u64,
    /// The number of deliveries.
    pub count: u64,
}

impl Stream {
    /// Reads a stream whose RDB type byte is `kind`. Returns `None` if it is corrupt.
    pub(crate) fn read(rest: &mut Cursor<'_>, kind: u8) -> Option<Self> {
        let mut stream = Self::default();
        for _ in 0..rest.count()? {
            let first = rest.text()?;
            let pack = rest.text()?;
            stream.read_entries(raw_id(&mut Cursor(&first))?, &listpack(&pack)?)?;
        }

        // The number of entries.
        rest.number()?;
        stream.last = id(rest)?;
        stream.added = stream.entries.len() as u64;
        if kind >= type_byte::STREAM_2 {
            // The first id.
            id(rest)?;
            stream.removed = id(rest)?;
            stream.added = rest.number()?;
        }

        for _ in 0..rest.count()? {
            stream.groups.push(Group::read(rest, kind)?);
        }
        if kind >= type_byte::STREAM_4 {
            skip_producers(rest)?;
        }

        let is_valid = |(id, texts): &(Id, usize)| *id > (0, 0) && *id <= stream.last && *texts > 0;
        stream.entries.iter().all(is_valid).then_some(stream)
    }

    /// Appends the live entries of one listpack. Their IDs are stored as wrapping differences from `first`.
    fn read_entries(&mut self, first: Id, elements: &[Element<'_>]) -> Option<()> {
        let mut elements = elements.iter();
        // The numbers of live and of deleted entries.
        elements.nth(1)?;
        let count = usize::try_from(elements.next()?.integer()?).ok()?;
        let names = elements.as_slice().get(..count)?;
        // A zero ends the names.
        elements.nth(count)?;

        while let Some(flags) = elements.next() {
            let flags = flags.integer()?;
            let ms = elements.next()?.integer()?;
            let number = elements.next()?.integer()?;
            let id = (
                first.0.wrapping_add_signed(ms),
                first.1.wrapping_add_signed(number),
            );

            let has_names = flags & SAME_NAMES == 0;
            let count = if has_names {
                usize::try_from(elements.next()?.integer()?).ok()?
            } else {
                count
            };
            let text_count = if has_names {
                count.checked_mul(2)?
            } else {
                count
            };
            let texts = elements.as_slice().get(..text_count)?;

            if flags & REMOVED == 0 {
                self.entries.push((id, count * 2));
                if has_names {
                    self.texts.push_all(texts);
                } else {
                    for (name, value) in names.iter().zip(texts) {
                        self.texts.push_element(*name);
                        self.texts.push_element(*value);
                    }
                }
            }
            // The number of elements of the entry follows it.
            elements.nth(texts.len())?;
        }
        Some(())
    }
}

impl Group {
    fn read(rest: &mut Cursor<'_>, kind: u8) -> Option<Self> {
        let mut group = Self {
            name: rest.text()?.into_owned(),
            last: id(rest)?,
            ..Self::default()
        };
        if kind >= type_byte::STREAM_2 {
            // `u64::MAX` means that the number is unknown.
            group.read = Some(rest.number()?).filter(|read| *read <= i64::MAX.cast_unsigned());
        }

        let mut pending = BTreeMap::new();
        for _ in 0..rest.count()? {
            let id = raw_id(rest)?;
            let time = u64::from_le_bytes(rest.array()?);
            pending.insert(
                id,
                Pending {
                    id,
                    consumer: None,
                    time,
                    count: rest.number()?,
                },
            );
        }

        for at in 0..rest.count()? {
            group
                .consumers
                .push((rest.text()?.into_owned(), u64::from_le_bytes(rest.array()?)));
            if kind >= type_byte::STREAM_3 {
                // The time at which it last received an entry.
                rest.take(8)?;
            }
            for _ in 0..rest.count()? {
                pending.get_mut(&raw_id(rest)?)?.consumer = Some(at);
            }
        }
        if kind >= type_byte::STREAM_5 {
            // Entries that consumers have released.
            for _ in 0..rest.count()? {
                raw_id(rest)?;
            }
        }

        group.pending = pending.into_values().collect();
        Some(group)
    }
}

/// Skips the producers, with the IDs that deduplicate their entries.
fn skip_producers(rest: &mut Cursor<'_>) -> Option<()> {
    // Two limits, which are encoded like an ID.
    id(rest)?;
    for _ in 0..rest.count()? {
        rest.text()?;
        for _ in 0..rest.count()? {
            rest.text()?;
            id(rest)?;
        }
    }
    // Two counts, which are encoded like an ID.
    id(rest).map(|_| ())
}

/// Reads an ID as two length-encoded numbers.
fn id(rest: &mut Cursor<'_>) -> Option<Id> {
    Some((rest.number()?, rest.number()?))
}

/// Reads an ID as 16 big-endian bytes.
fn raw_id(rest: &mut Cursor<'_>) -> Option<Id> {
    Some((
        u64::from_be_bytes(rest.array()?),
        u64::from_be_bytes(rest.array()?),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_that_are_far_apart_are_read_back() {
        for (first, last) in [
            ((1, 0), (1, u64::MAX)),
            ((1, u64::MAX), (2, 0)),
            ((1, 0), (u64::MAX, 0)),
        ] {
            let mut stream = Stream {
                entries: vec![(first, 2), (last, 2)],
                last,
                added: 2,
                ..Stream::default()
            };
            for text in [b"f", b"v", b"f", b"w"] {
                stream.texts.push(text);
            }

            let mut bytes = Vec::new();
            stream.write_to(&mut bytes);
            assert_eq!(
                Stream::read(&mut Cursor(&bytes), type_byte::STREAM_2),
                Some(stream)
            );
        }
    }
}
