//! The report of `quipu compare --engine --out`: a Markdown page, a CSV file and a heat map.
//!
//! All sentences with numbers are computed from the rows. *Goodput* is the rate of adds that were acknowledged in time.

use std::fmt::Write as _;
use std::time::Duration;

use quipu_engines::{EngineKind, Mechanism, Own};
use quipu_study::plot;

use super::row::{Row, Setting, csv, millis, ratio_to_swap};

/// The path of the page in the report's directory.
pub(super) const PAGE: &str = "engines.md";
const CSV: &str = "csv/engines.csv";
const SVG: &str = "svg/engines.svg";

/// The columns of the heat map. A column with several mechanisms shows the one that the engine offers.
const COLUMNS: [&[Mechanism]; 6] = [
    &[Mechanism::ReadModifyWrite],
    &[Mechanism::Swap],
    &[Mechanism::Own(Own::Optimistic)],
    &[Mechanism::Own(Own::RowLock), Mechanism::Own(Own::Lease)],
    &[Mechanism::Own(Own::AtomicAdd)],
    &[Mechanism::KeyPerWriter],
];
const COLUMN_TITLES: [&str; 6] = [
    "read-mod.-write",
    "swap",
    "optimistic",
    "row lock, lease",
    "atomic add",
    "key per writer",
];

