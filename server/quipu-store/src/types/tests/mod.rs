//! Tests with [`Notes`], a minimal data type. They show that a new type needs only its own file and an entry in
//! `with_types!`. The submodules test the real types.

mod encodings;
mod fields;
mod lists;
mod streams;

use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::change::{Change, FieldSum};
use super::{AnyChange, ApplyContext, ENTRY, Part};
use crate::causal::{Author, Dot, History, Sides};
use crate::collections::{Container, OVERHEAD, Slab};
use crate::keyspace::Object;
use crate::store::Portable;
use crate::testing::{id, pass, say, store};
use crate::{Receipt, Reply, Store};

/// An observed-remove bag of byte strings.
#[derive(Clone)]
pub(crate) struct Notes(Slab<Option<(Dot, Vec<u8>)>>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum NoteChange<'a> {
    Write(#[serde(borrow)] &'a Bytes),
}

impl Notes {
    fn iter(&self) -> impl Iterator<Item = &(Dot, Vec<u8>)> {
        self.0.iter().flatten()
    }

    fn add(&mut self, dot: Dot, note: &[u8]) {
        if self.iter().all(|(known, _)| *known != dot) {
            self.0.insert(Some((dot, note.to_vec())));
        }
    }
}

impl Portable for Notes {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        for (_, note) in self.iter() {
            write(store, key, note);
        }
    }
}

/// Adds a note, as a command of the type would.
fn write(store: &mut Store, key: &[u8], note: &[u8]) {
    let change = AnyChange::Notes(NoteChange::Write(Bytes::new(note)));
    store.change(&Change::Part {
        key: Bytes::new(key),
        change,
    });
}

/// Delivers the new frames of each store to the other one.
fn exchange([one, other]: &mut [Store; 2]) {
    let frames: Vec<_> = one.take_frames().collect();
    assert!(
        pass(other, one)
            .iter()
            .all(|receipt| *receipt == Receipt::Applied)
    );
    for frame in frames {
        assert_eq!(other.receive(&frame.bytes), Ok(Receipt::Applied));
    }
}

/// Returns a store that is restored from a snapshot in chunks of about `limit` bytes, and the chunks.
fn restored(source: &Store, limit: usize) -> (Store, Vec<Vec<u8>>) {
    let mut store = Store::restore(id("restored", 1), 3, &source.snapshot_head()).unwrap();
    let chunks: Vec<_> = source.chunks(limit).collect();
    for chunk in &chunks {
        store.add_chunk(chunk).unwrap();
    }
    (store, chunks.iter().map(|chunk| chunk.to_vec()).collect())
}

fn notes(store: &Store, key: &[u8]) -> Vec<String> {
    let part = store
        .get(key)
        .and_then(|content| content.object()?.part::<Notes>());
    let notes = part.into_iter().flat_map(Notes::iter);
    super::sorted(notes.map(|(_, note)| String::from_utf8_lossy(note).into_owned()))
}

#[test]
fn a_new_type_is_replicated_and_removed() {
    let heal = |sites: &mut [Store; 2]| {
        exchange(sites);
        assert_eq!(sites[0].dump(), sites[1].dump());
    };
    let mut sites = ["paris", "tokyo"].map(|name| store(name, 1));
    write(&mut sites[0], b"k", b"seen");
    heal(&mut sites);
    say(&mut sites[0], "DEL k");
    write(&mut sites[1], b"k", b"new");
    heal(&mut sites);
    assert_eq!(notes(&sites[0], b"k"), ["new"]);

    say(&mut sites[1], "SET k text");
    heal(&mut sites);
    assert_eq!(say(&mut sites[0], "TYPE k"), Reply::Status("string".into()));
    say(&mut sites[0], "DEL k");
    assert_eq!(sites[0].keys.stored_len(), 0);
}

