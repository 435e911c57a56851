//! Homes and fencing tokens.
//!
//! The last argument of `set_home` is true for a *forced* move, which the previous home has not agreed to.

use super::*;
use crate::store::fences::legacy_token;
use crate::testing::in_format;

/// A time in 2027, in milliseconds.
const NOW: u64 = 1_800_000_000_000;

/// Starts a site that knows these frames and writes the latest format, with its clock at a time.
fn start(site: &str, incarnation: u64, frames: &[Frame], time: u64) -> Store {
    let mut store = restart(site, incarnation, frames);
    store.upgrade_format(FORMAT);
    store.set_time(time);
    store
}

/// Gives the lock to its next holder, and returns that holder's fencing token.
fn next(store: &mut Store) -> i64 {
    say(store, "DEL lock");
    assert_eq!(say(store, "SET lock me NX PX 30000"), ok());
    let Reply::Integer(number) = say(store, "QUIPU.FENCE lock") else {
        panic!("the lock has a number")
    };
    assert_eq!(say(store, "QUIPU.FENCE lock"), Reply::Integer(number));
    number
}

#[test]
fn each_holder_of_a_lock_has_a_higher_token_than_those_before() {
    let mut paris = start("paris", 1, &[], 0);
    say(&mut paris, "SET lock me NX");
    assert!(
        matches!(say(&mut paris, "QUIPU.FENCE lock"), Reply::Error(_)),
        "there is no home yet"
    );
    paris.set_home(b"", "paris", true);
    let mut numbers = vec![next(&mut paris), next(&mut paris)];
    let mut frames = frames_of(&mut paris);

    // A power cut loses the changes of the last holders.
    numbers.extend((0..9).map(|_| next(&mut paris)));
    let mut paris = start("paris", 2, &frames, 0);
    numbers.extend([next(&mut paris), next(&mut paris)]);
    let mut tokyo = start("tokyo", 3, &frames, 0);
    frames.extend(paris.take_frames());
    tokyo.set_home(b"", "tokyo", true);
    numbers.push(next(&mut tokyo));
    frames.extend(tokyo.take_frames());

    // The fencing token of a holder is the same at the next home.
    let mut paris = start("paris", 4, &frames, 0);
    paris.set_home(b"", "paris", true);
    assert_eq!(
        say(&mut paris, "QUIPU.FENCE lock"),
        Reply::Integer(numbers[numbers.len() - 1])
    );
    numbers.push(next(&mut paris));
    assert!(
        numbers.is_sorted_by(|one, later| one < later),
        "{numbers:?}"
    );
    assert_eq!(say(&mut paris, "QUIPU.FENCE other"), Reply::Null);
}

/// Returns the next incarnation of a site, which starts from a snapshot.
fn from_snapshot(store: &mut Store) -> Store {
    store.take_frames().for_each(drop);
    restored(
        store,
        store.id().node.as_str(),
        store.id().incarnation + 100,
    )
}

/// Returns a site that is the home of all keys, and its frames.
fn bootstrapped() -> (Store, Vec<Frame>) {
    let mut paris = start("paris", 1, &[], NOW);
    paris.set_home(b"", "paris", false);
    let frames = frames_of(&mut paris);
    (paris, frames)
}

#[test]
fn tokens_grow_after_two_sites_have_taken_over_by_force() {
    for later in [0, 1] {
        let frames = bootstrapped().1;
        let [mut tokyo, mut oslo] =
            ["tokyo", "oslo"].map(|name| start(name, 1, &frames, NOW + 1000));
        tokyo.set_home(b"", "tokyo", true);
        oslo.set_home(b"", "oslo", true);
        next(&mut tokyo);
        // The winner receives the other move before the loser grants a lock.
        pass(&mut oslo, &mut tokyo);
        next(&mut tokyo);
        oslo.set_time(oslo.now() + 1000 * later);
        let highest = (0..30).map(|_| next(&mut oslo)).max().unwrap();
        pass(&mut oslo, &mut tokyo);
        assert!(next(&mut tokyo) > highest);
    }
}

#[test]
fn a_forced_home_has_higher_tokens_than_a_partitioned_one_whose_clock_is_ahead() {
    let (mut paris, frames) = bootstrapped();
    paris.set_time(NOW + 9000);
    next(&mut paris);
    let mut tokyo = start("tokyo", 1, &frames, NOW);
    tokyo.set_home(b"", "tokyo", true);
    let first = next(&mut tokyo);
    // The old home is only partitioned.
    paris.set_time(NOW + 60_000);
    assert!(next(&mut paris) < first);
}

