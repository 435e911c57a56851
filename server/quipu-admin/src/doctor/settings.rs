//! Findings about settings that are unsafe, or not in effect.

use std::collections::{BTreeMap, BTreeSet};

use quipu_server::info::{Connectivity, DriftInfo};
use quipu_server::{Mode, Policy};

use super::report::Finding;
use super::report::Severity::{self, Note, Warning};
use super::survey::{SiteStatus, Survey};

/// A check that runs on each site's settings, and yields one finding for all sites that fail it.
struct SettingRule {
    severity: Severity,
    check: &'static str,
    /// Returns true if a site has the unsafe setting.
    applies: fn(&SiteStatus, &Survey) -> bool,
    /// The start of the summary. The names of the sites are appended.
    summary: &'static str,
    detail: &'static str,
}

const RULES: &[SettingRule] = &[
    SettingRule {
        severity: Warning,
        check: "password",
        applies: |site, _| {
            (is_public(site) || site.info.public_http == Some(true))
                && site.info.users_without_password > Some(0)
        },
        summary: "other machines can log in without a password at",
        detail: "Set --requirepass, and give a password to each user that ACL LIST shows with nopass.",
    },
    SettingRule {
        severity: Warning,
        check: "secret",
        applies: |site, _| is_public(site) && site.info.cluster_secret == Some(false),
        summary: "there is a public address and no cluster secret at",
        detail: "Any program that reaches the address can join the cluster, and read and change all data. \
                 Give all sites the same --secret.",
    },
    SettingRule {
        severity: Note,
        check: "tls",
        applies: |site, _| {
            let has_plain_link = site
                .peers(Connectivity::Up)
                .any(|peer| peer.tls == Some(false));
            is_public(site)
                && (site.info.tls_certificate == Some(false)
                    || has_plain_link && site.info.shared_log.is_none())
        },
        summary: "connections from other machines are not encrypted at",
        detail: "Unless the network is private, set --tls-cert-file, --tls-key-file and --tls-cluster yes.",
    },
];

/// Commands that show that a cluster holds locks or queues. Statistics do not tell `SET NX` from `SET`, but
/// most locks are released by a script.
const LOCKS_AND_QUEUES: &str = "setnx eval evalsha fcall quipu.fence lpop rpop lmpop lmove rpoplpush blpop \
                                brpop blmpop blmove brpoplpush zpopmin zpopmax bzpopmin bzpopmax \
                                xreadgroup";

/// Returns the findings about unsafe settings.
pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let apply = |rule: &SettingRule| {
        let sites = survey.names_where(|site| (rule.applies)(site, survey))?;
        Some(Finding::new(
            rule.severity,
            rule.check,
            format!("{} {sites}", rule.summary),
            rule.detail,
        ))
    };
    let others = [
        evicted_locks(survey),
        unequal_memory(survey),
        unprotected_queues(survey),
    ];
    RULES.iter().map(apply).chain(others).flatten().collect()
}

/// Reports each difference between settings and the truth once, with the servers that have found it.
pub(super) fn drift(survey: &Survey) -> Vec<Finding> {
    let mut servers: BTreeMap<&DriftInfo, Vec<&str>> = BTreeMap::new();
    for site in &survey.sites {
        for drift in &site.info.drifts {
            servers.entry(drift).or_default().push(site.server_name());
        }
    }

    let finding = |(drift, servers): (&DriftInfo, Vec<&str>)| {
        let DriftInfo {
            check,
            problem,
            cure,
        } = drift;
        let mut finding = Finding::new(Warning, "drift", problem.clone(), cure);
        let reporters = format!("Reported by {}.", servers.join(", "));
        finding.details.push(reporters);
        finding
            .fields
            .insert("subject".to_owned(), check.as_str().into());

        // The server cannot know the address and the login with which it is reached.
        let arguments = cure
            .split('`')
            .find_map(|it| it.strip_prefix("quipu home "))
            // Scripts run these commands, so none may undo an operator's choice of a stronger mode.
            .filter(|it| !it.contains("--mode ") || it.ends_with("--mode strong"));
        finding.command = (arguments.zip(survey.sites.first()))
            .map(|(arguments, site)| survey.command(&format!("home {arguments}"), &site.address));
        finding
    };
    servers.into_iter().map(finding).collect()
}

