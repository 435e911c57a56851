//! The law of transaction ids, in random executions of three sites, and the rules that it does not reach.
//!
//! *An event counts once in each counter, unless a reset had seen one of its runs. A flusher at the home gets it once.*

use quipu_crdt::{Lattice as _, NodeName};

use super::*;
use crate::frame::Parsed;
use crate::testing::{
    apply, bulk, frames_of, id, in_format, pair, pass, receive_all, restored, say, store, store_at,
};
use crate::types::transaction::RunChange;
use crate::types::{AnyChange, Change};
use crate::{Cursor, Database, Frame, Output, Recording, Replies, Reply, Version, execute, play};

const SITES: [&str; 3] = ["oslo", "paris", "tokyo"];
const START: u64 = 1_800_000_000_000;
const HOUR: u64 = 3_600_000;

/// Event *n* adds 8ⁿ, so the octal digits of a value show how often each event has counted.
const EVENTS: u32 = 10;

/// The increment, the read and the resets of each counter. Fractional counters get thousandths.
const COUNTERS: [(&str, &str, &[&str]); 6] = [
    ("INCRBY n ?", "GET n", &["DEL n", "SET n 0"]),
    ("INCRBYFLOAT x ?e-3", "GET x", &["GETDEL x", "SET x 0"]),
    (
        "HINCRBY h f ?",
        "HGET h f",
        &["DEL h", "HDEL h f", "HSET h f 0"],
    ),
    ("HINCRBYFLOAT y f ?e-3", "HGET y f", &["DEL y", "HDEL y f"]),
    (
        "ZINCRBY z ? m",
        "ZSCORE z m",
        &["DEL z", "ZREM z m", "ZADD z 0 m"],
    ),
    ("QUIPU.WINDOW ADD w ?", "QUIPU.WINDOW COUNT w", &["DEL w"]),
];

fn calls(lines: &str) -> Vec<Vec<&[u8]>> {
    lines
        .split("; ")
        .map(|line| line.split(' ').map(str::as_bytes).collect())
        .collect()
}

/// Runs a transaction as a host does, and returns its replies, or its error.
fn transact(store: &mut Store, lines: &str) -> Vec<Reply> {
    let calls = calls(lines);
    let mut reply = Recording::default();
    reply.array(calls.len());
    let header = reply.0.len();

    assert!(begin(store, &calls));
    for call in &calls {
        execute(store, Database::STORED, call, &mut reply);
        if !may_continue(store) {
            reply.0.drain(..header);
            break;
        }
    }

    let mut replies = Replies::default();
    play(&end(store, reply.0), &mut replies);
    match replies.take().remove(0) {
        Reply::Array(replies) => replies,
        error => vec![error],
    }
}

fn is_new(store: &mut Store, lines: &str) -> bool {
    transact(store, lines)[0] == Reply::Integer(1)
}

fn value(store: &mut Store, counter: usize) -> i64 {
    let (increment, read, _) = COUNTERS[counter];
    match say(store, read) {
        Reply::Integer(number) => number,
        Reply::Bulk(mut text) => {
            if increment.ends_with("e-3") {
                text.extend(b"e3");
            }
            crate::number::Number::parse(&text)
                .unwrap()
                .as_integer()
                .unwrap()
        }
        _ => 0,
    }
}

struct Execution {
    seed: u64,
    rng: fastrand::Rng,
    sites: [Store; 3],
    frames: Vec<Frame>,
    now: u64,
    /// The home of all keys, which also flushes them. Without one, all sites reset them.
    flusher: Option<usize>,
    /// Each run with its amount.
    runs: Vec<(Version, i64)>,
    /// The events that were flushed from each counter, or that a reset has seen.
    removed: [i64; COUNTERS.len()],
    /// A site's snapshot in progress.
    copy: Option<(usize, Store, Cursor)>,
}

impl Execution {
    fn new(seed: u64) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut sites = SITES.map(|name| store_at(name, 1, START));
        let home = rng.usize(..=SITES.len());
        sites[0].set_home(b"", SITES.get(home).unwrap_or(&""), false);

