//! The sites that are no longer members, and whether they may return.
//!
//! A forgotten site can hold changes that are concurrent with all later ones. Tombstones, the IDs of increments and
//! unfolded sums must stay for as long as those changes can arrive. The reserved key therefore has a [`Standing`] for each
//! former member:
//!
//! ```text
//! member ──▶ Leaving ──▶ Left                                 a move or a drain
//! member ──────────────▶ Forgotten ──▶ Refused ──▶ Expelled   `quipu forget`, and 30 days or `QUIPU.EXPEL`
//! member ──▶ Stopped ──▶ Retired ────▶ Refused ──▶ Expelled   the same after a clean stop
//! ```
//!
//! A retired site has handed over all its counts, so no ID waits for it. It keeps its directory, and can take writes as
//! soon as it starts again. The metadata for those stays. Unlike the IDs, it does not grow with each event.
//!
//! A site that was forgotten before format 9 has no standing, and neither has a Raft group that was ended by force.
//! Their 30 days begin with their latest change. If a new site takes the name, the standing moves to `predecessors.rs`.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::NodeName;
use serde::{Deserialize, Serialize};

use super::Store;
use crate::causal::{Dot, History, Incarnation, Version};
use crate::database::RESERVED;
use crate::types::Fields;
use crate::types::raft_group::ELECTED;

/// The time for which a forgotten site can return with its data, in milliseconds.
pub const RETURN_WINDOW_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// The time after its removal in which a site may still seem to have received changes, because clocks differ and the
/// times of changes are rounded. In milliseconds.
const REMOVAL_MARGIN: u64 = 10_000;

/// The beginning of the reserved field with a standing. The site's name follows.
const FIELD: &[u8] = b"\0standing:";

/// The state of a site on its way out of the cluster. A variant is stored by its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// The site is still a member, but has handed everything over.
    Leaving,
    /// The site has no changes that the cluster lacks, and makes no more.
    Left,
    /// The site was removed at this time, and may return.
    Forgotten(u64),
    /// The site may not return, but some member may not know that yet.
    Refused,
    /// All members refuse the site.
    Expelled,
    /// The site is still a member, and has stopped with no changes after this one.
    Stopped,
    /// The site was removed at this time, after such a stop. It may return.
    Retired(u64),
}

impl Standing {
    pub(super) const fn is_refused(self) -> bool {
        matches!(self, Self::Refused | Self::Expelled)
    }

    /// Returns the standing after an operator has ended the time to return. Returns `None` if that changes nothing.
    pub(super) const fn expelled(self) -> Option<Self> {
        match self {
            Self::Left | Self::Refused | Self::Expelled => None,
            Self::Leaving | Self::Stopped | Self::Forgotten(_) | Self::Retired(_) => {
                Some(Self::Refused)
            }
        }
    }
}

/// The changes that a forgotten site has, as far as they are known.
pub(crate) struct Absentee {
    /// The changes that it certainly has.
    seen: Version,
    /// The time from which it has received no new changes.
    until: u64,
}

impl Absentee {
    /// Returns true if the site may have some of these changes, but not all.
    pub(crate) fn may_have_part_of(
        &self,
        mut changes: impl Iterator<Item = Dot> + Clone,
        history: &History,
    ) -> bool {
        let is_seen = |dot: Dot| dot.number() <= self.seen.of(history.id(dot.incarnation()));
        !changes.clone().all(is_seen) && changes.any(|dot| history.time(dot) <= self.until)
    }
}

impl Store {
    /// Returns the standing of a site. An ordinary member has none.
    pub fn standing(&self, site: NodeName) -> Option<Standing> {
        postcard::from_bytes(&self.reserved_field(&field_of(site))?).ok()
    }

    /// Sets or removes the standing of a site.
    pub fn set_standing(&mut self, site: NodeName, standing: Option<Standing>) {
        if self.standing(site) == standing {
            return;
        }

        let Some(standing) = standing else {
            return self.remove_reserved(&field_of(site));
        };
        let value = postcard::to_vec(&standing).expect("a vector has room");
        self.write_reserved(&field_of(site), &value);
    }

