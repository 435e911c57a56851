//! The rules of a task, as its `task.json` states them.

use std::fmt;

use quipu_harness::history::{Concurrency, LatencyDistribution, NemesisKind, OptionError, Options};
use quipu_harness::text::counted;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::merges::Merge;
use super::requirements::Requirement;
use super::trials::Trial;

/// The rules of a task.
#[derive(Clone, Debug)]
pub struct Rules {
    /// The options of the test runs. Their quiet time is the deadline for convergence.
    pub options: Options,
    /// The demands of the task's text that the test runs do not check.
    pub(super) requires: Vec<Requirement>,
    /// The node's merge functions, which must be idempotent, commutative and associative.
    pub(super) merges: Vec<Merge>,
    /// Loads on the node's named counters, each with goals such as a low latency.
    pub(super) trials: Vec<Trial>,
}

/// An invalid definition of a task.
#[derive(Debug)]
pub enum RulesError {
    /// The definition is not JSON, or does not have the expected fields and types.
    Json(serde_json::Error),
    /// There is no option with this name.
    UnknownOption(String),
    /// The value of an option is not allowed.
    InvalidOption(OptionError),
}

impl fmt::Display for RulesError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json(error) => error.fmt(f),
            Self::UnknownOption(name) => write!(f, "there is no option `{name}`"),
            Self::InvalidOption(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for RulesError {}

/// The keys of `task.json` that the grader reads.
#[derive(Deserialize)]
struct Definition {
    options: Json,
    #[serde(default)]
    requires: Vec<Requirement>,
    #[serde(default)]
    merges: Vec<Merge>,
    #[serde(default)]
    trials: Vec<Trial>,
}

impl Rules {
    /// Reads the rules from the text of a `task.json`.
    pub fn parse(definition: &str) -> Result<Self, RulesError> {
        Self::from_json(&serde_json::from_str(definition).map_err(RulesError::Json)?)
    }

    /// Reads the rules from the content of a `task.json`.
    pub fn from_json(definition: &Json) -> Result<Self, RulesError> {
        let Definition {
            options,
            requires,
            merges,
            trials,
        } = Definition::deserialize(definition).map_err(RulesError::Json)?;
        Ok(Self {
            options: parse_options(&options.to_string())?,
            requires,
            merges,
            trials,
        })
    }

    /// Describes the test runs: see [`conditions`].
    pub fn conditions(&self) -> String {
        conditions(&self.options)
    }
}

/// Reads options from a JSON object with names in camel case: `{"workload": "g-counter", "nodeCount": 3}`.
///
/// The defaults are those of `quipu explore`. As on the command line, `strict` also sets [`Options::thorough`].
/// A given value of `thorough` is ignored.
pub fn parse_options(given: &str) -> Result<Options, RulesError> {
    let given: serde_json::Map<String, Json> =
        serde_json::from_str(given).map_err(RulesError::Json)?;
    let mut all = json!(Options {
        node_count: 3,
        rate: 100.0,
        time_limit: 20,
        ..Options::default()
    });
    for (name, value) in &given {
        let unknown = || RulesError::UnknownOption(name.clone());
        *all.get_mut(snake_case(name)).ok_or_else(unknown)? = value.clone();
    }

    let mut options: Options = serde_json::from_value(all).map_err(RulesError::Json)?;
    options.thorough = options.strict;
    if !given.contains_key("concurrency") {
        options.concurrency = Concurrency::by_default(options.strict).workers(options.node_count);
    }
    options.validate().map_err(RulesError::InvalidOption)?;
    Ok(options)
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for ch in name.chars() {
        if ch.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(ch.to_ascii_lowercase());
    }
    snake
}

/// Describes a test for the learner: its nodes, its load, its faults and its deadline.
pub fn conditions(options: &Options) -> String {
    let has_fault = |kind| options.nemesis.contains(&kind);
    let faults = [
        (
            has_fault(NemesisKind::Partition),
            "links between nodes are cut".to_owned(),
        ),
        (
            has_fault(NemesisKind::StorePartition),
            "nodes are cut off from the stores".into(),
        ),
        (has_fault(NemesisKind::Kill), "nodes are stopped".into()),
        (has_fault(NemesisKind::Pause), "nodes are paused".into()),
        (
            has_fault(NemesisKind::Slow),
            "the network slows down".into(),
        ),
        (
            options.latency_dist != LatencyDistribution::Constant,
            "messages overtake each other".into(),
        ),
        (
            options.duplicate > 0.0,
            format!(
                "{:.0} % of messages arrive twice",
                100.0 * options.duplicate
            ),
        ),
        (
            options.loss > 0.0,
            format!("{:.0} % of messages are lost", 100.0 * options.loss),
        ),
    ];

    let faults: Vec<_> = faults
        .into_iter()
        .filter_map(|(happens, description)| happens.then_some(description))
        .collect();
    let faults = match faults.split_last() {
        None => "There are no faults".into(),
        Some((last, [])) => format!("Meanwhile, {last}"),
        Some((last, others)) => format!("Meanwhile, {} and {last}", others.join(", ")),
    };

    let about = if options.time_spread > 0.0 {
        "about "
    } else {
        ""
    };
    let stores = if has_fault(NemesisKind::NoStore) {
        " without a shared store"
    } else {
        ""
    };
    format!(
        "{}{stores}, {} requests per second for {about}{}. {faults}. Deadline: {} after the last request, every node must show all updates.",
        counted(options.node_count, "node"),
        options.rate,
        counted(options.time_limit, "second"),
        counted(options.quiet_time, "second"),
    )
}

#[cfg(test)]
mod tests {
    use quipu_harness::history::Workload;

    use super::*;

    #[test]
    fn options_have_the_defaults_of_an_exploration() {
        let given =
            r#"{"workload": "or-set", "nemesis": ["partition"], "timeLimit": 3, "strict": true}"#;
        let options = parse_options(given).unwrap();
        assert_eq!(
            (options.workload, options.nemesis),
            (Workload::OrSet, vec![NemesisKind::Partition])
        );
        assert_eq!(
            (options.node_count, options.concurrency, options.time_limit),
            (3, 6, 3)
        );
        assert!(options.thorough);
    }

    #[test]
    fn invalid_rules_are_named() {
        let error = |definition| Rules::parse(definition).unwrap_err().to_string();
        assert_eq!(
            error(r#"{"options": {"nodes": 3}}"#),
            "there is no option `nodes`"
        );
        assert!(error(r#"{"options": {"workload": "g-counte"}}"#).contains("g-counte"));
        assert!(error(r#"{"options": {"loss": 2}}"#).contains("--loss"));
        assert!(error(r#"{"options": {}, "requires": ["luck"]}"#).contains("luck"));
    }

    #[test]
    fn the_conditions_name_each_fault_and_the_deadline() {
        let given = r#"{"timeLimit": 3, "quietTime": 0.1, "nemesis": ["partition"], "duplicate": 0.1, "loss": 0.05}"#;
        assert_eq!(
            conditions(&parse_options(given).unwrap()),
            "3 nodes, 100 requests per second for 3 seconds. Meanwhile, links between nodes are cut, 10 % of \
             messages arrive twice and 5 % of messages are lost. Deadline: 0.1 seconds after the last request, every \
             node must show all updates."
        );
    }
}