#[test]
fn tokens_grow_after_a_restore_and_are_exact_as_floats() {
    let (mut paris, backup) = bootstrapped();
    let moved = |_| {
        paris.set_home(b"", "paris", true);
        next(&mut paris)
    };
    let highest = (0..10).map(moved).max().unwrap();
    let mut restored = start("paris", 2, &backup, NOW + 1000);
    restored.homes.mark_restored();
    assert!((highest + 1..1 << 53).contains(&next(&mut restored)));
}

#[test]
fn tokens_grow_after_any_number_of_moves_and_after_a_wrong_clock() {
    let (mut paris, frames) = bootstrapped();
    let mut tokyo = start("tokyo", 1, &frames, NOW);
    (0..8200).for_each(|_| paris.set_home(b"topic:", "paris", false));
    paris.set_home(b"", "paris", false);
    paris.set_time(1000 * NOW);
    let mut tokens: Vec<i64> = (0..30).map(|_| next(&mut paris)).collect();

    paris.set_time(NOW);
    say(&mut paris, "FLUSHALL");
    paris.set_home(b"", "tokyo", false);
    pass(&mut paris, &mut tokyo);
    tokens.push(next(&mut tokyo));
    let mut tokyo = from_snapshot(&mut tokyo);
    assert_eq!(
        say(&mut tokyo, "QUIPU.FENCE lock"),
        Reply::Integer(tokens[30])
    );
    tokens.push(next(&mut tokyo));
    assert!(tokens.is_sorted_by(|one, later| one < later), "{tokens:?}");
}

#[test]
fn tokens_after_an_upgrade_exceed_those_of_format_5() {
    for moves in [1, 7, 8, 9000] {
        let mut old = store("paris", 1);
        (0..moves).for_each(|_| old.set_home(b"", "paris", false));
        let highest = legacy_token(old.homes.epoch(), u32::MAX.into()).cast_signed();

        let mut paris = start("paris", 2, &in_format(5, frames_of(&mut old)), 0);
        assert!(next(&mut from_snapshot(&mut paris)) > highest, "{moves}");
    }
}

#[test]
fn the_keys_of_a_removed_prefix_go_to_the_next_shorter_one() {
    let (mut paris, frames) = bootstrapped();
    let [mut tokyo, mut oslo] = ["tokyo", "oslo"].map(|name| start(name, 1, &frames, NOW));
    oslo.set_home(b"ids:", "oslo", true);
    tokyo.set_home(b"ids:", "tokyo", true);
    let is_refused =
        |reply, text: &str| matches!(reply, Reply::Error(error) if error.contains(text));
    assert!(is_refused(
        say(&mut tokyo, "QUIPU.HOME ids: REMOVE"),
        "not linked"
    ));
    assert!(is_refused(
        say(&mut tokyo, "QUIPU.HOME id REMOVE"),
        "no home of its own"
    ));
    assert!(is_refused(
        say(&mut tokyo, "QUIPU.HOME * REMOVE"),
        "cannot be removed"
    ));

    tokyo.peers.set_linked("paris", true);
    assert_eq!(say(&mut tokyo, "QUIPU.HOME ids: REMOVE"), ok());
    pass(&mut tokyo, &mut paris);
    // The new home follows the clock of the old one.
    assert_eq!(paris.unconfirmed_handover(), Some((Vec::new(), NOW)));
    paris.set_home(b"", "paris", false);
    assert_eq!(paris.unconfirmed_handover(), None);

    // An older move arrives late.
    let mut paris = from_snapshot(&mut paris);
    pass(&mut oslo, &mut paris);
    assert!(paris.homes.all().len() == 1 && !paris.homes.has_others());
    paris.set_home(b"ids:", "", false);
    assert_eq!(paris.homes.all().len(), 2);
}

#[test]
fn a_member_named_like_a_keyword_can_become_a_home() {
    let mut paris = bootstrapped().0;
    for name in ["none", "auto", "remove"] {
        paris.write_reserved(name.as_bytes(), b"there");
        paris.peers.set_linked(name, true);
    }

    for (site, expected) in [
        ("none", "none"),
        ("auto", "auto"),
        ("remove", "remove"),
        ("NONE", ""),
    ] {
        assert_eq!(say(&mut paris, &format!("QUIPU.HOME {site}: {site}")), ok());
        let key = format!("{site}:1");
        let (_, home) = paris.homes.home_of(key.as_bytes()).unwrap();
        assert_eq!(home.site, expected);
    }
}