        let mut execution = Self {
            flusher: (home < SITES.len() && rng.bool()).then_some(home),
            seed,
            rng,
            sites,
            frames: Vec::new(),
            now: START,
            runs: Vec::new(),
            removed: Default::default(),
            copy: None,
        };
        execution.heal();
        execution
    }

    fn step(&mut self, event: u32) {
        let at = self.rng.usize(..SITES.len());
        match self.rng.u8(..20) {
            0..6 => self.send(at, event),
            6..9 => self.remove(at),
            9..13 => {
                let from = self.rng.usize(..SITES.len());
                self.deliver(from, at);
            }
            13..16 => self.tick(at),
            16..19 => self.continue_restart(at),
            _ => self.heal(),
        }
    }

    fn send(&mut self, at: usize, event: u32) {
        let by = 8_i64.pow(event);
        let increments = COUNTERS
            .map(|(line, ..)| line.replace('?', &by.to_string()))
            .join("; ");
        let is_known = self.known_events(at) & by != 0;

        // Other clients' increments share the frame.
        let site = &mut self.sites[at];
        say(site, "INCRBY n 5");
        let has_run = is_new(site, &format!("QUIPU.ONCE ids {event}; {increments}"));
        say(site, "DECRBY n 5");

        assert_eq!(has_run, !is_known, "seed {}", self.seed);
        if has_run {
            self.runs.push((site.version(), by));
        }
    }

    fn remove(&mut self, at: usize) {
        let counter = self.rng.usize(..COUNTERS.len());
        let at = self.flusher.unwrap_or(at);
        let known = self.known_events(at);
        if self.flusher.is_some() {
            let flushed = value(&mut self.sites[at], counter);
            assert_eq!(
                flushed,
                known & !self.removed[counter],
                "seed {}",
                self.seed
            );
        }

        self.removed[counter] |= known;
        say(
            &mut self.sites[at],
            self.rng.choice(COUNTERS[counter].2).unwrap(),
        );
    }

    fn known_events(&self, at: usize) -> i64 {
        let version = self.sites[at].version();
        let known = self.runs.iter().filter(|(run, _)| version.includes(run));
        known.fold(0, |all, (_, by)| all | by)
    }

    fn commit(&mut self, at: usize) {
        self.frames.extend(frames_of(&mut self.sites[at]));
    }

    fn deliver(&mut self, from: usize, to: usize) {
        self.commit(from);
        for index in 0..self.frames.len() {
            let frame = &self.frames[index];
            let change = (frame.incarnation, frame.last);
            if self.sites[from].knows_change(change) && !self.sites[to].knows_change(change) {
                self.sites[to].receive(&frame.bytes).unwrap();
                correct_duplicates(&mut self.sites[to], false);
                self.commit(to);
            }
        }
    }

    fn heal(&mut self) {
        for (from, to) in [(0, 1), (1, 2), (2, 0), (0, 1)] {
            self.deliver(from, to);
        }
    }

    fn tick(&mut self, at: usize) {
        self.now += self.rng.u64(..20_000);
        for index in 0..SITES.len() {
            self.sites[index].set_time(self.now);
            self.commit(index);
        }

        let [a, b, c] = self.sites.each_ref().map(Store::version);
        let site = &mut self.sites[at];
        let mut stable = Version::default();
        if [&a, &b, &c].iter().all(|version| site.knows(version)) {
            stable = a.intersection(&b).intersection(&c);
        }

        let others = [1, 2].map(|step| NodeName::new(SITES[(at + step) % SITES.len()]));
        site.fold_previous_incarnations(&stable);
        site.forget_ids(&others, &stable);
        review_duplicates(site, false, &others, &stable);
    }

    /// Copies the next chunk of a snapshot. After the last one, its site restarts from the snapshot and the frames.
    fn continue_restart(&mut self, at: usize) {
        self.commit(at);
        let (at, mut copy, cursor) = self.copy.take().unwrap_or_else(|| {
            let me = id(SITES[at], self.rng.u64(2..));
            let copy = Store::restore(me, 7, &self.sites[at].snapshot_head()).unwrap();
            (at, copy, Cursor::default())
        });

        self.commit(at);
        let (chunk, next) = self.sites[at].snapshot_chunk(cursor, self.rng.usize(1..3000));
        copy.add_chunk(&chunk).unwrap();
        if let Some(next) = next {
            self.copy = Some((at, copy, next));
            return;
        }

        let mut wal = self.frames.clone();
        wal.retain(|frame| {
            let change = (frame.incarnation, frame.last);
            self.sites[at].knows_change(change) && !copy.knows_change(change)
        });
        receive_all(&mut copy, &wal);
        copy.set_time(self.now);
        self.sites[at] = copy;
    }

    fn check(&mut self) {
        for round in 0.. {
            self.heal();
            if self.sites.iter().all(|site| !site.keys.has_contested_ids()) {
                break;
            }
            assert!(round < 200, "seed {} does not settle", self.seed);
            self.tick(round % SITES.len());
        }

        let all = self.known_events(0);
        for site in &mut self.sites {
            for (counter, removed) in self.removed.iter().enumerate() {
                assert_eq!(
                    value(site, counter),
                    all & !removed,
                    "seed {}, counter {counter}",
                    self.seed
                );
            }
        }
    }
}

