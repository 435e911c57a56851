//! Findings about the state of a cluster: its links, homes, clocks, disks and memory.

use std::collections::{BTreeMap, BTreeSet};

use quipu_server::info::{ClockStatus, Connectivity, ServerStatus};
use quipu_server::migration::OK_WITH_WARNING;
use quipu_server::{Policy, SpaceLevel};

use super::report::Finding;
use super::report::Severity::{Note, Unknown, Warning};
use super::survey::{SiteStatus, Survey};
use crate::units::format_size;

/// The replication lag above which a linked site is reported, in bytes.
const MAX_LAG: u64 = 10_000_000;

/// The clock skew between two sites above which it is reported. Sites themselves tolerate ten seconds.
const MAX_SKEW_MS: u64 = 1000;

/// The number of recent leader changes that is reported. A rolling restart causes fewer.
const UNSTABLE_LEADER_CHANGES: usize = 6;

/// Returns the findings about the state of the cluster.
pub(super) fn check(survey: &Survey) -> Vec<Finding> {
    let mut findings = unchecked_sites(survey);
    findings.extend(home_problems(survey));
    findings.extend(inherited_mode(survey));
    findings.extend(fixed_home(survey));
    findings.extend(missing_voter(survey));
    findings.extend(unstable_leader(survey));
    findings.extend(missing_links(survey));
    findings.extend(shared_log_risks(survey));
    findings.extend(clock_skew(survey));
    findings.extend(stream_id_collision(survey));

    for site in &survey.sites {
        findings.extend(lagging_peers(site));
        findings.extend(retention_near_limit(site));
        findings.extend(weakened_channels(site));
        findings.extend(incomplete_migration(site));
        findings.extend(wrong_clock(site));
        findings.extend(disk_errors(site));
        findings.extend(low_disk_space(site));
        findings.extend(shared_log_problem(site));
        findings.extend(low_memory(site));
        findings.extend(growing_ids(site));
        findings.extend(loading(site));
    }

    findings.extend(older_format(survey));
    findings.extend(forgotten_early(survey));
    findings
}

/// Reports the forgotten sites for which the WAL can fill a disk.
fn forgotten_early(survey: &Survey) -> Option<Finding> {
    let sites = survey.sites.iter();
    let mut lists = sites.map(|site| site.info.forgotten_before_format_9.join(","));
    let names = lists.find(|names| !names.is_empty())?;

    let summary = format!("these sites were forgotten during an upgrade, and may return: {names}");
    let detail = "They still count for the majority. A site without a majority keeps its write-ahead log, and refuses \
                  writes once its disk is full. Bring them back, or send `QUIPU.EXPEL site` for each one that will \
                  not return.";
    Some(Finding::new(Note, "forgotten", summary, detail))
}

/// Reports the sites for which the cluster keeps writing an older format.
fn older_format(survey: &Survey) -> Option<Finding> {
    let mut lists = survey
        .sites
        .iter()
        .map(|site| site.info.format_kept_for.join(","));
    let names = lists.find(|names| !names.is_empty())?;

    let summary = format!("the cluster keeps an older format for {names}");
    let detail = "These sites run an older Quipu, or are not linked. Newer features are unavailable meanwhile.";
    Some(Finding::new(Note, "format", summary, detail))
}

/// Reports the sites that have not answered, or have rejected some commands.
fn unchecked_sites(survey: &Survey) -> Vec<Finding> {
    let silent = survey.unanswered.iter().map(|site| {
        let detail = format!(
            "{}. If it runs, check it with --server and an address that reaches it.",
            site.reason
        );
        Finding::new(
            Unknown,
            "unchecked",
            format!("{} was not checked", site.name),
            &detail,
        )
    });

    let partial = survey
        .sites
        .iter()
        .filter(|site| !site.gaps.is_empty())
        .map(|site| {
            Finding::new(
                Unknown,
                "unchecked",
                format!("{} was checked in part", site.name()),
                &site.gaps.join("; "),
            )
        });
    silent.chain(partial).collect()
}

/// Returns the sites that can observe the others. Without its shared log, a site would report running sites as lost.
fn observers(survey: &Survey) -> impl Iterator<Item = &SiteStatus> {
    survey.sites.iter().filter(|site| !site.lacks_shared_log())
}

fn home_problems(survey: &Survey) -> Vec<Finding> {
    listed_problems(observers(survey), |info| &info.home_problem, "home")
}

fn shared_log_risks(survey: &Survey) -> Vec<Finding> {
    listed_problems(
        survey.sites.iter(),
        |info| &info.shared_log_warnings,
        "shared-log",
    )
}

