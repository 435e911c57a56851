//! Findings about the ranges of a sharded cluster.

use quipu_server::format_ranges;

use super::report::Finding;
use super::report::Severity::Warning;
use super::survey::{SiteStatus, Survey};

/// Returns the findings about unserved slots and the stored assignment.
pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let unrecorded = survey.sites.iter().filter_map(unrecorded_assignment);
    unserved_slots(survey)
        .into_iter()
        .chain(unrecorded)
        .collect()
}

/// Reports the view of the server that misses the most slots.
fn unserved_slots(survey: &Survey) -> Option<Finding> {
    let site = survey
        .sites
        .iter()
        .max_by_key(|site| site.info.slots_unserved)?;
    let Some(slots @ 1..) = site.info.slots_unserved else {
        return None;
    };

    let ranges = format_ranges(site.info.ranges_unserved.iter().flatten());
    let summary = format!("{slots} slots have no server: the ranges {ranges}");
    let cure = match site.info.machines_missing.join(",").as_str() {
        _ if site.info.shared_log_problem.is_some() => {
            "Repair its connection to NATS first, through which it finds the other servers"
                .to_owned()
        }
        "" => format!("Start a server with --hold {ranges}"),
        names => {
            format!("They belong to {names}. Start that server, or a new one with the same --site")
        }
    };
    let detail = format!(
        "Their keys fail at {}. {cure}. A running server takes them if you add them with CONFIG SET hold.",
        site.name()
    );
    Some(Finding::new(Warning, "slots", summary, &detail))
}

fn unrecorded_assignment(site: &SiteStatus) -> Option<Finding> {
    let problem = site.info.assignment_problem.as_ref()?;
    let detail = if site.info.assignment_denied == Some(false) {
        "No range can move to or from this server. Check that NATS works, and has room for the stream NAME-layout."
    } else {
        "A replacement of this machine would not get the ranges that were moved to it. Check that NATS allows the stream \
         NAME-layout."
    };
    Some(Finding::new(
        Warning,
        "assignment",
        format!("at {}, {problem}", site.name()),
        detail,
    ))
}
