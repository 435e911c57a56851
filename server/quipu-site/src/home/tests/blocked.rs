//! Blocked clients cost nothing, wake however their key gets an element, and lose none when a site stops.

use super::*;
use crate::testing::WORK;

/// Blocks `4 * clients` clients at each site, runs some commands, and lets half a minute pass. Returns how often a task
/// or a blocked client was examined, and the traffic between the sites.
fn cost_beside(clients: usize) -> (u64, usize) {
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
    pair.run_for(200);
    assert_eq!(pair.sites[PARIS].blocked_clients(), 7 * clients);
    (pair.model.traffic, _) = (0, WORK.replace(0));
    for at in [PARIS, TOKYO, PARIS, TOKYO] {
        for line in ["SET k v", "RPUSH jobs a", "XADD s * a b", "SET quiet text"] {
            pair.call(at, line);
            pair.exchange();
        }
        assert_eq!(pair.submit_and_wait(task("LPOP none")), "null");
    }
    pair.run_for(30_000);
    assert_eq!(pair.model.answers.len(), 8);
    (WORK.get(), pair.model.traffic)
}

#[test]
#[ignore = "slow: long simulation"]
fn work_and_traffic_do_not_grow_with_blocked_clients() {
    let (few, many) = (cost_beside(50), cost_beside(500));
    assert!(
        many.0 < few.0 * 11 / 10 && many.1 < few.1 * 11 / 10,
        "{few:?} {many:?}"
    );
}

#[test]
fn a_lost_request_of_a_blocked_client_is_repeated() {
    let mut pair = Pair::new();
    let number = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    drop(pair.send(TOKYO));
    pair.call(PARIS, "RPUSH jobs a");
    pair.run_for(11_000);
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some("[jobs a]"));
}

#[test]
fn a_large_request_is_not_repeated_while_it_can_be_on_its_way() {
    let mut pair = Pair::new();
    pair.submit(task(&format!("SETNX k {}", "x".repeat(100_000))));
    drop(pair.send(TOKYO));
    pair.model.traffic = 0;
    pair.run_for(5000);
    assert!(pair.model.traffic < 100_000, "{}", pair.model.traffic);
}

/// The home moves away and back, and drops its blocked clients in between. The other site sees both moves at once.
#[test]
fn blocked_clients_ask_again_at_once_after_the_home_was_away() {
    let mut pair = Pair::new();
    let number = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    pair.exchange();
    for home in ["oslo", "paris"] {
        pair.sites[PARIS].store.set_home(b"", home, true);
        pair.input(PARIS, Input::Tick);
    }
    pair.call(PARIS, "RPUSH jobs a");
    pair.run_for(200);
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some("[jobs a]"));
}

#[test]
fn requests_that_no_home_has_seen_leave_nothing_behind() {
    let mut pair = Pair::new();
    pair.start_blocking(TOKYO, "BLPOP jobs 0");
    let mut size_after = |rounds| {
        for _ in 0..rounds {
            let local = pair.start_blocking(TOKYO, "XREAD BLOCK 1 STREAMS s $");
            assert!(!pair.sites[TOKYO].time_out_blocked(local));
            pair.submit_and_wait(task("LPOP none"));
        }
        pair.sites[PARIS].store.recent.set_max_bytes(0);
        pair.sites[PARIS].store.snapshot_head().len()
    };
    let (before, after) = (size_after(10), size_after(200));
    assert!(after < before + 20, "{before} {after}");
}

#[test]
fn each_command_that_fills_a_key_wakes_a_client_at_any_site() {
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
                Some("[jobs a]"),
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
    pair.call(PARIS, "SWAPDB 0 1");
    pair.call_in(PARIS, 1, "RPUSH jobs other");
    pair.exchange();
    assert_eq!(pair.answer(TOKYO, reader).unwrap(), "[[s [[1-1 [a b]]]]]");
    assert!(
        pair.answer(TOKYO, consumer)
            .unwrap()
            .starts_with("NOGROUP ")
    );
    assert!(pair.model.answers.is_empty());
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
    assert_eq!(pair.answer(PARIS, waiting).as_deref(), Some("[jobs a]"));
}

#[test]
fn a_home_that_cannot_decide_serves_readers_at_once_and_pops_later() {
    let mut pair = Pair::new();
    let [reader, worker] =
        ["XREAD BLOCK 0 STREAMS s $", "BLPOP jobs 0"].map(|line| pair.start_blocking(PARIS, line));
    pair.sites[PARIS].mark_behind();
    pair.call(PARIS, "XADD s 1-0 a b");
    pair.call(PARIS, "RPUSH jobs a");
    assert!(pair.answer(PARIS, reader).is_some() && pair.model.answers.is_empty());
    pair.input(PARIS, Input::Tick);
    assert_eq!(pair.answer(PARIS, worker).as_deref(), Some("[jobs a]"));
}

/// In a *recall*, a site that is about to stop withdraws the requests of its blocked clients.
#[test]
fn a_recall_ends_when_each_element_in_transit_has_reached_its_client() {
    let mut pair = Pair::new();
    let [served, recalled, gone] = [(); 3].map(|()| pair.start_blocking(TOKYO, "BLPOP jobs 0"));
    let last = pair.start_blocking(TOKYO, "BLPOP other 0");
    pair.exchange();
    let unsent = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    pair.call(PARIS, "RPUSH jobs a");
    pair.call(PARIS, "RPUSH other b");
    pair.call(PARIS, "SADD set c");
    let pop = pair.submit(task("SPOP set"));
    pair.sites[TOKYO].cancel_request(last);
    pair.sites[TOKYO].recall_requests();
    pair.sites[TOKYO].cancel_request(gone);
    assert_eq!(
        pair.sites[TOKYO].undrained_requests().collect::<Vec<_>>(),
        [true; 5]
    );
    pair.exchange();
    assert_eq!(
        (
            pair.sites[TOKYO].undrained_requests().count(),
            pair.sites[PARIS].blocked_clients()
        ),
        (0, 0)
    );
    let answers = [served, pop, recalled, unsent]
        .map(|number| pair.answer(TOKYO, number).unwrap_or_default());
    assert_eq!(
        (answers, pair.model.answers.len()),
        (["[jobs a]", "c", "", ""].map(String::from), 0)
    );
    pair.exchange();
    assert_eq!(pair.call(PARIS, "LRANGE other 0 -1"), "[b]");
}

#[test]
fn a_home_that_is_about_to_stop_takes_nothing_for_others() {
    let mut pair = Pair::new();
    let waiting = pair.start_blocking(TOKYO, "BLPOP jobs 0");
    pair.exchange();
    pair.sites[PARIS].close_to_requests();
    pair.call(TOKYO, "RPUSH jobs a b");
    let pop = pair.submit(task("RPOP jobs"));
    pair.exchange();
    assert_eq!(
        (pair.call(PARIS, "LLEN jobs"), pair.model.answers.len()),
        ("2".to_owned(), 0)
    );
    pair.sites[PARIS].store.set_home(b"", "tokyo", false);
    pair.run_for(500);
    assert_eq!(
        [waiting, pop].map(|number| pair.answer(TOKYO, number).unwrap()),
        ["[jobs a]", "b"]
    );
}
