//! `quipu rates`: measures the failure rates of counters over seq-kv, and compares them with a reference.

use clap::Args;
use quipu_harness::history::Options;
use quipu_harness::statistics::wilson_interval;
use serde_json::json;

use super::explore::explore_built_in;
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::node_flags::NodeFlags;
use crate::terminal::{ProgressLine, print_line};

/// Measure how often counters on Maelstrom's seq-kv fail.
///
/// Each failure rate is compared with a reference measurement.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct RatesCommand {
    /// Number of seeds per row
    #[arg(long, default_value_t = 2000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Measure only the rows whose name contains TEXT
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Print JSON instead of a Markdown table
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Each test has 3 nodes, 100 operations a second for 20 s, and then 10 s without load. \
It fails if a final read is wrong.
The reference was measured with an independent model of Maelstrom's store. \
A row agrees with it if the 95 % intervals of both measurements overlap.

Examples:
  quipu rates
  quipu rates --seeds 500 --only CAS

Exit codes: 0 all rows agree, 1 at least one does not, 130 interrupted, 254 usage error, 255 crash.";

/// A row of the table: a node with its settings, the share of lost messages, and the reference.
struct Row {
    name: &'static str,
    /// The command-line arguments that select the node.
    node: &'static [&'static str],
    loss: f64,
    /// The reference: failed tests, and all tests.
    reference: (u64, u64),
}

const fn row(
    name: &'static str,
    node: &'static [&'static str],
    loss: f64,
    reference: (u64, u64),
) -> Row {
    Row {
        name,
        node,
        loss,
        reference,
    }
}

const ROWS: &[Row] = &[
    row("read, add, write", &["--node", "lossy"], 0.0, (2000, 2000)),
    row(
        "the same, fresh value written before reads",
        &["--node", "lossy", "--fence", "fresh"],
        0.0,
        (2000, 2000),
    ),
    row(
        "CAS loop, plain read",
        &["--node", "cas"],
        0.0,
        (1319, 2000),
    ),
    row(
        "key per node, plain reads",
        &["--node", "keys"],
        0.0,
        (680, 2000),
    ),
    row(
        "CAS loop, identity CAS as read check",
        &["--node", "cas", "--fence", "identity"],
        0.0,
        (608, 2000),
    ),
    row(
        "CAS loop, constant written before read",
        &["--node", "cas", "--fence", "constant"],
        0.0,
        (712, 2000),
    ),
    row(
        "CAS loop, random 0..99 before read",
        &["--node", "cas", "--fence", "random"],
        0.0,
        (7, 2000),
    ),
    row(
        "CAS loop, fresh value before read",
        &["--node", "cas", "--fence", "fresh"],
        0.0,
        (0, 2000),
    ),
    row(
        "key per node, fresh value before reads",
        &["--node", "keys", "--fence", "fresh"],
        0.0,
        (0, 2000),
    ),
    row("lock in the store", &["--node", "locked"], 0.0, (0, 2000)),
    row(
        "own key by CAS, then the others' (slots)",
        &["--node", "slots"],
        0.0,
        (0, 2000),
    ),
    // The independent model lacks this counter. Its reference is the argument in its source: it never fails.
    row(
        "a version beside the sum (versioned)",
        &["--node", "versioned"],
        0.0,
        (0, 2000),
    ),
    row(
        "one CAS chain, reads by CAS (chain)",
        &["--node", "chain"],
        0.0,
        (0, 2000),
    ),
    row("gossip, no store", &["--node", "gossip"], 0.0, (0, 2000)),
    row(
        "CAS loop, lost replies retried, 0.1 % loss",
        &[
            "--node",
            "cas",
            "--fence",
            "fresh",
            "--blind-retry",
            "--question-timeout",
            "300",
        ],
        0.001,
        (213, 500),
    ),
    row(
        "CAS loop, lost replies retried, 1 % loss",
        &[
            "--node",
            "cas",
            "--fence",
            "fresh",
            "--blind-retry",
            "--question-timeout",
            "300",
        ],
        0.01,
        (499, 500),
    ),
    row(
        "CAS loop, lost replies reported, 1 % loss",
        &["--node", "cas", "--fence", "fresh"],
        0.01,
        (0, 500),
    ),
    row("slots, 1 % loss", &["--node", "slots"], 0.01, (0, 500)),
    row("chain, 1 % loss", &["--node", "chain"], 0.01, (0, 500)),
];

