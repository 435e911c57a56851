//! The short form of the results, which `README.md` publishes: Quipu beside the best other library.

use std::fmt::Write as _;

use crate::run::Measured;
use crate::table::{format_value, three_digits};

/// The editing session whose results are shown. The others appear only in the range of the factors.
const SESSION: &str = "automerge-paper";

/// The start of the names of the groups that have a row for each editing session.
const TEXT: &str = "Text: ";

/// Renders a table for the data types, and one for text. Rows without another library are left out.
pub fn render(rows: &[Measured]) -> String {
    let mut types =
        "| work | quipu-crdt | best other library | factor |\n|---|---|---|---|\n".to_owned();
    let mut texts = format!(
        "| text: {SESSION} | quipu-crdt | best other library | factor | factor in all sessions |\n|---|---|---|---|---|\n"
    );

    for row in rows {
        let Some(cells) = comparison(row) else {
            continue;
        };
        match row.group.strip_prefix(TEXT) {
            None => {
                let _ = writeln!(types, "| {}: {} | {cells} |", row.group, row.work);
            }
            Some(work) if row.work == SESSION => {
                let _ = writeln!(texts, "| {work} | {cells} | {} |", range(rows, row.group));
            }
            Some(_) => {}
        }
    }
    format!("{types}\n{texts}")
}

/// The cells with our result, the best other one, and their ratio.
fn comparison(row: &Measured) -> Option<String> {
    let best = row.best_peer()?;
    Some(format!(
        "{} | {} ({}) | {}",
        format_value(row.ours()?.median, row.unit),
        format_value(best.median, row.unit),
        best.library,
        format_factor(row.ratio()?)
    ))
}

/// The lowest and the highest factor of a group.
fn range(rows: &[Measured], group: &str) -> String {
    let sessions = rows.iter().filter(|row| row.group == group);
    let factors = sessions.filter_map(Measured::ratio);

    let lowest = factors.clone().fold(f64::INFINITY, f64::min);
    let highest = factors.fold(0.0, f64::max);
    format!("{} to {}", format_factor(lowest), format_factor(highest))
}

/// Formats a factor, in bold if the other library is better.
fn format_factor(factor: f64) -> String {
    let emphasis = if factor < 1.0 { "**" } else { "" };
    format!("{emphasis}{}{emphasis}", three_digits(factor))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::{OURS, Role, Unit};
    use crate::run::Measurement;

    fn row(group: &'static str, work: &str, peer: f64) -> Measured {
        let measurement = |(library, median)| Measurement {
            library,
            role: Role::Library,
            median,
            lowest: median,
            highest: median,
            samples: 1,
        };
        Measured {
            group,
            work: work.to_owned(),
            unit: Unit::Bytes,
            results: [(OURS, 10.0), ("yrs", peer)].map(measurement).into(),
            targets: Vec::new(),
            failed: Vec::new(),
        }
    }

    #[test]
    fn a_loss_in_any_session_is_shown() {
        let text = render(&[
            row("OR-Set", "bytes", 7.0),
            row("Text: save", "rustcode", 5.0),
            row("Text: save", SESSION, 20.0),
        ]);

        assert!(text.contains("| OR-Set: bytes | 10 B | 7 B (yrs) | **0.70** |\n"));
        assert!(text.ends_with("| save | 10 B | 20 B (yrs) | 2.00 | **0.50** to 2.00 |\n"));
    }
}