#[test]
fn an_event_counts_once_despite_retries_resets_flushes_and_restarts() {
    for seed in 0..30 {
        let mut execution = Execution::new(seed);
        for event in 0..EVENTS {
            for _ in 0..12 {
                let age = execution.rng.u32(..3);
                execution.step(event.saturating_sub(age));
            }
        }
        execution.check();
    }
}

#[test]
fn a_merge_of_snapshots_counts_a_run_once() {
    for settled in [[false, false], [true, false], [false, true]] {
        assert_eq!(count_after_merge(settled), bulk("1"), "{settled:?}");
    }
}

/// A known defect: see `docs/server/data-loss.md`.
#[test]
#[should_panic(expected = "both runs count")]
fn a_merge_of_snapshots_counts_a_run_once_that_both_sides_have_settled() {
    assert_ne!(
        count_after_merge([true, true]),
        bulk("2"),
        "both runs count"
    );
}

/// Runs one count at two sites, which may then settle it. Returns the counter after a merge of their snapshots.
fn count_after_merge(settled: [bool; 2]) -> Reply {
    let mut sites = pair();
    sites[0].set_home(b"", "paris", false);
    for (site, is_settled) in sites.iter_mut().zip(settled) {
        transact(site, "QUIPU.ONCE ids x; INCR n");
        frames_of(site);
        if is_settled {
            site.forget_ids(&[], &site.version());
        }
    }

    let [paris, tokyo] = &mut sites;
    paris.merge(tokyo.snapshot()).unwrap();
    correct_duplicates(paris, false);

    assert!(!is_new(paris, "QUIPU.ONCE ids x; INCR n"));
    say(paris, "GET n")
}

#[test]
fn a_retry_under_the_key_of_another_day_is_flushed_once() {
    for days in [["monday", "tuesday"], ["tuesday", "monday"]] {
        let [mut paris, mut tokyo] = pair();
        paris.set_home(b"", "paris", false);
        transact(&mut paris, "QUIPU.ONCE ids x; INCR monday");
        transact(&mut tokyo, "QUIPU.ONCE ids x; INCR tuesday");
        pass(&mut tokyo, &mut paris);

        let mut flushed = days.map(|day| {
            review_duplicates(&mut paris, false, &[], &Version::default());
            say(&mut paris, &format!("GETDEL {day}"))
        });
        flushed.sort();
        assert_eq!(flushed, [bulk("0"), bulk("1")]);
    }
}

fn queue_of(lines: &str) -> Vec<(&'static CommandSpec, Vec<Vec<u8>>)> {
    let queued = |call: Vec<&[u8]>| {
        (
            CommandSpec::find(&call).unwrap(),
            call.into_iter().map(Vec::from).collect(),
        )
    };
    calls(lines).into_iter().map(queued).collect()
}

