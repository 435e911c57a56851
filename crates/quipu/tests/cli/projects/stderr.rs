//! A counterexample shows the node's stderr at its step: in the terminal, on the page and in the saved files.

use super::marks::flawed_counter;
use super::quipu;

#[test]
#[ignore = "needs python3"]
fn an_exception_that_does_not_end_the_node_is_shown_with_its_file_and_line() {
    let dir = flawed_counter("raises in a task");
    let outcome = quipu(&dir, "challenge 4 --virtual --bin p --out run");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let replayed = quipu(&dir, "replay run/search");
    assert_eq!(replayed.code, Some(1), "{replayed:?}");
    assert!(!replayed.stdout.contains("real time"), "{replayed:?}");

    for text in [&outcome.stdout, &replayed.stdout] {
        let (_, after_mark) = text.split_once("\n>").unwrap();
        let lines = after_mark.lines().skip(1);
        let stderr: Vec<_> = lines.take_while(|it| it.contains("n0 stderr | ")).collect();
        assert!(stderr.concat().contains("node.py\", line "), "{text}");
        assert!(stderr.len() <= 20, "{text}");
    }

    let page = dir.read("run/search/index.html");
    assert!(!page.contains("<b>\\x1b"), "{page}");
    let log = dir.read("run/search/node-logs/n0.log");
    for text in [&outcome.stdout, &replayed.stdout, &page, &log] {
        assert!(text.contains("ValueError"), "{text}");
        assert!(!text.contains('\x1b'), "{text}");
    }

    let refused = quipu(&dir, "replay run/search --virtual --bin p");
    assert!(refused.stderr.contains("counterexample"), "{refused:?}");
}

#[test]
#[ignore = "needs python3"]
fn a_log_is_shown_up_to_a_limit_and_has_the_text_of_the_store() {
    let outcome = quipu(&flawed_counter("never reads again"), "check p");
    let text = &outcome.stdout;
    let logged = text.matches("n0 stderr | refused: current value 2 is not 0");
    assert!((1..=12).contains(&logged.count()), "{text}");
}
