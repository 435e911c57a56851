//! A keystroke costs as much in a large text as in a small one. The cost is counted in allocated bytes.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

use std::alloc::System;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cap::Cap;
use fastrand::Rng;
use quipu_crdt::text::{Offset, OffsetUnit};
use quipu_crdt::{Causal, NodeName, OrSet, ReplicaId, Text, wire};
use quipu_store::{Database, FORMAT, Replies, Reply, Store, execute};

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// The number of characters in a large text. One copy of it allocates more than all keystrokes that a test counts.
const LARGE: usize = 300_000;

/// The reply of `JOIN` when the state has changed.
const CHANGED: Reply = Reply::Integer(1);

/// An editor, the site that it writes to, and a second site.
struct Book {
    /// The editor's copy of the text.
    text: Text,
    sites: [Store; 2],
    /// The `MAXSIZE` of each join, in bytes.
    limit: usize,
    /// The cursor of a reader that follows the changes at the second site.
    cursor: Vec<u8>,
    rng: Rng,
    /// The bytes that the sites have allocated for joins.
    cost: usize,
}

/// Keeps other tests from running, because all share the allocator's counters.
fn lock_allocator() -> MutexGuard<'static, ()> {
    static ALONE: Mutex<()> = Mutex::new(());
    ALONE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn id(name: &str) -> ReplicaId {
    ReplicaId::new(NodeName::new(name), 1)
}

fn call(store: &mut Store, subcommand: &[u8], args: &[&[u8]]) -> Reply {
    let mut replies = Replies::default();
    execute(
        store,
        Database::STORED,
        &[&[b"QUIPU.STATE", subcommand, b"k"], args].concat(),
        &mut replies,
    );
    replies.take().remove(0)
}

fn is_too_large(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(error) if error.starts_with("TOOLARGE"))
}

impl Book {
    fn empty() -> Self {
        let sites = ["paris", "tokyo"].map(|name| {
            let mut store = Store::new(id(name), 7);
            store.upgrade_format(FORMAT);
            store.set_time(1_000_000);
            store.recent.set_max_bytes(0);
            store
        });
        let rng = Rng::with_seed(1);
        Self {
            text: Text::default(),
            sites,
            limit: 1 << 30,
            cursor: Vec::new(),
            rng,
            cost: 0,
        }
    }

    /// Creates a `Book` whose text has this many characters, plus one typed key.
    fn with(characters: usize) -> Self {
        let mut book = Self::empty();
        let paste = book.insert(characters);
        assert_eq!(book.join(&paste), CHANGED);

        // The buffers of a decoded text are full, and the first keystroke doubles them.
        let key = book.insert(1);
        assert_eq!(book.join(&key), CHANGED);
        book
    }

    /// Inserts random characters at a random position of the editor's copy, and returns the delta.
    fn insert(&mut self, characters: usize) -> Vec<u8> {
        let at = self.rng.usize(..=self.text.len(OffsetUnit::Chars));
        self.insert_at(at, characters)
    }

    fn insert_at(&mut self, at: usize, characters: usize) -> Vec<u8> {
        let chars: String = (0..characters).map(|_| self.rng.alphanumeric()).collect();
        let delta = self.text.insert(id("ada"), Offset::Chars(at), &chars);
        wire::encode(&delta.unwrap())
    }

    fn delete(&mut self, Range { start, end }: Range<usize>) -> Vec<u8> {
        let range = Offset::Chars(start)..Offset::Chars(end);
        wire::encode(&self.text.delete(id("ada"), range).unwrap())
    }

    /// Joins a delta at the first site, replicates it, and lets a reader follow.
    fn join(&mut self, delta: &[u8]) -> Reply {
        let before = ALLOCATOR.total_allocated();
        let [paris, tokyo] = &mut self.sites;
        let reply = call(
            paris,
            b"JOIN",
            &[delta, b"MAXSIZE", self.limit.to_string().as_bytes()],
        );
        for frame in paris.take_frames() {
            tokyo.receive(&frame.bytes).unwrap();
        }

        if let Reply::Array(items) = call(tokyo, b"CHANGES", &[&self.cursor])
            && let Reply::Bulk(cursor) = &items[0]
        {
            self.cursor.clone_from(cursor);
        }
        self.cost += ALLOCATOR.total_allocated() - before;
        reply
    }

    /// Types and deletes single characters, and returns the average cost and the number of rejections.
    fn type_keys(&mut self, count: usize) -> (usize, usize) {
        self.cost = 0;
        let mut refused = 0;
        for number in 0..count {
            let delta = if number % 4 == 3 {
                self.delete(0..1)
            } else {
                self.insert(1)
            };
            refused += usize::from(is_too_large(&self.join(&delta)));
        }
        (self.cost / count, refused)
    }

    /// Returns the size of the encoded state at the first site, in bytes.
    fn size(&mut self) -> usize {
        let Reply::Bulk(state) = call(&mut self.sites[0], b"SINCE", &[b""]) else {
            panic!("no state")
        };
        state.len()
    }
}