/// Reports queues whose pops run at an elected home, but whose pushes are plain writes with a single copy.
fn unprotected_queues(survey: &Survey) -> Option<Finding> {
    const MAX_NAMES: usize = 5;
    let mut keys = BTreeSet::new();
    for site in survey
        .sites
        .iter()
        .filter(|site| site.info.home_elected == Some(true))
    {
        keys.extend(
            site.info
                .queues
                .iter()
                .map(|queue| queue.key.as_str())
                .filter(|key| site.mode_of(key).1 == Mode::Decisions),
        );
    }

    if keys.is_empty() {
        return None;
    }

    let names: Vec<_> = keys
        .into_iter()
        .take(MAX_NAMES)
        .map(|key| format!("{key:?}"))
        .collect();
    let detail = "LPUSH and XADD are plain writes. A site that is cut off acknowledges them, and loses them with \
                  its disk. Make the queues strong, with `quipu home --for PACKAGE` or with `--prefix PREFIX \
                  --mode strong`.";
    let summary = format!(
        "new jobs have only one copy in queues such as {}",
        names.join(", ")
    );
    Some(Finding::new(Note, "queue", summary, detail))
}

/// Reports an eviction policy in a cluster whose clients use locks or queues, at any site.
fn evicted_locks(survey: &Survey) -> Option<Finding> {
    if !has_locks(survey) {
        return None;
    }
    let sites = survey.names_where(evicts)?;

    // An `allkeys` policy also evicts keys without a TTL.
    let evicts_all =
        |site: &SiteStatus| evicts(site) && matches!(site.info.maxmemory_policy, Policy::All(_));
    let (severity, detail) = if survey.sites.iter().any(evicts_all) {
        (
            Warning,
            "Clients use locks, queues or scripts, and an eviction removes any key at all sites. Choose a \
             volatile policy and set TTLs only on cached keys, or run the cache as a separate cluster.",
        )
    } else {
        (
            Note,
            "Clients use locks, queues or scripts. A lock has a TTL, so it can be evicted and get a second \
             holder. Run the cache as a separate cluster if that matters.",
        )
    };
    Some(Finding::new(
        severity,
        "eviction",
        format!("locks or queues can be evicted at {sites}"),
        detail,
    ))
}

/// Reports sites that evict keys while others have more memory or no eviction policy.
fn unequal_memory(survey: &Survey) -> Option<Finding> {
    // Read replicas and witnesses evict nothing, and servers of different ranges have different data.
    let is_comparable = |site: &&SiteStatus| {
        !site.is_read_replica() && !site.is_witness() && !site.info.cluster_enabled
    };
    let sites = survey.names_where(|site| {
        let keeps_more =
            |other: &SiteStatus| !evicts(other) || other.info.maxmemory > site.info.maxmemory;
        evicts(site)
            && is_comparable(&site)
            && survey.sites.iter().filter(is_comparable).any(keeps_more)
    })?;

    let summary = format!("keys that other sites would keep are evicted at {sites}");
    let detail = "An eviction deletes the key at all sites. Give all sites the same --maxmemory and \
                  --maxmemory-policy.";
    Some(Finding::new(Warning, "eviction", summary, detail))
}

fn is_public(site: &SiteStatus) -> bool {
    site.info.public_address == Some(true)
}

fn evicts(site: &SiteStatus) -> bool {
    site.info.maxmemory > 0 && site.info.maxmemory_policy != Policy::None
}

/// Returns true if the clients of any site have run one of [`LOCKS_AND_QUEUES`]. Any script counts, unless it was
/// called by a read-only command such as `EVAL_RO`.
fn has_locks(survey: &Survey) -> bool {
    LOCKS_AND_QUEUES.split_whitespace().any(|command| {
        let mut sites = survey.sites.iter();
        sites.any(|site| site.info.called_commands.contains(command))
    })
}
