//! An expiry that arrives after the times of older changes are forgotten, because its site did not count as a member.

use super::*;

const HOUR: u64 = 3_600_000;

/// Lets a site add a member to the set `s` at a time.
fn add(store: &mut Store, time: u64, member: &str) {
    store.set_time(time);
    call(store, &format!("SADD s {member}"));
}

/// Lets a site that counts on no other one remove what has expired.
fn expire_alone(store: &mut Store, time: u64) {
    store.set_time(time);
    store.expire(0, time, &store.version(), 10);
}

#[test]
fn a_late_expiry_hides_what_its_author_had_seen() {
    let [mut paris, mut tokyo] = pair();
    for (time, key) in [(10_000, "a"), (20_000, "b")] {
        paris.set_time(time);
        call(&mut paris, &format!("SADD {key} old"));
        pass(&mut paris, &mut tokyo);
        tokyo.set_time(time + 1000);
        call(&mut tokyo, &format!("EXPIRE {key} 3"));
    }
    paris.set_time(30_000);
    call(&mut paris, "SADD a new");
    expire_alone(&mut paris, HOUR);
    tokyo.set_time(HOUR);
    pass(&mut tokyo, &mut paris);
    pass(&mut paris, &mut tokyo);
    for store in [&mut paris, &mut tokyo] {
        assert_eq!(call(store, "SMEMBERS a"), Reply::Array(vec![Reply::Bulk(b"new".to_vec())]));
        assert_eq!(call(store, "EXISTS b"), Reply::Integer(0));
    }
}

#[test]
fn all_sites_remove_the_same_values_whatever_times_they_have_forgotten() {
    let [mut paris, mut tokyo] = pair();
    add(&mut tokyo, 10_000, "own");
    call(&mut tokyo, "EXPIRE s 3");
    add(&mut paris, 11_000, "old");
    add(&mut paris, 30_000, "new");
    pass(&mut paris, &mut tokyo);
    expire_alone(&mut paris, HOUR);
    expire_alone(&mut tokyo, HOUR);
    pass(&mut tokyo, &mut paris);
    assert_eq!(paris.dump(), tokyo.dump());
    assert_eq!(call(&mut paris, "SMEMBERS s"), Reply::Array(vec![Reply::Bulk(b"new".to_vec())]));
}

#[test]
fn a_value_expires_although_an_earlier_one_was_written_by_a_clock_that_was_ahead() {
    let [mut paris, _] = pair();
    add(&mut paris, HOUR, "ahead");
    add(&mut paris, 10_000, "old");
    call(&mut paris, "EXPIRE s 3");
    _ = paris.take_frames().count();
    expire_alone(&mut paris, 20_000);
    assert_eq!(call(&mut paris, "SISMEMBER s old"), Reply::Integer(0));
}
