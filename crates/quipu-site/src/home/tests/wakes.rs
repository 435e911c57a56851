//! Every way in which a key gets an element wakes its clients.

use super::pair::{PARIS, Pair, TOKYO, transaction};
use crate::testing::task;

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
        (0, "EVAL redis.call('RESTORE','jobs',0,redis.call('DUMP','source')) 0"),
    ];
    for (database, line) in commands {
        for (client, writer) in [(PARIS, PARIS), (PARIS, TOKYO), (TOKYO, PARIS), (TOKYO, TOKYO)] {
            let mut pair = Pair::new();
            pair.call_in(writer, 1, "RPUSH jobs a");
            pair.call(writer, "RPUSH source a");
            let number = pair.block(client, "BLPOP jobs 0");
            pair.exchange();
            let reply = pair.call_in(writer, database, line);
            pair.exchange();
            assert_eq!(pair.answer(client, number).as_deref(), Some("[jobs a]"), "{line}: {reply}");
        }
    }
}

#[test]
fn clients_stay_in_their_database_and_their_order_after_a_swap() {
    let mut pair = Pair::new();
    pair.call(PARIS, "XGROUP CREATE gone g $ MKSTREAM");
    pair.call_in(PARIS, 1, "XADD s 1-1 a b");
    pair.exchange();
    let first = pair.block(PARIS, "BLPOP jobs 0");
    let second = pair.block(TOKYO, "BRPOP jobs 0");
    let reader = pair.block(TOKYO, "XREAD BLOCK 0 STREAMS s $");
    let consumer = pair.block(TOKYO, "XREADGROUP GROUP g c BLOCK 0 STREAMS gone >");
    pair.exchange();
    pair.call(PARIS, "SWAPDB 0 1");
    pair.call_in(PARIS, 1, "RPUSH jobs other");
    pair.exchange();
    assert_eq!(pair.answer(TOKYO, reader).unwrap(), "[[s [[1-1 [a b]]]]]");
    assert_eq!(pair.answer(TOKYO, consumer).unwrap(), "UNBLOCKED the stream key no longer exists");
    assert!(pair.answers.is_empty());
    for (element, at, number) in [("a", PARIS, first), ("b", TOKYO, second)] {
        pair.call(PARIS, &format!("RPUSH jobs {element}"));
        pair.exchange();
        assert_eq!(pair.answer(at, number), Some(format!("[jobs {element}]")));
    }
}

#[test]
fn a_forwarded_push_serves_a_blocked_client_before_the_next_request() {
    let mut pair = Pair::new();
    let waiting = pair.block(PARIS, "BLPOP jobs 0");
    pair.ask(transaction(&["RPUSH jobs a"]));
    assert_eq!(pair.forward(task("LPOP jobs")), "null");
    assert_eq!(pair.answer(PARIS, waiting).as_deref(), Some("[jobs a]"));
}

#[test]
fn a_home_that_cannot_decide_serves_readers_at_once_and_pops_later() {
    let mut pair = Pair::new();
    let [reader, worker] = ["XREAD BLOCK 0 STREAMS s $", "BLPOP jobs 0"].map(|line| pair.block(PARIS, line));
    pair.sites[PARIS].note_behind();
    pair.call(PARIS, "XADD s 1-0 a b");
    pair.call(PARIS, "RPUSH jobs a");
    assert!(pair.answer(PARIS, reader).is_some() && pair.answers.is_empty());
    pair.step(PARIS, crate::Input::Tick);
    assert_eq!(pair.answer(PARIS, worker).as_deref(), Some("[jobs a]"));
}
