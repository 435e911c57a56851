//! Tests of requests between two sites.

mod costs;
mod limits;
mod pair;
mod stops;
mod wakes;
mod watches;

use quipu_store::Reply;

use crate::testing::{Host, task};
use crate::{Effect, Input, Now};

const NOW: Now = Now { wall: 10_000, steady: 10_000 };

/// Returns paris and tokyo with a link, but before any message.
fn linked() -> [Host; 2] {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| Host { now: NOW, ..Host::new(name) });
    paris.connect(&mut tokyo);
    [paris, tokyo]
}

/// The home receives the cancellation before the request.
#[test]
fn a_cancelled_request_never_runs() {
    let [mut paris, mut tokyo] = linked();
    paris.store.set_home(b"", "tokyo", true);
    paris.ask(task("SETNX one 1"), NOW).unwrap();
    tokyo.receive("paris", &paris.send("tokyo", 1 << 20));
    let number = paris.ask(task("SETNX two 2"), NOW).unwrap();
    let late = paris.send("tokyo", 1 << 20);
    paris.abandon(number);
    tokyo.receive("paris", &paris.send("tokyo", 1 << 20));
    tokyo.receive("paris", &late);
    assert!(tokyo.store.has(b"one") && !tokyo.store.has(b"two"));
}

/// The site that was asked first learns what the request needs when it is the home again.
#[test]
fn a_request_runs_once_if_its_home_comes_here_and_goes_back() {
    let [mut paris, mut tokyo] = linked();
    tokyo.at(NOW.wall).store.set_home(b"", "tokyo", true);
    paris.receive("tokyo", &tokyo.send("paris", 1 << 20));
    paris.call("INCR n");
    for number in 1..3 {
        assert_eq!(paris.ask(task("INCR n"), NOW), Ok(number));
        let (mut cx, homes, _) = paris.parts();
        homes.send_requests("tokyo".into(), &mut cx);
        let Some(Effect::Send(_, request)) = paris.out.pop() else { panic!("no request") };
        tokyo.receive("paris", &[request]);
    }
    // The client of the second request leaves.
    paris.abandon(2);
    tokyo.store.set_home(b"", "paris", false);
    paris.receive("tokyo", &tokyo.send("paris", 1 << 20));
    paris.step(Input::Tick);
    paris.store.set_home(b"", "tokyo", false);
    // The first frame arrives last, so tokyo applies all of them at once.
    let mut messages = paris.send("tokyo", 1 << 20);
    messages.reverse();
    tokyo.receive("paris", &messages);
    assert_eq!([paris.call("GET n"), tokyo.call("GET n")], [b"2"; 2].map(|two| Reply::Bulk(two.to_vec())));
}

/// The first request of a new home moves the home away again. The second one then waits for the other site.
#[test]
fn a_request_does_not_run_here_after_one_that_has_moved_the_home() {
    let [mut paris, _] = linked();
    paris.add_member("tokyo");
    paris.store.set_home(b"", "tokyo", true);
    for line in ["QUIPU.HOME * tokyo FORCE", "SETNX two 2"] {
        paris.ask(task(line), NOW).unwrap();
    }
    paris.store.set_home(b"", "paris", true);
    let (mut cx, homes, peers) = paris.parts();
    homes.decide_own(peers, &mut cx);
    assert!(matches!(paris.out[..], [Effect::Answer(1, _)]) && !paris.store.has(b"two"));
}
