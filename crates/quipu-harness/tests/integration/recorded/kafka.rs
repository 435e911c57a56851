//! Runs of `kafka` as Maelstrom 0.2.3 stores them: only `history.txt` has the results of the final polls.

use std::fs;
use std::path::{Path, PathBuf};

use quipu_harness::check::{Checked, Validity};
use quipu_harness::recorded::{OptionOverrides, Recorded};

/// Writes a run in which two messages are sent, only the final `assign` succeeds, and the final poll returns `polled`.
fn write_run(name: &str, polled: &str) -> PathBuf {
    let result = format!(r#"[[:poll {{"0" [{polled}]}}]]"#);
    let events = [
        (0, "invoke", "send", r#"[[:send "0" 1]]"#),
        (0, "ok", "send", r#"[[:send "0" [0 1]]]"#),
        (0, "invoke", "assign", r#"["0"]"#),
        (0, "fail", "assign", r#"["0"]"#),
        (0, "invoke", "send", r#"[[:send "0" 2]]"#),
        (0, "ok", "send", r#"[[:send "0" [1 2]]]"#),
        (1, "invoke", "assign", "[0]"),
        (1, "ok", "assign", "[0]"),
        (1, "invoke", "poll", "[[:poll]]"),
        (1, "ok", "poll", &result),
    ];
    let text =
        events.map(|(process, kind, f, value)| format!("{process}\t:{kind}\t:{f}\t{value}\n"));
    let edn = events.map(|(process, kind, f, value)| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    });

    let run = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join("kafka")
        .join(name);
    fs::create_dir_all(&run).unwrap();
    fs::write(run.join("history.txt"), text.concat()).unwrap();
    fs::write(
        run.join("history.edn"),
        edn.concat().replace(&result, "[[:poll]]"),
    )
    .unwrap();
    run
}

fn check(run: &Path) -> Result<Checked, String> {
    Recorded::load(run, &OptionOverrides::default())
        .map(|recorded| recorded.check())
        .map_err(|error| error.to_string())
}

#[test]
fn the_final_polls_of_the_text_decide_the_verdict() {
    let whole = check(&write_run("whole", "[0 1] [1 2]")).unwrap();
    assert_eq!(whole.verdict, Validity::Valid, "{:?}", whole.findings);
    assert_eq!(whole.stats.by_function["poll"].total(), 1);

    let lossy = check(&write_run("lossy", "[1 2]")).unwrap();
    assert_eq!(lossy.workload().validity, Validity::Invalid);
}

#[test]
fn a_run_without_its_own_text_gets_no_verdict() {
    let run = write_run("incomplete", "[0 1] [1 2]");
    let text = run.join("history.txt");

    fs::write(&text, "7\t:ok\t:poll\t[[:poll {}]]\n").unwrap();
    assert!(check(&run).unwrap_err().contains("from another run"));

    fs::remove_file(&text).unwrap();
    assert!(check(&run).unwrap_err().contains("put that file beside"));
}