#[test]
fn a_flusher_away_from_the_home_gets_each_event_once() {
    for (increment, flush) in [
        ("INCR n", "GETSET n 0"),
        ("INCR n", "SET n 0 GET"),
        ("INCR n", "GETDEL n"),
        ("INCR n", "GET n; SET n 0"),
        ("HINCRBY n f 1", "HGET n f; DEL n"),
        ("ZINCRBY n 1 m", "ZSCORE n m; ZADD n 0 m"),
    ] {
        let [mut paris, mut tokyo] = pair();
        paris.set_home(b"", "paris", false);
        for site in [&mut paris, &mut tokyo] {
            transact(site, &format!("QUIPU.ONCE ids x; {increment}"));
        }

        // The home's corrections cross the flushes.
        let billed = [(); 5].map(|()| {
            let from_paris = frames_of(&mut paris);
            pass(&mut tokyo, &mut paris);
            correct_duplicates(&mut paris, false);
            receive_all(&mut tokyo, &from_paris);

            correct_reset_keys(&mut tokyo, Database::STORED, &queue_of(flush));
            let replies: Vec<_> = flush
                .split("; ")
                .map(|line| say(&mut tokyo, line))
                .collect();
            match &replies[0] {
                Reply::Bulk(text) => crate::parse_integer(text).unwrap(),
                _ => 0,
            }
        });
        assert_eq!(billed, [1, 0, 0, 0, 0], "{flush}");
    }
}

/// Runs commands and transactions with ids at two sites that are cut off, a second apart. They are separated by ` | `, and
/// begin with the index of their site. Then lets the first site correct the duplicates.
fn after_partition(steps: &str) -> [Store; 2] {
    let mut sites = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
    sites[0].set_home(b"", "paris", false);
    for (second, step) in (1..).zip(steps.split(" | ")) {
        for site in &mut sites {
            site.set_time(START + 1000 * second);
        }
        let (at, lines) = step.split_once(' ').unwrap();
        let site = &mut sites[at.parse::<usize>().unwrap()];
        if lines.starts_with("QUIPU.ONCE") {
            transact(site, lines);
        } else {
            say(site, lines);
        }
    }

    let [paris, tokyo] = &mut sites;
    for _ in 0..2 {
        pass(tokyo, paris);
        correct_duplicates(paris, false);
        review_duplicates(paris, false, &[], &Version::default());
        pass(paris, tokyo);
    }
    assert_eq!(paris.dump(), tokyo.dump(), "{steps}");
    sites
}

#[test]
fn duplicates_do_not_revive_a_removed_member_or_field() {
    for (add, remove, read) in [
        ("ZINCRBY k 1 m", "ZREM k m", "ZSCORE k m"),
        ("HINCRBY k m 1", "HDEL k m", "HGET k m"),
    ] {
        let runs = |at| format!("{at} QUIPU.ONCE ids x; {add} | {at} QUIPU.ONCE ids y; {add}");
        let steps = format!("{} | 0 {remove} | {}", runs(0), runs(1));
        let undo = add.replace('1', "-1");
        for (further, expected) in [
            (String::new(), Reply::Null),
            (format!(" | 1 {add}"), bulk("1")),
            (format!(" | 1 {add} | 1 {undo}"), bulk("0")),
        ] {
            let [mut paris, _] = after_partition(&format!("{steps}{further}"));
            assert_eq!(say(&mut paris, read), expected, "{add}{further}");
        }
    }
}

#[test]
fn the_write_of_a_duplicate_counts_as_made_by_the_first_run() {
    for (write, read) in [
        ("SET k ?", "GET k"),
        ("HSET k f ?", "HGET k f"),
        ("ZADD k ? m", "ZSCORE k m"),
    ] {
        for (steps, value) in [
            ("0 X1 | 0 2 | 1 X1", "2"),
            ("1 X1 | 1 2 | 0 X1", "2"),
            ("0 2 | 1 X1 | 0 X1", "1"),
            ("0 X1 | 0 2 | 1 X1 | 1 3", "3"),
            // Each site gets the retry of an event after the other event.
            ("0 X1 | 1 Y2 | 1 X1 | 0 Y2", "2"),
            ("0 X1 | 1 Y2 | 0 Y2 | 1 X1", "2"),
        ] {
            let step = |step: &str| match step.split_at(step.len() - 1) {
                (at @ ("0 " | "1 "), value) => format!("{at}{}", write.replace('?', value)),
                (id, value) => format!(
                    "{}QUIPU.ONCE ids {} LOCAL; {}",
                    &id[..2],
                    &id[2..],
                    write.replace('?', value)
                ),
            };
            let steps: Vec<_> = steps.split(" | ").map(step).collect();
            let [mut paris, _] = after_partition(&steps.join(" | "));
            assert_eq!(say(&mut paris, read), bulk(value), "{steps:?}");
        }
    }
}

