//! Several open requests of one client, and scripts by hash.

use quipu_store::Script;

use super::{PARIS, Pair, TOKYO};
use crate::testing::task;
use crate::{Input, Task};

fn pipeline(lines: &[&str]) -> Task {
    Task {
        commands: lines.iter().flat_map(|line| task(line).commands).collect(),
        ..Task::default()
    }
}

/// Loads a large script at tokyo, and returns a task that calls it.
fn call_of_script(pair: &mut Pair) -> Task {
    let text = format!("return 7 --{}", "x".repeat(30_000));
    let hash = Script::load(&mut pair.sites[TOKYO].store, text.as_bytes()).unwrap();
    pipeline(&[&format!("EVALSHA {} 0", String::from_utf8_lossy(&hash))])
}

#[test]
fn requests_keep_their_order_if_the_home_moves_away_and_back() {
    let mut pair = Pair::new();
    let first = pair.submit(task("RPUSH l first"));
    let early = pair.send(TOKYO);
    let second = pair.submit(task("RPUSH l second"));
    let late = pair.send(TOKYO);
    pair.sites[PARIS].store.set_home(b"", "oslo", false);
    pair.receive(PARIS, &early);
    pair.sites[PARIS].store.set_home(b"", "paris", true);
    pair.input(PARIS, Input::Tick);
    pair.receive(PARIS, &late);
    pair.run_for(500);
    assert_eq!(
        [first, second].map(|number| pair.answer(TOKYO, number).unwrap()),
        ["1", "2"]
    );
}

#[test]
fn all_elements_of_a_pipeline_return_if_its_client_has_gone() {
    let mut pair = Pair::new();
    pair.call(PARIS, "RPUSH l a b c d");
    let number = pair.submit(pipeline(&["LPOP l", "SET k v", "LPOP l 2", "LPOP none"]));
    pair.deliver(TOKYO);
    pair.sites[TOKYO].cancel_request(number);
    pair.run_for(300);
    assert_eq!(pair.call(PARIS, "LRANGE l 0 -1"), "[a b c d]");
}

#[test]
fn a_request_does_not_time_out_while_those_before_it_are_answered() {
    let mut pair = Pair::new();
    let mut in_transit = Vec::new();
    let numbers = [(); 4].map(|()| {
        let number = pair.submit(task("INCR n"));
        in_transit.push(pair.send(TOKYO));
        number
    });
    for messages in in_transit {
        for _ in 0..40 {
            pair.now.monotonic += 100;
            pair.now.wall += 100;
            pair.input(TOKYO, Input::Tick);
            pair.input(PARIS, Input::Tick);
            pair.deliver(PARIS);
        }
        pair.receive(PARIS, &messages);
        pair.deliver(PARIS);
    }
    pair.run_for(600);
    assert_eq!(
        numbers.map(|number| pair.answer(TOKYO, number).unwrap()),
        ["1", "2", "3", "4"]
    );
}

#[test]
fn a_script_crosses_a_link_once_and_outlasts_a_flush_at_the_home() {
    let mut pair = Pair::new();
    let call = call_of_script(&mut pair);
    assert_eq!(pair.submit_and_wait(call.clone()), "7");
    let before = pair.model.traffic;
    Script::forget_all(&mut pair.sites[PARIS].store);
    assert_eq!(pair.submit_and_wait(call.clone()), "7");
    assert!(pair.model.traffic - before < 1000);
    for site in &mut pair.sites {
        Script::forget_all(&mut site.store);
    }
    assert!(pair.submit_and_wait(call).starts_with("NOSCRIPT"));
}

#[test]
fn a_new_link_gets_a_script_again() {
    let mut pair = Pair::new();
    let call = call_of_script(&mut pair);
    assert_eq!(pair.submit_and_wait(call.clone()), "7");
    Script::forget_all(&mut pair.sites[PARIS].store);
    pair.input(PARIS, Input::Unlinked("tokyo".into()));
    pair.input(TOKYO, Input::Unlinked("paris".into()));
    let [paris, tokyo] = pair.sites.get_disjoint_mut([PARIS, TOKYO]).unwrap();
    paris.connect(tokyo);
    pair.run_for(300);
    assert_eq!(pair.submit_and_wait(call), "7");
}

#[test]
fn a_request_that_has_timed_out_in_a_stalled_link_does_not_run_afterwards() {
    let mut pair = Pair::new();
    let number = pair.submit(pipeline(&["LPOP none", "SET k old"]));
    let mut stalled = Vec::new();
    for _ in 0..30 {
        stalled.extend(pair.send(TOKYO));
        pair.now.monotonic += 100;
        pair.now.wall += 100;
        pair.input(TOKYO, Input::Tick);
        pair.input(PARIS, Input::Tick);
    }
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some("Unknown"));
    pair.call(TOKYO, "SET k new");
    pair.now.wall += 1;
    pair.receive(PARIS, &stalled);
    pair.run_for(1000);
    assert_eq!(
        [PARIS, TOKYO].map(|at| pair.call(at, "GET k")),
        ["new", "new"]
    );
    assert_eq!(pair.submit_and_wait(task("INCR n")), "1");
}