#[test]
fn generic_commands_work_on_a_new_type() {
    let mut store = store("paris", 1);
    write(&mut store, b"k", b"one");
    write(&mut store, b"k", b"two");
    assert_eq!(say(&mut store, "TYPE k"), Reply::Status("notes".into()));
    assert_eq!(
        say(&mut store, "OBJECT ENCODING k"),
        Reply::Bulk("slab".into())
    );
    let size = 49 + size_of::<Object>() + size_of::<Notes>() + 2 * (ENTRY + 3);
    assert_eq!(
        say(&mut store, "MEMORY USAGE k"),
        Reply::Integer(size.try_into().unwrap())
    );
    assert_eq!(say(&mut store, "COPY k l"), Reply::Integer(1));
    say(&mut store, "RENAME l m");
    assert_eq!(
        [notes(&store, b"k"), notes(&store, b"m")],
        [["one", "two"], ["one", "two"]]
    );
    assert_eq!(say(&mut store, "EXISTS l"), Reply::Integer(0));
}

#[test]
fn snapshots_contain_a_new_type_in_chunks() {
    let mut store = store("paris", 1);
    for number in 0..200 {
        say(&mut store, &format!("HSET h f{number} v"));
        write(&mut store, b"h", format!("{number}").as_bytes());
        write(&mut store, format!("k{}", number % 7).as_bytes(), b"note");
        say(&mut store, &format!("INCR n{number}"));
    }
    _ = store.take_frames().count();

    let (mut snapshot, chunks) = restored(&store, 1000);
    assert!(chunks.len() > 10);
    assert_eq!(snapshot.dump(), store.dump());
    assert!(
        chunks
            .iter()
            .all(|chunk| snapshot.add_chunk(&chunk[..chunk.len() - 1]).is_err())
    );
}

impl Part for Notes {
    type Change<'a> = NoteChange<'a>;

    fn apply(&mut self, NoteChange::Write(note): &NoteChange<'_>, cx: &ApplyContext<'_>) {
        self.add(cx.author.dot, note);
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        for cell in 0..u32::try_from(self.end()).unwrap() {
            if matches!(self.0.get(cell), Some(Some((dot, _))) if author.has_seen(*dot)) {
                self.0.take(cell);
            }
        }
    }

    fn encoding(&self, _: &History) -> &'static str {
        "slab"
    }

    fn memory(&self, _: usize) -> usize {
        self.iter().map(|(_, note)| ENTRY + note.len()).sum()
    }

    fn dump(&self, history: &History) -> String {
        format!(
            "{:?}",
            super::sorted(self.iter().map(|(dot, note)| (history.wire_id(*dot), note)))
        )
    }
}

impl Container for Notes {
    type Snapshot<'a> = Vec<(Dot, &'a Bytes)>;

    fn new(_: u64) -> Self {
        Self(Slab::default())
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.iter().any(|(dot, _)| test(*dot))
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        let mut older = Self::new(seed);
        let mut newer = Self::new(seed);
        for (dot, note) in self.iter() {
            let part = if is_old(*dot) { &mut older } else { &mut newer };
            part.add(*dot, note);
        }
        *self = newer;
        older
    }

    fn join(&mut self, other: Self) {
        for (dot, note) in other.iter() {
            self.add(*dot, note);
        }
    }

    fn is_empty(&self) -> bool {
        self.0.len() == 0
    }

    fn end(&self) -> usize {
        self.0.end()
    }

    fn size_at(&self, cell: u32) -> usize {
        self.0
            .get(cell)
            .and_then(Option::as_ref)
            .map_or(0, |(_, note)| OVERHEAD + note.len())
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        let notes = cells.map_while(|cell| self.0.get(cell)).flatten();
        notes.map(|(dot, note)| (*dot, Bytes::new(note))).collect()
    }

    fn restore(&mut self, snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot, _: u64) {
        for (dot, note) in snapshot {
            self.add(name(dot), note);
        }
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, seed: u64) {
        let [ours, theirs] = [&*self, other].map(|notes| notes.iter().cloned().collect::<Vec<_>>());
        *self = Self::new(seed);
        for (dot, note) in sides.merge(&ours, &theirs, |(dot, _)| *dot) {
            self.add(dot, &note);
        }
    }
}