#[test]
fn the_expiry_of_a_duplicate_loses_with_its_write() {
    for (first, later, ttl) in [
        (" EX 100", "", -1),
        ("", " EX 100", 99),
        (" EX 500", " EX 100", 99),
    ] {
        let run = format!("QUIPU.ONCE ids x; SET k started{first}");
        let [mut paris, _] =
            after_partition(&format!("0 {run} | 0 SET k finished{later} | 1 {run}"));
        assert_eq!(say(&mut paris, "GET k"), bulk("finished"));
        assert_eq!(
            say(&mut paris, "TTL k"),
            Reply::Integer(ttl),
            "{first}, {later}"
        );
    }
}

#[test]
fn a_late_attempt_of_a_like_does_not_undo_the_unlike() {
    for (steps, score) in [
        ("0 ZADD k GT ABS -6 m | 0 ZADD k GT ABS 5 m", "-6"),
        ("0 ZADD k GT ABS -6 m | 1 ZADD k GT ABS 5 m", "-6"),
        ("0 ZADD k GT ABS 5 m | 1 ZADD k GT ABS -6 m", "-6"),
        (
            "0 ZADD k GT ABS -6 m | 0 ZADD k GT ABS 7 m | 1 ZADD k GT ABS -6 m",
            "7",
        ),
    ] {
        let [paris, _] = after_partition(steps);
        for mut site in [restored(&paris, "paris", 2), paris] {
            assert_eq!(say(&mut site, "ZSCORE k m"), bulk(score), "{steps}");
        }
    }
}

#[test]
fn an_expired_run_is_not_subtracted_from_later_increments() {
    for (increment, expire, read) in [
        ("INCR k", "EXPIRE k 5", "GET k"),
        ("HINCRBY k f 1", "HEXPIRE k 5 FIELDS 1 f", "HGET k f"),
        ("ZINCRBY k 1 m", "EXPIRE k 5", "ZSCORE k m"),
    ] {
        let mut sites = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
        for site in &mut sites {
            transact(site, &format!("QUIPU.ONCE k x; {increment}"));
            say(site, expire);
            site.set_time(START + 10_000);
        }

        let [paris, tokyo] = &mut sites;
        paris.set_home(b"", "paris", false);
        say(paris, increment);
        pass(tokyo, paris);
        correct_duplicates(paris, false);

        assert!(!is_new(paris, &format!("QUIPU.ONCE k x; {increment}")));
        assert_eq!(say(paris, read), bulk("1"), "{increment}");
    }
}

#[test]
fn a_repeated_count_writes_nothing_and_replies_with_the_current_values() {
    let mut paris = store_at("paris", 1, START);
    let increments = COUNTERS.map(|(line, ..)| line.replace('?', "7")).join("; ");
    let lines = format!("QUIPU.ONCE ids x; {increments}; SET s v EX 9; GET s");
    let mut expected = transact(&mut paris, &lines);
    frames_of(&mut paris);

    expected[0] = Reply::Integer(0);
    assert_eq!(transact(&mut paris, &lines), expected);
    assert!(frames_of(&mut paris).is_empty());
    assert_eq!(say(&mut paris, "EXISTS ids"), Reply::Integer(0));
}

#[test]
fn a_known_id_with_other_increments_is_rejected() {
    const FIRST: &str = "QUIPU.ONCE ids x; INCR a; HINCRBYFLOAT h ann 0.5; SET seen 1";
    let [mut paris, mut tokyo] = pair();
    transact(&mut paris, FIRST);
    pass(&mut paris, &mut tokyo);
    let mut open = restored(&paris, "paris", 2);
    paris.forget_ids(&[], &paris.version());

    let mut closed = restored(&paris, "paris", 2);
    for site in [&mut closed, &mut open, &mut paris, &mut tokyo] {
        for (lines, is_retry) in [
            (
                " LOCAL; SET seen 2; hincrbyfloat h ann .50; DECRBY a -1",
                true,
            ),
            ("; INCR tuesday; HINCRBYFLOAT h ann 0.5", true),
            (" LOCAL; INCR a; HINCRBYFLOAT h bob 0.5", false),
            ("; INCRBY a 2; HINCRBYFLOAT h ann 0.5", false),
            ("; INCRBY b 7", false),
        ] {
            let replies = transact(site, &format!("QUIPU.ONCE ids x{lines}"));
            assert_eq!(replies[0] == Reply::Integer(0), is_retry, "{lines}");
            assert_eq!(
                matches!(replies[..], [Reply::Error(_)]),
                !is_retry,
                "{lines}"
            );
        }
        assert!(frames_of(site).is_empty());
    }
}

