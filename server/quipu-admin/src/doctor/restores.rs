//! The finding that a sharded cluster was restored only in part.

use std::collections::BTreeSet;

use quipu_server::format_ranges;

use super::report::Finding;
use super::report::Severity::{Note, Warning};
use super::survey::Survey;

/// The time after a restore for which the finding is a warning, in seconds. The missing backups may not exist.
const WARNING_PERIOD: u64 = 7 * 24 * 3600;

/// Reports the served ranges that were left out when others were restored as a new cluster.
pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let (mut restored, mut served) = (BTreeSet::new(), BTreeSet::new());
    for site in &survey.sites {
        restored.extend(site.info.ranges_restored.iter().flatten().copied());
        served.extend(site.info.ranges_caught_up.iter().flatten().copied());
    }

    let left_out = &served - &restored;
    let ages = survey
        .sites
        .iter()
        .filter_map(|site| site.info.restore_age_seconds);
    let Some(age) = ages.min().filter(|_| !left_out.is_empty()) else {
        return Vec::new();
    };

    let summary = format!(
        "the cluster was restored without the ranges {}",
        format_ranges(&left_out)
    );
    let detail = format!(
        "Only the ranges {} come from a backup, so the earlier keys of the others may be missing. Stop all servers, \
         restore the other ranges with `quipu restore --new-cluster`, and start with an empty shared log.",
        format_ranges(&restored)
    );
    let severity = if age < WARNING_PERIOD { Warning } else { Note };
    vec![Finding::new(severity, "restore", summary, &detail)]
}
