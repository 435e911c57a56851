//! Every store that a program can meet refuses a swap with Maelstrom's text.

use std::fs;

use super::algorithms::replace;
use super::quipu;
use crate::TempDir;

#[test]
#[ignore = "needs python3"]
fn a_counter_that_depends_on_the_text_of_a_refusal_passes() {
    let dir = TempDir::new();
    quipu(&dir, "new 4 --lang python p");
    let solution = quipu(&dir, "check p --solution").stdout;
    let refusal = r#"!= "precondition-failed""#;
    let parsing = format!(r#"{refusal} or str(error).index('current value {{"sum" ')"#);
    let source = replace(&solution, refusal, &parsing);
    fs::write(dir.path("p/node.py"), source).unwrap();

    for command in [
        "search --bin p --operations 2 --max-faults 1",
        "search --bin p --operations 2 --store maelstrom",
        "search --bin p --operations 2 --store definition",
        "test --bin p --virtual --rate 100 --time-limit 1 --seed 1 --out run",
    ] {
        let outcome = quipu(&dir, command);
        assert_eq!(outcome.code, Some(0), "{command}: {outcome:?}");
    }
    assert!(dir.read("run/messages.jsonl").contains("current value"));
}
