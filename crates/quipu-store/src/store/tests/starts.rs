//! The limit on the starts of sites.

use super::*;
use crate::testing::{say, store};

fn add_starts(store: &mut Store, until: usize) {
    for number in store.starts()..until {
        store.history.index_of(id("oslo", number as u64));
    }
}

#[test]
fn a_store_works_up_to_the_limit_and_warns_long_before() {
    let mut paris = store("paris", 1);
    add_starts(&mut paris, WARN_STARTS);
    assert_eq!(paris.check_starts(), Ok(None));
    add_starts(&mut paris, MAX_STARTS);
    assert!(paris.check_starts().is_ok_and(|warning| warning.is_some()));
    say(&mut paris, "SET k v");
    let frames: Vec<_> = paris.take_frames().collect();
    let mut next = restored(&paris, "paris", 2);
    assert_eq!(next.receive(&frames[0].bytes), Ok(Receipt::Known));
    assert!(next.has(b"k") && next.check_starts().is_err());
}
