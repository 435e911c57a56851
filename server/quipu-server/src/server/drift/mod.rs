//! Configuration drift: the comparison of a server's settings with the truth.
//!
//! Many settings take effect only once, or belong to the whole cluster. A server can therefore run without an error, and
//! not do what its file says. [`find`] is the only comparison. The log, `INFO`, the metrics and `quipu doctor` show its result.
//!
//! `settings/comparison.rs` compares every setting of the present file with the server's own value. The other checks
//! compare that value with the cluster or with the time. `modes.rs` and `users.rs` have the longer ones.

mod modes;
mod users;

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_site::Site;

use super::Server;
use crate::clock::{delay, monotonic, wall};
use crate::net::validity::{CertificatePurpose, CertificateValidity};

/// The interval at which the log is brought up to date.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// The time for which a difference must last before it is logged, if every start or update of a file can cause it.
const SETTLING_TIME: Duration = Duration::from_secs(5);

const SECONDS_PER_DAY: i64 = 86_400;

/// The time before the end of a certificate from which it is reported, in seconds.
const RENEWAL_PERIOD: i64 = 30 * SECONDS_PER_DAY;

/// A subject of the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    Settings,
    Peers,
    Modes,
    Users,
    Certificate,
    Ids,
}

impl Check {
    pub(crate) const ALL: [Self; 6] = [
        Self::Settings,
        Self::Peers,
        Self::Modes,
        Self::Users,
        Self::Certificate,
        Self::Ids,
    ];

    /// Returns the name in `INFO`, in metrics and in the report of `quipu doctor`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Settings => "settings",
            Self::Peers => "peers",
            Self::Modes => "modes",
            Self::Users => "users",
            Self::Certificate => "certificate",
            Self::Ids => "ids",
        }
    }

    /// Returns the time for which a difference must last before it is logged.
    fn settling_time(self) -> Duration {
        match self {
            Self::Settings | Self::Modes | Self::Users => delay(SETTLING_TIME),
            Self::Peers | Self::Certificate | Self::Ids => Duration::ZERO,
        }
    }
}

/// A difference between the settings and the truth.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Drift {
    pub(crate) check: Check,
    /// A clause that states the difference.
    pub(crate) problem: String,
    /// Sentences with the consequence and the cure.
    pub(crate) cure: String,
}

impl Drift {
    pub(crate) fn new(check: Check, problem: impl Into<String>, cure: impl Into<String>) -> Self {
        Self {
            check,
            problem: problem.into(),
            cure: cure.into(),
        }
    }
}

/// The state that the comparison keeps.
#[derive(Default)]
pub(crate) struct DriftWatch {
    /// The differences between the configuration file and the settings in effect, at the latest reading of that file.
    pub(crate) settings: Vec<Drift>,
    /// The `user` lines at that reading.
    pub(crate) user_lines: Option<String>,
    /// The reason why the present file of secrets is not in use.
    pub(crate) secret_error: Option<String>,
    users: users::LatestComparison,
    /// The differences of the latest round, each with the monotonic time since which it exists, or `None` once logged.
    known: BTreeMap<Drift, Option<u64>>,
    /// The monotonic time of the latest round.
    checked_at: Option<u64>,
}

/// Returns all present differences.
pub(crate) fn find(server: &Server) -> Vec<Drift> {
    let site = server.shards.first().host.site();
    let validities = server.certificates.validities();
    let now = (wall() / 1000).cast_signed();

    let mut all = server.drift.settings.clone();
    all.extend(unloaded_secrets(server));
    all.extend(foreign_peers(site));
    all.extend(modes::compare(server));
    all.extend(users::compare(server));
    all.extend(validities.iter().filter_map(|it| expiry(it, now)));
    all.extend(validities.iter().filter_map(missing_usage));
    all.extend(unloaded_certificate(server));
    all.extend(forgotten_ids(server));
    all
}

/// Logs each new difference once, and the end of the last one.
pub(super) fn log_changes(server: &mut Server) {
    let now = monotonic();
    let has_passed = |since: u64, time| Duration::from_millis(now - since) >= time;
    let checked_at = server.drift.checked_at;
    if checked_at.is_some_and(|time| !has_passed(time, delay(LOG_INTERVAL))) {
        return;
    }

    let earlier = std::mem::take(&mut server.drift.known);
    let logger = &server.global.logger;
    let mut known = BTreeMap::new();
    for drift in find(server) {
        let mut since = earlier.get(&drift).copied().unwrap_or(Some(now));
        if since.is_some_and(|since| has_passed(since, drift.check.settling_time())) {
            logger.warn(format!("{}. {}", drift.problem, drift.cure));
            since = None;
        }
        known.insert(drift, since);
    }
    if known.is_empty() && earlier.values().any(Option::is_none) {
        logger.notice("all settings are in effect");
    }

    server.drift.known = known;
    server.drift.checked_at = Some(now);
}

