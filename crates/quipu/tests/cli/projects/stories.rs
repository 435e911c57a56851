//! The story of a wrong program has only the steps that matter, marks the right one, and guesses no cause.

use std::fs;

use super::algorithms::{Algorithm, replace};
use super::habits::Habit;
use super::quipu;
use crate::{Outcome, TempDir};

fn refusal(dir: &TempDir) -> Outcome {
    let outcome = quipu(dir, "check p");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    outcome
}

fn story(counter: &'static str, habit: Habit) -> Outcome {
    refusal(&Algorithm::counter(counter).project(habit))
}

#[track_caller]
fn assert_explains(story: &Outcome, marked: &str, cause: Option<&str>) {
    let text = &story.stdout;
    assert!(story.line(">").contains(marked), "{text}");
    match cause {
        Some(cause) => assert!(story.line("Cause:").starts_with(cause), "{text}"),
        None => assert!(
            !text.contains("Cause:") && !text.contains("Seen:"),
            "{text}"
        ),
    }
}

#[test]
#[ignore = "needs python3"]
fn the_acknowledgement_of_an_add_that_was_never_stored_is_marked() {
    let story = story("batch acknowledges too much", Habit::None);
    assert_explains(
        &story,
        "n0 tells c9 that the add is done",
        Some("Early reply"),
    );
}

#[test]
#[ignore = "needs python3"]
fn an_acknowledgement_after_a_refused_swap_leads_to_the_lesson_on_swaps() {
    let cause = "Refused swap: n0 acknowledges `add 1`, although seq-kv has refused its swap";
    for counter in ["10 swaps at most", "rival's swap taken for its own"] {
        let story = story(counter, Habit::None);
        assert_explains(&story, "n0 tells c6 that the add is done", Some(cause));
        assert!(story.stdout.contains("compare-and-swap"), "{story:?}");
    }
}

#[test]
#[ignore = "needs python3"]
fn a_write_at_the_start_is_marked_instead_of_the_kill() {
    let story = story("start writes 0", Habit::None);
    assert_explains(&story, "writes 0 to key sum", Some("Lost update"));
    assert!(story.stdout.contains("n0 restarts"), "{story:?}");
}

#[test]
#[ignore = "needs python3"]
fn a_missing_key_is_named_without_its_terminal_escapes() {
    let dir = Algorithm::counter("read fails on a missing key").project(Habit::None);
    let source = replace(&dir.read("p/node.py"), "\"sum\"", r#""\x1b[2J""#);
    fs::write(dir.path("p/node.py"), source).unwrap();

    let story = refusal(&dir);
    let cause = r"Missing key: seq-kv finds no key \u{1b}[2J";
    assert_explains(&story, "reads key", Some(cause));
    assert!(!story.stdout.contains('\x1b'), "{story:?}");
}

#[test]
#[ignore = "needs python3"]
fn background_work_adds_no_step_to_a_story() {
    for habit in [Habit::Heartbeats, Habit::Polls] {
        let story = story("reply before the swap", habit);
        assert_explains(
            &story,
            "n0 tells c6 that the add is done",
            Some("Early reply"),
        );

        let text = &story.stdout;
        assert!(
            !text.contains("alive") && !text.contains("other-"),
            "{text}"
        );
        assert!(text.contains("n1 reads key sum"), "{text}");
    }
}

/// A counter that repeats its total until any acknowledgement arrives, even that of an older total.
const ACKNOWLEDGED_TOTALS: &str = r#"
totals, unsent = {}, set()

async def node(event, cx):
    match event["type"]:
        case "start" | "timer":
            for peer in sorted(unsent):
                cx.send(peer, {"type": "total", "total": totals[cx.me]})
            cx.after(200, "tell")
        case "total":
            totals[event["from"]] = max(totals.get(event["from"], 0), event["total"])
            cx.send(event["from"], {"type": "ack"})
        case "ack":
            unsent.discard(event["from"])
        case "add":
            totals[cx.me] = totals.get(cx.me, 0) + event["delta"]
            unsent.update(cx.peers)
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": sum(totals.values())})
"#;

#[test]
#[ignore = "needs python3"]
fn an_old_acknowledgement_is_marked_instead_of_a_lost_message() {
    let dir = TempDir::new();
    quipu(&dir, "new maximum --lang python p");
    fs::write(dir.path("p/node.py"), ACKNOWLEDGED_TOTALS).unwrap();
    assert_explains(&refusal(&dir), "sends n0: ack", Some("Decisive step"));
}

/// An OR-Set that sends its adds and removals only to a peer that shows other elements.
const COMPARED_ELEMENTS: &str = r#"
adds, removed = {}, set()

def elements():
    return sorted({element for tag, element in adds.items() if tag not in removed}, key=str)

async def node(event, cx):
    match event["type"]:
        case "start" | "timer":
            for peer in cx.peers:
                cx.send(peer, {"type": "shown", "elements": elements()})
            cx.after(150, "tell")
        case "shown" if event["elements"] != elements():
            cx.send(event["from"], {"type": "merge", "adds": adds, "removed": sorted(removed)})
        case "merge":
            adds.update(event["adds"])
            removed.update(event["removed"])
        case "add":
            tag = f"{cx.me}-{len(adds)}"
            adds[tag] = event["element"]
            cx.reply(event, {"type": "add_ok", "added": [tag], "removed": []})
        case "remove":
            tags = [tag for tag in adds if adds[tag] == event["element"] and tag not in removed]
            removed.update(tags)
            cx.reply(event, {"type": "remove_ok", "added": [], "removed": tags})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": elements()})
"#;

#[test]
#[ignore = "needs python3"]
fn a_set_that_takes_equal_elements_for_equal_states_is_told_so() {
    let dir = TempDir::new();
    quipu(&dir, "new or-set --lang python p");
    fs::write(dir.path("p/node.py"), COMPARED_ELEMENTS).unwrap();

    let outcome = quipu(&dir, "check p --seeds 1");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let reason = "may still know different changes";
    assert!(outcome.stdout.contains(reason), "{outcome:?}");
}
