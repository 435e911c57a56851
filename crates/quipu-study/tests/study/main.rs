//! Tests of the study: mechanisms, cost formulas, advice and report.

mod advice;
mod laws;
mod mechanisms;
mod report;
