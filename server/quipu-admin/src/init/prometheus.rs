//! The configuration of a Prometheus that scrapes all sites and evaluates the alerts.

use super::InitError;
use super::directory::Directory;
use super::site::Site;

pub(super) const CONFIG: &str = "prometheus.yml";
const ALERTS: &str = "prometheus-alerts.yml";
const ALERT_RULES: &str = include_str!("templates/prometheus-alerts.yml");

/// The lines of the job for sites with `metrics-login`. The paths are relative to the file.
const LOGIN: &str = "    basic_auth: { username: doctor, password_file: doctor.password }\n";
const TLS: &str = "    scheme: https\n    tls_config: { ca_file: ca.crt }\n";

/// Returns the address of each process of each site.
pub(super) fn targets(sites: &[Site]) -> Vec<String> {
    sites.iter().flat_map(Site::metrics_addresses).collect()
}

/// Creates the missing files, and carries a change of the targets into an existing configuration.
pub(super) fn update(
    files: &mut Directory,
    old: &[String],
    sites: &[Site],
) -> Result<(), InitError> {
    let new = &targets(sites);
    if files.create(ALERTS, || Ok(ALERT_RULES.to_owned()))? != ALERT_RULES {
        files.note(format!(
            "`{ALERTS}` differs from the alerts of this release: to get those, delete it, and run `quipu init`"
        ));
    }

    let access = match sites.iter().find(|site| site.has_metrics_login()) {
        Some(site) if site.uses("site.crt") => [TLS, LOGIN].concat(),
        Some(_) => LOGIN.to_owned(),
        None => String::new(),
    };
    let text = files.create(CONFIG, || Ok(new_config(new, &access)))?;
    if !access.is_empty() && !text.contains("basic_auth") {
        files.note(format!(
            "`{CONFIG}` has no login for the metrics: delete it, and run `quipu init`"
        ));
    }
    if old == new {
        return Ok(());
    }
    let mut lines: Vec<_> = text.split_inclusive('\n').map(str::to_owned).collect();
    let changed = lines.iter_mut().find_map(|line| {
        *line = with_targets(line, old, new)?;
        Some(())
    });
    if changed.is_none() {
        files.note(format!(
            "`{CONFIG}` has no line `targets: […]` with a site, so list these yourself: {}",
            new.join(", ")
        ));
    }
    files.write(CONFIG, &lines.concat())
}

fn new_config(targets: &[String], access: &str) -> String {
    format!(
        "# Run Prometheus with this file, or copy `rule_files` and the job into your own.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [{ALERTS}]

scrape_configs:
  - job_name: quipu
{access}    static_configs:
      - targets: [{}]
",
        format_list(targets.iter().map(String::as_str))
    )
}

/// Changes a line with a list of targets, and keeps the operator's own. Returns `None` unless it has a site.
fn with_targets(line: &str, old: &[String], new: &[String]) -> Option<String> {
    let (before, rest) = line
        .split_once("targets: [")
        .filter(|(before, _)| !before.contains('#'))?;
    let end = rest.split('#').next()?.rfind(']')?;
    let listed = rest[..end]
        .split(',')
        .map(|target| target.trim_matches([' ', '"', '\'']));
    let mut targets: Vec<_> = listed.filter(|target| !target.is_empty()).collect();

    let has = |list: &[String], target: &str| list.iter().any(|own| own == target);
    if !targets
        .iter()
        .any(|target| has(old, target) || has(new, target))
    {
        return None;
    }
    targets.retain(|target| has(new, target) || !has(old, target));
    for target in new {
        if !has(old, target) && !targets.contains(&&**target) {
            targets.push(target);
        }
    }
    Some(format!(
        "{before}targets: [{}{}",
        format_list(targets.into_iter()),
        &rest[end..]
    ))
}

fn format_list<'a>(targets: impl Iterator<Item = &'a str>) -> String {
    let quoted: Vec<_> = targets.map(|target| format!("\"{target}\"")).collect();
    quoted.join(", ")
}
