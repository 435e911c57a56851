//! Blocked clients cost nothing, wake however their key gets an element, and lose none when a site stops.
//!
//! A blocking read waits at its own site. A blocking pop needs a decision, so it waits at the home, which is paris: a
//! client of tokyo has a request there. Each test blocks some clients, delivers or drops their requests, and then
//! checks who gets which element.

use super::*;
use crate::home::requests::{BYTES_PER_MILLISECOND, RESEND_BLOCKED_AFTER};
use crate::testing::WORK;

/// The time of two ticks, in milliseconds. It is far too short for any request to be repeated.
const MOMENT: u64 = 200;

/// The reply to a blocking pop of `jobs` that gets the element `a`.
const JOB_A: &str = "[jobs a]";

/// The effort of both sites.
#[derive(Debug)]
struct Cost {
    /// The number of times that a task or a blocked client was examined.
    work: u64,
    /// The size of all messages, in bytes.
    traffic: usize,
}

impl Pair {
    /// Checks that no client has a reply that the test has not taken.
    #[track_caller]
    fn assert_no_answers(&self) {
        assert_eq!(self.model.answers, BTreeMap::new());
    }
}

/// Blocks `clients` clients of each kind at each site. Returns the cost of some commands, and of the time after them.
fn cost_beside(clients: usize) -> Cost {
    const WRITERS: [usize; 4] = [PARIS, TOKYO, PARIS, TOKYO];

    let mut pair = Pair::new();
    pair.call(PARIS, "XGROUP CREATE s g $ MKSTREAM");
    pair.exchange();
    for at in [PARIS, TOKYO] {
        for client in 0..clients {
            pair.start_blocking(at, "BLPOP jobs 0");
            pair.start_blocking(at, &format!("BZPOPMIN own{client} 0"));
            pair.start_blocking(at, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
            pair.start_blocking(at, "XREAD BLOCK 0 STREAMS quiet $");
        }
    }
    pair.run_for(MOMENT);
    // All four kinds of the home's own clients wait there, and all of tokyo's except the readers.
    let (own, forwarded) = (4 * clients, 3 * clients);
    assert_eq!(pair.sites[PARIS].blocked_clients(), own + forwarded);

    WORK.set(0);
    pair.model.traffic = 0;
    for at in WRITERS {
        for line in ["SET k v", "RPUSH jobs a", "XADD s * a b", "SET quiet text"] {
            pair.call(at, line);
            pair.exchange();
        }
        assert_eq!(pair.submit_and_wait(task("LPOP none")), "null");
    }
    pair.run_for(3 * RESEND_BLOCKED_AFTER);

    // Each `RPUSH` and each `XADD` has served one client.
    let (popped, delivered) = (WRITERS.len(), WRITERS.len());
    assert_eq!(pair.model.answers.len(), popped + delivered);
    Cost {
        work: WORK.get(),
        traffic: pair.model.traffic,
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn work_and_traffic_do_not_grow_with_blocked_clients() {
    // Ten times the clients may cost a tenth more.
    let (few, many) = (cost_beside(50), cost_beside(500));
    assert!(many.work < few.work + few.work / 10, "{few:?} {many:?}");
    assert!(
        many.traffic < few.traffic + few.traffic / 10,
        "{few:?} {many:?}"
    );
}

#[test]
fn a_lost_request_of_a_blocked_client_is_repeated() {
    let mut pair = Pair::new();
    let number = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    drop(pair.send(TOKYO));
    pair.call(PARIS, "RPUSH jobs a");
    pair.run_for(RESEND_BLOCKED_AFTER + RESEND_BLOCKED_AFTER / 10);
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some(JOB_A));
}

#[test]
fn a_large_request_is_not_repeated_while_it_can_be_on_its_way() {
    const TRANSIT_MS: usize = 5000;
    const SIZE: usize = 100_000;
    const { assert!(TRANSIT_MS < SIZE / BYTES_PER_MILLISECOND) };

    let mut pair = Pair::new();
    pair.submit(task(&format!("SETNX k {}", "x".repeat(SIZE))));
    drop(pair.send(TOKYO));
    pair.model.traffic = 0;
    pair.run_for(TRANSIT_MS as u64);
    assert!(pair.model.traffic < SIZE, "{}", pair.model.traffic);
}

/// The home moves away and back, and drops its blocked clients in between. The other site sees both moves at once.
#[test]
fn blocked_clients_ask_again_at_once_after_the_home_was_away() {
    let mut pair = Pair::new();
    let number = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    pair.exchange();
    for home in ["oslo", "paris"] {
        pair.sites[PARIS].store.set_home(b"", home, FORCED);
        pair.input(PARIS, Input::Tick);
    }
    pair.call(PARIS, "RPUSH jobs a");
    pair.run_for(MOMENT);
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some(JOB_A));
}

#[test]
fn requests_that_no_home_has_seen_leave_nothing_behind() {
    /// The bytes that larger numbers can add to a snapshot. A record for each request would add far more.
    const TOLERANCE: usize = 20;

    let mut pair = Pair::new();
    pair.start_blocking(TOKYO, "BLPOP jobs 0");
    let mut snapshot_size_after = |rounds| {
        for _ in 0..rounds {
            let local = pair.start_blocking(TOKYO, "XREAD BLOCK 1 STREAMS s $");
            assert!(!pair.sites[TOKYO].time_out_blocked(local));
            pair.submit_and_wait(task("LPOP none"));
        }
        // The recent frames would grow with any request.
        pair.sites[PARIS].store.recent.set_max_bytes(0);
        pair.sites[PARIS].store.snapshot_head().len()
    };
    let (before, after) = (snapshot_size_after(10), snapshot_size_after(200));
    assert!(after < before + TOLERANCE, "{before} {after}");
}

#[test]
fn each_command_that_fills_a_key_wakes_a_client_at_any_site() {
    // The clients wait in database 0. Database 1 has the list `jobs`, and database 0 the list `source`.
    let commands = [
        (1, "SWAPDB 0 1"),
        (1, "MOVE jobs 0"),
        (1, "COPY jobs jobs DB 0"),
        (0, "COPY source jobs"),
        (0, "RENAME source jobs"),
        (0, "SORT source ALPHA STORE jobs"),
        (0, "LMOVE source jobs LEFT LEFT"),
        (
            0,
            "EVAL redis.call('RESTORE','jobs',0,redis.call('DUMP','source')) 0",
        ),
    ];
    for (database, line) in commands {
        for (client, writer) in [
            (PARIS, PARIS),
            (PARIS, TOKYO),
            (TOKYO, PARIS),
            (TOKYO, TOKYO),
        ] {
            let mut pair = Pair::new();
            pair.call_in(writer, 1, "RPUSH jobs a");
            pair.call(writer, "RPUSH source a");
            let number = pair.start_blocking(client, "BLPOP jobs 0");
            pair.exchange();
            let reply = pair.call_in(writer, database, line);
            pair.exchange();
            assert_eq!(
                pair.answer(client, number).as_deref(),
                Some(JOB_A),
                "{line}: {reply}"
            );
        }
    }
}

#[test]
fn clients_stay_in_their_database_and_their_order_after_a_swap() {
    let mut pair = Pair::new();
    pair.call(PARIS, "XGROUP CREATE gone g $ MKSTREAM");
    pair.call_in(PARIS, 1, "XADD s 1-1 a b");
    pair.exchange();
    let first = pair.start_blocking(PARIS, "BLPOP jobs 0");
    let second = pair.start_blocking(TOKYO, "BRPOP jobs 0");
    let reader = pair.start_blocking(TOKYO, "XREAD BLOCK 0 STREAMS s $");
    let consumer = pair.start_blocking(TOKYO, "XREADGROUP GROUP g c BLOCK 0 STREAMS gone >");
    pair.exchange();

    // Database 0 gains the stream `s`, and loses the stream `gone`. The push goes to the other database.
    pair.call(PARIS, "SWAPDB 0 1");
    pair.call_in(PARIS, 1, "RPUSH jobs other");
    pair.exchange();
    assert_eq!(pair.answer(TOKYO, reader).unwrap(), "[[s [[1-1 [a b]]]]]");
    assert!(
        pair.answer(TOKYO, consumer)
            .unwrap()
            .starts_with("NOGROUP ")
    );
    pair.assert_no_answers();

    for (element, at, number) in [("a", PARIS, first), ("b", TOKYO, second)] {
        pair.call(PARIS, &format!("RPUSH jobs {element}"));
        pair.exchange();
        assert_eq!(pair.answer(at, number), Some(format!("[jobs {element}]")));
    }
}

#[test]
fn a_forwarded_push_serves_a_blocked_client_before_the_next_request() {
    let mut pair = Pair::new();
    let waiting = pair.start_blocking(PARIS, "BLPOP jobs 0");
    pair.submit(transaction(&["RPUSH jobs a"]));
    assert_eq!(pair.submit_and_wait(task("LPOP jobs")), "null");
    assert_eq!(pair.answer(PARIS, waiting).as_deref(), Some(JOB_A));
}

#[test]
fn a_home_that_cannot_decide_serves_readers_at_once_and_pops_later() {
    let mut pair = Pair::new();
    let [reader, worker] =
        ["XREAD BLOCK 0 STREAMS s $", "BLPOP jobs 0"].map(|line| pair.start_blocking(PARIS, line));
    pair.sites[PARIS].mark_behind();
    pair.call(PARIS, "XADD s 1-0 a b");
    pair.call(PARIS, "RPUSH jobs a");
    assert!(pair.answer(PARIS, reader).is_some());
    pair.assert_no_answers();

    pair.input(PARIS, Input::Tick);
    assert_eq!(pair.answer(PARIS, worker).as_deref(), Some(JOB_A));
}

/// In a *recall*, a site that is about to stop withdraws the requests of its blocked clients.
#[test]
fn a_recall_ends_when_each_element_in_transit_has_reached_its_client() {
    let mut pair = Pair::new();
    let served = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    let recalled = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    let leaves_after_recall = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    let leaves_before_recall = pair.start_blocking(TOKYO, "BLPOP other 0");
    pair.exchange();

    // The home pops `a` and `b` for two of these clients. Their replies, and two more requests, are not delivered yet.
    let unsent = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    pair.call(PARIS, "RPUSH jobs a");
    pair.call(PARIS, "RPUSH other b");
    pair.call(PARIS, "SADD set c");
    let pop = pair.submit(task("SPOP set"));

    pair.sites[TOKYO].cancel_request(leaves_before_recall);
    pair.sites[TOKYO].recall_requests();
    pair.sites[TOKYO].cancel_request(leaves_after_recall);

    // The recall waits for all requests except the unsent one, which cannot have taken an element.
    let awaited = [
        served,
        recalled,
        leaves_after_recall,
        leaves_before_recall,
        pop,
    ];
    let is_home_linked: Vec<bool> = pair.sites[TOKYO].undrained_requests().collect();
    assert_eq!(is_home_linked, awaited.map(|_| true));

    pair.exchange();
    assert_eq!(pair.sites[TOKYO].undrained_requests().count(), 0);
    assert_eq!(pair.sites[PARIS].blocked_clients(), 0);
    assert_eq!(pair.answer(TOKYO, served).as_deref(), Some(JOB_A));
    assert_eq!(pair.answer(TOKYO, pop).as_deref(), Some("c"));
    for without_element in [recalled, unsent] {
        assert_eq!(pair.answer(TOKYO, without_element).unwrap_or_default(), "");
    }
    pair.assert_no_answers();

    // The element of the client that has left returns to its list.
    pair.exchange();
    assert_eq!(pair.call(PARIS, "LRANGE other 0 -1"), "[b]");
}

#[test]
fn a_home_that_is_about_to_stop_takes_nothing_for_others() {
    const HANDOVER_MS: u64 = 500;

    let mut pair = Pair::new();
    let waiting = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    pair.exchange();

    pair.sites[PARIS].close_to_requests();
    pair.call(TOKYO, "RPUSH jobs a b");
    let pop = pair.submit(task("RPOP jobs"));
    pair.exchange();
    assert_eq!(pair.call(PARIS, "LLEN jobs"), "2");
    pair.assert_no_answers();

    pair.sites[PARIS].store.set_home(b"", "tokyo", HANDED_OVER);
    pair.run_for(HANDOVER_MS);
    assert_eq!(pair.answer(TOKYO, waiting).as_deref(), Some(JOB_A));
    assert_eq!(pair.answer(TOKYO, pop).as_deref(), Some("b"));
}
