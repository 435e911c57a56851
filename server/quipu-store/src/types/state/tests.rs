//! The commands of states, their rules between sites, and corrupt input.
//!
//! Sites can differ after clients have shared a replica id. In a *settlement*, a site then replicates its whole state.

use fastrand::Rng;
use quipu_crdt::text::Offset;
use quipu_crdt::{
    Cart, Causal, Document, GCounter, Json, Lattice, MvRegister, OrSet, PnCounterMap,
    ResettableCounter, RwSet, Step, Text, WindowedCounter, wire,
};

use super::MeasuredState;
use crate::testing::{
    bulk, call, frames_of, id, ok, pair, pass, receive_all, restored, say, store, store_at,
};
use crate::{Reply, Store, settle_disputes};

/// The reply of `JOIN` when the state has changed.
const CHANGED: Reply = Reply::Integer(1);

/// Runs a subcommand of `QUIPU.STATE` on the key `k`.
fn state(store: &mut Store, subcommand: &str, args: &[&[u8]]) -> Reply {
    call(
        store,
        &[&[b"QUIPU.STATE", subcommand.as_bytes(), b"k"], args].concat(),
    )
}

fn bytes(reply: Reply) -> Vec<u8> {
    let Reply::Bulk(bytes) = reply else {
        panic!("{reply:?}")
    };
    bytes
}

/// Returns the first word of an error reply.
fn code(reply: &Reply) -> &str {
    if let Reply::Error(error) = reply {
        error.split(' ').next().unwrap()
    } else {
        ""
    }
}

/// A client's copy of a text.
struct Editor {
    text: Text,
    name: &'static str,
}

impl Editor {
    fn new(name: &'static str) -> Self {
        Self {
            text: Text::default(),
            name,
        }
    }

    fn append(&mut self, text: &str) -> Vec<u8> {
        let end = Offset::Chars(self.text.to_string().chars().count());
        wire::encode(&self.text.insert(id(self.name, 1), end, text).unwrap())
    }

    fn delete(&mut self, from: usize, until: usize) -> Vec<u8> {
        let range = Offset::Chars(from)..Offset::Chars(until);
        wire::encode(&self.text.delete(id(self.name, 1), range).unwrap())
    }
}

/// Exchanges the new frames of two sites, and checks that they converge.
fn heal([paris, tokyo]: &mut [Store; 2]) {
    let frames = frames_of(paris);
    pass(tokyo, paris);
    crate::testing::apply(tokyo, &frames);
    assert_eq!(paris.dump(), tokyo.dump());
}

#[test]
fn only_new_changes_are_written() {
    let mut paris = store("paris", 1);
    let mut ada = Editor::new("ada");
    assert_eq!(
        state(&mut paris, "JOIN", &[&wire::encode(&Text::default())]),
        Reply::Integer(0)
    );
    assert_eq!(say(&mut paris, "EXISTS k"), Reply::Integer(0));

    let delta = ada.append(&"milk ".repeat(3));
    assert_eq!(state(&mut paris, "JOIN", &[&delta]), CHANGED);
    assert_eq!(state(&mut paris, "JOIN", &[&delta]), Reply::Integer(0));
    assert_eq!(paris.last_number(), 1);
    assert_eq!(say(&mut paris, "TYPE k"), Reply::Status("state".into()));

    let version = bytes(state(&mut paris, "VERSION", &[]));
    let mut bob: Text = wire::decode(&bytes(state(&mut paris, "SINCE", &[b""]))).unwrap();
    frames_of(&mut paris);
    ada.append("tea");
    assert_eq!(
        state(&mut paris, "JOIN", &[&wire::encode(&ada.text)]),
        CHANGED
    );
    assert!(
        frames_of(&mut paris)
            .iter()
            .all(|frame| !contains(&frame.bytes, "milk"))
    );

    bob.join(&wire::decode(&bytes(state(&mut paris, "SINCE", &[&version]))).unwrap());
    assert_eq!(bob, ada.text);
    assert_eq!(
        state(&mut paris, "GET", &[]),
        bulk("\"milk milk milk tea\"")
    );
}