/// Reports each problem in a field of `INFO` once, with the sites that see it.
fn listed_problems<'a>(
    sites: impl Iterator<Item = &'a SiteStatus>,
    field: fn(&ServerStatus) -> &[String],
    check: &'static str,
) -> Vec<Finding> {
    let mut problems: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for site in sites {
        for problem in field(&site.info) {
            problems.entry(problem).or_default().push(site.name());
        }
    }

    let finding = |(problem, sites): (&str, Vec<&str>)| {
        Finding::new(
            Warning,
            check,
            problem.to_owned(),
            &format!("Reported by {}.", sites.join(", ")),
        )
    };
    problems.into_iter().map(finding).collect()
}

/// Reports a cluster whose keys all merge, although nobody has chosen that.
fn inherited_mode(survey: &Survey) -> Option<Finding> {
    survey.names_where(|site| site.info.mode_inherited == Some(true))?;
    let summary = "keys merge, because the cluster is older than the default `strong`".to_owned();
    let detail = "To keep that for all keys, set `consistency decisions`. Otherwise list the prefixes that must accept \
                  writes in a partition in the setting `merge`, restart one site at a time, and make the rest strong:";
    let mut finding = Finding::new(Note, "mode", summary, detail);
    finding.command = Some(survey.command("home --mode strong", &survey.sites.first()?.address));
    Some(finding)
}

/// Reports a fixed home in a cluster that has enough sites to elect one.
fn fixed_home(survey: &Survey) -> Option<Finding> {
    survey.names_where(|site| site.info.home_electable == Some(true))?;
    let detail = "If it crashes, its commands fail until it restarts or an operator moves it. To keep it fixed, set \
                  `failover no`. Otherwise let the sites elect it:";
    let mut finding = Finding::new(Note, "failover", "the home is fixed".to_owned(), detail);
    finding.command = Some(survey.command("home --auto", &survey.sites.first()?.address));
    Some(finding)
}

/// Reports several sites that cannot elect their home yet.
fn missing_voter(survey: &Survey) -> Option<Finding> {
    // Failover that has begun and is suspended is a problem of the home.
    let awaits = |site: &SiteStatus| {
        site.info.home_awaits_voters == Some(true) && site.info.home_problem.is_empty()
    };
    let summary = "failover has not begun, because there are fewer than three voters".to_owned();
    let detail = "The home is fixed, so its commands fail while it is down. Add a site or a --witness, and elections \
                  begin by themselves.";
    let finding = Finding::new(Note, "failover", summary, detail);
    survey.sites.iter().any(awaits).then_some(finding)
}

/// Reports frequent elections.
fn unstable_leader(survey: &Survey) -> Option<Finding> {
    let changes = survey
        .sites
        .iter()
        .filter_map(|site| site.info.home_recent_leader_changes)
        .max()?;
    if changes < UNSTABLE_LEADER_CHANGES {
        return None;
    }

    let summary = format!("the leader has changed {changes} times in 15 minutes");
    let detail = "Decisions pause during each election. Look for a slow disk, a busy server or a failing link, \
                  and raise --failover-after at all sites if such delays are normal.";
    Some(Finding::new(Warning, "failover", summary, detail))
}

/// Reports each member to which some site has no link.
fn missing_links(survey: &Survey) -> Vec<Finding> {
    let mut missing: BTreeMap<&str, (BTreeSet<&str>, u64)> = BTreeMap::new();
    // A read replica needs no links.
    for site in observers(survey).filter(|site| !site.is_read_replica()) {
        for link in site.peers(Connectivity::Down) {
            let (sites, lag) = missing.entry(&link.name).or_default();
            sites.insert(site.name());
            *lag = link.lag_bytes.max(*lag);
        }
    }

    let finding = |(member, (sites, lag)): (&str, (BTreeSet<&str>, u64))| {
        let summary = format!(
            "{member} has no link to {}",
            Vec::from_iter(sites).join(", ")
        );
        let so_far = if lag > 0 {
            format!(" (up to {} so far)", format_size(lag))
        } else {
            String::new()
        };
        let detail = format!(
            "It misses the writes of these sites{so_far} until the link is back. Their logs say why the link \
             is down. If {member} is lost for good, remove it with `quipu forget`."
        );
        Finding::new(Warning, "link", summary, &detail)
    };
    missing.into_iter().map(finding).collect()
}

fn lagging_peers(site: &SiteStatus) -> impl Iterator<Item = Finding> {
    site.peers(Connectivity::Up).filter(|link| link.lag_bytes > MAX_LAG).map(|link| {
        let summary = format!("{} is {} behind {}", link.name, format_size(link.lag_bytes), site.name());
        let detail = "Its reads are stale, and races are more likely. If the lag stays, the network or its \
                      disk cannot keep up with the writes.";
        Finding::new(Warning, "lag", summary, detail)
    })
}

