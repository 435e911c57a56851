//! Bits of strings.

use super::*;

/// Returns the approximate size in bytes of the string `k` in a snapshot, including the dots of its bits.
fn size_of_bits(store: &Store) -> usize {
    store.get(b"k").unwrap().scalar().size()
}

#[test]
fn a_bit_needs_no_dot_once_all_sites_have_written_after_it() {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, 1_000));
    let others = [tokyo.id().node];
    (0..100).for_each(|bit| _ = say(&mut paris, &format!("SETBIT k {bit} {}", bit % 2)));
    pass(&mut paris, &mut tokyo);
    paris.update_stable(&others);
    say(&mut paris, "SETBIT k 100 1");
    assert!(
        size_of_bits(&paris) > 50 * 16,
        "tokyo could still remove the string without some bits"
    );

    for store in [&mut paris, &mut tokyo] {
        store.set_time(3_000);
        say(store, "INCR n");
    }
    pass(&mut tokyo, &mut paris);
    paris.update_stable(&others);
    say(&mut paris, "SETBIT k 102 1");
    assert!(size_of_bits(&paris) < 50, "{}", size_of_bits(&paris));
    assert_eq!(say(&mut paris, "BITCOUNT k"), Reply::Integer(52));
    pass(&mut paris, &mut tokyo);
    assert_eq!(paris.dump(), tokyo.dump());
}

#[test]
fn a_bitmap_does_not_grow_with_restarts() {
    let mut paris = store_at("paris", 1, 1_000);
    for start in 2..102 {
        paris = restored(&paris, "paris", start);
        paris.set_time(1_000 * start);
        paris.update_stable(&[]);
        say(&mut paris, &format!("SETBIT k {start} 1"));
        frames_of(&mut paris);
    }

    let memory = say(&mut paris, "MEMORY USAGE k");
    assert!(matches!(memory, Reply::Integer(..1300)), "{memory:?}");
    assert_eq!(say(&mut paris, "BITCOUNT k"), Reply::Integer(100));
    say(&mut paris, "DEL k");
    assert_eq!(paris.keys.stored_len(), 0);
}

#[test]
fn a_site_without_others_stores_a_string_as_it_is() {
    let mut paris = store("paris", 1);
    paris.update_stable(&[]);
    say(&mut paris, &format!("SET k {}", "x".repeat(1000)));
    (0..4000).for_each(|bit| _ = say(&mut paris, &format!("SETBIT k {} {}", 2 * bit, bit % 2)));
    assert_eq!(size_of_bits(&paris), 1000);
    assert_eq!(say(&mut paris, "STRLEN k"), Reply::Integer(1000));
    say(&mut paris, "APPEND k y");
    assert_eq!(say(&mut paris, "GETBIT k 8007"), Reply::Integer(1));
}

#[test]
fn bits_of_an_unknown_site_can_still_be_removed() {
    let [mut paris, mut tokyo] = pair();
    paris.update_stable(&[]);
    say(&mut paris, "SETBIT k 1 1");
    say(&mut tokyo, "SETBIT k 2 1");
    pass(&mut tokyo, &mut paris);
    say(&mut tokyo, "DEL k");
    pass(&mut tokyo, &mut paris);
    let bits = [1, 2].map(|bit| say(&mut paris, &format!("GETBIT k {bit}")));
    assert_eq!(bits, [1, 0].map(Reply::Integer));
}