#[test]
fn an_id_of_format_9_stays_known_and_has_no_fingerprint() {
    let [mut paris, mut tokyo] = pair();
    transact(&mut paris, "QUIPU.ONCE ids x; INCR a");
    let frames = frames_of(&mut paris);
    let mut frame = Parsed::parse(&frames[0].bytes).unwrap();
    for change in &mut frame.changes {
        if let Change::Part {
            change: AnyChange::Runs(run),
            ..
        } = change
            && let RunChange::CheckedCount {
                id, span, amounts, ..
            } = run
        {
            *run = RunChange::Count {
                id: *id,
                span: *span,
                is_correction: false,
                amounts: std::mem::take(amounts),
            };
        }
    }
    apply(&mut tokyo, &in_format(9, vec![frame.encode()]));

    let mut new = restored(&tokyo, "tokyo", 2);
    assert_eq!(
        transact(&mut new, "QUIPU.ONCE ids x LOCAL; INCRBY a 2"),
        [0, 1].map(Reply::Integer)
    );
}

#[test]
fn a_repeated_decision_gets_the_first_reply_until_its_own_time_is_over() {
    const FLUSH: &str = "QUIPU.ONCE ids x DECIDE EX 60; GETDEL n";
    let mut paris = store_at("paris", 1, START);
    say(&mut paris, "INCRBY n 5");
    assert_eq!(transact(&mut paris, FLUSH), [Reply::Integer(1), bulk("5")]);
    say(&mut paris, "INCR n");
    frames_of(&mut paris);

    let mut paris = restored(&paris, "paris", 2);
    for other in [
        "QUIPU.ONCE ids x DECIDE; GETDEL m",
        "QUIPU.ONCE ids x; INCR n",
    ] {
        assert!(matches!(transact(&mut paris, other)[..], [Reply::Error(_)]));
    }
    paris.set_id_retention(1000);
    for (millis, has_run, value) in [(59_000, 0, "5"), (60_000, 1, "1")] {
        paris.set_time(START + millis);
        paris.forget_ids(&[], &paris.version());
        assert_eq!(
            transact(&mut paris, FLUSH),
            [Reply::Integer(has_run), bulk(value)]
        );
    }
}

#[test]
fn a_missing_script_does_not_use_up_the_id() {
    let mut paris = store("paris", 1);
    transact(
        &mut paris,
        &format!("QUIPU.ONCE ids x DECIDE; EVALSHA {:040} 0", 0),
    );
    assert!(is_new(
        &mut paris,
        "QUIPU.ONCE ids x DECIDE; EVAL return(1) 0"
    ));
}

#[test]
fn only_increments_reads_and_idempotent_writes_make_a_count() {
    for (lines, last_write) in [
        ("GET a; INCR a; PFADD p u; EXPIRE a 9; DBSIZE", Some(4)),
        ("SET a b PX 9", Some(1)),
        ("GET a", Some(0)),
        ("SET a b KEEPTTL NX", None),
        ("SET a b EX 9 GET", None),
        ("GET a; DEL a", None),
        ("GET a; SET a 0", None),
        ("HGETALL a; EXPIRE a 0", None),
        ("INCR a; RPUSH l e", None),
        ("ZADD z INCR 1 m", None),
        ("DBSIZE; INCR a", None),
    ] {
        let lines = format!("QUIPU.ONCE ids x; {lines}");
        let queue = queue_of(&lines);

        let kind = last_write.map_or(OnceKind::Decision, |last_write| OnceKind::Count {
            last_write,
        });
        assert_eq!(classify(&queue), Some(kind), "{lines}");
    }
}

