//! `quipu learn`: the list of lessons, a lesson, its pages and the starter code of its exercise.

use std::fs;
use std::process::Command;

use crate::TempDir;

#[test]
fn learn_and_new_list_the_same_outline() {
    let dir = TempDir::new();
    let names: Vec<_> = quipu_lessons::outline::topics()
        .map(|topic| topic.name.as_str())
        .collect();
    for command in ["learn --no-progress", "new"] {
        let outcome = dir.quipu(command);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");

        let rows = outcome
            .stdout
            .lines()
            .filter(|line| line.contains("  task  ") || line.contains("  read  "));
        let listed: Vec<_> = rows
            .filter_map(|row| row.split_whitespace().find(|word| *word != "done"))
            .collect();
        assert_eq!(listed, names);
        for heading in ["A counter without a store", "Gossip Glomers"] {
            assert!(outcome.stdout.contains(heading), "{outcome:?}");
        }
    }
}

#[test]
fn reading_marks_a_topic_as_done_only_if_it_has_no_task() {
    let dir = TempDir::new();
    let quipu = |args: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
        command.env("XDG_STATE_HOME", dir.path("state"));
        let output = command.args(args.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    quipu("learn laws total-views --seeds 5");
    for list in ["learn", "new"].map(quipu) {
        let done = list.lines().filter_map(|line| line.strip_prefix("done "));
        let names: Vec<_> = done
            .filter_map(|row| row.split_whitespace().next())
            .collect();
        assert_eq!(names, ["total-views"], "{list}");
    }
}

#[test]
fn a_number_that_also_names_a_challenge_leads_to_both() {
    let outcome = TempDir::new().quipu("learn 4 --seeds 1 --no-progress");
    for part in [
        "This is the topic `fences`, and not challenge 4",
        "Insufficient fences",
        "If you meant challenge 4",
    ] {
        assert!(outcome.stdout.contains(part), "{outcome:?}");
    }
}

#[test]
fn the_advice_states_its_load_and_its_table_fits_80_columns() {
    let outcome = TempDir::new().quipu("compare advise --clients 3 --round-trip 300");
    assert!(outcome.line("Assumed load:").contains("3 clients"));

    let table: Vec<_> = outcome
        .stdout
        .rsplit("\n\n")
        .next()
        .unwrap()
        .lines()
        .collect();
    assert!(
        table[1].starts_with("mechanism") && table.len() > 5,
        "{table:?}"
    );
    assert!(table.iter().all(|row| row.len() <= 80), "{table:?}");
}

#[test]
fn a_lesson_is_given_by_name_or_number_in_plain_text() {
    let dir = TempDir::new();
    let by_name = dir.quipu("learn fixed-point --seeds 60 --no-progress");
    assert_eq!(by_name.code, Some(0), "{by_name:?}");
    assert!(by_name.stdout.contains(" of 60)"), "{by_name:?}");
    assert!(!by_name.stdout.contains('\u{1b}'), "colours in a pipe");
    let by_number = dir.quipu("learn 13 --seeds 60 --no-progress");
    assert_eq!(by_number.stdout, by_name.stdout);
}

#[test]
fn an_unconfirmed_claim_is_reported_and_sets_the_exit_code() {
    let dir = TempDir::new();
    // One seed is too few to confirm all claims of this lesson.
    let outcome = dir.quipu("learn fixed-point --seeds 1 --no-progress");
    assert!(outcome.stdout.contains("NOT SHOWN"), "{outcome:?}");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
}

#[test]
fn pages_and_skeletons_are_written_and_nothing_is_overwritten() {
    let dir = TempDir::new();
    let outcome = dir.quipu("learn fixed-point --seeds 60 --pages site --no-progress");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    assert!(dir.read("site/index.html").contains("13-fixed-point.html"));
    assert!(
        dir.read("site/13-fixed-point.html")
            .contains(" of 60 tests failed)")
    );

    for released in [
        "store_counter.rs",
        "peer_counter.py",
        "set.py",
        "store_logs.rs",
    ] {
        assert!(!dir.read(&format!("site/skeletons/{released}")).is_empty());
    }

    assert_eq!(dir.quipu("learn cart --exercise mine").code, Some(0));
    fs::write(dir.path("mine/cart.py"), "my work").unwrap();
    let again = dir.quipu("learn cart --exercise mine");
    assert_eq!(again.code, Some(254), "{again:?}");
    assert_eq!(dir.read("mine/cart.py"), "my work");
}

#[test]
fn the_course_is_one_page_that_replaces_its_earlier_version() {
    let dir = TempDir::new();
    for _ in 0..2 {
        let outcome = dir.quipu("learn --html course");
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert_eq!(outcome.stdout, "wrote course/index.html\n");
    }

    assert!(
        dir.read("course/index.html")
            .starts_with("<!doctype html>\n<!-- quipu learn -->")
    );
    assert_eq!(fs::read_dir(dir.path("course")).unwrap().count(), 1);
}

#[test]
fn the_course_for_homework_has_no_solutions() {
    let dir = TempDir::new();
    let solution = "A swap succeeds only if the sum has not changed";
    for (flag, has_solution) in [("", true), ("--without-solutions", false)] {
        let outcome = dir.quipu(&format!("learn --html course {flag}"));
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert_eq!(
            dir.read("course/index.html").contains(solution),
            has_solution
        );
    }
}

#[test]
fn an_unknown_lesson_is_refused() {
    let dir = TempDir::new();
    for args in [
        "learn 0",
        "learn astrology",
        "learn --exercise here",
        "learn --open astrology",
    ] {
        let outcome = dir.quipu(args);
        assert_eq!(outcome.code, Some(254), "quipu {args}: {outcome:?}");
        assert_eq!(outcome.stdout, "", "quipu {args} printed something");
    }
}
