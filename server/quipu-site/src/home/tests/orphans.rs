//! A site that stops with open requests puts their elements back after its next start.

use super::*;
use crate::protocol::WalOffset;
use crate::wal;

/// Replaces tokyo by its next incarnation, which has the same WAL and adopts the saved orphans.
fn restart_tokyo(pair: &mut Pair, orphans: &[u8]) {
    let [paris, tokyo] = pair.sites.get_disjoint_mut([PARIS, TOKYO]).unwrap();
    let mut frames = Vec::new();
    wal::scan(&mut tokyo.wal, WalOffset::ZERO, |frame| {
        frames.push(frame.clone());
    });

    let incarnation = tokyo.id().incarnation + 1;
    *tokyo = TestSite::open(store("tokyo", incarnation), Settings::new("tokyo"), 7);
    tokyo.at(pair.now.wall.0).learn(frames);
    tokyo.cx().commit();
    assert!(tokyo.site.adopt_orphans(orphans, &tokyo.wal));

    paris.step(Input::Unlinked("tokyo".into()));
    paris.connect(tokyo);
    pair.run_for(3000);
}

/// Returns a pair in which tokyo has sent a pop, and its orphans at that moment. The request is still on its way.
fn send_pop() -> (Pair, Vec<Vec<u8>>, Vec<u8>) {
    let mut pair = Pair::new();
    pair.call(PARIS, "RPUSH jobs a b");
    pair.run_for(300);
    assert_eq!(pair.sites[TOKYO].save_orphans(), None);

    pair.submit(task("LPOP jobs"));
    let request = pair.send(TOKYO);
    let orphans = pair.sites[TOKYO].save_orphans().unwrap();
    (pair, request, orphans)
}

#[test]
fn an_element_returns_once_although_its_orphan_is_adopted_twice() {
    let (mut pair, request, orphans) = send_pop();
    pair.receive(PARIS, &request);
    assert_eq!(pair.call(PARIS, "LRANGE jobs 0 -1"), "[b]");

    for _ in 0..2 {
        restart_tokyo(&mut pair, &orphans);
        assert_eq!(pair.call(PARIS, "LRANGE jobs 0 -1"), "[a b]");
        assert_eq!(pair.sites[TOKYO].save_orphans(), None);
    }
}

#[test]
fn an_orphan_that_never_reached_the_home_is_dropped() {
    let (mut pair, _, orphans) = send_pop();
    restart_tokyo(&mut pair, &orphans);
    assert_eq!(pair.call(PARIS, "LRANGE jobs 0 -1"), "[a b]");
    assert_eq!(pair.sites[TOKYO].save_orphans(), None);
}

#[test]
fn corrupt_orphans_are_refused() {
    let (_, _, orphans) = send_pop();
    let mut site = TestSite::new("tokyo");
    let newer = [&[FORMAT + 1], &orphans[1..]].concat();
    for bytes in [&[][..], &orphans[..orphans.len() - 1], &newer] {
        assert!(!site.site.adopt_orphans(bytes, &site.wal));
    }
}
