//! Findings about the routes between servers, which each server has probed.

use std::collections::{BTreeMap, BTreeSet};

use quipu_server::info::{Connectivity, RouteInfo, RouteState};

use super::report::Finding;
use super::report::Severity::{Note, Warning};
use super::survey::Survey;

/// The address that a server reports for its route to NATS.
const SHARED_LOG: &str = "shared-log";

/// Reports each failure once, with all servers that have it.
pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let mut sources: BTreeMap<&RouteInfo, BTreeSet<&str>> = BTreeMap::new();
    for site in &survey.sites {
        for route in &site.info.routes {
            // A site that is down has its own findings.
            let is_down = site
                .peers(Connectivity::Down)
                .any(|peer| peer.name == route.to)
                && survey
                    .unanswered
                    .iter()
                    .any(|silent| silent.name == route.to);
            // So has a lost connection to the shared log.
            let is_disconnected = route.address == SHARED_LOG && site.lacks_shared_log();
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

fn finding(route: &RouteInfo, sources: BTreeSet<&str>) -> Option<Finding> {
    let RouteInfo {
        to,
        address,
        status,
        problem,
    } = route;
    let (severity, consequence) = match status {
        RouteState::Broken if to == address => (
            Warning,
            "Published messages and HTTP requests need this route",
        ),
        RouteState::Broken => (Warning, "New links need this route"),
        RouteState::OneWay => (Note, "The sites are linked, which needs only one direction"),
        RouteState::Ok | RouteState::Unknown => return None,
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
