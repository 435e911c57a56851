//! The results as Markdown tables with aligned columns.
//!
//! A *peer* is another library with which Quipu is compared. A *task* is the work that one row measures.

use std::fmt::Write as _;

use crate::row::{OURS, Role, Target, Unit};
use crate::run::{Measured, Measurement};

/// Renders all rows by group, in the order of `groups`, with the notes of each group.
pub fn render(groups: &[(&'static str, &'static str)], rows: &[Measured]) -> String {
    let mut text = String::new();
    for (group, notes) in groups {
        let of_group: Vec<&Measured> = rows.iter().filter(|row| row.group == *group).collect();
        if !of_group.is_empty() {
            let _ = write!(text, "## {group}\n\n{}", table(&of_group));
            let _ = writeln!(text, "\n{}", wrap(notes));
        }
    }
    text
}

/// Wraps the notes at 120 characters.
fn wrap(notes: &str) -> String {
    let mut text = String::new();
    let mut length = 0;
    for word in notes.split_whitespace() {
        let (separator, start) = if length == 0 {
            ("", 0)
        } else {
            (" ", length + 1)
        };
        if start + word.chars().count() > 120 {
            let _ = write!(text, "\n{word}");
            length = word.chars().count();
        } else {
            let _ = write!(text, "{separator}{word}");
            length = start + word.chars().count();
        }
    }

    text.push('\n');
    text
}

/// Returns a line for each peer that failed at a task, with its error.
pub fn failed(rows: &[Measured]) -> Vec<String> {
    let of_row = |row: &Measured| {
        let task = format!("{}: {}", row.group, row.work);
        let failed = row.failed.clone().into_iter();
        failed.map(move |(library, error)| format!("{library} at {task}: {error}"))
    };
    rows.iter().flat_map(of_row).collect()
}

/// Returns a line for each task that missed a target, with all its targets.
pub fn missed(rows: &[Measured]) -> Vec<String> {
    let missed = rows.iter().filter(|row| row.is_met() == Some(false));
    missed
        .map(|row| format!("{}: {} ({})", row.group, row.work, format_targets(row)))
        .collect()
}

/// Formats the rows of one group, with a column for each library that occurs in them.
fn table(rows: &[&Measured]) -> String {
    let mut libraries = vec![OURS];
    for measurement in rows.iter().flat_map(|row| &row.results) {
        if !libraries.contains(&measurement.library) {
            libraries.push(measurement.library);
        }
    }

    let mut lines = vec![
        ["work"]
            .into_iter()
            .chain(libraries.iter().copied())
            .chain(["best peer / quipu", "target", "met"])
            .map(str::to_owned)
            .collect(),
    ];
    lines.extend(rows.iter().map(|row| cells(row, &libraries)));
    format_aligned(&lines)
}

fn cells(row: &Measured, libraries: &[&str]) -> Vec<String> {
    let mut cells = vec![row.work.clone()];
    cells.extend(libraries.iter().map(|library| {
        let failed = row.failed.iter().any(|(name, _)| name == library);
        let none = if failed { "failed" } else { "-" };
        row.measurement(library).map_or_else(
            || none.to_owned(),
            |measurement| format_measurement(measurement, row.unit),
        )
    }));

    cells.push(row.ratio().map_or_else(|| "-".to_owned(), format_ratio));
    cells.push(format_targets(row));
    cells.push(match row.is_met() {
        Some(true) => "yes".to_owned(),
        Some(false) => "NO".to_owned(),
        None => "-".to_owned(),
    });
    cells
}

