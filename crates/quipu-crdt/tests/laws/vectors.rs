//! The test vectors in `vectors/`: every script must lead to the recorded states, in both encodings.
//!
//! `QUIPU_VECTORS=write cargo test -p quipu-crdt --all-features --test laws vectors` rewrites them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quipu_crdt::{ReplicaId, wire};
use serde_json::{Value, json};

use crate::json::to_value;
use crate::kind::{Command, Kind, recoded};

/// The path of a type's script (`txt`) or result file (`json`).
pub(crate) fn path(name: &str, extension: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("vectors")
        .join(name)
        .with_extension(extension)
}

/// Runs the script of a type, and compares the states with its result file. With `QUIPU_VECTORS=write`, rewrites that
/// file instead.
pub(crate) fn check<T: Kind>(name: &str) {
    let script: &str = fs::read_to_string(path(name, "txt"))
        .expect("each type has a script")
        .leak();
    let mut lines = script
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(lines.next(), Some(name), "the first line names the type");

    let steps: Vec<String> = run::<T>(lines).iter().map(Value::to_string).collect();
    let result = format!(
        "{{\"type\":\"{name}\",\"steps\":[\n{}\n]}}\n",
        steps.join(",\n")
    );

    let path = path(name, "json");
    if std::env::var("QUIPU_VECTORS").is_ok_and(|what| what == "write") {
        fs::write(&path, &result).expect("can be written");
    } else {
        let known = fs::read_to_string(&path).unwrap_or_default();
        assert!(
            known == result,
            "{}: the states are not those written down\n{result}",
            path.display()
        );
    }
}

/// Runs a script and returns the result of each step. A step is `REPLICA COMMAND`, or `REPLICA < SOURCE...`, which
/// joins the states of replicas or deltas by their number.
fn run<T: Kind>(steps: impl Iterator<Item = &'static str>) -> Vec<Value> {
    let mut replicas: BTreeMap<ReplicaId, T> = BTreeMap::new();
    let mut deltas: Vec<T> = Vec::new();
    let mut results = Vec::new();

    for step in steps {
        let (who, what) = step
            .split_once(' ')
            .unwrap_or_else(|| panic!("`{step}` says nothing to do"));
        let who: ReplicaId = who
            .parse()
            .unwrap_or_else(|error| panic!("`{step}`: {error}"));

        let mut result = json!({ "step": step });
        if let Some(sources) = what.strip_prefix("< ") {
            for source in sources.split(' ') {
                let source = match source.parse::<usize>() {
                    Ok(number) => deltas[number - 1].clone(),
                    Err(_) => {
                        replicas[&source.parse().expect("a change's number or a replica")].clone()
                    }
                };
                replicas.entry(who).or_default().join(&source);
            }
        } else {
            let delta = replicas
                .entry(who)
                .or_default()
                .perform(who, Command::new(what).0);
            let delta = delta.unwrap_or_else(|| panic!("`{step}` is refused"));
            result["delta"] = both_encodings(&delta);
            deltas.push(delta);
        }

        result["state"] = both_encodings(&replicas[&who]);
        results.push(result);
    }

    results
}

/// Encodes a state, and checks that it can be decoded again.
fn both_encodings<T: Kind>(state: &T) -> Value {
    assert_eq!(recoded(state).as_ref(), Ok(state));
    let digit = |half: u8| char::from_digit(half.into(), 16).expect("four bits");
    let hex: String = wire::encode(state)
        .iter()
        .flat_map(|byte| [digit(byte >> 4), digit(byte & 15)])
        .collect();
    json!({ "json": to_value(state), "bytes": hex })
}
