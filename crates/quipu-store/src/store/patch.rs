//! `APPEND` and `SETRANGE`. Their frames have only the difference to the previous value.

use std::borrow::Cow;

use quipu_crdt::{NodeName, ReplicaId};
use serde_bytes::Bytes;

use super::Store;
use super::sums::borrowed;
use crate::causal::Dot;
use crate::keyspace::{Content, Object};
use crate::types::Change;
use crate::types::change::Base;
use crate::types::string::Scalar;
use crate::types::string::value::GAP;

/// A value, and the change that made it.
pub(crate) type Patched = ((ReplicaId, u64), Vec<u8>);

/// The first format with patches.
const PATCHES: u8 = 5;

/// Number of bytes that a patch must save. Shorter values are written as a whole, so that nobody can lack them.
const SAVED: usize = 1 << 10;

impl Store {
    /// Writes bytes into a string from a position on, and returns its new length. Zeros fill a gap before them. The key keeps
    /// its expiry.
    pub(crate) fn write_part(&mut self, key: &[u8], from: usize, bytes: &[u8]) -> usize {
        self.refresh(key);
        if self.format >= PATCHES && from > GAP && self.base_of(key).is_none() {
            // A counter or a short bitmap becomes a written value first, so that no frame holds the zeros of the gap.
            let before = self.string(key).ok().flatten().filter(|before| before.len() < from - GAP);
            if let Some(before) = before.map(Cow::into_owned) {
                self.write(key, &before, true);
            }
        }
        let before = self.string(key).ok().flatten().unwrap_or_default();
        let (end, length) = (before.len(), before.len().max(from + bytes.len()));
        if self.format < PATCHES || length - bytes.len() < SAVED || self.base_of(key).is_none() {
            let mut whole = before.into_owned();
            whole.resize(length, 0);
            whole[from..from + bytes.len()].copy_from_slice(bytes);
            self.write(key, &whole, true);
            return length;
        }
        for gap in (end..from.saturating_sub(GAP)).step_by(GAP) {
            self.patch(key, gap + GAP - 1, b"\0");
        }
        self.patch(key, from, bytes);
        length
    }

    fn patch(&mut self, key: &[u8], from: usize, bytes: &[u8]) {
        let Some(base) = self.base_of(key) else { return };
        let increments = self.increments_under(key);
        let (key, from, bytes) = (Bytes::new(key), from as u64, Bytes::new(bytes));
        self.change(&Change::Patch { key, base, time: self.now, from, bytes, seen: borrowed(&increments) });
    }

    /// Returns the value that readers of a string see. Returns `None` for a counter.
    fn base_of(&self, key: &[u8]) -> Option<Base> {
        let Some(content) = self.get(key) else { return Some(Base::Empty) };
        let dot = content.object()?.scalar.base(&self.incarnations)?;
        Some(match dot.incarnation() {
            incarnation if incarnation == self.me => Base::Own(dot.number()),
            incarnation => Base::Other(self.incarnations.id(incarnation), dot.number()),
        })
    }

    /// Notes a key if this store lacks one of its values.
    pub(crate) fn note_missing(&mut self, key: &[u8]) {
        if self.strings_of(key).any(|scalar| scalar.missing().next().is_some()) {
            self.missing.insert(key.to_vec());
        }
    }

    /// Returns the keys under which this store lacks a value, each with the site that wrote it. The store has a patch, but a
    /// concurrent change had replaced what the patch was made on. A site that has the value can
    /// [write it out](Self::write_out).
    pub fn missing(&mut self) -> Vec<(Vec<u8>, NodeName)> {
        let mut missing = std::mem::take(&mut self.missing);
        let author = |key: &Vec<u8>| {
            let dot = self.strings_of(key).find_map(|scalar| scalar.missing().next())?;
            Some((key.clone(), self.incarnations.id(dot.incarnation()).node))
        };
        let found: Vec<_> = missing.iter().filter_map(author).collect();
        missing.retain(|key| found.binary_search_by(|(found, _)| found.cmp(key)).is_ok());
        self.missing = missing;
        found
    }

    /// Writes out the values of a key that only this store and others with the same patches have.
    pub fn write_out(&mut self, key: &[u8]) {
        for (of, value) in self.patched(key) {
            // Nothing changes for the clients of this site.
            self.make(&Change::Value { key: Bytes::new(key), of, value: Bytes::new(&value) });
        }
    }

    /// Replaces the missing values of a key, which nobody has, with the value that readers see.
    pub fn give_up(&mut self, key: &[u8]) {
        let shown = self.string(key).ok().flatten().unwrap_or_default().into_owned();
        let missing: Vec<Dot> = self.strings_of(key).flat_map(Scalar::missing).collect();
        for dot in missing {
            let of = (self.incarnations.id(dot.incarnation()), dot.number());
            self.make(&Change::Value { key: Bytes::new(key), of, value: Bytes::new(&shown) });
        }
    }

    /// Returns the values of a key that no frame has, each with the change that made it.
    pub(crate) fn patched(&self, key: &[u8]) -> Vec<Patched> {
        let patched = self.strings_of(key).flat_map(Scalar::patched);
        patched
            .map(|(dot, value)| ((self.incarnations.id(dot.incarnation()), dot.number()), value.to_vec()))
            .collect()
    }