/// Returns the sites of the server that have their cluster's data, and can change it.
fn members(server: &Server) -> impl Iterator<Item = &Site> {
    let sites = server.shards.iter().map(|shard| shard.host.site());
    sites.filter(|site| !site.is_loading() && !site.is_read_replica())
}

fn foreign_peers(site: &Site) -> Option<Drift> {
    let addresses: Vec<_> = site.foreign_peers().collect();
    let problem = match addresses[..] {
        [] => return None,
        [address] => format!("the peer {address} belongs to another cluster"),
        _ => format!(
            "the peers {} belong to another cluster",
            addresses.join(", ")
        ),
    };

    let cure = if site.is_outnumbered() {
        "This site is not ready, and decides nothing. Choose the cluster whose data you keep. Stop the other sites, \
         move their data directories away, and start them again. To keep the clusters apart, correct `peer` and restart."
    } else {
        "This cluster keeps serving. Stop the stray server, move its data directory away, and start it again. To keep \
         it apart, remove it from `peer` and restart."
    };
    Some(Drift::new(Check::Peers, problem, cure))
}

/// Reports a certificate that has ended, or ends soon. `now` is in seconds since 1970.
fn expiry(validity: &CertificateValidity, now: i64) -> Option<Drift> {
    let when = match validity.not_after - now {
        RENEWAL_PERIOD.. => return None,
        ..0 => "has expired".to_owned(),
        0..SECONDS_PER_DAY => "expires within a day".to_owned(),
        seconds => format!("expires within {} days", seconds / SECONDS_PER_DAY + 1),
    };
    let (owner, option, users) = match validity.purpose {
        CertificatePurpose::Authority => ("CA certificate", "--renew-ca", "each site and client"),
        CertificatePurpose::Server | CertificatePurpose::Client => {
            ("certificate", "--renew", "the site")
        }
    };

    let problem = format!("the loaded {owner} `{}` {when}", validity.file.display());
    let cure = format!(
        "After its end, clients and sites cannot connect. Run `quipu init {option}`, or ask your own CA, and copy the \
         new file to {users}. Sites need no restart."
    );
    Some(Drift::new(Check::Certificate, problem, cure))
}

fn missing_usage(validity: &CertificateValidity) -> Option<Drift> {
    let usage = validity.missing_usage?;
    let file = validity.file.display();
    Some(Drift::new(
        Check::Certificate,
        format!("the extendedKeyUsage of the certificate `{file}` lacks {usage}"),
        "New links between sites can fail. Issue the certificate with both serverAuth and clientAuth.",
    ))
}

fn unloaded_certificate(server: &Server) -> Option<Drift> {
    let error = server.certificate_error.as_ref()?;
    Some(Drift::new(
        Check::Certificate,
        format!("the changed certificates are not loaded: {error}"),
        "The earlier ones stay in use, but the next start would fail. Correct the files or their permissions.",
    ))
}

fn unloaded_secrets(server: &Server) -> Option<Drift> {
    let error = server.drift.secret_error.as_ref()?;
    Some(Drift::new(
        Check::Settings,
        format!("the changed secrets are not loaded: {error}"),
        "The earlier ones stay in use, but the next start would fail. Correct the file or its permissions.",
    ))
}

fn forgotten_ids(server: &Server) -> Option<Drift> {
    (server.global.config.remember_ids == 0).then(|| {
        Drift::new(
            Check::Ids,
            "`remember-ids` is 0, so IDs are forgotten at once",
            "Each retry of QUIPU.ONCE or QUIPU.INCRBY counts again. Set it to the longest time of a retry, in seconds.",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_reported_from_30_days_before_its_end() {
        let validity = CertificateValidity {
            purpose: CertificatePurpose::Server,
            file: "site.crt".into(),
            not_after: 100 * SECONDS_PER_DAY,
            missing_usage: None,
        };
        let problem = |day: i64| Some(expiry(&validity, day * SECONDS_PER_DAY + 1)?.problem);

        assert_eq!(problem(69), None);
        for (day, end) in [
            (70, "expires within 30 days"),
            (99, "expires within a day"),
            (100, "has expired"),
        ] {
            let expected = format!("the loaded certificate `site.crt` {end}");
            assert_eq!(problem(day), Some(expected));
        }
    }
}
