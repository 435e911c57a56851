use super::*;
use crate::ownership::LayoutError;

fn set(text: &str) -> RangeSet {
    let span = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        first.parse::<u16>().unwrap()..=last.parse().unwrap()
    };
    text.split_terminator(',').flat_map(span).collect()
}

fn share(wanted: &str, held: &str) -> RangeShare {
    RangeShare {
        wanted: set(wanted),
        held: set(held),
    }
}

/// Returns a start with an empty directory, at an address of its own.
fn start(id: u64, site: &str, hold: &str) -> MachineStart {
    MachineStart {
        id,
        site: Some(site.to_owned()),
        address: format!("host:{id}"),
        hold_flag: Some(set(hold)).filter(|hold| !hold.is_empty()),
        ..MachineStart::default()
    }
}

/// Returns a layout in which range 1 has moved from ann to bob.
fn after_move() -> Layout {
    let mut layout = Layout::new(4);
    layout.set_share(&start(1, "ann", "0-1"), 0, share("0", "0"));
    layout.set_share(&start(2, "bob", "2-3"), 0, share("1-3", "1-3"));
    layout
}

#[test]
fn a_start_keeps_moved_ranges() {
    for (site, hold, wanted, held) in [
        ("bob", "2-3", "1-3", "1-3"),
        ("bob", "", "1-3", "1-3"),
        ("bob", "0,2", "0-2", "0-3"),
        ("ann", "0-1", "0", "0"),
        ("ann", "0-2", "0,2", "0,2"),
        // A replacement, an additional machine, and another machine of the same site.
        ("cem", "2-3", "1-3", "1-3"),
        ("cem", "3", "3", "3"),
        ("ann", "3", "3", "3"),
    ] {
        assert_eq!(
            after_move().resolve(&start(3, site, hold)),
            share(wanted, held),
            "{site} {hold}"
        );
    }
}

#[test]
fn a_start_without_nats_is_corrected_later() {
    let mut layout = after_move();
    let plan = [vec![2], vec![3]];
    assert_eq!(
        layout.register(&start(3, "bob", "2-3"), &plan, 1),
        set("1,3")
    );
    assert_eq!(layout.register(&start(3, "bob", "2-3"), &plan, 0), set("2"));
    assert_eq!(
        layout.register(&start(4, "ann", "0-1"), &[vec![0, 1]], 0),
        set("0")
    );
    assert_eq!(layout.machines.len(), 2);
}

#[test]
fn two_holders_cannot_both_give_a_range_up() {
    let mut layout = after_move();
    layout.set_share(&start(1, "ann", ""), 0, share("0", "0-1"));
    assert!(!layout.is_abandoned_by_others(1, 1));

    layout.set_share(&start(2, "bob", ""), 0, share("2-3", "1-3"));
    assert!(layout.is_abandoned_by_others(2, 1));
}

#[test]
fn a_process_is_found_by_its_address() {
    let mut layout = Layout::new(4);
    for (id, address) in [(1, "::1:7000"), (2, "any:0")] {
        let machine = MachineStart {
            address: address.to_owned(),
            ..start(id, "ann", "")
        };
        layout.set_share(&machine, 0, share("0", "0"));
        layout.set_share(&machine, 1, share("1", "1"));
    }

    let found = [
        "[::1]:7000",
        "[::1]:7001",
        "[::1]:7002",
        "other:7001",
        "any:4711",
    ]
    .map(|address| layout.is_wanted_at(address, 1, 9));
    assert_eq!(found, [Some(false), Some(true), None, None, Some(true)]);
}

#[test]
fn a_forgotten_site_loses_its_ranges() {
    let mut layout = after_move();
    layout.forget("ann", 0);
    assert_eq!(layout.machines_of(&set("0-3")), ["bob"].into());
}

#[test]
fn the_new_layout_begins_when_all_ranges_are_retired() {
    let mut layout = after_move();
    layout.retire(4, 8, &[(0, 7)].into()).unwrap();
    assert_eq!(
        layout.check(4, &set("0"), RangeData::Present),
        Err(LayoutError::WasSplit(8))
    );
    assert_eq!(layout.check(4, &set("1-3"), RangeData::Present), Ok(()));
    assert!(layout.check(8, &set("0"), RangeData::Absent).is_err());
    assert!(layout.retired(4, 16).is_err());
    assert_eq!(
        layout.retire(4, 8, &[(0, 6)].into()),
        Err(LayoutError::OtherVersion(0))
    );

    for _ in 0..2 {
        layout
            .retire(4, 8, &[(1, 7), (2, 7), (3, 7)].into())
            .unwrap();
    }
    assert_eq!(layout.check(8, &set("0"), RangeData::Present), Ok(()));
    assert!(layout.check(4, &set(""), RangeData::Absent).is_err());
    for hold in ["", "2-3", "4-7"] {
        assert_eq!(layout.resolve(&start(3, "bob", hold)), share("2-7", "2-7"));
    }
}

#[test]
fn each_process_gets_a_range() {
    let previous = [set("3"), set("0-2")];
    assert_eq!(
        distribute(&set("0-3"), &previous, 2, 4),
        [vec![3], vec![0, 1, 2]]
    );
    assert_eq!(
        distribute(&set("1-3"), &previous, 2, 4),
        [vec![1], vec![2, 3]]
    );
    assert_eq!(distribute(&set("3"), &[], 2, 4), [[3], [0]]);
}

#[test]
fn an_address_counts_more_than_shared_ranges() {
    let mut layout = Layout::new(4);
    layout.set_share(&start(1, "ann", ""), 0, share("0", "0"));
    layout.set_share(&start(2, "ann", ""), 0, share("1-2", "1-2"));

    let elsewhere = MachineStart {
        on_disk: set("1"),
        ..start(3, "ann", "")
    };
    assert_eq!(layout.resolve(&elsewhere), share("1-2", "1-2"));

    let at_first_address = MachineStart {
        address: "host:1".to_owned(),
        ..elsewhere
    };
    assert_eq!(layout.resolve(&at_first_address), share("0", "0-1"));
}