#[test]
fn the_option_local_allows_further_idempotent_writes_and_refuses_a_decision() {
    let kind = |option, lines| classify(&queue_of(&format!("QUIPU.ONCE ids x{option}; {lines}")));
    let zeros = |count| Reply::Array(vec![Reply::Integer(0); count]);
    for (line, repeated) in [
        ("ZADD z GT 1 incr", Reply::Integer(0)),
        ("MSET a 1 b 2", crate::testing::ok()),
        ("HEXPIRE fields 9 NX FIELDS 2 f g", zeros(2)),
        ("HPERSIST h FIELDS 1 f", zeros(1)),
        ("DEL a b", Reply::Integer(0)),
        ("SREM s m", Reply::Integer(0)),
        ("ZREMRANGEBYRANK z 0 -101", Reply::Integer(0)),
    ] {
        assert_eq!(kind("", line), Some(OnceKind::Decision));
        assert_eq!(
            kind(" local", line),
            Some(OnceKind::Count { last_write: 1 })
        );

        let mut paris = store_at("paris", 1, START);
        let lines = format!("QUIPU.ONCE ids x LOCAL; {line}");
        assert!(is_new(&mut paris, &lines));
        frames_of(&mut paris);
        assert_eq!(transact(&mut paris, &lines), [Reply::Integer(0), repeated]);
        assert!(frames_of(&mut paris).is_empty());
    }

    for (lines, reason) in [
        ("ZADD z CH INCR 1 m", NeedsHome::Command("zadd")),
        (
            "ZREMRANGEBYRANK z 0 0",
            NeedsHome::Command("zremrangebyrank"),
        ),
        ("INCR a; LPUSH l e", NeedsHome::Command("lpush")),
        ("SET a b NX", NeedsHome::Command("set")),
        ("GET b; MSET a 0 b 0", NeedsHome::Reset),
        ("HGETALL a; DEL a", NeedsHome::Reset),
    ] {
        assert_eq!(kind(" LOCAL", lines), Some(OnceKind::Refused(reason)));
    }
}

#[test]
fn a_settled_id_takes_less_than_40_bytes_of_memory_and_of_frames() {
    const IDS: usize = 5000;
    let mut paris = store_at("paris", 1, START);
    for id in 0..IDS {
        transact(
            &mut paris,
            &format!("QUIPU.ONCE views:ids {id:036}; INCR n"),
        );
    }
    let sent: usize = frames_of(&mut paris)
        .iter()
        .map(|frame| frame.bytes.len())
        .sum();
    paris.forget_ids(&[], &paris.version());

    let memory = paris.keys.memory_of_cells(0..paris.keys.end());
    assert!(
        sent.max(memory) < 40 * IDS,
        "{sent} sent, {memory} in memory"
    );
}

#[test]
fn a_view_takes_less_than_60_bytes_while_a_site_is_away_and_can_still_be_corrected() {
    const VIEWS: usize = 5000;
    let view = |id: usize| {
        let video = format!("a-video-with-a-long-name-{}", id % 10);
        format!(
            "QUIPU.ONCE ids {id}; INCR total:{video}; QUIPU.WINDOW ADD recent:{video} 1; ZINCRBY top 1 {video}"
        )
    };
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
    paris.set_home(b"", "paris", false);
    for id in 0..VIEWS {
        transact(&mut paris, &view(id));
    }
    frames_of(&mut paris);

    let mut paris = restored(&paris, "paris", 2);
    paris.set_time(START + 48 * HOUR);
    paris.forget_ids(&["tokyo".into()], &Version::default());
    let memory = paris.keys.memory_of_cells(0..paris.keys.end());
    assert!(memory < 60 * VIEWS, "{memory} bytes");

    // Tokyo has billed its run, so the one of Paris must be subtracted.
    transact(&mut tokyo, &view(2003));
    say(&mut tokyo, "DEL top");
    pass(&mut tokyo, &mut paris);
    correct_duplicates(&mut paris, false);
    assert_eq!(
        say(&mut paris, "ZSCORE top a-video-with-a-long-name-3"),
        bulk("499")
    );
    assert_eq!(
        say(&mut paris, "GET total:a-video-with-a-long-name-3"),
        bulk("500")
    );
}

