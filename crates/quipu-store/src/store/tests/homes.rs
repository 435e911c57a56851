use super::*;
use crate::testing::say;
use crate::{FORMAT, Frame, Reply};

/// Creates the next incarnation of a site, which knows these frames.
fn incarnation(site: &str, number: u64, frames: &[Frame]) -> Store {
    let mut store = Store::new(id(site, number), 7);
    for frame in frames {
        store.receive(&frame.bytes).unwrap();
    }
    store.write_format(FORMAT);
    store
}

/// Gives the lock to its next holder, and returns the number of this holder.
fn next(store: &mut Store) -> i64 {
    say(store, "DEL lock");
    assert_eq!(say(store, "SET lock me NX PX 30000"), Reply::Status("OK".into()));
    let Reply::Integer(number) = say(store, "QUIPU.FENCE lock") else { panic!("the lock has a number") };
    assert_eq!(say(store, "QUIPU.FENCE lock"), Reply::Integer(number));
    number
}

#[test]
fn each_holder_of_a_lock_has_a_higher_number_than_those_before() {
    let mut paris = incarnation("paris", 1, &[]);
    say(&mut paris, "SET lock me NX");
    assert!(matches!(say(&mut paris, "QUIPU.FENCE lock"), Reply::Error(_)), "there is no home yet");
    paris.set_home(b"", "paris", true);
    let mut numbers = vec![next(&mut paris), next(&mut paris)];
    let mut frames: Vec<_> = paris.take_frames().collect();
    // A power cut loses the changes of the last holders.
    numbers.extend((0..9).map(|_| next(&mut paris)));
    let mut paris = incarnation("paris", 2, &frames);
    numbers.extend([next(&mut paris), next(&mut paris)]);
    let mut tokyo = incarnation("tokyo", 3, &frames);
    frames.extend(paris.take_frames());
    tokyo.set_home(b"", "tokyo", true);
    numbers.push(next(&mut tokyo));
    frames.extend(tokyo.take_frames());
    // The number of a holder is the same at the next home.
    let mut paris = incarnation("paris", 4, &frames);
    paris.set_home(b"", "paris", true);
    assert_eq!(say(&mut paris, "QUIPU.FENCE lock"), Reply::Integer(numbers[numbers.len() - 1]));
    numbers.push(next(&mut paris));
    assert!(numbers.is_sorted_by(|one, later| one < later), "{numbers:?}");
    assert_eq!(say(&mut paris, "QUIPU.FENCE other"), Reply::Null);
}

/// A time in 2027, in milliseconds.
const NOW: u64 = 1_800_000_000_000;

/// Creates the next incarnation of a site from these frames, some seconds after [`NOW`].
fn incarnation_at(site: &str, number: u64, frames: &[Frame], seconds: u64) -> Store {
    let mut store = incarnation(site, number, frames);
    store.set_time(NOW + 1000 * seconds);
    store
}

/// Returns the next incarnation of a site, which starts from a snapshot.
fn from_snapshot(store: &mut Store) -> Store {
    store.take_frames().for_each(drop);
    let me = ReplicaId::new(store.id().node, store.id().incarnation + 100);
    let mut next = Store::restore(me, 7, &store.snapshot_head()).unwrap();
    next.add_chunk(&store.snapshot_chunk(Cursor::default(), usize::MAX).0).unwrap();
    next
}

fn founded() -> (Store, Vec<Frame>) {
    let mut paris = incarnation_at("paris", 1, &[], 0);
    paris.set_home(b"", "paris", false);
    let frames = paris.take_frames().collect();
    (paris, frames)
}

#[test]
fn tokens_grow_after_two_sites_have_taken_over_by_force() {
    for later in [0, 1] {
        let frames = founded().1;
        let [mut tokyo, mut oslo] = ["tokyo", "oslo"].map(|name| incarnation_at(name, 1, &frames, 1));
        tokyo.set_home(b"", "tokyo", true);
        oslo.set_home(b"", "oslo", true);
        next(&mut tokyo);
        // The winner hears of the other move before the loser grants a lock.
        pass(&mut oslo, &mut tokyo);
        next(&mut tokyo);
        oslo.set_time(oslo.now() + 1000 * later);
        let highest = (0..30).map(|_| next(&mut oslo)).max().unwrap();
        pass(&mut oslo, &mut tokyo);
        assert!(next(&mut tokyo) > highest);
    }
}