    /// Records that this site stops, and takes no further writes.
    pub fn record_stop(&mut self) {
        let me = self.id().node;
        if self.standing(me).is_none() {
            self.set_standing(me, Some(Standing::Stopped));
        }
    }

    /// Records that a member is removed, and may return.
    pub fn record_removal(&mut self, site: NodeName) {
        // A later start clears the standing, but its first writes can precede that.
        let has_started_after = |stop: Dot| {
            let mut starts = (0..).zip(self.history.ids());
            starts.any(|(at, id)| {
                id.node == site && at != stop.incarnation() && self.history.has_seen(*id, stop)
            })
        };
        let is_stopped = self.standing(site) == Some(Standing::Stopped)
            && self
                .change_of_standing(site)
                .is_some_and(|stop| !has_started_after(stop));

        let standing = if is_stopped {
            Standing::Retired
        } else {
            Standing::Forgotten
        };
        self.set_standing(site, Some(standing(self.now)));
    }

    /// Returns true if a site is a former member that may return, and is not refused yet. `others` are the other members.
    pub fn can_expel(&self, site: NodeName, others: &[NodeName]) -> bool {
        let latest = self.former_members(others).remove(&site);
        site.as_str() != ELECTED
            && latest.is_some_and(|latest| self.history.known(latest) > 0)
            && self.standing(site).is_none_or(|it| it.expelled().is_some())
    }

    /// Returns true if the time in which a site could return with its data is over.
    pub fn is_refused(&self, site: NodeName) -> bool {
        self.standing(site).is_some_and(Standing::is_refused)
    }

    /// Returns true if that time is over for any site, even one whose name is in use again.
    pub fn has_refused_sites(&self) -> bool {
        let mut sites = self.names_with_field(FIELD).into_iter();
        sites.any(|site| self.is_refused(site)) || self.has_refused_predecessors()
    }

    /// Takes the next step in the expulsion of each site whose time is over. `others` are the other members. Their clocks
    /// have reached `time`, they have reported `known_by_all`, and this store has every change that they had then.
    pub fn expel_former_members(&mut self, others: &[NodeName], known_by_all: &Version, time: u64) {
        self.expel_predecessors(known_by_all, time);

        for (site, latest) in self.former_members(others) {
            if site.as_str() == ELECTED || self.history.known(latest) == 0 {
                continue;
            }

            let since = match self.standing(site) {
                Some(Standing::Refused) if self.is_field_in(&field_of(site), known_by_all) => {
                    self.set_standing(site, Some(Standing::Expelled));
                    continue;
                }
                Some(Standing::Left | Standing::Refused | Standing::Expelled) => continue,
                Some(Standing::Forgotten(since) | Standing::Retired(since)) => {
                    since.max(self.history.clock(latest))
                }
                Some(Standing::Leaving | Standing::Stopped) | None => self.history.clock(latest),
            };
            if time.saturating_sub(since) >= RETURN_WINDOW_MS {
                self.set_standing(site, Some(Standing::Refused));
            }
        }
    }

    /// Returns true if a forgotten site can still return with concurrent changes. `others` are the other members.
    pub fn former_members_may_return(&self, others: &[NodeName]) -> bool {
        !self.returning_sites(others).is_empty() || !self.returning_predecessors().is_empty()
    }

    /// Returns the forgotten sites that may return with counts which the cluster lacks. Ids wait for them. `others` are the
    /// other members.
    pub fn sites_with_unknown_counts(&self, others: &[NodeName]) -> BTreeSet<NodeName> {
        let is_retired = |site| matches!(self.standing(site), Some(Standing::Retired(_)));
        let sites = self.returning_sites(others).into_keys();
        sites
            .filter(|site| !is_retired(*site))
            .chain(self.predecessors_with_unknown_counts())
            .collect()
    }

