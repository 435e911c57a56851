//! The replication lag of a shard, for the readiness check. Each site reports its version in heartbeats. This site lags
//! behind another one if the reported changes take more than [`MAX_LAG`] to arrive.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_site::Site;
use quipu_store::Version;

/// The time within which reported changes must arrive, in milliseconds.
const MAX_LAG: u64 = 5000;

/// The time after a start for which a member that has not reported may be ahead, in milliseconds.
const LINK_TIMEOUT: u64 = 3000;

/// The lag behind each other site, as of the latest tick.
#[derive(Default)]
pub(crate) struct Lag {
    /// The time of the first tick.
    first_tick: Option<u64>,
    /// True once the site has caught up after its start. A site that joins gets a snapshot instead.
    has_started: bool,
    /// The sites that have reported since the start.
    sources: BTreeMap<NodeName, LagSource>,
    /// A site whose changes clients would miss here.
    ahead: Option<NodeName>,
}

/// The lag behind one site.
#[derive(Default)]
struct LagSource {
    /// A reported version that has not arrived, with the time of the report. Later reports do not replace it, or a
    /// site that keeps writing would always seem ahead.
    awaited: Option<(Version, u64)>,
    /// True if the latest awaited version arrived late or is overdue. `None` until one has arrived or become overdue.
    is_late: Option<bool>,
}

impl LagSource {
    /// Begins to await the `reported` version unless one is awaited, and checks whether the awaited one is here.
    fn update(&mut self, reported: &Version, is_received: impl Fn(&Version) -> bool, now: u64) {
        let (awaited, since) = self.awaited.get_or_insert_with(|| (reported.clone(), now));
        let is_late = now - *since > MAX_LAG;
        if is_received(awaited) {
            self.awaited = None;
            self.is_late = Some(is_late);
        } else if is_late {
            self.is_late = Some(true);
        }
    }
}

impl Lag {
    /// Returns a site that this site lags far behind.
    ///
    /// After a start, any site counts. Later only the home counts: when a partition heals, each side lags behind the
    /// other, and some site must stay ready for clients. An unreachable site does not count, unless it has yet to
    /// report in the first `LINK_TIMEOUT` milliseconds.
    pub(crate) const fn site_ahead(&self) -> Option<NodeName> {
        self.ahead
    }

    /// Returns true from the start until the site has caught up. A site that loads a snapshot and a read replica count
    /// as caught up from their first tick.
    pub(crate) const fn is_starting(&self) -> bool {
        !self.has_started
    }

    /// Compares the reported versions with the store. `home` is the fixed home of all keys, or the known leader of an
    /// elected one. `reads_backlog` is true while the site is still reading the shared log for the first time.
    pub(super) fn tick(
        &mut self,
        site: &Site,
        home: Option<NodeName>,
        reads_backlog: bool,
        now: u64,
    ) {
        let is_early = now - *self.first_tick.get_or_insert(now) < LINK_TIMEOUT;
        self.has_started |= site.is_loading() || site.is_read_replica();

        for (name, peer) in site.peers() {
            if let Some(reported) = peer.latest_report()
                && site.is_reachable(name.as_str())
            {
                self.sources.entry(name).or_default().update(
                    reported,
                    |version| site.knows(version),
                    now,
                );
            } else if let Some(source) = self.sources.get_mut(&name) {
                // Nothing can arrive, and a partition must not stop local commands.
                *source = LagSource::default();
            }
        }

        if self.has_started {
            self.ahead = home.filter(|home| {
                self.sources
                    .get(home)
                    .is_some_and(|source| source.is_late == Some(true))
            });
            return;
        }

        let may_be_ahead = |name: &NodeName| match self.sources.get(name) {
            Some(source) => source.is_late.unwrap_or(source.awaited.is_some()),
            None => is_early && *name != site.name(),
        };
        self.ahead = site
            .members()
            .keys()
            .map(|name| NodeName::new(name))
            .find(may_be_ahead);
        let awaits_log = reads_backlog || is_early && site.lacks_shared_log_session();
        self.has_started = self.ahead.is_none() && !awaits_log;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_source_stays_late_until_a_report_arrives_in_time() {
        let mut source = LagSource::default();
        for (now, has_arrived, is_late) in [
            (0, false, None),
            (100, true, Some(false)),
            (200, false, Some(false)),
            (201 + MAX_LAG, false, Some(true)),
            (20_000, true, Some(true)),
            (20_100, false, Some(true)),
            (20_200, true, Some(false)),
        ] {
            source.update(&Version::default(), |_| has_arrived, now);
            assert_eq!(source.is_late, is_late, "at {now}");
        }
    }
}
