//! Blocked clients cost nothing while they wait.

use super::pair::{PARIS, Pair, TOKYO};
use crate::testing::{WORK, task};

/// Returns the work and the traffic of some commands and half a minute, beside blocked clients at both sites.
fn cost_beside(clients: usize) -> (u64, usize) {
    let mut pair = Pair::new();
    pair.call(PARIS, "XGROUP CREATE s g $ MKSTREAM");
    pair.exchange();
    for at in [PARIS, TOKYO] {
        for client in 0..clients {
            pair.block(at, "BLPOP jobs 0");
            pair.block(at, &format!("BZPOPMIN own{client} 0"));
            pair.block(at, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
            pair.block(at, "XREAD BLOCK 0 STREAMS quiet $");
        }
    }
    pair.pass(200);
    assert_eq!(pair.sites[PARIS].waiting_clients(), 7 * clients);
    (pair.traffic, _) = (0, WORK.replace(0));
    for at in [PARIS, TOKYO, PARIS, TOKYO] {
        for line in ["SET k v", "RPUSH jobs a", "XADD s * a b", "SET quiet text"] {
            pair.call(at, line);
            pair.exchange();
        }
        assert_eq!(pair.forward(task("LPOP none")), "null");
    }
    pair.pass(30_000);
    assert_eq!(pair.answers.len(), 8);
    (WORK.get(), pair.traffic)
}

#[test]
fn work_and_traffic_do_not_grow_with_blocked_clients() {
    let (few, many) = (cost_beside(50), cost_beside(500));
    assert!(many.0 < few.0 * 11 / 10 && many.1 < few.1 * 11 / 10, "{few:?} {many:?}");
}

#[test]
fn a_lost_request_of_a_blocked_client_is_repeated() {
    let mut pair = Pair::new();
    let number = pair.block(TOKYO, "BLPOP jobs 0");
    drop(pair.send(TOKYO));
    pair.call(PARIS, "RPUSH jobs a");
    pair.pass(11_000);
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some("[jobs a]"));
}

#[test]
fn a_large_request_is_not_repeated_while_it_can_be_on_its_way() {
    let mut pair = Pair::new();
    pair.ask(task(&format!("SETNX k {}", "x".repeat(100_000))));
    drop(pair.send(TOKYO));
    pair.traffic = 0;
    pair.pass(5000);
    assert!(pair.traffic < 100_000, "{}", pair.traffic);
}

/// The home forgets its queue in between, and the other site sees both moves at once.
#[test]
fn blocked_clients_ask_again_at_once_after_the_home_was_away() {
    let mut pair = Pair::new();
    let number = pair.block(TOKYO, "BLPOP jobs 0");
    pair.exchange();
    for home in ["oslo", "paris"] {
        pair.sites[PARIS].store.set_home(b"", home, true);
        pair.step(PARIS, crate::Input::Tick);
    }
    pair.call(PARIS, "RPUSH jobs a");
    pair.pass(200);
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some("[jobs a]"));
}

#[test]
fn requests_that_no_home_has_seen_leave_nothing_behind() {
    let mut pair = Pair::new();
    pair.block(TOKYO, "BLPOP jobs 0");
    let mut size_after = |rounds| {
        for _ in 0..rounds {
            let local = pair.block(TOKYO, "XREAD BLOCK 1 STREAMS s $");
            assert!(!pair.sites[TOKYO].end_waiting(local));
            pair.forward(task("LPOP none"));
        }
        pair.sites[PARIS].store.recent.limit(0);
        pair.sites[PARIS].store.snapshot_head().len()
    };
    let (before, after) = (size_after(10), size_after(200));
    assert!(after < before + 20, "{before} {after}");
}
