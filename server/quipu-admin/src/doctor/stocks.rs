//! Findings about the units of stocks that no site can sell.

use std::collections::BTreeMap;

use serde_json::json;

use super::report::Severity::{Note, Warning};
use super::report::{Finding, counted};
use super::survey::Survey;

/// The number of keys in the text. JSON has all that the sites have listed.
const MAX_SHOWN: usize = 20;

const REMEDY: &str = "They belong to a data directory that was lost, replaced or forgotten, or were added during a \
    deletion. Sales that reached no other site are not deducted. If you have already refilled the stocks with ADD, \
    write the units off with --discard. Otherwise put them on sale again:";

pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let counting = survey.names_where(|site| site.lost_stock.is_counting);
    let counting = counting.map(|names| {
        let summary = format!("the count of lost stock at {names} is from an earlier scan");
        Finding::new(Note, "stock", summary, "")
    });
    lost_units(survey).into_iter().chain(counting).collect()
}

fn lost_units(survey: &Survey) -> Option<Finding> {
    let first = survey.sites.iter().find(|site| site.lost_stock.keys > 0)?;
    let reports = || survey.sites.iter().map(|site| &site.lost_stock);

    // All holders of a range report the same stocks.
    let stocks: BTreeMap<_, _> = reports()
        .flat_map(|report| &report.listed)
        .map(|(database, key, units)| ((*database, key), *units))
        .collect();
    let listed_units = stocks.values().copied().fold(0, u64::saturating_add);
    let units = reports().fold(listed_units, |most, report| most.max(report.units));
    let keys = reports().fold(stocks.len() as u64, |most, report| most.max(report.keys));
    let is_partial = reports().any(|report| report.keys > report.listed.len() as u64);

    let mut shown: Vec<_> = stocks
        .iter()
        .take(MAX_SHOWN)
        .map(|((database, key), units)| match database {
            0 => format!("{key} ({units})"),
            _ => format!("{key} in database {database} ({units})"),
        })
        .collect();
    if keys > shown.len() as u64 {
        shown.push("and more; see --json".to_owned());
    }

    let summary = format!(
        "no site can sell {}{} of {}",
        if is_partial { "at least " } else { "" },
        counted(units, "lost unit"),
        counted(keys, "stock")
    );
    let mut finding = Finding::new(Warning, "stock", summary, &shown.join(", "));
    finding.details.push(REMEDY.to_owned());
    finding.command = Some(survey.command("reclaim", &first.address));

    let rows = stocks.iter().map(
        |((database, key), units)| json!({ "database": database, "key": key, "units": units }),
    );
    finding.fields.insert("stocks".to_owned(), rows.collect());
    Some(finding)
}