    /// Sets missing values of a key. An earlier content of this site had them.
    pub(crate) fn supply(&mut self, key: &[u8], values: Vec<Patched>) {
        self.before_change(key);
        let incarnations = &self.incarnations;
        let values = values.into_iter().filter_map(|((incarnation, number), value)| {
            Some((Dot::new(incarnations.find(incarnation)?, number), value))
        });
        self.keys.restore(key, |object| {
            for (dot, value) in values {
                let lacks = |scalar: &&mut Scalar| scalar.missing().any(|missing| missing == dot);
                if let Some(scalar) = object.strings_mut().find(lacks) {
                    scalar.supply(dot, value);
                }
            }
        });
    }

    /// Takes over the missing values that an earlier store of this site has.
    pub(crate) fn take_values_of(&mut self, old: &Self) {
        for (key, _) in self.missing() {
            self.supply(&key, old.patched(&key));
        }
    }

    /// Returns the string under a key, and the one that an expiry hides.
    fn strings_of(&self, key: &[u8]) -> impl Iterator<Item = &Scalar> {
        self.keys.content(key).and_then(Content::object).into_iter().flat_map(Object::strings)
    }
}

#[cfg(test)]
mod tests {
    use super::super::BUFFER;
    use super::*;
    use crate::{Cursor, FORMAT, OLDEST, Receipt, Replies};

    #[test]
    fn a_frame_is_as_long_as_the_change_and_a_snapshot_knows_what_its_frames_repeat() {
        let store = |name: &str| Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
        let (mut paris, mut tokyo) = (store("paris"), store("tokyo"));
        let long = vec![b'x'; 1 << 20];
        let (mut head, mut frames) = (Vec::new(), Vec::new());
        for (format, max) in [(OLDEST, 3 << 20), (FORMAT, 200)] {
            paris.write_format(format);
            let commands: [&[&[u8]]; 4] = [
                &[b"SET", b"k", &long],
                &[b"APPEND", b"k", b"abc"],
                &[b"SETRANGE", b"k", b"5", b"def"],
                &[b"SETRANGE", b"new", b"1000000", b"z"],
            ];
            for (index, args) in commands.into_iter().enumerate() {
                paris.execute(args, &mut Replies::default());
                let frame = paris.take_frames().next().unwrap().bytes;
                assert!(index == 0 || frame.len() < max, "{} bytes for {index}", frame.len());
                assert_eq!(tokyo.receive(&frame), Ok(Receipt::Applied));
                if index == 0 {
                    (head, frames) = (paris.snapshot_head(), Vec::new());
                } else {
                    frames.push(frame);
                }
            }
        }
        assert_eq!(paris.dump(), tokyo.dump());
        assert!(paris.changes.capacity() <= BUFFER, "the memory of the longest change is not kept");
        // The frames after the head repeat changes that the chunk already has. What the first patch refers to is gone.
        let mut oslo = Store::restore(ReplicaId::new(NodeName::new("oslo"), 1), 7, &head).unwrap();
        oslo.add_chunk(&paris.snapshot_chunk(Cursor::default(), usize::MAX).0).unwrap();
        for frame in frames {
            assert_eq!(oslo.receive(&frame), Ok(Receipt::Applied));
        }
        assert_eq!((paris.dump(), Vec::new()), (oslo.dump(), oslo.missing()));
    }

    #[test]
    fn a_site_that_receives_all_content_keeps_the_value_that_only_it_has() {
        let store = |name: &str| Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
        let (mut paris, mut tokyo) = (store("paris"), store("tokyo"));
        paris.write_format(FORMAT);
        paris.execute(&[b"SET", b"k", &[b'x'; 2000]], &mut Replies::default());
        let first = paris.take_frames().next().unwrap().bytes;
        assert_eq!(tokyo.receive(&first), Ok(Receipt::Applied));
        paris.set_time(1);
        paris.execute(&[b"APPEND", b"k", b"paris"], &mut Replies::default());
        tokyo.execute(&[b"SET", b"k", b"tokyo"], &mut Replies::default());
        let patch = paris.take_frames().next().unwrap().bytes;
        tokyo.take_frames().for_each(drop);
        let mut snapshot =
            Store::restore(ReplicaId::new(NodeName::new("paris"), 2), 7, &tokyo.snapshot_head()).unwrap();
        snapshot.add_chunk(&tokyo.snapshot_chunk(Cursor::default(), usize::MAX).0).unwrap();
        assert_eq!(snapshot.receive(&patch), Ok(Receipt::Applied));
        assert_eq!(snapshot.missing(), [(b"k".to_vec(), "paris".into())]);
        snapshot.take_place_of(&mut paris);
        assert_eq!((snapshot.missing(), snapshot.string(b"k").unwrap().unwrap().len()), (Vec::new(), 2005));
        // Others still lack it.
        snapshot.write_out(b"k");
        assert_eq!(snapshot.take_frames().count(), 1);
    }

    #[test]
    fn a_flush_removes_a_value_that_this_site_lacks() {
        let store = |name: &str| Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
        let (mut paris, mut tokyo) = (store("paris"), store("tokyo"));
        paris.write_format(FORMAT);
        for args in [[b"SET".as_slice(), b"k", &[b'x'; 2000]], [b"APPEND", b"k", b"paris"]] {
            paris.execute(&args, &mut Replies::default());
            let frame = paris.take_frames().next().unwrap().bytes;
            assert_eq!(tokyo.receive(&frame), Ok(Receipt::Applied));
            tokyo.execute(&[b"FLUSHALL"], &mut Replies::default());
            tokyo.take_frames().for_each(drop);
        }
        assert_eq!((tokyo.missing(), tokyo.dump().len()), (Vec::new(), 0));
    }
}
