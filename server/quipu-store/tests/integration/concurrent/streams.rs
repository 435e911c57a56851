//! Streams.

use quipu_store::{Receipt, Reply};

use super::{BEGIN, Sites, show};

/// Formats the entries of the stream `x` at a site, each as `id:fields and values`.
fn entries(sites: &mut Sites, site: usize) -> String {
    let text = |reply: &Reply| match reply {
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        other => format!("{other:?}"),
    };

    let Reply::Array(entries) = sites.call(site, "XRANGE x - +") else {
        panic!("a range is a list")
    };
    let entry = |entry: &Reply| {
        let Reply::Array(parts) = entry else {
            panic!("an entry has two parts")
        };
        let Reply::Array(texts) = &parts[1] else {
            panic!("an entry has texts")
        };
        format!(
            "{}:{}",
            text(&parts[0]),
            texts.iter().map(text).collect::<Vec<_>>().join(" ")
        )
    };
    entries.iter().map(entry).collect::<Vec<_>>().join(", ")
}

/// Checks one case: both sites know `before`, execute `one` and a moment later `other` concurrently, and then both
/// have the entries `after`.
fn case(before: &str, one: &str, other: &str, after: &str) {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, one), (second, other), 1);
        for site in 0..2 {
            assert_eq!(
                entries(&mut sites, site),
                after,
                "{before} | {one} || {other}, site {site}"
            );
        }
    }
}

#[test]
fn entries_of_both_sites_stay() {
    case(
        "XADD x 1-1 f a",
        "XADD x 5-1 f b",
        "XADD x 3-1 f c",
        "1-1:f a, 3-1:f c, 5-1:f b",
    );
    // Concurrent entries with one id are concatenated. Equal ones count once.
    case("", "XADD x 5-1 f b", "XADD x 5-1 f c", "5-1:f b f c");
    case("", "XADD x 5-1 f b", "XADD x 5-1 f b", "5-1:f b");
}

#[test]
fn a_removal_removes_only_the_entries_that_it_had_seen() {
    for removal in [
        "XTRIM x MAXLEN 0",
        "XDEL x 1-1 2-1",
        "DEL x",
        "XTRIM x MINID 9",
    ] {
        case(
            "XADD x 1-1 f a; XADD x 2-1 f b",
            removal,
            "XADD x 3-1 f c",
            "3-1:f c",
        );
    }
    case(
        "XADD x 1-1 f a",
        "XADD x MAXLEN 1 2-1 f b",
        "XADD x MAXLEN 1 3-1 f c",
        "2-1:f b, 3-1:f c",
    );
    case(
        "XADD x 1-1 f a; XADD x 1-2 f a",
        "XDEL x 1-1",
        "XTRIM x MAXLEN 1",
        "1-2:f a",
    );
}

#[test]
fn sites_never_choose_the_same_id() {
    let mut sites = Sites::new();
    let mut known = Vec::new();
    // The second site joins the first one.
    sites.call(0, "SET k v");
    sites.heal();
    for _ in 0..3 {
        for site in [0, 1, 0, 1] {
            let Reply::Bulk(id) = sites.call(site, "XADD x * f v") else {
                panic!("there is an id")
            };
            known.push(String::from_utf8(id).unwrap());
        }
        sites.heal();
    }

    // The first site used the sequence numbers 0, 1, ... as Redis does, until it knew the other one.
    assert_eq!(
        (&*known[0], &*known[2]),
        (&*format!("{BEGIN}-0"), &*format!("{BEGIN}-1"))
    );
    known.sort_unstable();
    known.dedup();
    assert_eq!(known.len(), 12);
    assert_eq!(
        [0, 1].map(|site| sites.call(site, "XLEN x")),
        [Reply::Integer(12), Reply::Integer(12)]
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_trim_is_a_small_change() {
    for trim in [
        "XTRIM x MAXLEN 1000",
        "XTRIM x MAXLEN ~ 1000 LIMIT 0",
        "DEL x",
    ] {
        let mut sites = Sites::new();
        for _ in 0..5000 {
            sites.call(0, "XADD x * f v");
        }
        sites.heal();

        sites.call(0, trim);
        let frames: Vec<_> = sites.stores[0].take_frames().collect();
        let size: usize = frames.iter().map(|frame| frame.bytes.len()).sum();
        assert!(size < 70, "{trim} takes {size} bytes");
        for frame in &frames {
            assert_eq!(sites.stores[1].receive(&frame.bytes), Ok(Receipt::Applied));
        }
        let left = if trim.starts_with("DEL") { 0 } else { 1000 };
        assert_eq!(sites.call(1, "XLEN x"), Reply::Integer(left), "{trim}");
    }
}

#[test]
fn an_empty_stream_exists_until_it_is_removed() {
    for removal in ["DEL x", "RENAME x k; DEL k", "FLUSHALL", "EXPIRE x -1"] {
        let mut sites = Sites::new();
        for site in 0..2 {
            sites.call(site, "XADD x * f v");
        }
        sites.heal();
        sites.call(0, "XTRIM x MAXLEN 0");
        sites.heal();
        assert_eq!(sites.call(1, "EXISTS x"), Reply::Integer(1));

        sites.call_all(0, removal);
        sites.heal();
        assert_eq!(
            sites.stores.each_ref().map(|store| store.keys.stored_len()),
            [0, 0],
            "{removal}"
        );
    }
}

/// Checks one case: both sites know `before`, and execute `one` and a moment later `other` concurrently. Then both
/// have the pending entries `after`, each with its consumer, or no group for `None`.
fn case_of_group(before: &str, one: &str, other: &str, after: Option<&str>) {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, one), (second, other), 1);
        for site in 0..2 {
            let has_group = sites.call(site, "XINFO GROUPS x") != Reply::Array(Vec::new());
            assert_eq!(has_group, after.is_some(), "{one} || {other}, site {site}");
            let Some(after) = after else { continue };
            let Reply::Array(pending) = sites.call(site, "XPENDING x g - + 9") else {
                panic!("it is a list")
            };
            let texts = pending.iter().flat_map(|one| match one {
                Reply::Array(parts) => &parts[..2],
                _ => &[],
            });
            assert_eq!(
                texts.map(show).collect::<Vec<_>>().join(" "),
                after,
                "{one} || {other}, site {site}"
            );
        }
    }
}