/// Formats lines of cells as a Markdown table with padded columns. The first line is the header.
fn format_aligned(lines: &[Vec<String>]) -> String {
    let columns = lines.first().map_or(0, Vec::len);
    let width = |column: usize| {
        lines
            .iter()
            .map(|line| line[column].chars().count())
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();

    let mut text = String::new();
    for (index, line) in lines.iter().enumerate() {
        for (column, cell) in line.iter().enumerate() {
            let _ = write!(text, "| {cell:<width$} ", width = widths[column]);
        }
        text.push_str("|\n");
        if index == 0 {
            let rule: Vec<String> = widths.iter().map(|width| "-".repeat(width + 2)).collect();
            let _ = writeln!(text, "|{}|", rule.join("|"));
        }
    }
    text
}

/// Formats the median. A time also gets its spread: half the range of the samples, as a percentage of the median.
fn format_measurement(measurement: &Measurement, unit: Unit) -> String {
    let bound = if measurement.role == Role::AtLeast {
        "≥ "
    } else {
        ""
    };
    let value = format_value(measurement.median, unit);
    let spread = match (unit, measurement.samples) {
        (Unit::Time, 1) => " (once)".to_owned(),
        (Unit::Time, _) if measurement.median > 0.0 => {
            format!(
                " ±{:.0}%",
                (measurement.highest - measurement.lowest) / 2.0 / measurement.median * 100.0
            )
        }
        _ => String::new(),
    };
    format!("{bound}{value}{spread}")
}

/// Formats a value with a unit that suits its size.
pub fn format_value(value: f64, unit: Unit) -> String {
    match unit {
        Unit::Time if value < 999.5 => format!("{} ns", three_digits(value)),
        Unit::Time if value < 999.5e3 => format!("{} µs", three_digits(value / 1e3)),
        Unit::Time if value < 999.5e6 => format!("{} ms", three_digits(value / 1e6)),
        Unit::Time => format!("{} s", three_digits(value / 1e9)),
        Unit::Bytes if value < 9_999.5 => format!("{value:.0} B"),
        Unit::Bytes if value < 999.5e3 => format!("{} kB", three_digits(value / 1e3)),
        Unit::Bytes => format!("{} MB", three_digits(value / 1e6)),
        Unit::BytesEach => format!("{} B", three_digits(value)),
        Unit::Percent => format!("{} %", three_digits(value)),
    }
}

/// Formats a value with up to two decimals, which gives three significant digits from 1 to 999.
pub(crate) fn three_digits(value: f64) -> String {
    let after_point = match value {
        small if small < 9.995 => 2,
        middle if middle < 99.95 => 1,
        _ => 0,
    };
    format!("{value:.after_point$}")
}

fn format_ratio(ratio: f64) -> String {
    format!("{}x", three_digits(ratio))
}

fn format_targets(row: &Measured) -> String {
    if row.targets.is_empty() {
        return "-".to_owned();
    }
    let descriptions = row.targets.iter().map(|target| match target {
        Target::Fastest if row.unit == Unit::Time => "fastest".to_owned(),
        Target::Fastest => "smallest".to_owned(),
        Target::WithinBest(times) => format!("≤ {times} x best peer"),
        Target::WithinFloor(times, floor) => format!("≤ {times} x {floor}"),
        Target::AtMost(limit) => format!("≤ {}", format_value(*limit, row.unit)),
        Target::TimesLess(times, peer) if (*times - 1.0).abs() < f64::EPSILON => {
            format!("below {peer}")
        }
        Target::TimesLess(times, peer) => format!("{peer} / {times}"),
    });
    descriptions.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measurement(library: &'static str, role: Role, median: f64, samples: usize) -> Measurement {
        Measurement {
            library,
            role,
            median,
            lowest: median * 0.9,
            highest: median * 1.1,
            samples,
        }
    }

    #[test]
    fn values_have_three_digits_and_a_unit_that_suits_them() {
        assert_eq!(format_value(0.412, Unit::Time), "0.41 ns");
        assert_eq!(format_value(51_630.0, Unit::Time), "51.6 µs");
        assert_eq!(format_value(999_600.0, Unit::Time), "1.00 ms");
        assert_eq!(format_value(6.99e9, Unit::Time), "6.99 s");
        assert_eq!(format_value(106_243.0, Unit::Bytes), "106 kB");
        assert_eq!(format_value(255.0, Unit::Bytes), "255 B");
    }

    #[test]
    fn a_row_shows_each_library_the_ratio_and_the_verdict() {
        let results = vec![
            measurement("crdts", Role::Library, 3000.0, 5),
            measurement("quipu", Role::Library, 1000.0, 5),
            measurement("yrs", Role::AtLeast, 9e9, 1),
        ];
        let row = Measured {
            group: "Counters",
            work: "join".to_owned(),
            unit: Unit::Time,
            results,
            targets: vec![Target::Fastest, Target::AtMost(500.0)],
            failed: Vec::new(),
        };

        let text = render(&[("Counters", "")], &[row]);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "## Counters");
        assert_eq!(
            lines[4],
            "| join | 1.00 µs ±10% | 3.00 µs ±10% | ≥ 9.00 s (once) | 3.00x             | fastest, ≤ 500 ns | NO  |"
        );
    }
}