#[test]
fn a_state_holds_counts_by_key() {
    let mut views = PnCounterMap::<String>::new();
    let delta = wire::encode(&views.add(id("ada", 1), "home".into(), 3).unwrap());

    let mut paris = store("paris", 1);
    assert_eq!(state(&mut paris, "JOIN", &[&delta]), CHANGED);
    assert_eq!(state(&mut paris, "GET", &[]), bulk(r#"{"home":3}"#));
}

#[test]
fn a_fast_clock_closes_no_window() {
    const NOW: u64 = 1_000_000;
    let events = |name: &str, times: &[u64]| {
        let mut counter = WindowedCounter::<1000, 60, 10>::new();
        for time in times {
            counter
                .add(id(name, 1), *time, 1, *time)
                .unwrap()
                .into_delta();
        }
        wire::encode(&counter)
    };
    let mut paris = store_at("paris", 1, NOW);

    // The first refusal is for a missing key.
    for (name, lead) in [("ada", 3_600_000), ("bob", 11_000), ("eve", 1 << 35)] {
        let refusal = state(&mut paris, "JOIN", &[&events("fast", &[NOW + lead])]);
        assert!(matches!(refusal, Reply::Error(it) if it.contains("clock")));
        assert_eq!(state(&mut paris, "JOIN", &[&events(name, &[NOW])]), CHANGED);
    }

    let partly_due = events("fast", &[NOW, NOW + 15_000]);
    assert_eq!(state(&mut paris, "JOIN", &[&partly_due]), CHANGED);
    assert_eq!(state(&mut paris, "GET", &[]), bulk("4"));

    paris.set_time(NOW + 15_000);
    assert_eq!(state(&mut paris, "JOIN", &[&partly_due]), CHANGED);
    assert_eq!(state(&mut paris, "GET", &[]), bulk("5"));
}

#[test]
fn errors_name_their_cause_and_change_nothing() {
    let mut paris = store("paris", 1);
    let mut ada = Editor::new("ada");
    let delta = ada.append("milk");
    assert_eq!(
        code(&state(&mut paris, "JOIN", &[&delta, b"MAXSIZE", b"5"])),
        "TOOLARGE"
    );

    state(&mut paris, "JOIN", &[&delta]);
    let counter = wire::encode(&GCounter::default().increment(id("ada", 1), 1).unwrap());
    let long = ada.append("a line that does not fit");
    let calls: [(&str, &[&[u8]], &str); 6] = [
        ("JOIN", &[&counter], "WRONGTYPE"),
        ("JOIN", &[&delta[..delta.len() - 1]], "BADSTATE"),
        ("JOIN", &[&long, b"MAXSIZE", b"30"], "TOOLARGE"),
        ("JOIN", &[&long, b"GENERATION", b"xyz"], "BADSTATE"),
        ("JOIN", &[&long, b"MAXSIZE"], "ERR"),
        ("SINCE", &[b"\xff"], "BADSTATE"),
    ];
    for (subcommand, args, expected) in calls {
        assert_eq!(
            code(&state(&mut paris, subcommand, args)),
            expected,
            "{args:?}"
        );
    }
    assert_eq!(paris.last_number(), 1);
    assert_eq!(code(&say(&mut paris, "INCR k")), "WRONGTYPE");

    // A state beyond the limit can shrink.
    state(&mut paris, "JOIN", &[&long]);
    assert_eq!(
        state(&mut paris, "JOIN", &[&ada.delete(0, 20), b"MAXSIZE", b"5"]),
        CHANGED
    );
}

fn contains(bytes: &[u8], word: &str) -> bool {
    bytes
        .windows(word.len())
        .any(|window| window == word.as_bytes())
}

#[test]
fn deleted_text_reaches_no_later_reader() {
    let mut paris = store("paris", 1);
    let mut ada = Editor::new("ada");
    state(&mut paris, "JOIN", &[&ada.append("pin: secret")]);
    state(&mut paris, "JOIN", &[&ada.delete(5, 11)]);

    let snapshot: Vec<u8> = paris
        .chunks(1000)
        .flat_map(|chunk| chunk.to_vec())
        .collect();
    let empty = wire::encode(&Text::default().version());
    for sent in [
        bytes(state(&mut paris, "SINCE", &[&empty])),
        bytes(say(&mut paris, "DUMP k")),
        snapshot,
    ] {
        assert!(contains(&sent, "pin") && !contains(&sent, "secret"));
    }

    // Text that was typed and deleted offline is not even logged.
    frames_of(&mut paris);
    ada.append("hidden!");
    ada.delete(5, 11);
    assert_eq!(
        state(&mut paris, "JOIN", &[&wire::encode(&ada.text)]),
        CHANGED
    );
    assert!(
        frames_of(&mut paris)
            .iter()
            .all(|frame| !contains(&frame.bytes, "hidden"))
    );
}

#[test]
fn a_removal_takes_concurrent_deltas_and_leaves_concurrent_creations() {
    let mut sites = pair();
    let mut ada = Editor::new("ada");
    state(&mut sites[0], "JOIN", &[&ada.append("old")]);
    heal(&mut sites);
    say(&mut sites[0], "DEL k");
    state(&mut sites[0], "JOIN", &[&Editor::new("bob").append("new")]);
    state(&mut sites[1], "JOIN", &[&ada.append("er")]);
    heal(&mut sites);
    assert_eq!(state(&mut sites[1], "GET", &[]), bulk("\"new\""));

    let mut sites = pair();
    state(
        &mut sites[0],
        "JOIN",
        &[&Editor::new("ada").append("removed")],
    );
    say(&mut sites[0], "DEL k");
    state(
        &mut sites[1],
        "JOIN",
        &[&Editor::new("bob").append("unseen")],
    );
    heal(&mut sites);
    assert_eq!(state(&mut sites[0], "GET", &[]), bulk("\"unseen\""));
    say(&mut sites[0], "DEL k");
    assert_eq!(sites[0].keys.stored_len(), 0);
}

#[test]
fn a_copy_of_a_removed_generation_is_refused_where_the_site_knows_it() {
    for removal in ["DEL k", "RENAME k l", "FLUSHALL", "PEXPIRE k 1"] {
        let mut paris = store_at("paris", 1, 1_000_000);
        let mut ada = Editor::new("ada");
        let delta = ada.append("milk");
        state(&mut paris, "JOIN", &[&delta]);
        let known = bytes(state(&mut paris, "GENERATION", &[]));
        let upload: &[&[u8]] = &[&delta, b"GENERATION", &known];
        assert_eq!(state(&mut paris, "JOIN", upload), Reply::Integer(0));

        say(&mut paris, removal);
        paris.set_time(1_005_000);
        assert_eq!(
            code(&state(&mut paris, "JOIN", upload)),
            "REMOVED",
            "{removal}"
        );

        // Another device has begun anew.
        state(&mut paris, "JOIN", &[&Editor::new("bob").append("tea")]);
        assert_eq!(
            code(&state(&mut paris, "GENERATION", &[&known])),
            "REMOVED",
            "{removal}"
        );
        assert_eq!(state(&mut paris, "GET", &[]), bulk("\"tea\""), "{removal}");
        assert_eq!(
            state(&mut store("tokyo", 1), "JOIN", upload),
            CHANGED,
            "a site that lags"
        );
    }
}

#[test]
fn a_key_created_empty_has_a_generation_before_it_has_content() {
    let mut sites = pair();
    let mut ada = Editor::new("ada");
    let empty = wire::encode(&Text::default());
    assert_eq!(state(&mut sites[0], "JOIN", &[&empty, b"CREATE"]), CHANGED);
    let known = bytes(state(&mut sites[0], "GENERATION", &[]));
    heal(&mut sites);
    assert_eq!(
        state(&mut sites[1], "JOIN", &[&empty, b"CREATE"]),
        Reply::Integer(0)
    );

    let upload: &[&[u8]] = &[&ada.append("milk"), b"GENERATION", &known];
    assert_eq!(state(&mut sites[1], "JOIN", upload), CHANGED);
    say(&mut sites[1], "DEL k");
    assert_eq!(code(&state(&mut sites[1], "JOIN", upload)), "REMOVED");
}

/// The number of CRDT types that [`write_as`] supports.
const CLASSES: usize = 7;

/// Decodes `current` as the CRDT type with the index `class`, changes it as `writer`, and returns the encoded delta.
fn write_as(writer: &str, class: usize, current: &[u8], value: u8) -> Vec<u8> {
    fn decoded<T: wire::Encoded + Default>(bytes: &[u8]) -> T {
        wire::decode(bytes).unwrap_or_default()
    }

    let writer = id(writer, 1);
    let text = value.to_string();
    match class {
        0 => wire::encode(
            &decoded::<Causal<OrSet<String>>>(current)
                .add(writer, text)
                .unwrap(),
        ),
        1 => wire::encode(
            &decoded::<Causal<RwSet<String>>>(current)
                .add(writer, text)
                .unwrap(),
        ),
        2 => wire::encode(
            &decoded::<Causal<MvRegister<String>>>(current)
                .set(writer, text)
                .unwrap(),
        ),
        3 => wire::encode(
            &decoded::<Causal<ResettableCounter>>(current)
                .add(writer, i64::from(value) + 1)
                .unwrap(),
        ),
        4 => {
            let product = (value % 2).to_string();
            let quantity = value + 1;
            wire::encode(
                &decoded::<Causal<Cart<String>>>(current)
                    .add(writer, product, quantity.into())
                    .unwrap(),
            )
        }
        5 => {
            let path = [Step::from(if value < 2 { "title" } else { "body" })];
            wire::encode(
                &decoded::<Causal<Document>>(current)
                    .set(writer, &path, Json::Text(text))
                    .unwrap(),
            )
        }
        _ => wire::encode(
            &decoded::<Text>(current)
                .insert(writer, Offset::Chars(0), &text)
                .unwrap(),
        ),
    }
}

/// Returns the whole encoded state of the key `k`, or no bytes if the key is missing.
fn content(store: &mut Store) -> Vec<u8> {
    if let Reply::Bulk(bytes) = state(store, "SINCE", &[b""]) {
        bytes
    } else {
        Vec::new()
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn sites_agree_after_clients_have_shared_a_writer_id() {
    let mut settled = 0;
    for seed in 0..280 {
        let mut rng = Rng::with_seed(seed as u64);
        let class = seed % CLASSES;
        // The last site is a read replica.
        let mut sites = ["paris", "tokyo", "lima", "replica"].map(|name| store(name, 1));
        let mut frames = Vec::new();
        for step in 0..rng.u64(2..20) {
            let at = rng.usize(..sites.len());
            if rng.u8(..3) == 0 {
                rng.shuffle(&mut frames);
                receive_all(&mut sites[at], &frames[..frames.len() * 3 / 4]);
            }
            if rng.u8(..10) == 0 {
                sites[at] = restored(&sites[at], sites[at].id().node.as_str(), step + 2);
            }
            if at < 3 {
                settle_disputes(&mut sites[at]);
                let delta = write_as("shared", class, &content(&mut sites[at]), rng.u8(..4));
                state(&mut sites[at], "JOIN", &[&delta]);
                frames.extend(frames_of(&mut sites[at]));
            }
        }

        let written = frames.len();
        let is_quiet = (0..10).any(|_| {
            let before = frames.len();
            for site in &mut sites {
                rng.shuffle(&mut frames);
                receive_all(site, &frames);
            }
            for site in &mut sites[..3] {
                settle_disputes(site);
                frames.extend(frames_of(site));
            }
            frames.len() == before
        });

        let contents = sites.each_mut().map(content);
        assert!(
            is_quiet && contents.iter().all(|one| *one == contents[0]),
            "seed {seed}: {contents:?}"
        );
        settled += u32::from(frames.len() > written);
    }
    assert!(settled > 50, "{settled}");
}

#[test]
fn a_delta_that_arrives_at_two_sites_needs_no_settlement_and_a_new_one_no_comparison() {
    for class in 0..CLASSES {
        let mut sites = pair();
        for value in 0..4 {
            let current = content(&mut sites[0]);
            let delta = write_as("ada", class, &current, value);
            let [known, new] = [&current, &delta].map(|bytes| MeasuredState::decode(bytes));
            assert!(
                !known.is_some_and(|known| known.overlaps(&new.unwrap())),
                "class {class}"
            );

            for site in &mut sites {
                state(site, "JOIN", &[&delta]);
            }
            heal(&mut sites);
            settle_disputes(&mut sites[0]);
            assert!(frames_of(&mut sites[0]).is_empty(), "class {class}");
        }
    }
}

#[test]
fn a_reader_gets_the_deltas_after_its_cursor_or_learns_that_it_cannot() {
    let mut paris = store("paris", 1);
    let mut ada = Editor::new("ada");
    let mut cursor = Vec::new();
    let mut follow = |store: &mut Store| {
        let Reply::Array(mut items) = state(store, "CHANGES", &[&cursor]) else {
            panic!("no key")
        };
        cursor = bytes(items.remove(0));
        items.remove(0)
    };

    state(&mut paris, "JOIN", &[&ada.append("a")]);
    let mut reader = ada.text.clone();
    assert_eq!(
        [follow(&mut paris), follow(&mut paris)],
        [Reply::Null, bulk("")]
    );

    for count in [1, 5] {
        for _ in 0..count {
            state(&mut paris, "JOIN", &[&ada.append("bc")]);
        }
        state(&mut paris, "JOIN", &[&ada.delete(0, 1)]);
        reader.join(&wire::decode(&bytes(follow(&mut paris))).unwrap());
        assert_eq!(reader, ada.text);
    }

    for _ in 0..100 {
        state(&mut paris, "JOIN", &[&ada.append("d")]);
    }
    assert_eq!(follow(&mut paris), Reply::Null, "too many deltas");

    let mut tokyo = store("tokyo", 1);
    state(&mut tokyo, "JOIN", &[&Editor::new("bob").append("e")]);
    frames_of(&mut tokyo);
    paris.merge(tokyo.snapshot()).unwrap();
    assert_eq!(follow(&mut paris), Reply::Null, "a snapshot has no deltas");
}

#[test]
fn copies_and_dumps_are_states() {
    let [mut paris, mut tokyo] = pair();
    state(&mut paris, "JOIN", &[&Editor::new("ada").append("milk")]);
    let dump = bytes(say(&mut paris, "DUMP k"));
    assert_eq!(call(&mut tokyo, &[b"RESTORE", b"k", b"0", &dump]), ok());
    assert_eq!(
        crate::digest(&mut tokyo, b"k"),
        crate::digest(&mut paris, b"k")
    );

    say(&mut tokyo, "COPY k l");
    say(&mut tokyo, "RENAME l m");
    assert_eq!(say(&mut tokyo, "QUIPU.STATE GET m"), bulk("\"milk\""));
    state(&mut tokyo, "JOIN", &[&Editor::new("bob").append("tea")]);
    assert_ne!(
        crate::digest(&mut tokyo, b"k"),
        crate::digest(&mut paris, b"k")
    );
}

/// Makes a random change of the key `k` at a site, as a client would that has just read the state.
fn change(store: &mut Store, rng: &mut Rng) -> String {
    let writer = id("client", rng.u64(..));
    let others = [
        "DEL k",
        "PEXPIRE k 300",
        "PERSIST k",
        "COPY k l REPLACE",
        "RENAME l k",
        "FLUSHALL",
        "SADD k m",
    ];
    if let Some(command) = others.get(rng.usize(..4 * others.len())) {
        say(store, command);
        return (*command).to_owned();
    }

    let current = content(store);
    let delta = if rng.u8(..8) == 0 {
        let mut set: Causal<OrSet<String>> = wire::decode(&current).unwrap_or_default();
        let element = rng.u8(..3).to_string();
        wire::encode(&if rng.bool() {
            set.add(writer, element).unwrap()
        } else {
            set.remove(writer, &element)
        })
    } else {
        let mut text: Text = wire::decode(&current).unwrap_or_default();
        let at = rng.usize(..=text.to_string().len());
        let range = Offset::Chars(at)..Offset::Chars(at + 1);
        if rng.bool()
            && let Ok(delta) = text.delete(writer, range)
        {
            wire::encode(&delta)
        } else {
            wire::encode(&text.insert(writer, Offset::Chars(at), "xy").unwrap())
        }
    };
    format!("JOIN {:?}", state(store, "JOIN", &[&delta]))
}

/// Delivers the frames in a random causal order.
#[test]
#[ignore = "slow: many seeds"]
fn sites_converge_by_frames_and_by_snapshots() {
    let mut with_state = 0;
    for seed in 0..150 {
        let mut rng = Rng::with_seed(seed);
        let mut now = 1_000_000;
        let mut sites = ["paris", "tokyo", "lima"].map(|name| store_at(name, 1, now));
        let mut frames = Vec::new();
        let mut trace = Vec::new();
        for _ in 0..rng.usize(5..50) {
            let at = rng.usize(..sites.len());
            now += rng.u64(..100);
            sites[at].set_time(now);
            if rng.bool() {
                rng.shuffle(&mut frames);
                receive_all(&mut sites[at], &frames[..frames.len() * 7 / 8]);
            }
            trace.push((at, now, change(&mut sites[at], &mut rng)));
            frames.extend(frames_of(&mut sites[at]));
        }

        let mut merged = restored(&sites[0], "copy", 1);
        for site in &sites[1..] {
            merged.merge(site.snapshot()).unwrap();
        }

        // A site removes its own TTL from a key that others have emptied, which is one more frame.
        for site in (0..3 * sites.len()).map(|turn| turn % 3) {
            receive_all(&mut sites[site], &frames);
            frames.extend(frames_of(&mut sites[site]));
        }

        let values = sites.iter_mut().chain([&mut merged]).map(|site| {
            receive_all(site, &frames);
            site.set_time(now);
            (
                site.dump().remove(&b"k"[..]),
                state(site, "GET", &[]),
                state(site, "GENERATION", &[]),
            )
        });
        let values: Vec<_> = values.collect();
        assert!(
            values.iter().all(|value| *value == values[0]),
            "seed {seed}: {values:?}\n{trace:?}"
        );
        with_state += u32::from(matches!(values[0].1, Reply::Bulk(_)));
    }
    assert!(with_state > 75, "{with_state}");
}

/// Returns states of the types with the most intricate encodings.
fn samples() -> Vec<Vec<u8>> {
    let ada = id("ada", 1);
    let mut editor = Editor::new("ada");
    editor.append("milk and tea");
    editor.delete(4, 8);
    editor
        .text
        .insert(id("bob", 1), Offset::Chars(2), "é")
        .unwrap();

    let mut cart = Causal::<Cart<String>>::default();
    cart.add(ada, "milk".to_owned(), 2).unwrap();
    cart.checkout(ada).unwrap();
    cart.add(ada, "tea".to_owned(), 1).unwrap();

    let mut document = Causal::<Document>::default();
    let list = Json::List(vec![
        Json::Counter(1),
        Json::Text("a".into()),
        Json::object(),
    ]);
    document.set(ada, &[Step::from("cards")], list).unwrap();

    let mut parts = wire::Named::default();
    parts.insert("body", &editor.text);
    parts.insert("cart", &cart);
    vec![
        wire::encode(&editor.text),
        wire::encode(&cart),
        wire::encode(&document),
        parts.encode(),
    ]
}

#[test]
#[ignore = "slow: many corrupt inputs"]
fn corrupt_bytes_change_nothing_or_replicate_as_a_state() {
    let mut rng = Rng::with_seed(1);
    let mut refused = 0;
    let mut accepted = 0;
    for sample in samples() {
        let mut sites = pair();
        for _ in 0..1500 {
            if rng.u8(..20) == 0 || say(&mut sites[0], "EXISTS k") == Reply::Integer(0) {
                say(&mut sites[0], "DEL k");
                assert_eq!(state(&mut sites[0], "JOIN", &[&sample]), CHANGED);
            }

            let is_version = rng.u8(..5) == 0;
            let mut corrupt = if is_version {
                bytes(state(&mut sites[0], "VERSION", &[]))
            } else {
                sample.clone()
            };
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..corrupt.len());
                match rng.u8(..8) {
                    0 => corrupt.truncate(at + 1),
                    1 => corrupt.insert(at, rng.u8(..)),
                    2..5 => corrupt[at] ^= 1 << rng.u8(..3),
                    _ => corrupt[at] = rng.u8(..),
                }
            }

            let before = sites[0].last_number();
            let reply = state(
                &mut sites[0],
                if is_version { "SINCE" } else { "JOIN" },
                &[&corrupt],
            );
            if reply == CHANGED {
                accepted += 1;
                heal(&mut sites);
                assert_eq!(
                    restored(&sites[0], "copy", 1).dump(),
                    sites[0].dump(),
                    "{corrupt:?}"
                );
                bytes(state(&mut sites[0], "GET", &[]));
            } else {
                refused += 1;
                assert!(
                    ["", "BADSTATE", "WRONGTYPE"].contains(&code(&reply)),
                    "{reply:?}"
                );
                assert_eq!(sites[0].last_number(), before, "{corrupt:?}");
            }
        }
    }
    assert!(accepted > 100 && refused > 1000, "{accepted} {refused}");
}
