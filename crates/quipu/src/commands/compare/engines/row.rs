//! The rows of the comparison, and their output as a table, JSON and CSV.

use std::fmt;
use std::fmt::Write as _;

use quipu_engines::measure::{Measured, Verdict};
use quipu_engines::{EngineKind, Mechanism};
use quipu_study::table::csv_field;
use serde_json::json;

use crate::terminal::Paint;

/// An engine and its fsync mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Setting {
    pub(super) name: String,
    pub(super) kind: EngineKind,
    /// True if the engine waits for the disk before it acknowledges. None if this command cannot choose.
    pub(super) fsync: Option<bool>,
}

/// The measurements of a mechanism on an engine, with a number of clients.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) setting: Setting,
    pub(super) mechanism: Mechanism,
    pub(super) clients: u16,
    /// One run per round. They are sorted by goodput after the last round.
    pub(super) runs: Vec<Measured>,
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fsync {
            Some(fsync) => write!(
                f,
                "{}, fsync {}",
                self.name,
                if fsync { "on" } else { "off" }
            ),
            None => f.write_str(&self.name),
        }
    }
}

impl Row {
    /// Returns the run with the median goodput. `runs` must be sorted.
    pub(super) fn median_run(&self) -> &Measured {
        &self.runs[self.runs.len() / 2]
    }

    /// Describes the final count: `right`, or the error of the first run in which it was wrong.
    pub(super) fn verdict(&self) -> String {
        let wrong = self
            .runs
            .iter()
            .find(|run| run.verdict() != Verdict::Right)
            .unwrap_or(self.median_run());
        match wrong.verdict() {
            Verdict::Right => "right".to_owned(),
            Verdict::Lost(lost) => format!("LOST {lost} of {}", wrong.acknowledged),
            Verdict::TooMany(extra) => format!("{extra} TOO MANY"),
        }
    }

    /// True if the count was right in every round.
    pub(super) fn is_right(&self) -> bool {
        self.runs.iter().all(|run| run.verdict() == Verdict::Right)
    }
}

/// Returns a row's goodput divided by that of compare-and-swap without backoff, with the same setting and clients.
/// Returns `None` if that baseline is missing or zero.
pub(super) fn ratio_to_swap(rows: &[Row], row: &Row) -> Option<f64> {
    let is_base = |base: &&Row| {
        base.mechanism == Mechanism::Swap
            && base.clients == row.clients
            && base.setting == row.setting
    };
    let base = rows.iter().find(is_base)?.median_run().goodput();
    (base > 0.0).then(|| row.median_run().goodput() / base)
}

pub(super) fn millis(span: std::time::Duration) -> f64 {
    span.as_secs_f64() * 1e3
}

/// The rows as text for a terminal, one block per setting.
pub(super) fn table(rows: &[Row]) -> String {
    let paint = Paint::of_stdout();
    let mut text = String::new();
    let mut last: Option<&Setting> = None;
    for row in rows {
        if last != Some(&row.setting) {
            let gap = if last.is_some() { "\n" } else { "" };
            // Writing into a string cannot fail, here and below.
            let _ = writeln!(text, "{gap}{}", paint.bold(&row.setting.to_string()));
            text.push_str(
                "mechanism          clients  goodput /s  x swap    p50 ms    p99 ms  retries/add  final count\n",
            );
            last = Some(&row.setting);
        }

        let run = row.median_run();
        let ratio = ratio_to_swap(rows, row).map_or("-".to_owned(), |ratio| format!("{ratio:.2}"));
        let _ = writeln!(
            text,
            "{:<18} {:>7} {:>11.0} {ratio:>7} {:>9.2} {:>9.2} {:>12.2}  {}",
            row.mechanism,
            row.clients,
            run.goodput(),
            millis(run.latency(0.5)),
            millis(run.latency(0.99)),
            run.retries_per_add(),
            row.verdict(),
        );
        if let Some(error) = &run.error {
            let (failed, all) = (
                run.given_up + run.unknown,
                run.given_up + run.unknown + run.acknowledged,
            );
            let _ = writeln!(
                text,
                "  {failed} of {all} adds have failed, such as with: {error}"
            );
        }
    }

    if let Some(lossy) = rows
        .iter()
        .find(|row| !row.mechanism.keeps_count() && !row.is_right())
    {
        let _ = writeln!(
            text,
            "\n{} reads the sum and writes it back. If two clients read the same sum, one add is lost. It \
             is fast but wrong.",
            lossy.mechanism
        );
    }
    text.trim_end().to_owned()
}

pub(super) fn csv(rows: &[Row]) -> String {
    let mut text =
        "engine,fsync,mechanism,clients,goodput_per_s,goodput_least,goodput_most,times_swap,p50_ms,p99_ms,\
         retries_per_add,acknowledged,unknown,given_up,count,right\n"
            .to_owned();

    for row in rows {
        let run = row.median_run();
        let goodput = |run: Option<&Measured>| run.map_or(0.0, Measured::goodput);
        let fsync = row
            .setting
            .fsync
            .map_or("", |fsync| if fsync { "on" } else { "off" });
        let ratio = ratio_to_swap(rows, row).map_or(String::new(), |ratio| format!("{ratio:.3}"));
        let _ = writeln!(
            text,
            "{},{fsync},{},{},{:.1},{:.1},{:.1},{ratio},{:.3},{:.3},{:.3},{},{},{},{},{}",
            csv_field(&row.setting.name),
            row.mechanism,
            row.clients,
            run.goodput(),
            goodput(row.runs.first()),
            goodput(row.runs.last()),
            millis(run.latency(0.5)),
            millis(run.latency(0.99)),
            run.retries_per_add(),
            run.acknowledged,
            run.unknown,
            run.given_up,
            run.count,
            row.is_right(),
        );
    }
    text
}

pub(super) fn json(rows: &[Row]) -> String {
    let rows: Vec<_> = rows
        .iter()
        .map(|row| {
            let run = row.median_run();
            json!({
                "engine": row.setting.name,
                "fsync": row.setting.fsync,
                "mechanism": row.mechanism.name(),
                "clients": row.clients,
                "goodput_per_second": run.goodput(),
                "goodput_of_each_round": row.runs.iter().map(Measured::goodput).collect::<Vec<_>>(),
                "times_swap": ratio_to_swap(rows, row),
                "p50_ms": millis(run.latency(0.5)),
                "p99_ms": millis(run.latency(0.99)),
                "retries_per_add": run.retries_per_add(),
                "acknowledged": run.acknowledged,
                "unknown": run.unknown,
                "given_up": run.given_up,
                // A string, because the sum may exceed the exact range of a JSON number.
                "count": run.count.to_string(),
                "right": row.is_right(),
            })
        })
        .collect();
    format!("{:#}", json!({ "rows": rows }))
}
