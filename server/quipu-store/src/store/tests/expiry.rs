//! An expiry from a site that was not a member, and that therefore arrives late.
//!
//! A store drops (*forgets*) the times of old changes when it removes expired keys. It then cannot tell from their
//! times which values such an expiry hides.

use super::*;

const HOUR: u64 = 3_600_000;

/// Sets the clock of a site, and executes commands there.
fn say_at(store: &mut Store, time: u64, lines: &str) {
    store.set_time(time);
    say_all(store, lines);
}

/// Removes what has expired at a site that assumes it has no peers.
fn expire_alone(store: &mut Store, time: u64) {
    store.set_time(time);
    store.remove_expired(0, time, &store.version(), 10);
}

#[test]
fn a_late_expiry_hides_what_its_author_had_seen() {
    let [mut paris, mut tokyo] = pair();
    for (time, key) in [(10_000, "a"), (20_000, "b")] {
        say_at(&mut paris, time, &format!("SADD {key} old"));
        pass(&mut paris, &mut tokyo);
        say_at(&mut tokyo, time + 1000, &format!("EXPIRE {key} 3"));
    }
    say_at(&mut paris, 30_000, "SADD a new");
    expire_alone(&mut paris, HOUR);
    tokyo.set_time(HOUR);
    pass(&mut tokyo, &mut paris);
    pass(&mut paris, &mut tokyo);
    for store in [&mut paris, &mut tokyo] {
        assert_eq!(say(store, "SMEMBERS a"), Reply::Array(vec![bulk("new")]));
        assert_eq!(say(store, "EXISTS b"), Reply::Integer(0));
    }
}

#[test]
fn all_sites_remove_the_same_values_whatever_times_they_have_forgotten() {
    let [mut paris, mut tokyo] = pair();
    say_at(&mut tokyo, 10_000, "SADD s own; EXPIRE s 3");
    say_at(&mut paris, 11_000, "SADD s old");
    say_at(&mut paris, 30_000, "SADD s new");
    pass(&mut paris, &mut tokyo);
    expire_alone(&mut paris, HOUR);
    expire_alone(&mut tokyo, HOUR);
    pass(&mut tokyo, &mut paris);
    assert_eq!(paris.dump(), tokyo.dump());
    assert_eq!(
        say(&mut paris, "SMEMBERS s"),
        Reply::Array(vec![bulk("new")])
    );
}

#[test]
fn a_value_expires_although_an_earlier_one_was_written_by_a_clock_that_was_ahead() {
    let mut paris = store("paris", 1);
    say_at(&mut paris, HOUR, "SADD other ahead");
    say_at(&mut paris, 10_000, "SADD s old; EXPIRE s 3");
    _ = paris.take_frames().count();
    expire_alone(&mut paris, 20_000);
    assert_eq!(say(&mut paris, "SISMEMBER s old"), Reply::Integer(0));
}