#[test]
fn a_home_by_force_is_above_an_unknown_one_whose_clock_is_ahead() {
    let (mut paris, frames) = founded();
    paris.set_time(NOW + 9000);
    next(&mut paris);
    let mut tokyo = incarnation_at("tokyo", 1, &frames, 0);
    tokyo.set_home(b"", "tokyo", true);
    let first = next(&mut tokyo);
    // The old home is only partitioned.
    paris.set_time(NOW + 60_000);
    assert!(next(&mut paris) < first);
}

#[test]
fn tokens_grow_after_a_restore_and_are_exact_as_floats() {
    let (mut paris, backup) = founded();
    let moved = |_| {
        paris.set_home(b"", "paris", true);
        next(&mut paris)
    };
    let highest = (0..10).map(moved).max().unwrap();
    let mut restored = incarnation_at("paris", 2, &backup, 1);
    restored.homes.note_restored();
    assert!((highest + 1..1 << 53).contains(&next(&mut restored)));
}

#[test]
fn tokens_grow_after_any_number_of_moves_and_after_a_wrong_clock() {
    let (mut paris, frames) = founded();
    let mut tokyo = incarnation_at("tokyo", 1, &frames, 0);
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
    assert_eq!(say(&mut tokyo, "QUIPU.FENCE lock"), Reply::Integer(tokens[30]));
    tokens.push(next(&mut tokyo));
    assert!(tokens.is_sorted_by(|one, later| one < later), "{tokens:?}");
}

#[test]
fn tokens_after_an_upgrade_exceed_those_of_format_5() {
    for moves in [1, 7, 8, 9000] {
        let mut paris = Store::new(id("paris", 1), 7);
        paris.write_format(5);
        (0..moves).for_each(|_| paris.set_home(b"", "paris", false));
        let old = next(&mut paris);
        let frames: Vec<Frame> = paris.take_frames().collect();
        // This store writes the newer format before the older frames arrive.
        let mut from_frames = incarnation("paris", 2, &[]);
        for frame in &frames {
            from_frames.receive(&frame.bytes).unwrap();
        }
        for mut store in [from_frames, from_snapshot(&mut paris)] {
            store.write_format(FORMAT);
            let mut store = from_snapshot(&mut store);
            assert_eq!(say(&mut store, "QUIPU.FENCE lock"), Reply::Integer(old));
            assert!(next(&mut store) > old, "{moves}");
        }
    }
}

#[test]
fn the_keys_of_a_removed_prefix_go_to_the_next_shorter_one() {
    let (mut paris, frames) = founded();
    let (mut tokyo, mut oslo) =
        (incarnation_at("tokyo", 1, &frames, 0), incarnation_at("oslo", 1, &frames, 0));
    oslo.set_home(b"ids:", "oslo", true);
    tokyo.set_home(b"ids:", "tokyo", true);
    let is_refused = |reply, text: &str| matches!(reply, Reply::Error(error) if error.contains(text));
    assert!(is_refused(say(&mut tokyo, "QUIPU.HOME ids: REMOVE"), "not linked"));
    assert!(is_refused(say(&mut tokyo, "QUIPU.HOME id REMOVE"), "no home of its own"));
    assert!(is_refused(say(&mut tokyo, "QUIPU.HOME * REMOVE"), "cannot be removed"));
    tokyo.peers.note_linked("paris", true);
    assert_eq!(say(&mut tokyo, "QUIPU.HOME ids: REMOVE"), Reply::Status("OK".into()));
    pass(&mut tokyo, &mut paris);
    // The new home follows the clock of the old one.
    assert_eq!(paris.handed_over(), Some((Vec::new(), NOW)));
    paris.set_home(b"", "paris", false);
    assert_eq!(paris.handed_over(), None);
    // An older move arrives late.
    let mut paris = from_snapshot(&mut paris);
    pass(&mut oslo, &mut paris);
    assert!(!paris.homes.has_prefixes() && !paris.homes.has_others());
    paris.set_home(b"ids:", "", false);
    assert!(paris.homes.has_prefixes());
}
