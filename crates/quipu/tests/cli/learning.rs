//! `quipu learn`: the list of lessons, a lesson, its pages and its skeletons.

use std::fs;

use crate::Folder;

#[test]
fn without_a_name_the_lessons_are_listed_in_their_parts() {
    let folder = Folder::new();
    let ended = folder.quipu("learn --no-progress");
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let lessons: Vec<_> = ended
        .stdout
        .lines()
        .filter(|line| line.trim_start().starts_with(|c: char| c.is_ascii_digit()))
        .collect();
    assert_eq!(lessons.len(), 26, "{ended:?}");
    assert!(lessons[0].contains("lost-update"), "{ended:?}");
    assert!(
        ended.stdout.contains("A counter without a store"),
        "{ended:?}"
    );
}

#[test]
fn a_lesson_is_given_by_name_or_number_in_plain_text() {
    let folder = Folder::new();
    let by_name = folder.quipu("learn fixed-point --seeds 60 --no-progress");
    assert_eq!(by_name.code, Some(0), "{by_name:?}");
    assert!(by_name.stdout.contains("of 60 = "), "{by_name:?}");
    assert!(!by_name.stdout.contains('\u{1b}'), "colours in a pipe");
    let by_number = folder.quipu("learn 13 --seeds 60 --no-progress");
    assert_eq!(by_number.stdout, by_name.stdout);
}

#[test]
fn what_a_run_does_not_show_is_said_and_counts() {
    let folder = Folder::new();
    // With one seed, some claims are not confirmed. The exit code must then be 1.
    let ended = folder.quipu("learn laws --seeds 1 --no-progress");
    let shown = !ended.stdout.contains("NOT SHOWN");
    assert_eq!(ended.code, Some(i32::from(!shown)), "{ended:?}");
}

#[test]
fn pages_and_skeletons_are_written_and_nothing_is_overwritten() {
    let folder = Folder::new();
    let ended = folder.quipu("learn fixed-point --seeds 60 --pages site --no-progress");
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(
        folder
            .read("site/index.html")
            .contains("13-fixed-point.html")
    );
    assert!(
        folder
            .read("site/13-fixed-point.html")
            .contains("pictures/fixed-point-1.svg")
    );
    assert!(
        folder
            .read("site/pictures/fixed-point-1.svg")
            .starts_with("<svg ")
    );
    for released in [
        "store_counter.rs",
        "peer_counter.py",
        "set.py",
        "store_logs.rs",
    ] {
        assert!(
            !folder
                .read(&format!("site/skeletons/{released}"))
                .is_empty()
        );
    }
    assert_eq!(folder.quipu("learn cart --exercise mine").code, Some(0));
    fs::write(folder.path("mine/cart.py"), "my work").unwrap();
    let again = folder.quipu("learn cart --exercise mine");
    assert_eq!(again.code, Some(254), "{again:?}");
    assert_eq!(folder.read("mine/cart.py"), "my work");
}

#[test]
fn the_course_is_one_page_that_replaces_its_earlier_version() {
    let folder = Folder::new();
    for _ in 0..2 {
        let ended = folder.quipu("learn --html course");
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert_eq!(ended.stdout, "wrote course/index.html\n");
    }
    assert!(
        folder
            .read("course/index.html")
            .starts_with("<!doctype html>\n<!-- quipu learn -->")
    );
    assert_eq!(fs::read_dir(folder.path("course")).unwrap().count(), 1);
}

#[test]
fn the_course_for_homework_has_no_solutions() {
    let folder = Folder::new();
    let solution = "A swap succeeds only if the sum has not changed";
    for (flag, has_solution) in [("", true), ("--without-solutions", false)] {
        let ended = folder.quipu(&format!("learn --html course {flag}"));
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert_eq!(
            folder.read("course/index.html").contains(solution),
            has_solution
        );
    }
}

#[test]
fn an_unknown_lesson_is_refused() {
    let folder = Folder::new();
    for words in [
        "learn 0",
        "learn astrology",
        "learn --exercise here",
        "learn --open astrology",
    ] {
        let ended = folder.quipu(words);
        assert_eq!(ended.code, Some(254), "quipu {words}: {ended:?}");
        assert_eq!(ended.stdout, "", "quipu {words} printed something");
    }
}
