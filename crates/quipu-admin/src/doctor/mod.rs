//! `quipu doctor`: asks all sites of a cluster, and reports races, faults and unsafe settings.
//!
//! - `survey.rs` collects the answers of the sites.
//! - `races.rs`, `ranges.rs`, `restores.rs`, `health.rs`, `stocks.rs` and `settings.rs` derive findings from them, without I/O.
//! - `report.rs` has the findings, and formats them.

mod health;
mod races;
mod ranges;
mod report;
mod restores;
mod settings;
mod stocks;
mod survey;
#[cfg(test)]
mod tests;

pub use report::Report;
pub use survey::Survey;

/// Derives all findings from a survey, except the races on keys with an `ignored` prefix.
pub fn diagnose<'a>(survey: &'a Survey, ignored: &[String]) -> Report<'a> {
    let findings = [
        ranges::check(survey),
        restores::check(survey),
        health::check(survey),
        stocks::check(survey),
        races::check(survey, ignored),
        settings::check(survey),
    ];
    Report::new(survey, findings.into_iter().flatten().collect())
}