/// The files of the report, with their paths in its directory.
pub(super) fn files(
    rows: &[Row],
    duration: Duration,
    rounds: u16,
    versions: &[String],
    system_load: Option<&str>,
) -> [(&'static str, String); 3] {
    [
        (
            PAGE,
            page(rows, &method(duration, rounds, versions, system_load)),
        ),
        (CSV, csv(rows)),
        (SVG, heat_map(rows)),
    ]
}

fn page(rows: &[Row], method: &str) -> String {
    let mut text = String::from("# The same counter on real engines\n\n");
    text.push_str(method);
    text.push_str("## In short\n\n");
    for sentence in findings(rows) {
        let _ = writeln!(text, "- {sentence}");
    }

    let largest = max_clients(rows);
    let _ = write!(
        text,
        "\n![Goodput with {largest} clients, relative to compare-and-swap on the same \
         engine.]({SVG})\n\n*Goodput with {largest} clients, relative to compare-and-swap on the same engine. \
         Red: the count is wrong. All results: [{CSV}]({CSV}).*\n\n"
    );

    text.push_str("## Figures\n\n");
    let mut settings: Vec<&Setting> = Vec::new();
    for row in rows {
        if !settings.contains(&&row.setting) {
            settings.push(&row.setting);
        }
    }
    for setting in settings {
        text.push_str(&setting_table(rows, setting));
    }
    text.trim_end().to_owned() + "\n"
}

/// Returns the paragraph that describes the method and the machine.
fn method(
    duration: Duration,
    rounds: u16,
    versions: &[String],
    system_load: Option<&str>,
) -> String {
    let rounds = if rounds == 1 {
        "one round".to_owned()
    } else {
        format!("the median of {rounds} rounds")
    };

    let built = if cfg!(debug_assertions) {
        "without optimization"
    } else {
        "with optimization"
    };
    let system_load = system_load.map_or(String::new(), |load| {
        format!(" The load average just before was {load}.")
    });
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let versions: Vec<_> = versions
        .iter()
        .map(|version| format!("`{version}`"))
        .collect();
    format!(
        "Written by `quipu compare --engine all --out DIR`. The results were measured once, in real time, \
         on a machine with {cores} cores that the engine shares with its clients. **Compare the ratios, not the \
         absolute numbers**, and only to two digits. Each row is a closed loop of {:.1} s over loopback, \
         in which all clients add to one counter, each over its own connection; {rounds}. The clients were \
         built {built}.{system_load} The engines, one server each: {}. Goodput is the rate of adds that were \
         acknowledged in time. With fsync on, PostgreSQL, Redis (`appendfsync always`) and etcd \
         acknowledge an add when it is on disk. NATS before 2.10 has no such setting: it acknowledges an \
         add when it has passed it to the operating system.\n\n",
        duration.as_secs_f64(),
        versions.join(", "),
    )
}

/// Returns the summary: sentences whose numbers are computed from the rows.
fn findings(rows: &[Row]) -> Vec<String> {
    let largest = max_clients(rows);
    let smallest = rows.iter().map(|row| row.clients).min().unwrap_or(0);
    let mut sentences = Vec::new();
    sentences.extend(loss_finding(rows, smallest, largest));

    let wrong = rows
        .iter()
        .filter(|row| row.mechanism.keeps_count() && !row.is_right())
        .count();
    let safe_rows = rows
        .iter()
        .filter(|row| row.mechanism.keeps_count())
        .count();
    sentences.push(format!(
        "Of {safe_rows} rows whose mechanism promises a correct count, {} were correct in every round.",
        safe_rows - wrong
    ));

    let ratios = |mechanism: Mechanism| {
        let matching = rows
            .iter()
            .filter(|row| row.mechanism == mechanism && row.clients == largest);
        format_range(matching.filter_map(|row| ratio_to_swap(rows, row)), 1)
    };
    if let Some(range) = ratios(Mechanism::KeyPerWriter) {
        sentences.push(format!(
            "With {largest} clients, one key per writer has {range} times the goodput of compare-and-swap on \
             one key."
        ));
    }
    if let Some(range) = ratios(Mechanism::SwapWithBackoff) {
        sentences.push(format!(
            "With {largest} clients, compare-and-swap is {range} times as fast if clients pause after a \
             conflict."
        ));
    }

    sentences.extend(scaling_findings(rows, smallest, largest));
    sentences.extend(fsync_cost(rows, largest));
    sentences
}

/// Returns a sentence about the adds that read-modify-write has lost, if it was measured.
fn loss_finding(rows: &[Row], smallest: u16, largest: u16) -> Option<String> {
    let lossy: Vec<&Row> = rows
        .iter()
        .filter(|row| row.mechanism == Mechanism::ReadModifyWrite)
        .collect();
    let lost = |clients: u16| {
        let rows = lossy.iter().filter(|row| row.clients == clients);
        format_range(rows.map(|row| row.median_run().share_lost() * 100.0), 0)
    };
    let (few, many) = (lost(smallest)?, lost(largest)?);

    let wrong_engines: Vec<&String> = lossy
        .iter()
        .filter(|row| !row.is_right())
        .map(|row| &row.setting.name)
        .collect();
    if wrong_engines.is_empty() {
        return Some(
            "Read-modify-write lost no adds in these runs. It loses one whenever two clients read the same sum."
                .to_owned(),
        );
    }

    let is_wrong_everywhere = lossy
        .iter()
        .all(|row| wrong_engines.contains(&&row.setting.name));
    let engines = if is_wrong_everywhere {
        "every engine"
    } else {
        "some engines"
    };
    Some(format!(
        "Read-modify-write **loses** {few} % of the acknowledged adds with {smallest} clients and {many} \
         % with {largest}. It is fast, but wrong on {engines}."
    ))
}

/// Returns sentences on how goodput changes from the fewest to the most clients, and on contention in PostgreSQL.
fn scaling_findings(rows: &[Row], smallest: u16, largest: u16) -> Vec<String> {
    let growth_of = |mechanism: Mechanism| {
        let grown = rows
            .iter()
            .filter(move |row| row.mechanism == mechanism && row.clients == largest);
        let ratios = grown.filter_map(|row| {
            let same = |other: &&Row| {
                other.clients == smallest
                    && other.mechanism == mechanism
                    && other.setting == row.setting
            };
            Some(row.median_run().goodput() / rows.iter().find(same)?.median_run().goodput())
        });
        format_range(ratios, 2)
    };

    let mut sentences = Vec::new();
    if smallest != largest
        && let (Some(swap), Some(own)) = (
            growth_of(Mechanism::Swap),
            growth_of(Mechanism::KeyPerWriter),
        )
    {
        sentences.push(format!(
            "From {smallest} to {largest} clients, the goodput of compare-and-swap changes by a factor of \
             {swap}, and that of one key per writer by {own}."
        ));
    }

    let postgres = |mechanism: Mechanism| {
        let is_match = |row: &&Row| {
            row.setting.kind == EngineKind::Postgres
                && row.setting.fsync != Some(false)
                && row.mechanism == mechanism
                && row.clients == largest
        };
        rows.iter()
            .find(is_match)
            .map(|row| row.median_run().goodput())
    };
    if let (Some(add), Some(own)) = (
        postgres(Mechanism::Own(Own::AtomicAdd)),
        postgres(Mechanism::KeyPerWriter),
    ) {
        sentences.push(format!(
            "In PostgreSQL, all clients of `v = v + 1` wait for one row. One key per writer has {:.1} \
             times its goodput, with {largest} clients.",
            own / add
        ));
    }
    sentences
}

/// Returns a sentence about the goodput without fsync, if any engine was measured both ways.
fn fsync_cost(rows: &[Row], clients: u16) -> Option<String> {
    let on = rows
        .iter()
        .filter(|row| row.setting.fsync == Some(true) && row.clients == clients);
    let gains = on
        .filter(|row| row.mechanism == Mechanism::KeyPerWriter)
        .filter_map(|row| {
            let without = |other: &&Row| {
                other.setting.fsync == Some(false)
                    && other.setting.name == row.setting.name
                    && other.mechanism == row.mechanism
                    && other.clients == clients
            };
            let gain =
                rows.iter().find(without)?.median_run().goodput() / row.median_run().goodput();
            Some(format!("{} {gain:.1}", row.setting.name))
        });
    let gains: Vec<_> = gains.collect();
    if gains.is_empty() {
        return None;
    }

    Some(format!(
        "Without waiting for the disk, the goodput of one key per writer rises by a factor of: {}. \
             Acknowledged adds may then be lost in a power failure.",
        gains.join(", ")
    ))
}

/// Returns the rows of one engine and fsync mode as a Markdown table with a heading.
fn setting_table(rows: &[Row], setting: &Setting) -> String {
    let mut text = format!("### {setting}\n\n");
    text.push_str(
        "| mechanism | clients | x swap | goodput /s | p50 ms | p99 ms | retries/add | final count |\n",
    );
    text.push_str("| --- | ---: | ---: | ---: | ---: | ---: | ---: | --- |\n");

    for row in rows.iter().filter(|row| row.setting == *setting) {
        let run = row.median_run();
        let ratio = ratio_to_swap(rows, row).map_or("-".to_owned(), |ratio| format!("{ratio:.2}"));
        let _ = writeln!(
            text,
            "| {} | {} | {ratio} | {:.0} | {:.2} | {:.2} | {:.2} | {} |",
            row.mechanism,
            row.clients,
            run.goodput(),
            millis(run.latency(0.5)),
            millis(run.latency(0.99)),
            run.retries_per_add(),
            row.verdict(),
        );
    }
    text.push('\n');
    text
}

/// Returns an SVG of the goodput with the most clients, for each engine in its first fsync mode.
fn heat_map(rows: &[Row]) -> String {
    let largest = max_clients(rows);
    let settings: Vec<&Setting> = EngineKind::REAL
        .iter()
        .filter_map(|kind| {
            rows.iter()
                .map(|row| &row.setting)
                .find(|setting| setting.kind == *kind)
        })
        .collect();
    let cells: Vec<Vec<(String, usize)>> = settings
        .iter()
        .map(|setting| {
            COLUMNS
                .iter()
                .map(|mechanisms| cell(rows, setting, mechanisms, largest))
                .collect()
        })
        .collect();

    let names: Vec<String> = settings
        .iter()
        .map(|setting| setting.kind.to_string())
        .collect();
    let title = format!(
        "Goodput with {largest} clients on one counter: adds a second, and times compare-and-swap"
    );
    let columns = COLUMN_TITLES.map(str::to_owned);
    plot::map(
        "engines",
        "",
        (title.as_str(), "", ""),
        (columns.as_slice(), names.as_slice()),
        &cells,
    )
    .svg
}

/// Returns the text and the colour number of a cell.
///
/// Green is at least four times the goodput of compare-and-swap, blue at least as much, orange less. Red is a wrong
/// count.
fn cell(
    rows: &[Row],
    setting: &Setting,
    mechanisms: &[Mechanism],
    clients: u16,
) -> (String, usize) {
    // Colour numbers of the style sheet of `quipu_study::plot`.
    const BLUE: usize = 1;
    const ORANGE: usize = 3;
    const RED: usize = 4;
    const GREEN: usize = 6;
    const NONE: usize = 8;

    let is_match = |row: &&Row| {
        row.setting == *setting && row.clients == clients && mechanisms.contains(&row.mechanism)
    };
    let Some(row) = rows.iter().find(is_match) else {
        return ("not offered".to_owned(), NONE);
    };

    let ratio = ratio_to_swap(rows, row).unwrap_or(0.0);
    let colour = match ratio {
        _ if !row.is_right() => RED,
        4.0.. => GREEN,
        0.995.. => BLUE,
        _ => ORANGE,
    };

    let wrong = if row.is_right() { "" } else { ", wrong" };
    let goodput = row.median_run().goodput();
    let short = if goodput >= 1000.0 {
        format!("{:.1} k", goodput / 1000.0)
    } else {
        format!("{goodput:.0}")
    };
    (format!("{short}/s, x {ratio:.1}{wrong}"), colour)
}

fn max_clients(rows: &[Row]) -> u16 {
    rows.iter().map(|row| row.clients).max().unwrap_or(0)
}

/// Formats the minimum and the maximum as `2.1 to 9.3`, or as one number if they look equal. `None` without values.
fn format_range(values: impl Iterator<Item = f64>, decimals: usize) -> Option<String> {
    let mut min = f64::INFINITY;
    let mut max = f64::NEG_INFINITY;
    for value in values {
        min = min.min(value);
        max = max.max(value);
    }
    if !min.is_finite() {
        return None;
    }

    let from = format!("{min:.decimals$}");
    let to = format!("{max:.decimals$}");
    Some(if from == to {
        from
    } else {
        format!("{from} to {to}")
    })
}
