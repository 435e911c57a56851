//! `quipu compare --engine` with the in-memory engine: output and usage errors.

use crate::TempDir;

const MECHANISMS: [&str; 7] = [
    "read-modify-write",
    "swap",
    "swap-backoff",
    "key-per-writer",
    "atomic-add",
    "optimistic",
    "lease",
];

#[test]
fn each_mechanism_has_a_row_and_the_safe_ones_count_correctly() {
    let dir = TempDir::new();
    let outcome = dir.quipu("compare --engine memory --clients 1,3 --seconds 0.05 --json");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let json = outcome.json();
    let rows = json["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 2 * MECHANISMS.len(), "{outcome:?}");
    for row in rows {
        assert!(
            MECHANISMS.contains(&row["mechanism"].as_str().unwrap()),
            "{row}"
        );
        assert!(row["acknowledged"].as_u64().unwrap() > 0, "{row}");
        assert!(
            row["right"] == true || row["mechanism"] == "read-modify-write",
            "{row}"
        );
    }
}

#[test]
fn the_csv_has_a_header_and_one_line_per_mechanism() {
    let dir = TempDir::new();
    let outcome = dir.quipu("compare --engine memory --clients 2 --seconds 0.05 --csv");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    let lines: Vec<_> = outcome
        .stdout
        .lines()
        .map(|line| line.split(',').collect::<Vec<_>>())
        .collect();
    assert_eq!(lines.len(), 1 + MECHANISMS.len(), "{outcome:?}");
    assert!(
        lines.iter().all(|line| line.len() == lines[0].len()),
        "{outcome:?}"
    );
    assert_eq!(lines[0][..4], ["engine", "fsync", "mechanism", "clients"]);
}

#[test]
fn the_page_links_to_its_csv_and_its_chart() {
    let dir = TempDir::new();
    let outcome =
        dir.quipu("compare --engine memory --clients 2 --seconds 0.05 --rounds 2 --out page");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let page = dir.read("page/engines.md");
    for link in ["csv/engines.csv", "svg/engines.svg"] {
        assert!(page.contains(link), "{page}");
        assert!(!dir.read(&format!("page/{link}")).is_empty());
    }
    assert!(page.contains("| key-per-writer | 2 |"), "{page}");
}

#[test]
fn the_page_claims_no_loss_if_no_add_was_lost() {
    let dir = TempDir::new();
    let outcome =
        dir.quipu("compare --engine memory --clients 1 --seconds 0.05 --rounds 1 --out page");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let page = dir.read("page/engines.md");
    assert!(page.contains("Read-modify-write lost no adds"), "{page}");
    assert!(!page.contains("wrong on every engine"), "{page}");
}

#[test]
fn an_unknown_or_unreachable_engine_is_reported() {
    let dir = TempDir::new();
    for (args, code, message) in [
        ("compare --engine mysql", 254, "unknown engine `mysql`"),
        (
            "compare --engine mysql://127.0.0.1:1",
            254,
            "unknown engine `mysql`",
        ),
        (
            "compare --engine memory --seconds 0",
            254,
            "from 0.05 to 600",
        ),
        ("compare --json", 254, "--engine"),
        ("compare --engine mysql", 254, "postgres, redis, etcd, nats"),
        (
            "compare --engine redis://127.0.0.1:1 --seconds 0.05",
            255,
            "refused",
        ),
        (
            "compare --engine etcd://127.0.0.1:1 --seconds 0.05",
            255,
            "refused",
        ),
        (
            "compare --engine nats://127.0.0.1:1 --seconds 0.05",
            255,
            "refused",
        ),
    ] {
        let outcome = dir.quipu(args);
        assert_eq!(outcome.code, Some(code), "{args}: {outcome:?}");
        assert!(outcome.stderr.contains(message), "{args}: {outcome:?}");
    }
}
