//! `quipu learn`: the list of lessons, a lesson and its pages.

use std::fs;
use std::process::Command;

use crate::TempDir;

#[test]
fn learn_and_new_list_the_same_outline() {
    let dir = TempDir::new();
    let names: Vec<_> = quipu_lessons::outline::topics()
        .map(|topic| topic.name.as_str())
        .chain(["questions", "mistakes", "comparison"])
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

    // Saved progress may call `versioned` by another name.
    fs::create_dir_all(dir.path("state/quipu")).unwrap();
    fs::write(dir.path("state/quipu/lessons"), "chain\n").unwrap();

    quipu("learn laws total-views --seeds 5");
    for list in ["learn", "new"].map(quipu) {
        let done = list.lines().filter_map(|line| line.strip_prefix("done "));
        let names: Vec<_> = done
            .filter_map(|row| row.split_whitespace().next())
            .collect();
        assert_eq!(names, ["versioned", "total-views"], "{list}");
    }
}

#[test]
fn a_challenge_is_printed_with_its_goals_and_the_command_that_starts_it() {
    for (name, id) in [("4", "4"), ("3D", "3d"), ("broadcast", "3a")] {
        let outcome = TempDir::new().quipu(&format!("learn {name}"));
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        for part in [&format!("(challenge {id})"), "\nGoals\n", "\nMessages\n"] {
            assert!(outcome.stdout.contains(part), "{part}: {outcome:?}");
        }
        let command = format!("quipu new {id} --lang python\n");
        assert!(outcome.stdout.ends_with(&command), "{outcome:?}");
    }
}

#[test]
fn an_overview_has_the_text_of_the_browser_and_names_only_commands_that_work() {
    for (name, part) in [
        ("questions", "Optimistic UI"),
        ("mistakes", "The fix: "),
        ("comparison", "- Decrements: no"),
    ] {
        let outcome = TempDir::new().quipu(&format!("learn {name}"));
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert!(outcome.stdout.contains(part), "{outcome:?}");
        for line in outcome.stdout.lines() {
            assert!(line.chars().count() <= 80 && !line.contains("]("), "{line}");
        }

        let mut names = outcome.stdout.split('`').filter_map(|code| {
            code.strip_prefix("quipu learn ")
                .or(code.strip_prefix("quipu new "))
        });
        assert_eq!(names.next_back(), Some(&*format!("--open {name}")));
        for name in names {
            assert!(quipu_lessons::outline::find(name).is_some(), "{name}");
        }
    }
}

#[test]
#[ignore = "needs python3"]
fn only_a_terminal_gets_the_pager() {
    let dir = TempDir::new();
    let shown = |pager: &str, launcher: &[&str]| {
        let pager = format!("PAGER={pager}");
        let quipu = [env!("CARGO_BIN_EXE_quipu"), "learn", "questions"];
        let command = [&[&*pager], launcher, &quipu].concat();
        crate::run("env", &command, &dir.0).stdout
    };
    let terminal = ["python3", "-c", "import pty, sys; pty.spawn(sys.argv[1:])"];
    let pager = "sed 's/^/paged: /'";

    let output = shown(pager, &terminal);
    assert!(output.lines().count() > 100, "{output}");
    assert!(
        output.lines().all(|line| line.starts_with("paged: ")),
        "{output}"
    );
    assert!(shown("no-such-pager", &terminal).contains("Optimistic UI"));
    for direct in [shown(pager, &[]), shown("", &terminal)] {
        assert_eq!(direct.lines().count(), output.lines().count());
        assert!(!direct.contains("paged"), "{direct}");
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
fn a_lesson_is_printed_in_plain_text() {
    let dir = TempDir::new();
    let outcome = dir.quipu("learn fixed-point --seeds 60 --no-progress");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(outcome.stdout.contains(" of 60)"), "{outcome:?}");
    assert!(!outcome.stdout.contains('\u{1b}'), "colours in a pipe");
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
fn pages_and_skeletons_are_written() {
    let dir = TempDir::new();
    let outcome = dir.quipu("learn fixed-point --seeds 60 --pages site --no-progress");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    assert!(dir.read("site/index.html").contains("fixed-point.html"));
    assert!(
        dir.read("site/fixed-point.html")
            .contains(" of 60 tests failed)")
    );

    for starter in ["lost-update.rs", "or-set.py", "5b.go"] {
        assert!(!dir.read(&format!("site/skeletons/{starter}")).is_empty());
    }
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
    for args in ["learn 0", "learn astrology", "learn --open astrology"] {
        let outcome = dir.quipu(args);
        assert_eq!(outcome.code, Some(254), "quipu {args}: {outcome:?}");
        assert_eq!(outcome.stdout, "", "quipu {args} printed something");
    }
}