/// The result of a row.
struct RowResult {
    name: &'static str,
    failures: u64,
    seeds: u64,
    /// The fraction of the final reads that were wrong.
    wrong_reads: f64,
    messages_per_operation: f64,
    /// The failed tests and all tests of the reference.
    reference: (u64, u64),
}

impl RatesCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        let mut measured = Vec::new();
        let mut line = ProgressLine::new();

        let chosen: Vec<_> = ROWS
            .iter()
            .filter(|row| {
                self.only
                    .as_ref()
                    .is_none_or(|only| row.name.contains(only.as_str()))
            })
            .collect();
        if chosen.is_empty() {
            return Err(Exit::usage(
                "--only: no row has this text in its name; `quipu rates --seeds 1` lists the rows",
            ));
        }

        if !self.json {
            print_line(
                "| counter | failed tests % | reference % | agrees | wrong final reads % | messages per op |",
            );
            print_line("|---|---|---|---|---|---|");
        }
        interrupt::listen();
        for row in chosen {
            line.update(|| row.name.to_owned());
            let result = self.measure(row)?;
            if interrupt::is_requested() && result.seeds == 0 {
                break;
            }
            if !self.json {
                print_line(result.to_markdown());
            }
            measured.push(result);
            if interrupt::is_requested() {
                break;
            }
        }
        line.finish();

        if self.json {
            let rows: Vec<_> = measured.iter().map(RowResult::to_json).collect();
            print_line(json!(rows).to_string());
        }
        let all_agree = measured.iter().all(RowResult::agrees);
        Ok(interrupt::status_or(Status::passed_if(all_agree)))
    }

    fn measure(&self, row: &Row) -> Result<RowResult, Exit> {
        let args: Vec<_> = row.node.iter().map(|word| (*word).to_owned()).collect();
        let node = NodeFlags::from_args(&args).map_err(Exit::crash)?;
        let options = Options {
            node_count: 3,
            concurrency: 3,
            rate: 100.0,
            time_limit: 20,
            loss: row.loss,
            ..Options::default()
        };

        let jobs = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let result = explore_built_in(
            &options,
            self.seed,
            self.seeds,
            jobs,
            &node.constructor(options.workload),
        )?;
        Ok(RowResult {
            name: row.name,
            failures: result.failures,
            seeds: result.seeds,
            wrong_reads: result.final_reads.1 as f64 / result.final_reads.0.max(1) as f64,
            messages_per_operation: result.messages_per_operation(),
            reference: row.reference,
        })
    }
}

impl RowResult {
    /// Returns the 95 % confidence intervals of the failure rate: the measured one, and that of the reference.
    fn intervals(&self) -> [(f64, f64); 2] {
        [
            wilson_interval(self.failures, self.seeds),
            wilson_interval(self.reference.0, self.reference.1),
        ]
    }

    /// Returns true if the two intervals overlap.
    fn agrees(&self) -> bool {
        let [measured, reference] = self.intervals();
        measured.0 <= reference.1 && reference.0 <= measured.1
    }

    fn to_markdown(&self) -> String {
        let [measured, reference] = self.intervals();
        let percent = |part: u64, whole: u64, (low, high): (f64, f64)| {
            format!(
                "{:.2} [{:.2}, {:.2}]",
                100.0 * part as f64 / whole.max(1) as f64,
                100.0 * low,
                100.0 * high
            )
        };

        format!(
            "| {} | {} | {} | {} | {:.1} | {:.1} |",
            self.name,
            percent(self.failures, self.seeds, measured),
            percent(self.reference.0, self.reference.1, reference),
            if self.agrees() { "yes" } else { "NO" },
            100.0 * self.wrong_reads,
            self.messages_per_operation,
        )
    }

    fn to_json(&self) -> serde_json::Value {
        let [measured, reference] = self.intervals();
        json!({
            "counter": self.name,
            "failures": self.failures,
            "seeds": self.seeds,
            "interval-95": [measured.0, measured.1],
            "reference-failures": self.reference.0,
            "reference-tests": self.reference.1,
            "reference-interval-95": [reference.0, reference.1],
            "agrees": self.agrees(),
            "wrong-final-reads": self.wrong_reads,
            "messages-per-op": self.messages_per_operation,
        })
    }
}
