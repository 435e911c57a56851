//! The report's section on the cost model: the errors of its predictions, and the reasons for those above ten percent.
//!
//! A *law* is the model's formula for one mechanism. A [`Check`] compares one prediction with its measurement.

use std::collections::BTreeMap;

use crate::mechanism::Mechanism;
use crate::sweep::{Check, Section, TOLERANCE};
use crate::table::{Cell, Table, one_decimal};

pub(super) fn section(checks: &[Check]) -> Section {
    let mut all = Table::new(
        "laws",
        "The error of every prediction, in percent of the measurement.",
        &["section", "mechanism", "setting", "law off by %"],
    )
    .in_file_only();
    let mut by_kind: BTreeMap<(Mechanism, &str), Vec<f64>> = BTreeMap::new();
    let mut outliers = Table::new(
        "laws-off",
        "The predictions with an error above ten percent.",
        &[
            "section",
            "mechanism",
            "setting",
            "law off by %",
            "off without timeouts %",
            "why",
        ],
    )
    .with_excerpt(
        &[
            "section",
            "mechanism",
            "setting",
            "law off by %",
            "off without timeouts %",
        ],
        &[],
    );
    // One paragraph for each distinct reason, however many outliers it explains.
    let mut reasons: Vec<String> = Vec::new();

    for check in checks {
        let row = vec![
            check.section.into(),
            check.mechanism.name().into(),
            check.setting.clone().into(),
            one_decimal(check.error_percent),
        ];
        by_kind
            .entry((check.mechanism, check.section))
            .or_default()
            .push(check.error_percent.abs());
        if check.error_percent.abs() > TOLERANCE {
            let why = reason_for_error(check).unwrap_or("not explained");
            let reason = format!("**{}.** {why}", check.mechanism.name());
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }

            let without_timeouts = check.error_without_timeouts.map_or(Cell::None, one_decimal);
            outliers.push_row(
                row.iter()
                    .cloned()
                    .chain([without_timeouts, why.into()])
                    .collect(),
            );
        }
        all.push_row(row);
    }

    let mut summary = Table::new(
        "laws-summary",
        "Errors by mechanism and section.",
        &[
            "mechanism",
            "section",
            "predictions",
            "within 10 %",
            "median off by %",
            "worst off by %",
        ],
    )
    .linked_from_readme();
    let mut within = 0;
    for ((mechanism, section), mut errors) in by_kind {
        errors.sort_by(f64::total_cmp);
        let within_tolerance = errors.partition_point(|error| *error <= TOLERANCE);
        within += within_tolerance;
        summary.push_row(vec![
            mechanism.name().into(),
            section.into(),
            (errors.len() as u64).into(),
            (within_tolerance as u64).into(),
            one_decimal(errors[errors.len() / 2]),
            one_decimal(errors.last().copied().unwrap_or(0.0)),
        ]);
    }

    let mut text = vec![
        "The cost model has one formula, or law, per mechanism; nothing in it is fitted to the measurements. For \
         CRDTs, leader and quorum, the law sums the deliveries, round trips and fsyncs of an add. The lock is one \
         queue per counter, solved by mean value analysis. A CAS fails with the probability that another add lands \
         between its read and its swap. Full-state gossip is a Markov chain that is solved exactly."
            .to_owned(),
        format!(
            "Of {} predictions, {within} are within ten percent of the measured goodput or convergence time. Any \
             larger error has its reason below.",
            checks.len()
        ),
    ];
    text.extend(reasons);

    Section {
        id: "laws",
        title: "Cost model: predictions and their errors",
        text,
        pictures: Vec::new(),
        tables: vec![outliers, summary, all],
    }
}

/// The reason why a law is off by more than the tolerance, if it is known.
pub(super) fn reason_for_error(check: &Check) -> Option<&'static str> {
    use Mechanism::{CrdtFull, LockFenced, LockUnfenced, Optimistic, Quorum};

    Some(match (check.mechanism, check.section) {
        (Optimistic, "contention" | "crossover") if check.error_percent < 0.0 => {
            "Operations are abandoned after 4 s, but the law assumes that users retry until they succeed. Where \
             waits approach 4 s, users leave the hottest counter, and more adds succeed at the others. Without \
             timeouts, nearly all users wait for the hottest counter, and their reads are no longer random, as the \
             law assumes. It then predicts slightly too much."
        }
        (Optimistic, "contention") if matches!(check.clients, Some(2 | 4 | 8)) => {
            "The law assumes random reads. With few users on one counter, reads are synchronized: a refused client \
             reads again at a time that depends on the other client's swap."
        }
        (LockFenced | LockUnfenced, "contention" | "crossover") => {
            "Mean value analysis with half a hold for the one in progress is an approximation for holds of constant \
             length. It predicts too little for few users or short queues, and it ignores the timeout of 4 s."
        }
        (Quorum, "durability") => {
            "The law adds up four waits for disks as if they were independent. They are not: the messages that one \
             sync releases arrive at the next node together and share its next sync."
        }
        (CrdtFull, "convergence") => {
            "The mean of so few exponentially distributed waits is itself uncertain by several percent."
        }
        _ => return None,
    })
}