/// Reports the absent members that lack more than half of the WAL that a site may retain. Their lag grows steadily,
/// whereas the retained WAL grows only with each snapshot, and can pass its limit in one step.
fn retention_near_limit(site: &SiteStatus) -> impl Iterator<Item = Finding> {
    let limit = site.info.log_retention_limit_bytes.unwrap_or(u64::MAX);
    let links = site
        .peers(Connectivity::Down)
        .filter(move |link| link.lag_bytes > limit / 2);

    links.map(move |link| {
        let summary = format!(
            "{} lacks {} of the write-ahead log of {}, which keeps at most {} for it",
            link.name,
            format_size(link.lag_bytes),
            site.name(),
            format_size(limit)
        );
        let detail = "Beyond that limit, the site needs a snapshot when it returns. Bring it back, or raise \
                      --wal-retention and provide the disk space for it.";
        Finding::new(Warning, "retention", summary, detail)
    })
}

/// Reports the two sites whose clocks differ most. Only skew that the response times cannot explain counts.
fn clock_skew(survey: &Survey) -> Option<Finding> {
    let clocks = || {
        survey
            .sites
            .iter()
            .filter_map(|site| Some((site.name(), site.clock.as_ref()?)))
    };
    let (ahead, latest) = clocks().max_by_key(|(_, clock)| clock.start())?;
    let (behind, earliest) = clocks().min_by_key(|(_, clock)| clock.end())?;
    let skew = latest
        .start()
        .checked_sub(*earliest.end())
        .filter(|skew| *skew > MAX_SKEW_MS)?;

    let summary = format!("the clock of {ahead} is at least {skew} ms ahead of that of {behind}");
    let detail = "Keys expire at different times, and an earlier write can win over a later one. Synchronize \
                  the clocks with NTP.";
    Some(Finding::new(Warning, "clock", summary, detail))
}

/// Reports what a site itself has found about its clock and those of its peers.
fn wrong_clock(site: &SiteStatus) -> Option<Finding> {
    let name = site.name();
    let others = site.info.clock_wrong_at.join(",");
    let (severity, summary) = match (site.info.clock_status, others.as_str()) {
        (Some(ClockStatus::Wrong), _) => (
            Warning,
            format!(
                "the clock of {name} is off by {} ms",
                site.info.clock_skew_ms?
            ),
        ),
        // A new site has nobody to compare with. `loading` reports the cause.
        (Some(ClockStatus::Unverified), _) if site.info.loading => return None,
        (Some(ClockStatus::Unverified), _) => (
            Warning,
            format!("{name} could not compare its clock with that of another site"),
        ),
        (_, "") if site.info.clock_faults? == 0 => return None,
        (_, "") => (Note, format!("the clock of {name} was wrong earlier")),
        (_, others) => (Warning, format!("{name} finds the clock of {others} wrong")),
    };

    let detail = "A site with a wrong clock keeps the time of its cluster, and cannot become the home. \
                  Synchronize the clocks with NTP.";
    Some(Finding::new(severity, "clock", summary, detail))
}

fn disk_errors(site: &SiteStatus) -> Option<Finding> {
    let name = site.name();
    let summary = match &site.info.log_problem {
        // `low_disk_space` reports this.
        _ if site.info.disk_status == Some(SpaceLevel::Full) => return None,
        None if site.info.disk_errors? == 0 => return None,
        None => format!("the disk of {name} has reported errors"),
        Some(problem) => {
            format!("{name} rejects writes, because it cannot write its write-ahead log: {problem}")
        }
    };
    Some(Finding::new(
        Warning,
        "disk",
        summary,
        "The disk is full or failing, or the directory is gone. The server's log has the errors.",
    ))
}

fn low_disk_space(site: &SiteStatus) -> Option<Finding> {
    let name = site.name();
    let summary = match site.info.disk_status? {
        SpaceLevel::Low => format!(
            "the disk of {name} has only {} left",
            format_size(site.info.disk_free_bytes?)
        ),
        SpaceLevel::Full => format!("{name} rejects writes, because its disk is full"),
        SpaceLevel::Ok => return None,
    };

    let detail = format!(
        "The site keeps a reserve of {} for snapshots and deletions, which commands that add data cannot use. \
         Enlarge the disk, delete keys or other files, reconnect the shared log if it is down, or \
         remove a lost site with `quipu forget`.",
        format_size(site.info.disk_reserve_bytes?)
    );
    Some(Finding::new(Warning, "disk", summary, &detail))
}

