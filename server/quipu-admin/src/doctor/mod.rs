//! `quipu doctor`: asks all sites of a cluster, and reports races, faults and unsafe settings.
//!
//! - `survey.rs` collects the answers of the sites.
//! - `report.rs` has the findings, and formats them. `command.rs` builds the commands that they suggest.
//! - Each other file derives the findings of one topic from the answers, without I/O.

mod command;
mod health;
mod races;
mod ranges;
mod report;
mod restores;
mod routes;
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
        settings::drift(survey),
        ranges::check(survey),
        restores::check(survey),
        health::check(survey),
        routes::check(survey),
        stocks::check(survey),
        races::check(survey, ignored),
        settings::check(survey),
    ];
    Report::new(survey, findings.into_iter().flatten().collect())
}
