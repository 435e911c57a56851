//! Replies, requests and results have limits in bytes.

use super::*;

/// Returns two sites with limits of 10 kB, and a string of 4 kB under `k`.
fn limited() -> Pair {
    let mut pair = Pair::new();
    for site in &mut pair.sites {
        site.homes.limits = crate::home::Limits {
            open: 10_000,
            unconfirmed: 10_000,
        };
        site.limit_replies(10_000);
    }
    pair.call(PARIS, &format!("SET k {}", "x".repeat(4000)));
    pair.run_for(200);
    pair.model.traffic = 0;
    pair
}

#[test]
fn a_reply_beyond_the_limit_becomes_an_error() {
    let mut pair = limited();
    assert_eq!(pair.submit_and_wait(task("MGET k k")), "[<4000> <4000>]");
    assert!(
        pair.submit_and_wait(task("MGET k k k"))
            .starts_with("ERR the reply is too large")
    );
    pair.call(TOKYO, "SADD s member");
    let reply = pair.submit_and_wait(transaction(&["SRANDMEMBER s -100000", "INCR n"]));
    assert!(
        reply.starts_with("[ERR the reply is too large") && reply.ends_with(" 1]"),
        "{reply}"
    );
    let reply = pair.submit_and_wait(transaction(&["GETEX k"; 50]));
    assert_eq!(
        (
            reply.matches("<4000>").count(),
            reply.matches("has run").count()
        ),
        (2, 48)
    );
    assert!(pair.model.traffic < 30_000, "{}", pair.model.traffic);
    pair.call(PARIS, "SETRANGE k 19999 x");
    assert_eq!(pair.submit_and_wait(task("GET k")), "<20000>");
}

#[test]
fn an_element_is_either_in_the_reply_or_still_there() {
    let mut pair = limited();
    (0..6).for_each(|_| _ = pair.call(PARIS, &format!("RPUSH jobs {}", "x".repeat(4000))));
    let reply = pair.submit_and_wait(transaction(&["LPOP jobs 4", "LPOP jobs", "LLEN jobs"]));
    assert!(
        reply.starts_with("[[<4000> <4000> <4000> <4000>] ERR the command has not run"),
        "{reply}"
    );
    assert!(reply.ends_with(" 2]"), "{reply}");
}

#[test]
fn a_site_gets_further_results_once_it_has_confirmed_the_earlier_ones() {
    let mut pair = limited();
    pair.sites
        .iter_mut()
        .for_each(|site| site.homes.limits.open = usize::MAX);
    pair.call(PARIS, "QUIPU.HOME s paris");
    pair.exchange();
    let line = "XREAD BLOCK 0 STREAMS s $";
    for _ in 0..10 {
        let read = Task {
            key: b"s".to_vec().into(),
            ..task(line)
        };
        pair.sites[TOKYO].run_or_block(read, pair.now).unwrap_err();
        pair.exchange();
    }
    (0..10).for_each(|_| _ = pair.submit(task("GET k")));
    pair.call(PARIS, &format!("XADD s * a {}", "x".repeat(4000)));
    for round in 1..=7 {
        pair.exchange();
        assert_eq!(pair.model.answers.len(), (3 * round).min(20));
    }
    assert!(
        pair.model
            .answers
            .values()
            .all(|reply| reply.contains("<4000>"))
    );
}

#[test]
fn requests_beyond_the_limit_are_refused_until_earlier_ones_have_ended() {
    let mut pair = limited();
    let large = task(&format!("SETNX new {}", "x".repeat(6000)));
    for _ in 0..2 {
        assert!(pair.sites[TOKYO].has_room_for(&large));
        pair.submit(large.clone());
    }
    assert!(!pair.sites[TOKYO].has_room_for(&large));
    let rejection = crate::home::executor::error(Task::NO_ROOM);
    assert_eq!(
        pair.sites[TOKYO].run_or_block(task("BLPOP jobs 0"), pair.now),
        Ok(rejection)
    );
    pair.exchange();
    assert!(pair.sites[TOKYO].has_room_for(&large) && pair.model.answers.len() == 2);
}