#[test]
fn a_pending_entry_belongs_to_the_consumer_that_took_it_last() {
    let before = "XADD x 1-1 f a; XADD x 1-2 f b; XGROUP CREATE x g 0";
    let taken = format!("{before}; XREADGROUP GROUP g c STREAMS x >");
    // Without a home, both consumers get the entries.
    let read = [
        "XREADGROUP GROUP g d STREAMS x >",
        "XREADGROUP GROUP g e STREAMS x >",
    ];
    case_of_group(before, read[0], read[1], Some("1-1 e 1-2 e"));
    case_of_group(
        &taken,
        "XCLAIM x g d 0 1-1",
        "XCLAIM x g e 0 1-1",
        Some("1-1 e 1-2 c"),
    );
    case_of_group(
        &taken,
        "XACK x g 1-1 1-2",
        "XCLAIM x g d 0 1-1",
        Some("1-1 d"),
    );
    case_of_group(
        &taken,
        "XGROUP DELCONSUMER x g c",
        "XCLAIM x g d 0 1-1",
        Some("1-1 d"),
    );

    for removal in ["DEL x; XADD x 9-1 f v", "XGROUP DESTROY x g"] {
        for command in [
            "XACK x g 1-1",
            "XREADGROUP GROUP g d STREAMS x 0",
            "XGROUP SETID x g 0",
        ] {
            case_of_group(&taken, removal, command, None);
        }
    }
}

#[test]
fn concurrent_cursors_are_joined_and_a_later_one_replaces_them() {
    let before = "XADD x 1-1 f a; XGROUP CREATE x g 0";
    let beyond = "XGROUP SETID x g 9-9 ENTRIESREAD 1";
    let back = "XGROUP SETID x g 0 ENTRIESREAD 0";
    let read = "XREADGROUP GROUP g c STREAMS x >";
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, beyond), (second, back), 1);
        assert_eq!(
            sites.call(0, "XINFO GROUPS x"),
            sites.call(1, "XINFO GROUPS x")
        );

        sites.call_all(0, "XADD x 5-1 f b; XADD x 10-1 f c");
        sites.heal();
        for site in 0..2 {
            let shown = show(&sites.call(site, read));
            assert!(shown.contains("10-1") && !shown.contains("5-1"), "{shown}");
        }

        sites.call(0, back);
        sites.heal();
        for site in 0..2 {
            let shown = show(&sites.call(site, read));
            assert!(shown.contains("1-1") && shown.contains("5-1"), "{shown}");
        }
    }
}

#[test]
fn a_late_entry_is_kept_until_the_group_has_read_it() {
    let read = "XADD s 5-1 a 1; XREADGROUP GROUP g c STREAMS s >";
    let mut sites = Sites::after_partition(
        "XGROUP CREATE s g 0 MKSTREAM",
        (0, read),
        (1, "XADD s 2-1 a 2"),
        0,
    );

    assert_eq!(show(&sites.call(0, "XDELEX s ACKED IDS 1 2-1")), "{2}");
    sites.call(0, "XREADGROUP GROUP g c STREAMS s >");
    assert_eq!(
        show(&sites.call(0, "XACKDEL s g ACKED IDS 2 2-1 5-1")),
        "{1 1}"
    );
    sites.heal();
    assert_eq!(show(&sites.call(1, "XLEN s")), "0");
}
