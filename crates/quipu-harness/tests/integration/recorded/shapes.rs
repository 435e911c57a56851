//! The shapes of histories that Jepsen, Knossos, Elle and their ports write.

use quipu_harness::check::Validity::{self, Invalid, Unknown, Valid};
use quipu_harness::history::{Workload, write_history};
use quipu_harness::recorded::{OptionOverrides, Recorded};
use quipu_harness::report::{results, summary};

/// Expands events of the form `process type function value`, which semicolons separate, to EDN. `_` leaves a field out.
fn edn(events: &str) -> String {
    let event = |event: &str| {
        let fields = [":process ", ":type :", ":f :", ":value "]
            .into_iter()
            .zip(event.trim().splitn(4, ' '));
        let fields = fields
            .filter(|(_, value)| *value != "_")
            .map(|(name, value)| format!("{name}{value}"));
        format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
    };
    events.split(';').map(event).collect::<Vec<_>>().join("\n")
}

fn load(text: &str) -> Recorded {
    Recorded::from_text(text, &OptionOverrides::default())
        .unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn verdict(events: &str) -> Validity {
    load(&edn(events)).check().verdict
}

fn summary_of(recorded: &Recorded) -> String {
    summary::lines(&recorded.options, &recorded.run, &recorded.check()).join("\n")
}

#[track_caller]
fn assert_says(events: &str, expected: &str) {
    let summary = summary_of(&load(&edn(events)));
    assert!(summary.contains(expected), "{summary}");
}

#[track_caller]
fn assert_refused(events: &str, expected: &str) {
    let error = Recorded::from_text(&edn(events), &OptionOverrides::default()).unwrap_err();
    assert!(error.to_string().contains(expected), "{error}");
}

/// Each history has `?` in place of a result. A right and a wrong result follow it.
#[test]
fn each_shape_is_checked() {
    let cases = [
        // Any keys and values. A replacement never collides with a number of the history.
        (
            "0 invoke write [:a -4]; 0 ok write [:a -4]; 0 invoke read [:a nil]; 0 ok read [:a ?]",
            "-4",
            "1",
        ),
        (
            "0 invoke write [:a 5]; 0 ok write [:a 5]; 0 invoke read [1 nil]; 0 ok read [1 ?]",
            "nil",
            "5",
        ),
        (
            "0 invoke write 5 :key :a; 0 ok write 5; 0 invoke read nil :key :b; 0 ok read ?",
            "nil",
            "5",
        ),
        (
            "0 invoke cas [nil :v]; 0 ok cas [nil :v]; 0 invoke read _; 0 ok read ?",
            ":v",
            "nil",
        ),
        (
            "0 invoke write 1; 0 ok write 1; 0 invoke write nil; 0 ok write nil; 0 invoke read _; 0 ok read ?",
            "nil",
            "1",
        ),
        (
            "0 invoke add :a; 0 ok add :a; 0 invoke read ?; 0 ok read ?",
            "#{:a}",
            "#{}",
        ),
        (
            "0 invoke send [[:send :a 7]]; 0 ok send [[:send :a [0 7]]]; 1 invoke assign [:a]; 1 ok assign [:a]; \
          1 invoke poll [[:poll]]; 1 ok poll [[:poll {? [[0 7]]}]]",
            ":a",
            ":b",
        ),
        // Transactions without a function or a process, or with other ones.
        (
            "_ invoke _ [[:append [1 2] :e]]; _ ok _ [[:append [1 2] :e]]; \
          _ invoke _ [[:r [1 2]]]; _ ok _ [[:r [1 2] ?]]",
            "[:e]",
            "[]",
        ),
        (
            ":a invoke w [[:w :x 1]]; :a ok w [[:w :x 1]]; :b invoke r nil; :b ok r [[:r :x ?]]",
            "1",
            "nil",
        ),
        (
            "0 invoke write [[:w :x 1]]; 0 ok write [[:w :x 1]]; 1 invoke read nil; 1 ok read [[:r :x ?]]",
            "1",
            "nil",
        ),
        (
            "4000000000 invoke _ [[:r :x nil]]; 4000000000 ok _ [[:r :x ?]]",
            "[]",
            "[1]",
        ),
        (
            "0 invoke write 1; 0.0 ok write 1; \"0\" invoke read _; 0 ok read ?",
            "1",
            "nil",
        ),
        // Unfinished and unpaired operations.
        (
            "0 invoke write 1; 0 info write :timed-out; 1 invoke read _; 1 ok read ?",
            "1",
            "2",
        ),
        (
            "0 invoke _ [[:w 1 1]]; 0 info _ _; 1 invoke _ [[:r 1 nil]]; 1 ok _ [[:r 1 ?]]",
            "1",
            "2",
        ),
        (
            "0 invoke write 1; 0 invoke write 2; 0 ok write 2; 0 invoke read _; 0 ok read ?",
            "1",
            "nil",
        ),
        ("0 ok _ [[:append :x 1]]; ? ok _ [[:r :x []]]", "1", "0"),
        ("_ ok _ [[:append :x 1]]; _ ok _ [[:r :x ?]]", "[]", "[2]"),
        ("0 invoke write 1; 0 ok write 1; ? ok read nil", "1", "0"),
        // Quipu's own values, without its other fields.
        (
            "0 invoke write {:key 3 :value 1}; 0 ok write _; 0 invoke read 3; 0 ok read ?",
            "1",
            "2",
        ),
    ];

    for (events, right, wrong) in cases {
        let verdicts = [right, wrong].map(|result| verdict(&events.replace('?', result)));
        assert_eq!(verdicts, [Valid, Invalid], "{events}");
    }
}

#[test]
fn assumptions_and_original_names_are_reported() {
    let stale = "0 ok _ [[:append :x :e]]; 0 ok _ [[:r :x []]]";
    assert_says(stale, r#"(key 1 is "x", value 1 is "e")"#);
    assert_says(
        stale,
        "2 operations without an invocation, the first in line 1",
    );
    assert_says(
        "0 invoke write 1; 0 invoke write 2",
        "1 operation without a completion",
    );
    assert_says(
        "0 invoke write 1 :time 8; 0 ok write 1 :time 9; 1 invoke read nil :time 2",
        "the clock goes back",
    );
    assert_says(
        "0 invoke read _; 0 ok read 0; 0 invoke add 1; 0 ok add 1",
        "Jepsen's model `counter`",
    );
}

#[test]
fn other_models_are_refused_by_name() {
    for (model, events) in [
        ("bank", "0 invoke transfer {:from 0 :to 1 :amount 2}"),
        ("bank", "0 invoke read _; 0 ok read {0 5, 1 5}"),
        ("mutex", "0 invoke acquire _"),
        ("kv", "0 invoke get nil :key \"a\""),
        ("multi-register", "0 invoke txn [[:write :x 1]]"),
        (
            "list-append with rw-register",
            "0 invoke txn [[:w 1 1] [:append 2 1]]",
        ),
        ("long-fork", "0 invoke read [[:r 1 nil] [:r 2 nil]]"),
        (
            "comments",
            "0 invoke write 4; 1 invoke read _; 1 ok read #{4}",
        ),
        (
            "sequential",
            "0 invoke write 4; 1 invoke read 4; 1 ok read [4 [nil]]",
        ),
        ("total-queue", "0 invoke enqueue 1; 1 invoke drain _"),
        ("versioned-register", "0 invoke write [1 [nil 3]]"),
        (
            "independent sets or counters",
            "0 invoke add [1 2]; 1 invoke read [1 nil]; 1 ok read [1 #{2}]",
        ),
        ("rotate", "0 invoke rotate 1"),
    ] {
        assert_refused(events, &format!("`{model}`"));
    }

    let named = OptionOverrides {
        workload: Some(Workload::TxnRwRegister),
        ..OptionOverrides::default()
    };
    assert!(Recorded::from_text(&edn("0 invoke read [[:r 1 nil]]"), &named).is_ok());
}

#[test]
fn ambiguous_and_empty_histories_are_refused_with_the_cause() {
    for (events, cause) in [
        (":nemesis info kill _", "only events of the nemesis"),
        ("0 invoke add 1; 0 ok add 1", "no read returns a value"),
        (
            "_ invoke write 1; _ invoke write 2",
            "line 2: operations overlap",
        ),
        (
            "0 invoke write 1; _ ok write 1",
            "line 2: an event needs a process",
        ),
        (
            "0 invoke write 1; 0 invoke write 2; 0 ok write 1",
            "line 2: process 0 begins",
        ),
        (
            "0 invoke read _; 0 invoke read _; 0 ok read _; 0 ok read _",
            "line 2: process 0 begins",
        ),
        (
            "0 invoke add 1; 1.0 invoke read _; 1 ok read 1.5",
            "a counter needs an integer",
        ),
        ("0 info write :timed-out", "never began"),
        (
            "0 invoke write [1 2]; 1 invoke read nil",
            "line 2: `read` needs [key value]",
        ),
        (
            "0 invoke write 2 :key 1; 1 invoke read nil",
            "line 2: `read` needs its key",
        ),
    ] {
        assert_refused(events, cause);
    }
}

#[test]
fn the_rule_that_each_function_succeeds_is_told_from_linearizability() {
    let single = "0 invoke write 1; 0 ok write 1; 0 invoke cas [2 3]; 0 info cas [2 3]";
    let keyed = "0 invoke write [0 1]; 0 ok write [0 1]; 0 invoke cas [0 [2 3]]; 0 info cas _";
    for (events, expected) in [
        (single, Valid),
        (keyed, Invalid),
        ("0 invoke write 1; 0 fail write 1", Valid),
        ("0 invoke write [0 1]; 0 fail write [0 1]", Unknown),
    ] {
        let checked = load(&edn(events)).check();
        assert_eq!(
            (checked.verdict, checked.maelstrom),
            (expected, Invalid),
            "{events}"
        );
        assert_says(events, "linearizable, and fails only Maelstrom's rule");
    }

    let strict = OptionOverrides {
        strict: true,
        ..OptionOverrides::default()
    };
    assert_eq!(
        Recorded::from_text(&edn(single), &strict)
            .unwrap()
            .check()
            .verdict,
        Invalid
    );

    let wrong = format!("{single}; 1 invoke read _; 1 ok read 7");
    assert_eq!(verdict(&wrong), Invalid);
    assert!(!summary_of(&load(&edn(&wrong))).contains("fails only"));
}

#[test]
fn all_faults_of_the_nemesis_are_reported() {
    for (operations, expected) in [
        (
            "kill {:a :killed}; start {:a :started}; kill _; start _",
            "2 kills",
        ),
        ("pause :all; resume :all; start :all", "1 pause"),
        (
            "start \"Cut off {:a #{:b}}\"; stop _; start [:isolated {}]",
            "2 partitions",
        ),
        (
            "start-partition [:isolated {:a #{:b}}]; stop-partition _",
            "1 partition",
        ),
        ("isolate _; kill _; recover _", "1 partition; 1 kill"),
        (
            "check-clock-offsets _; bump-clock _; reset-clock _",
            "1 clock fault",
        ),
        (
            "join :a; leave :b; bitflip _",
            "2 membership changes; 1 file fault",
        ),
        (
            "start _; stop _; compact _",
            "2 nemesis operations (compact, start)",
        ),
        ("stop-partition _; resume _", "none in the history"),
    ] {
        let events = operations.split("; ").map(|operation| {
            let (function, _) = operation.split_once(' ').unwrap();
            [
                ":nemesis info",
                function,
                "nil; :nemesis info",
                operation,
                ";",
            ]
            .join(" ")
        });
        let events = events.collect::<String>() + "0 invoke write 1; 0 ok write 1";
        assert_says(&events, &format!("faults       {expected}\n"));
    }

    let timed = "0 invoke write 1 :time 0; :nemesis info kill nil :time 1000000000; \
        :nemesis info start nil :time 3000000000; 0 ok write 1 :time 5000000000";
    assert_says(timed, "1 kill, for 2.0 of 5.0 s");
}

#[test]
fn printed_histories_may_have_other_text_but_no_damaged_event() {
    let text = "0 :invoke :write 1\n0 :info :write 1 indeterminate: no route\n  at jepsen.util - retry\n\
        :nemesis :info :start {:a #<Node a>]\n1 :invoke :read nil\n1 :ok :read 1\n";
    assert_eq!(load(text).run.history.len(), 2);

    let damaged = text.replace("1 :invoke", "1 :invo");
    assert!(Recorded::from_text(&damaged, &OptionOverrides::default()).is_err());
}

#[test]
fn a_converted_history_keeps_its_summary() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();

    for result in [":v", "7"] {
        let first = load(&edn(&format!(
            "0 invoke write :v :time 0; :nemesis info kill _; 0 info write _; 1 invoke read _; 1 ok read {result}"
        )));
        let results = results::to_json(&first.options, "", &first.run, &first.check());
        std::fs::write(dir.join("results.json"), results.to_string()).unwrap();
        let file = std::fs::File::create(dir.join("history.jsonl")).unwrap();
        write_history(&first.run.history, &first.run.faults, file).unwrap();

        let second = Recorded::load(dir, &OptionOverrides::default()).unwrap();
        assert_eq!(summary_of(&second), summary_of(&first));
    }
}

#[test]
fn the_last_read_of_a_set_decides_in_edn_and_in_an_old_log() {
    let added = "0 invoke add 1; 0 ok add 1; 1 invoke read nil";
    for (reads, expected) in [
        ("1 ok read [1 9]", Invalid),
        ("1 ok read []; 2 invoke read nil; 2 ok read [1]", Valid),
    ] {
        let events = format!("{added}; {reads}");
        let line = |event: &str| {
            let fields = event.replacen(' ', "\t:", 2).replacen(' ', "\t", 1);
            format!("INFO  jepsen.util - {fields}")
        };
        let log: Vec<_> = events.split("; ").map(line).collect();

        assert_eq!(verdict(&events), expected, "{events}");
        assert_eq!(load(&log.join("\n")).check().verdict, expected, "{events}");
    }
}

#[test]
fn a_failure_without_an_error_is_an_answer() {
    let summary = summary_of(&load(&edn(
        "0 invoke write 1; 0 ok write 1; 1 invoke cas [3 4]; 1 fail cas [3 4]",
    )));
    assert!(!summary.contains("never answered"), "{summary}");
}

#[test]
fn the_closing_read_of_a_counter_decides_with_and_without_times() {
    for (result, expected) in [(1, Valid), (5, Invalid)] {
        let events = format!("0 invoke add 1; 0 ok add 1; 0 invoke read nil; 0 ok read {result}");
        let timed: Vec<_> = (events.split(';').zip(1..))
            .map(|(event, time)| format!("{event} :time {time}"))
            .collect();

        assert_eq!(verdict(&events), expected, "{events}");
        assert_eq!(verdict(&timed.join(";")), expected, "{events}");
    }
}

#[test]
fn a_history_without_times_says_what_is_assumed() {
    assert_says(
        "0 invoke add 1; 0 ok add 1; 0 invoke read nil; 0 ok read []; 1 invoke read nil; 1 ok read [1]",
        "all these reads count as final",
    );
    assert_says(
        "0 invoke write 1; 0 ok write 1; 0 invoke read nil; 0 ok read 2",
        "each event counts as 0.001 ms",
    );
}