/// Returns the limit for a cheap keystroke: twice the average cost of one in a small text.
fn usual_cost() -> usize {
    2 * Book::with(10_000).type_keys(40).0
}

#[test]
#[ignore = "slow: large data"]
fn pastes_and_deletions_leave_keystrokes_cheap() {
    let _guard = lock_allocator();
    let usual = usual_cost();
    let mut book = Book::with(LARGE);
    book.limit = book.size() * 4 / 3;

    for _ in 0..5 {
        for delta in [book.insert_at(0, LARGE / 5), book.delete(0..LARGE / 5)] {
            assert_eq!(book.join(&delta), CHANGED);
        }
        let first = book.insert(1);
        assert_eq!(book.join(&first), CHANGED);

        let (cost, refused) = book.type_keys(40);
        assert!(
            cost <= usual && refused == 0,
            "{cost} bytes instead of {usual}, {refused} rejections"
        );
    }
}

#[test]
#[ignore = "slow: large data"]
fn keystrokes_at_the_limit_are_cheap_and_do_not_exceed_it() {
    let _guard = lock_allocator();
    let usual = usual_cost();
    for room in [0, 5, 40, 300] {
        let mut book = Book::with(LARGE);
        book.limit = book.size() + room;

        let (cost, refused) = book.type_keys(100);
        assert!(
            cost <= usual && refused > 0,
            "room {room}: {cost} bytes instead of {usual}"
        );
        assert!(book.size() <= book.limit, "room {room}");
    }
}

#[test]
#[ignore = "slow: large data"]
fn typing_fills_a_text_up_to_the_last_64th_of_the_limit_with_few_measurements() {
    let _guard = lock_allocator();
    let usual = usual_cost();
    let mut book = Book::with(LARGE);
    book.limit = book.size() + 6000;

    let mut typed = 0;
    let mut measured = 0;
    loop {
        let (cost, refused) = book.type_keys(1);
        if refused > 0 {
            break;
        }
        typed += 1;
        // A keystroke that is this expensive has made a site measure the size of the whole text.
        measured += usize::from(cost > 100 * usual);
    }
    assert!(
        measured * 150 <= typed,
        "{measured} measurements for {typed} keystrokes"
    );
    assert!((book.limit - book.limit / 64..=book.limit).contains(&book.size()));
}

#[test]
#[ignore = "slow: large data"]
fn a_deletion_makes_room_in_a_full_text() {
    let _guard = lock_allocator();
    let mut book = Book::with(LARGE);
    book.limit = book.size() - 10;

    // The first deletion makes room by itself, and the others only together.
    for (deletions, length) in [(1, 100), (30, 10)] {
        for _ in 0..deletions {
            let delta = book.delete(0..length);
            assert_eq!(book.join(&delta), CHANGED);
        }
        if deletions > 1 {
            book.limit = book.size() + 30;
        }
        assert_eq!(book.type_keys(1).1, 0, "{deletions} deletions");
        book.limit += 1000;
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_refused_paste_is_not_tried_again_and_again() {
    let _guard = lock_allocator();
    let mut book = Book::with(LARGE);
    book.limit = book.size() + 100;
    let paste = book.insert(LARGE / 20);

    let trials = |book: &mut Book| {
        let is_tried = |_: &usize| {
            book.cost = 0;
            assert!(is_too_large(&book.join(&paste)));
            book.cost > 3 * LARGE + 1_000_000
        };
        (0..30).filter(is_tried).count()
    };
    assert_eq!(trials(&mut book), 5);
    book.sites[0].set_time(1_000_300);
    assert_eq!(trials(&mut book), 1);
}

#[test]
fn a_full_state_of_another_type_can_shrink_and_grow_again() {
    let _guard = lock_allocator();
    let mut book = Book::empty();
    let mut set = Causal::<OrSet<String>>::default();
    let [large, other] = ["a", "b"].map(|text| text.repeat(LARGE));
    book.join(&wire::encode(&set.add(id("ada"), large.clone()).unwrap()));
    book.limit = book.size() + 20;

    let addition = wire::encode(&set.add(id("ada"), other).unwrap());
    assert!(is_too_large(&book.join(&addition)));
    assert_eq!(
        book.join(&wire::encode(&set.remove(id("ada"), &large))),
        CHANGED
    );
    assert_eq!(book.join(&addition), CHANGED);
}

#[test]
#[ignore = "slow: large data"]
fn a_keystroke_that_arrives_at_two_sites_is_cheap() {
    let _guard = lock_allocator();
    let usual = usual_cost();
    let mut book = Book::with(LARGE);

    book.cost = 0;
    for _ in 0..40 {
        let delta = book.insert(1);
        assert_eq!(
            [
                call(&mut book.sites[1], b"JOIN", &[&delta]),
                book.join(&delta)
            ],
            [CHANGED; 2]
        );
    }
    assert!(
        book.cost / 40 <= 2 * usual,
        "{} bytes instead of {usual}",
        book.cost / 40
    );
}