/// Reports two members that can generate the same stream ID.
fn stream_id_collision(survey: &Survey) -> Option<Finding> {
    let mut sites = survey.sites.iter();
    let [first, second] = sites.find_map(|site| site.info.stream_id_collision.first_chunk())?;

    let summary = format!("{first} and {second} generate the same stream IDs");
    let detail = "Entries that both add to a stream at the same time can merge into one. If you use streams, \
                  replace one of these sites with a site that has another name.";
    Some(Finding::new(Warning, "stream-ids", summary, detail))
}

fn shared_log_problem(site: &SiteStatus) -> Option<Finding> {
    let problem = site.info.shared_log_problem.as_ref()?;
    let detail = "The site keeps serving, but does not replicate.";
    Some(Finding::new(
        Warning,
        "shared-log",
        format!("at {}, {problem}", site.name()),
        detail,
    ))
}

/// Reports a site without an eviction policy that uses over 90 % of `maxmemory`.
fn low_memory(site: &SiteStatus) -> Option<Finding> {
    let used = site.info.used_memory;
    let limit = site.info.maxmemory;
    let is_full = limit > 0 && used > limit / 10 * 9 && site.info.maxmemory_policy == Policy::None;
    if !is_full {
        return None;
    }
    let summary = format!(
        "{} uses {} of its {} of memory",
        site.name(),
        format_size(used),
        format_size(limit)
    );
    let detail =
        "At the limit, writes fail with OOM. Raise --maxmemory, or set --maxmemory-policy.";
    Some(Finding::new(Warning, "memory", summary, detail))
}

/// Reports a site whose IDs wait for other sites. That is a warning once its memory has no room for them to double.
fn growing_ids(site: &SiteStatus) -> Option<Finding> {
    let awaited = Some(site.info.ids_kept_for.join(",")).filter(|names| !names.is_empty())?;
    let ids = site.info.used_memory_ids?;
    let limit = match site.info.maxmemory {
        0 => site.info.total_system_memory?,
        limit => limit,
    };
    let is_urgent = limit > 0 && site.info.used_memory + ids > limit;

    let summary = format!(
        "{} keeps {} of IDs, and new ones wait for {awaited}",
        site.name(),
        format_size(ids)
    );
    let detail = "Memory grows with every count that has an ID, until writes fail with OOM. Bring these sites back, or \
                  raise --maxmemory. If one will not return, run `quipu forget`, and send `QUIPU.EXPEL site`.";
    Some(Finding::new(
        if is_urgent { Warning } else { Note },
        "ids",
        summary,
        detail,
    ))
}

/// Reports a site that cannot order the messages of Pub/Sub channels in strong mode.
fn weakened_channels(site: &SiteStatus) -> Option<Finding> {
    if site.info.pubsub_weakened? == 0 {
        return None;
    }

    let summary = format!("{} treats strong channels as ordinary ones", site.name());
    let detail = "Shards and read replicas have no common home for a channel. Subscribers can see different orders, \
                  and a lock that counts them can have two holders. Use such channels at a site without shards.";
    Some(Finding::new(Warning, "channel", summary, detail))
}

/// Reports the first omission of a running or finished migration from Redis.
fn incomplete_migration(site: &SiteStatus) -> Option<Finding> {
    let result = site.info.last_master_result.as_deref();
    let ended = result.and_then(|result| result.strip_prefix(OK_WITH_WARNING));
    let running = site.info.master_left_out.first().map(String::as_str);
    let omission = running.or(ended)?;

    let summary = format!(
        "the data that {} has replicated from Redis is incomplete",
        site.name()
    );
    let detail = format!("Keep Redis until you have compared the keys: {omission}.");
    Some(Finding::new(Warning, "migration", summary, &detail))
}

fn loading(site: &SiteStatus) -> Option<Finding> {
    if !site.info.loading {
        return None;
    }

    if !site.info.bootstrap_awaits.is_empty() {
        let addresses = site.info.bootstrap_awaits.join(", ");
        let summary = format!("{} waits for {addresses}", site.name());
        let detail = "New sites form their cluster once every address in `peer` has answered. Start a site at each, \
                      with the same list, secret and CA. Until then, commands fail with LOADING.";
        return Some(Finding::new(Warning, "loading", summary, detail));
    }

    let summary = format!("{} waits for a snapshot of its cluster", site.name());
    let detail =
        "Commands fail with LOADING. If this lasts, the server's log says why it cannot join.";
    Some(Finding::new(Warning, "loading", summary, detail))
}
