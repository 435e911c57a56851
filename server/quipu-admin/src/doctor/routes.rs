//! Findings about the routes between servers, which each server has probed.

use std::collections::{BTreeMap, BTreeSet};

use super::report::Finding;
use super::report::Severity::{Note, Warning};
use super::survey::{Survey, subfield};

/// The address that a server reports for its route to NATS.
const SHARED_LOG: &str = "shared-log";

/// Reports each failure once, with all servers that have it.
pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let mut sources: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for site in &survey.sites {
        for route in (0..site.info.len()).map_while(|index| site.info.get(&format!("route{index}")))
        {
            // A site that is down has its own findings.
            let to = subfield(route, "to");
            let is_down = site.links().any(|link| link.to == to && !link.is_up)
                && survey.unanswered.iter().any(|silent| silent.name == to);
            // So has a lost connection to the shared log.
            let is_disconnected =
                subfield(route, "address") == SHARED_LOG && site.lacks_shared_log();
            if !is_down && !is_disconnected {
                sources.entry(route).or_default().insert(site.server_name());
            }
        }
    }

    let routes = sources.into_iter();
    routes
        .filter_map(|(route, sources)| finding(route, sources))
        .collect()
}

fn finding(route: &str, sources: BTreeSet<&str>) -> Option<Finding> {
    let [to, address, status, problem] =
        ["to", "address", "status", "problem"].map(|name| subfield(route, name));
    let (severity, consequence) = match status {
        "broken" if to == address => (
            Warning,
            "Published messages and HTTP requests need this route",
        ),
        "broken" => (Warning, "New links need this route"),
        "one_way" => (Note, "The sites are linked, which needs only one direction"),
        _ => return None,
    };

    let sources = Vec::from_iter(sources).join(", ");
    let summary = format!("the route from {sources} to {to} is broken");
    let suspects = if address == SHARED_LOG {
        "--shared-log, the firewall, the credentials"
    } else {
        "its --announce, the firewall, the secret"
    };
    let detail = format!(
        "{address}: {problem}. {consequence}. If that server runs, check {suspects} and the certificates."
    );
    Some(Finding::new(severity, "route", summary, &detail))
}
