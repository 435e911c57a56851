//! Random histories get one verdict in every syntax and with any clock, and damaged ones cause no panic.

#[path = "../../../../../fuzz/corpus.rs"]
mod corpus;

use std::collections::BTreeSet;

use quipu_harness::check::Validity;
use quipu_harness::recorded::{OptionOverrides, Recorded};
use quipu_harness::report::summary;
use quipu_node::Rng;
use serde_json::{Value as Json, json};

/// The beginnings of the lines of `history.txt`, and of the logs of Jepsen's versions.
const PREFIXES: [&str; 5] = [
    "",
    "INFO  jepsen.util - ",
    "INFO [2026-01-02 03:04:05,100] jepsen worker 0 - jepsen.util ",
    "2026-01-02 03:04:05,100{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
    "2026-01-02 03:04:05,100{GMT}\tINFO\t[jepsen worker 0] jepsen.print: ",
];

fn edn(value: &Json) -> String {
    match value {
        Json::Null => "nil".into(),
        Json::String(name) => format!(":{name}"),
        Json::Array(items) => format!("[{}]", join(items, edn, " ")),
        Json::Object(fields) => {
            format!(
                "{{{}}}",
                join(
                    fields,
                    |(name, value)| format!(":{name} {}", edn(value)),
                    ", "
                )
            )
        }
        other => other.to_string(),
    }
}

fn join<T>(
    items: impl IntoIterator<Item = T>,
    text: impl Fn(T) -> String,
    separator: &str,
) -> String {
    items
        .into_iter()
        .map(text)
        .collect::<Vec<_>>()
        .join(separator)
}

/// The history in the syntaxes that keep all fields.
fn structured(events: &[Json]) -> Vec<String> {
    vec![
        join(events, edn, "\n"),
        edn(&json!(events)),
        join(
            events,
            |event| format!("#jepsen.history.Op{}", edn(event)),
            "\r\n",
        ),
        join(events, Json::to_string, "\n"),
        format!("{:#}", json!(events)),
        json!({ "history": events }).to_string(),
    ]
}

fn printed(events: &[Json], prefix: &str) -> String {
    let parts = |event: &Json| {
        join(
            ["process", "type", "f", "value"],
            |name| edn(&event[name]),
            "\t",
        )
    };
    join(events, |event| format!("{prefix}{}", parts(event)), "\n")
}

/// A history of three clients on two keys, with some stale reads, some timeouts, and a random clock.
fn history(seed: u64, keys: &[Json; 2]) -> Vec<Json> {
    let mut rng = Rng::new(seed);
    let mut lists = [Vec::new(), Vec::new()];
    let mut open: [Option<Json>; 3] = [None, None, None];
    let mut events = Vec::new();
    let max_time = [1, 4, 1_000_000][rng.index(3)];

    for index in 1..30_u64 {
        let process = rng.index(3);
        let mut event = open[process].take().unwrap_or_else(|| {
            let slot = rng.index(2);
            let (key, list) = (&keys[slot], &mut lists[slot]);
            let is_write = rng.chance(0.5);
            list.extend(is_write.then_some(index));
            let shown = &list[..list.len().saturating_sub(rng.chance(0.3).into())];

            let (function, asked, answered) = match (seed % 3, is_write) {
                (0, true) => ("write", json!([key, index]), None),
                (0, false) => ("read", json!([key, null]), Some(json!([key, shown.last()]))),
                (1, true) => ("txn", json!([["w", key, index]]), None),
                (1, false) => (
                    "txn",
                    json!([["r", key, null]]),
                    Some(json!([["r", key, shown.last()]])),
                ),
                (_, true) => ("txn", json!([["append", key, index]]), None),
                (_, false) => (
                    "txn",
                    json!([["r", key, null]]),
                    Some(json!([["r", key, shown]])),
                ),
            };
            open[process] = Some(if rng.chance(0.1) {
                json!({ "type": "info", "f": function, "value": "timed-out" })
            } else {
                json!({ "type": "ok", "f": function, "value": answered.as_ref().unwrap_or(&asked) })
            });
            json!({ "type": "invoke", "f": function, "value": asked })
        });

        event["process"] = json!(process);
        event["node"] = json!(format!("n{process}"));
        event["index"] = json!(index);
        event["time"] = json!(rng.below(max_time));
        events.push(event);
    }
    events
}

fn verdict(text: &str) -> Result<Validity, String> {
    let recorded = Recorded::from_text(text, &OptionOverrides::default())
        .map_err(|error| error.to_string())?;
    let checked = recorded.check();
    assert!(!summary::lines(&recorded.options, &recorded.run, &checked).is_empty());
    Ok(checked.verdict)
}

#[test]
#[ignore = "slow: many seeds"]
fn one_history_gets_one_verdict() {
    let mut verdicts = BTreeSet::new();
    for seed in 0..45 {
        let numbered = history(seed, &[json!(0), json!(1)]);
        let named = history(seed, &[json!("x"), json!(1)]);
        let expected =
            verdict(&printed(&numbered, "")).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        verdicts.insert((seed % 3, expected));

        let logs = PREFIXES.map(|prefix| printed(&named, prefix));
        for text in [structured(&numbered), structured(&named), logs.into()].concat() {
            assert_eq!(verdict(&text), Ok(expected), "seed {seed}:\n{text}");
        }
    }

    verdicts.retain(|(_, verdict)| *verdict != Validity::Unknown);
    assert_eq!(verdicts.len(), 6, "each workload needs both verdicts");
}

#[test]
fn simultaneous_events_of_quipu_are_concurrent_in_every_syntax() {
    let (write, read) = (json!([["append", 1, 1]]), json!([["r", 1, []]]));
    let events = [
        ("invoke", 0, &write),
        ("ok", 5, &write),
        ("invoke", 5, &read),
        ("ok", 9, &read),
    ];
    let event = |(index, (kind, time, value))| json!({ "index": index, "type": kind, "time": time, "f": "txn", "value": value, "node": "n0", "process": index / 2 });

    let events: Vec<_> = events.into_iter().enumerate().map(event).collect();
    for text in structured(&events) {
        assert_eq!(verdict(&text), Ok(Validity::Valid), "{text}");
    }
}

/// Replaces random words of the fuzzer's inputs by words of other inputs.
#[test]
#[ignore = "slow: many corrupt inputs"]
fn damaged_histories_cause_no_panic() {
    let inputs = corpus::inputs("history");
    let texts: Vec<_> = inputs
        .iter()
        .map(|input| String::from_utf8_lossy(input))
        .collect();
    let words = |rng: &mut Rng| -> Vec<&str> {
        rng.pick(&texts)
            .unwrap()
            .split_inclusive([' ', ',', '\n'])
            .collect()
    };

    for seed in 0..2000 {
        let mut rng = Rng::new(seed);
        let mut damaged = words(&mut rng);
        let others = words(&mut rng);
        for word in &mut damaged {
            if rng.chance(0.02) {
                *word = rng.pick(&others).copied().unwrap_or_default();
            }
        }

        let text = damaged.concat();
        assert!(
            std::panic::catch_unwind(|| verdict(&text)).is_ok(),
            "seed {seed}:\n{text}"
        );
    }
}
