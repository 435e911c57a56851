//! TTLs from a site whose clock is behind that of the site which has written the value.

use super::*;

const NOW: u64 = 1_000_000;

/// Lets paris run `writes`, and then tokyo `expire`, whose clock is two seconds behind. Checks that `exists` replies 0 at
/// both sites, as soon as their clocks have passed the write.
fn assert_expires(writes: &str, expire: &str, exists: &str) {
    let mut paris = store_at("paris", 1, NOW);
    let mut tokyo = store_at("tokyo", 1, NOW - 2000);
    say_all(&mut paris, writes);
    pass(&mut paris, &mut tokyo);
    say(&mut tokyo, expire);
    assert_eq!(
        say(&mut tokyo, exists),
        Reply::Integer(1),
        "{writes}; {expire}"
    );
    pass(&mut tokyo, &mut paris);

    for store in [&mut paris, &mut tokyo] {
        store.set_time(NOW + 1);
        assert_eq!(say(store, exists), Reply::Integer(0), "{writes}; {expire}");
    }
}

#[test]
fn a_slow_clock_makes_no_key_permanent() {
    for writes in [
        "SET k v",
        "SET k v EX 100",
        "SET k v NX",
        "INCR k",
        "QUIPU.INCRBY k 1 ID first",
        "APPEND k v",
        "SETBIT k 7 1",
        "HSET k f v",
        "HINCRBY k f 1",
        "SADD k a",
        "ZADD k 1 a",
        "RPUSH k a",
        "XADD k * f v",
        "PFADD k a",
    ] {
        for expire in [
            "EXPIRE k 1",
            "PEXPIRE k 1",
            "EXPIREAT k 999",
            "PEXPIREAT k 1000000",
        ] {
            assert_expires(writes, expire, "EXISTS k");
        }
    }
    for expire in ["GETEX k PX 100", "SET k w EX 1", "PSETEX k 100 w"] {
        assert_expires("INCR k", expire, "EXISTS k");
    }
}

#[test]
fn a_slow_clock_makes_no_field_permanent() {
    for writes in [
        "HSET k f v",
        "HINCRBY k f 1",
        "HSETEX k EX 100 FIELDS 1 f v",
    ] {
        for expire in [
            "HEXPIRE k 1 FIELDS 1 f",
            "HPEXPIREAT k 999000 FIELDS 1 f",
            "HGETEX k PX 100 FIELDS 1 f",
            "HSETEX k EX 1 FIELDS 1 f w",
        ] {
            assert_expires(writes, expire, "HEXISTS k f");
        }
    }
}

#[test]
fn a_fast_clock_extends_only_the_ttls_of_what_it_has_written() {
    let mut paris = store_at("paris", 1, NOW);
    let mut tokyo = store_at("tokyo", 1, NOW - 2000);
    say(&mut paris, "SET other v");
    pass(&mut paris, &mut tokyo);
    say_all(&mut tokyo, "SET k v; PEXPIRE k 100");
    assert_eq!(say(&mut tokyo, "PTTL k"), Reply::Integer(100));
}

#[test]
fn a_key_that_a_wrong_clock_has_written_expires_at_the_time_of_that_write() {
    let mut paris = store_at("paris", 1, NOW);
    say(&mut paris, "SADD k ahead");
    paris.set_time_back(10_000);
    say_all(&mut paris, "SADD k later; EXPIRE k 3");
    paris.set_time(NOW + 1);
    assert_eq!(say(&mut paris, "EXISTS k"), Reply::Integer(0));
}