/// A store keeps the times of changes for only ten minutes.
#[test]
fn ids_age_while_their_site_keeps_writing_and_another_restarts() {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
    transact(&mut paris, "QUIPU.ONCE ids x; INCR n");
    say(&mut paris, "QUIPU.INCRBY n 1 ID x");

    for quarter in 1..=4 * 27 {
        let now = START + quarter * HOUR / 4;
        paris.set_time(now);
        say(&mut paris, "INCR other");
        pass(&mut paris, &mut tokyo);

        tokyo = restored(&tokyo, "tokyo", 1 + quarter);
        tokyo.set_time(now);
        tokyo.forget_ids(&["paris".into()], &paris.version());
        tokyo.remove_expired(0, now, &paris.version(), 1);
        assert!(tokyo.keys.has_ids() || now >= START + 24 * HOUR);
    }
    assert!(!tokyo.keys.has_ids());
}

#[test]
fn forgotten_ids_return_their_memory_although_a_later_one_stays() {
    let counts: [fn(&mut Store, usize); 2] = [
        |store, id| _ = transact(store, &format!("QUIPU.ONCE ids {id}; INCR n")),
        |store, id| _ = say(store, &format!("QUIPU.INCRBY n 1 ID {id}")),
    ];
    for count in counts {
        let mut paris = store_at("paris", 1, START);
        paris.set_id_retention(2000);
        let mut memory_after = |ids: std::ops::Range<usize>, time| {
            paris.set_time(time);
            ids.for_each(|id| count(&mut paris, id));
            frames_of(&mut paris);
            for _ in 0..3 {
                paris.forget_ids(&[], &paris.version());
            }
            paris.keys.memory_of_cells(0..paris.keys.end())
        };

        let peak = memory_after(0..5000, START);
        let left = memory_after(5000..5001, START + 3000);
        assert!(left < peak / 8, "{left} of {peak} bytes");
        count(&mut paris, 5000);
        assert_eq!(say(&mut paris, "GET n"), bulk("5001"));
    }
}

#[test]
fn the_memory_of_ids_is_reported_in_every_encoding() {
    let mut paris = store_at("paris", 1, START);
    for id in 0..200 {
        say(
            &mut paris,
            &format!("QUIPU.INCRBY few:{} 1 ID {id}", id % 50),
        );
    }
    assert_eq!(paris.keys.id_bytes(), 200 * 32);

    for id in 0..200 {
        say(&mut paris, &format!("QUIPU.INCRBY many 1 ID {id}"));
        transact(&mut paris, &format!("QUIPU.ONCE ids {id}; INCR n"));
    }
    say(&mut paris, "DEL few:1 many");
    frames_of(&mut paris);
    assert!(paris.keys.id_bytes() > 600 * 32);
    assert!(matches!(
        say(&mut paris, "MEMORY USAGE ids"),
        Reply::Integer(6400..)
    ));

    let mut copy = restored(&paris, "paris", 2);
    assert!(copy.keys.id_bytes() > 600 * 32);
    for store in [&mut paris, &mut copy] {
        store.set_time(START + 25 * HOUR);
        store.forget_ids(&[], &store.version());
        assert_eq!(store.keys.id_bytes(), 0);
        assert_eq!(say(store, "MEMORY USAGE ids"), Reply::Null);
    }
}

#[test]
fn ids_are_freed_as_fast_as_they_arrive() {
    const PER_TICK: usize = 4000;
    let mut paris = store_at("paris", 1, START);
    paris.set_id_retention(1000);

    for tick in 0..4 {
        paris.set_time(START + 1000 * tick);
        for key in 0..PER_TICK {
            say(&mut paris, &format!("QUIPU.INCRBY {tick}:{key} 1 ID x"));
        }
        paris.forget_ids(&[], &paris.version());

        let with_ids = paris.keys.iter().filter(|(_, content)| content.has_ids());
        assert_eq!(with_ids.count(), PER_TICK);
    }
}

#[test]
fn a_counter_that_a_snapshot_has_as_an_object_keeps_its_id_and_becomes_compact() {
    let mut old = store("paris", 1);
    say(&mut old, "QUIPU.INCRBY n 5 ID x");
    frames_of(&mut old);
    old.keys.expand_to_objects();

    let mut new = restored(&old, "paris", 2);
    assert_eq!(say(&mut new, "QUIPU.INCRBY n 5 ID x"), Reply::Integer(5));
    assert!(say(&mut new, "MEMORY USAGE n") <= Reply::Integer(150));
}