    /// Returns the part of a version that every forgotten site which may return is known to have.
    pub fn seen_by_former_members(&self, others: &[NodeName], version: &Version) -> Version {
        let sites = self.returning_sites(others).into_values();
        let sites = sites.chain(self.returning_predecessors());
        sites.fold(version.clone(), |common, latest| {
            common.intersection(&self.history.version_seen_by(latest))
        })
    }

    /// Returns the forgotten sites that may return. `others` are the other members.
    pub(crate) fn absentees(&self, others: &[NodeName]) -> Vec<Absentee> {
        let absentee = |(site, latest): (NodeName, Incarnation)| {
            let removed = match self.standing(site) {
                Some(Standing::Forgotten(time) | Standing::Retired(time)) => time,
                _ => 0,
            };
            Absentee {
                seen: self.history.version_seen_by(latest),
                until: removed.max(self.history.clock(latest)) + REMOVAL_MARGIN,
            }
        };
        let sites = self.returning_sites(others).into_iter();
        sites.map(absentee).collect()
    }

    /// Returns the time of the latest change of another site, or 0.
    pub fn latest_remote_write(&self) -> u64 {
        let others = (0..)
            .zip(self.history.ids())
            .filter(|(_, id)| id.node != self.id().node);
        others
            .map(|(at, _)| self.history.clock(at))
            .max()
            .unwrap_or(0)
    }

    /// Returns the former members that may return, each with its latest incarnation.
    pub(super) fn returning_sites(&self, others: &[NodeName]) -> BTreeMap<NodeName, Incarnation> {
        let mut sites = self.former_members(others);
        sites.retain(|site, latest| match self.standing(*site) {
            Some(Standing::Left | Standing::Expelled) => false,
            Some(Standing::Forgotten(_) | Standing::Retired(_) | Standing::Refused) => true,
            Some(Standing::Leaving | Standing::Stopped) | None => {
                self.now.saturating_sub(self.history.clock(*latest)) < RETURN_WINDOW_MS
            }
        });
        sites
    }

    /// Returns the authors that are not members, each with its latest incarnation.
    fn former_members(&self, others: &[NodeName]) -> BTreeMap<NodeName, Incarnation> {
        let awaited = self
            .homes
            .awaited_raft_group(self.now)
            .map(|group| group.node);
        let group = awaited.or(self.homes.ended_raft_group(self.now));
        let me = self.id().node;
        let recency = |at| (self.history.known(at) > 0, self.history.clock(at));

        let mut sites = BTreeMap::new();
        for (at, id) in (0..).zip(self.history.ids()) {
            if id.node != me && Some(id.node) != group && !others.contains(&id.node) {
                let latest = sites.entry(id.node).or_insert(at);
                *latest = std::cmp::max_by_key(*latest, at, |at| recency(*at));
            }
        }
        sites
    }

    /// Returns the change that wrote the standing of a site.
    pub(super) fn change_of_standing(&self, site: NodeName) -> Option<Dot> {
        let fields = self.part::<Fields>(RESERVED).ok()??;
        fields.scalar(&field_of(site))?.base(&self.history)
    }

    /// Returns the sites that have a reserved field, which consists of `prefix` and their name.
    pub(super) fn names_with_field(&self, prefix: &[u8]) -> Vec<NodeName> {
        let mut names: Vec<_> = self
            .reserved_pairs()
            .filter_map(|(field, _)| field.strip_prefix(prefix))
            .map(|name| NodeName::new(&String::from_utf8_lossy(name)))
            .collect();
        names.sort();
        names
    }

    /// Returns true if a version has the changes that wrote a reserved field.
    pub(super) fn is_field_in(&self, field: &[u8], version: &Version) -> bool {
        let is_missing = |dot: Dot| dot.number() > version.of(self.history.id(dot.incarnation()));
        let fields = self.part::<Fields>(RESERVED).ok().flatten();
        fields
            .and_then(|fields| fields.scalar(field))
            .is_some_and(|field| !field.has(&is_missing))
    }
}

fn field_of(site: NodeName) -> Vec<u8> {
    [FIELD, site.as_str().as_bytes()].concat()
}
