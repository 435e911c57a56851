//! The functions that JavaScript calls. Arguments and results are JSON.

use std::ops::ControlFlow;

use quipu_harness::history::Options;
use quipu_lessons::grade::{self, Replay, Rules, Searched, Subject, parse_options};
use serde::Serialize;
use serde_json::{Value as Json, json};
use wasm_bindgen::prelude::*;

use crate::{cluster, learner, lesson, subject};

fn to_json(result: &impl Serialize) -> Result<String, JsError> {
    Ok(serde_json::to_string(result)?)
}

/// Returns the node to test and its options. The node is the built-in one of the given name or, with `None`, the
/// learner's. `given` is the options as JSON.
fn prepare(built_in: Option<String>, given: &str) -> Result<(Subject, Options), JsError> {
    let options = parse_options(given)?;
    let subject = match built_in {
        Some(name) => subject::built_in(&name)?,
        None => learner::subject(options.workload),
    };
    Ok((subject, options))
}

/// Describes the load, the faults and the deadline of a test, as plain text.
#[wasm_bindgen]
pub fn conditions(given: &str) -> Result<String, JsError> {
    Ok(grade::conditions(&parse_options(given)?))
}

/// Runs one seed. `labels` is a JSON object with the `command` and the `files` that the run's HTML report mentions.
#[wasm_bindgen]
pub fn test(built_in: Option<String>, given: &str, labels: &str) -> Result<String, JsError> {
    let (subject, options) = prepare(built_in, given)?;
    let labels: Json = serde_json::from_str(labels).unwrap_or_default();
    let command = labels["command"].as_str().unwrap_or_default();
    let files: Vec<String> = serde_json::from_value(labels["files"].clone()).unwrap_or_default();
    to_json(&grade::test(&subject, &options, command, &files)?)
}

/// Runs `seeds` seeds, starting at the seed of the options. With `may_be_slow`, it distinguishes slow runs from wrong
/// ones.
#[wasm_bindgen]
pub fn explore(
    built_in: Option<String>,
    given: &str,
    seeds: u32,
    may_be_slow: bool,
) -> Result<String, JsError> {
    let (subject, options) = prepare(built_in, given)?;
    to_json(&grade::many(&subject, &options, seeds.into(), may_be_slow)?)
}

/// Shrinks the failing run of the options' seed.
#[wasm_bindgen]
pub fn shrink(built_in: Option<String>, given: &str) -> Result<String, JsError> {
    let (subject, options) = prepare(built_in, given)?;
    to_json(&grade::shortest_failure(&subject, &options, &mut |_| {
        ControlFlow::Continue(())
    })?)
}

/// Runs the learner's node under the `replay` of a shortest failure, and returns all messages.
#[wasm_bindgen]
pub fn replay(given: &str, replay: &str) -> Result<String, JsError> {
    let (subject, _) = prepare(None, given)?;
    to_json(&serde_json::from_str::<Replay>(replay)?.messages(&subject)?)
}

/// Searches short executions of the learner's node in a task. The result has the clauses of its `coverage`, and the
/// shortest wrong execution as `failure`, or as `deferred` if it is to be shown only once the test runs have passed.
#[wasm_bindgen]
pub fn search(task: &str) -> Result<String, JsError> {
    let rules = Rules::parse(task)?;
    let subject = learner::subject(rules.options.workload);
    let mut searched = grade::search_task(&subject, &rules, &|_| ControlFlow::Continue(()))?;

    let failure = searched.as_mut().and_then(Searched::take_urgent);
    to_json(&json!({
        "coverage": searched.as_ref().map_or(Vec::new(), |searched| searched.coverage.clauses()),
        "failure": failure.map(|found| found.failure),
        "deferred": searched.and_then(|searched| searched.found).map(|found| found.failure),
    }))
}

/// Checks the requirements of a task on the learner's node.
#[wasm_bindgen]
pub fn assess(task: &str) -> Result<String, JsError> {
    let rules = Rules::parse(task)?;
    let subject = learner::subject(rules.options.workload);
    to_json(&grade::assess(&subject, &rules))
}

/// Checks only the merge laws and the *trials* of a task: loads on the node's counters, each with goals such as a low
/// latency.
#[wasm_bindgen]
pub fn examine(task: &str) -> Result<String, JsError> {
    let rules = Rules::parse(task)?;
    let subject = learner::subject(rules.options.workload);
    to_json(&grade::assess_laws_and_trials(&subject, &rules))
}

/// Runs a *script* on a cluster: the timed requests and faults of one of the course's animated figures. An error of the
/// learner's node does not discard what happened before it.
#[wasm_bindgen]
pub fn cluster(built_in: Option<String>, setup: &str) -> Result<String, JsError> {
    let subject = match built_in {
        Some(name) => subject::built_in(&name)?,
        None => Subject::simulated(learner::LABEL, learner::make(None)),
    };
    to_json(&cluster::play(&subject, &serde_json::from_str(setup)?)?)
}

/// Measures a lesson of `quipu learn`.
#[wasm_bindgen]
pub fn lesson(name: &str, seeds: Option<u32>) -> Result<String, JsError> {
    to_json(&lesson::measure(name, seeds.map(u64::from))?)
}
