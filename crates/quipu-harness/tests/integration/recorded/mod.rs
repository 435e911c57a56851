//! Checks histories in the format in which Maelstrom writes them.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod attached;
mod kafka;
mod shapes;
mod syntaxes;

use std::fs;
use std::path::{Path, PathBuf};

use quipu_harness::check::{Checked, ReadCheckName, Validity};
use quipu_harness::file_error::FileError;
use quipu_harness::history::Workload;
use quipu_harness::recorded::{OptionOverrides, Recorded};
use quipu_harness::report::results;
use quipu_harness::report::summary::lines;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/recorded")
        .join(name)
}

fn load_and_check(name: &str, given: &OptionOverrides) -> (Recorded, Checked) {
    let recorded = Recorded::load(&fixture(name), given).unwrap();
    let checked = recorded.check();
    (recorded, checked)
}

/// The name of a sample is its workload and its verdict. The workload is guessed from the content.
#[test]
fn samples_of_every_workload_get_their_verdict() {
    let mut samples: Vec<_> = fs::read_dir(fixture("samples"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    samples.sort();
    assert_eq!(samples.len(), 17);

    for sample in samples {
        let name = sample.file_stem().unwrap().to_str().unwrap();
        let (workload, verdict) = name.rsplit_once('-').unwrap();
        let recorded = Recorded::load(&sample, &OptionOverrides::default()).unwrap();
        let checked = recorded.check();

        assert_eq!(recorded.options.workload.to_string(), workload, "{name}");
        let expected = if verdict == "valid" {
            Validity::Valid
        } else {
            Validity::Invalid
        };
        assert_eq!(checked.verdict, expected, "{name}: {:?}", checked.findings);
        assert_eq!(checked.workload().validity, expected, "{name}");
    }
}

#[test]
fn the_options_are_read_from_the_directory_and_its_log() {
    let run = "store/txn-rw-register/20260102T030405.000Z";
    let (recorded, checked) = load_and_check(run, &OptionOverrides::default());
    let options = &recorded.options;
    assert_eq!(
        (options.workload, options.node_count, options.concurrency),
        (Workload::TxnRwRegister, 2, 8)
    );
    assert_eq!(options.consistency_models.to_string(), "read-committed");
    assert_eq!(
        (options.availability, recorded.node.as_deref()),
        (Some(1.0), Some("my-node"))
    );
    assert_eq!(checked.verdict, Validity::Valid);

    // An old read breaks only the stronger model.
    let models = Some("strict-serializable".parse().unwrap());
    let (_, checked) = load_and_check(
        run,
        &OptionOverrides {
            consistency_models: models,
            ..OptionOverrides::default()
        },
    );
    assert_eq!(checked.verdict, Validity::Invalid);
}

#[test]
fn results_leave_out_what_the_files_do_not_record() {
    let results = |name: &str| {
        let (recorded, checked) = load_and_check(name, &OptionOverrides::default());
        results::to_json(&recorded.options, "", &recorded.run, &checked)
    };

    let bare = results("samples/broadcast-valid.edn");
    let known: Vec<_> = bare["options"].as_object().unwrap().keys().collect();
    assert_eq!(known, ["concurrency", "strict", "workload"]);
    assert_eq!((bare.get("net"), bare.get("seed")), (None, None));

    let logged = &results("store/txn-rw-register/20260102T030405.000Z")["options"];
    assert_eq!(
        (&logged["time_limit"], &logged["latency"]),
        (&10.into(), &100.into())
    );
    assert_eq!(
        (&logged["rate"], &logged["latency_dist"]),
        (&1000.0.into(), &"uniform".into())
    );
    assert_eq!((logged.get("topology"), logged.get("loss")), (None, None));
}

#[test]
fn a_check_without_recorded_data_is_not_reported_as_passed() {
    let (recorded, checked) =
        load_and_check("samples/kafka-valid.edn", &OptionOverrides::default());
    let offsets = checked
        .reads
        .iter()
        .find(|check| check.name == ReadCheckName::CommittedOffsets)
        .unwrap();
    assert_eq!((offsets.is_recorded, offsets.checked), (false, 0));

    let summary = lines(&recorded.options, &recorded.run, &checked);
    assert!(
        summary.contains(&"not recorded committed-offsets".into()),
        "{summary:?}"
    );
    assert!(
        !summary
            .iter()
            .any(|line| line.contains("passed") && line.contains("offsets")),
        "{summary:?}"
    );
}

#[test]
fn partitions_are_read_from_the_nemesis_events() {
    let (recorded, _) = load_and_check("samples/broadcast-valid.edn", &OptionOverrides::default());
    let faults: Vec<_> = recorded
        .run
        .faults
        .iter()
        .map(|(at, fault)| (at.as_nanos(), fault.to_string()))
        .collect();
    assert_eq!(faults.len(), 2, "{faults:?}");
    assert_eq!(
        faults[0],
        (21_000_000, "n0 and n1 cut off from each other".into())
    );
    assert_eq!(faults[1].0, 40_000_000);
}

/// Texts in a history, each with its replacement.
type Changes<'a> = &'a [(&'a str, &'a str)];

/// Polls of the valid sample are changed, so that each history has one anomaly, or several with the same cause.
#[test]
fn anomalies_of_logs_are_found() {
    let valid = fs::read_to_string(fixture("samples/kafka-valid.edn")).unwrap();
    let cases: [(Changes<'_>, &[&str]); 5] = [
        (
            &[("{\"0\" [[1 2]]}", "{}"), ("[0 1] [1 2]", "[0 1]")],
            &["lost-write", "poll-skip", "int-poll-skip", "poll-skip"],
        ),
        (&[("[1 2] [4 3]]", "[1 2] [4 3] [5 1]]")], &["duplicate"]),
        (&[("{\"0\" [[1 2]]}", "{}")], &["poll-skip"]),
        (&[("[1 2] [4 3]]", "[4 3]]")], &["int-poll-skip"]),
        // Only an assignment that begins at offset 0 may go back.
        (
            &[("{}", "{\"0\" [[0 1] [1 2] [4 3]]}")],
            &["nonmonotonic-poll"],
        ),
    ];

    for (changes, expected) in cases {
        let text = changes.iter().fold(valid.clone(), |text, (from, to)| {
            assert!(text.contains(from), "{from}");
            text.replace(from, to)
        });

        let checked = load_text("kafka.edn", &text).unwrap().check();
        let problems = checked.workload().details["problems"].as_array().unwrap();
        let found: Vec<_> = problems
            .iter()
            .map(|problem| problem["type"].as_str().unwrap())
            .collect();
        assert_eq!(found, expected, "{changes:?}");
        assert_eq!(checked.verdict, Validity::Invalid);
    }
}

/// Clocks may be coarse or go back. The order of the file counts.
#[test]
fn the_order_in_the_file_overrides_the_times() {
    for (ended, read) in [(10, 10), (10, 4)] {
        let text = format!(
            "{{:process 0, :type :invoke, :f :write, :value [0 1], :time 5}}\
             {{:process 0, :type :ok, :f :write, :value [0 1], :time {ended}}}\
             {{:process 1, :type :invoke, :f :read, :value [0 nil], :time {read}}}\
             {{:process 1, :type :ok, :f :read, :value [0 nil], :time 11}}"
        );
        assert_eq!(verdict_of(&text), Validity::Invalid);
        assert_eq!(
            verdict_of(&text.replace("[0 nil], :time 11", "[0 1], :time 11")),
            Validity::Valid
        );
    }
}

fn verdict_of(text: &str) -> Validity {
    load_text("order.edn", text).unwrap().check().verdict
}

/// Writes a history to a temporary file with this name, and loads it.
fn load_text(name: &str, text: &str) -> Result<Recorded, FileError> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(name);
    fs::write(&file, text).unwrap();
    Recorded::load(&file, &OptionOverrides::default())
}

/// The error of reading a history.
fn error_of(name: &str, text: &str) -> String {
    let error = load_text(name, text).unwrap_err().to_string();
    error.split_once(&format!("{name}: ")).unwrap().1.to_owned()
}

/// Extreme numbers, times that run backwards, and values of the wrong type must not end in a panic.
#[test]
fn malformed_histories_do_not_panic_and_are_never_valid() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("history.edn");
    let max = u64::MAX;

    let histories = [
        format!("{{:type :invoke, :process 99999, :f :add, :value -9223372036854775808, :time {max}N}}"),
        "{:type :invoke, :process 4294967295, :f :generate}".into(),
        "{:type :invoke, :process 3, :f :generate, :time 9} {:type :ok, :process 3, :f :generate, :time 1}\
         {:type :invoke, :process 3, :f :generate, :time 8} {:type :ok, :process 3, :f :generate, :time 0}"
            .into(),
        "{:type :invoke, :process 0, :f :cas, :value [1 [2 3]], :time 9}\
         {:type :ok, :process 0, :f :cas, :value [1 [2 3]], :time 0}\
         {:type :invoke, :process 0, :f :read, :value [1 nil]} {:type :ok, :process 0, :f :read, :value [1 [{}]]}"
            .into(),
        "{:type :invoke, :process 0, :f :txn, :value [[:append 1 1] [:append 1 1] [:r 1 nil]], :time 5}\
         {:type :ok, :process 0, :f :txn, :value [[:r 1 [1 1 nil \"x\"]]], :time 4}"
            .into(),
        "{:type :info, :process :nemesis, :f :kill, :value [7 99999]}\
         {:type :invoke, :process 0, :f :broadcast, :value 18446744073709551615N}\
         {:type :invoke, :process 1, :f :read} {:type :ok, :process 1, :f :read, :value #{nil {} \"a\"}, :final? true}"
            .into(),
    ];

    for text in histories {
        fs::write(&file, &text).unwrap();
        match Recorded::load(
            &file,
            &OptionOverrides {
                strict: true,
                ..OptionOverrides::default()
            },
        ) {
            Ok(recorded) => assert_ne!(recorded.check().verdict, Validity::Valid, "{text}"),
            Err(error) => assert!(error.to_string().contains(": "), "{text}"),
        }
    }
}

#[test]
fn broken_histories_are_explained() {
    let begun = "{:type :invoke, :process 0, :f :echo, :value \"a\"}\n";
    let cases = [
        (
            "{:type :invoke, :process 0",
            "line 1, column 27: the file ends within a value",
        ),
        (
            "7",
            "line 1: this is not an event of a history in EDN, JSON or the form of `history.txt`",
        ),
        (
            "{:valid? true}",
            "line 1: an event needs a type: invoke, ok, fail or info",
        ),
        (
            "{:type :ok, :process 0}",
            "line 1: an event needs a function `f`, or steps `r`, `w` and `append`",
        ),
        ("", "the history has no events"),
        (
            "{:type :ok, :process 0, :f :echo}",
            "line 1: process 0 ends an operation that never began; add its invocation",
        ),
        (
            &format!("{begun}{begun}{{:type :ok, :process 0, :f :read}}"),
            "line 2: process 0 begins an operation before its last one ended; give concurrent operations different processes",
        ),
        (
            &format!("{begun}{{:type :ok, :process 0, :f :read}}"),
            "line 2: process 0 began `echo`, not `read`",
        ),
        (
            "{:type :invoke, :process 0, :f :echo, :value 5}",
            "line 1: `echo` with 5 does not fit the workload echo; see --workload",
        ),
        (
            "{:type :invoke, :process 0, :f :send, :value [[:send \"0\"]]}",
            "line 1: `send` with [[\"send\",\"0\"]] does not fit the workload kafka; see --workload",
        ),
        (
            "{:type :invoke, :process 0, :f :send, :value [[:send \"0\" 7]]}\n\
             {:type :ok, :process 0, :f :send, :value [[:send \"0\" 7]]}",
            "line 2: `send` cannot return [[\"send\",\"0\",7]]",
        ),
        (
            "{:type :invoke, :process 0, :f :poll, :value [[:poll]]}\n{:type :ok, :process 0, :f :poll}",
            "line 2: `poll` cannot return null",
        ),
    ];

    for (index, (text, expected)) in cases.iter().enumerate() {
        assert_eq!(error_of(&format!("{index}.edn"), text), *expected);
    }
    assert_eq!(
        error_of("a.jsonl", "{}\n"),
        "line 1: an event needs a type: invoke, ok, fail or info"
    );
    assert_eq!(
        error_of("b.jsonl", "\n{\"type\":"),
        "line 2, column 8: the file ends within a value"
    );
}
