//! The forgotten sites whose names new sites have taken.
//!
//! A [`Standing`] belongs to a name, and the new site clears it. The old directory may still exist, so its standing
//! continues in a list of the name's *predecessors*. Its version tells it apart from the new site, even after a copy: the
//! new site has joined after the removal, and so has the change that recorded it.

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use serde::{Deserialize, Serialize};

use super::Store;
use super::former_members::{RETURN_WINDOW_MS, Standing};
use crate::causal::{Incarnation, Version};

/// The beginning of the reserved field with the predecessors of a site, oldest first. The site's name follows.
const FIELD: &[u8] = b"\0predecessors:";

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Predecessor {
    standing: Standing,
    /// Its latest known incarnation.
    latest: ReplicaId,
    /// A change that it lacks, and that all later sites of its name have.
    removal: (ReplicaId, u64),
}

impl Store {
    /// Records that a site without data takes a name. Does nothing unless that is the name of a forgotten site.
    pub fn reuse_name(&mut self, site: NodeName) {
        let Some(new) = self.as_predecessor(site) else {
            return;
        };

        let mut all = self.predecessors(site);
        let is_listed = all.last().is_some_and(|last| {
            let removal = self.history.known_dot(last.removal);
            removal.is_some_and(|removal| !self.history.has_seen(new.latest, removal))
        });
        if !is_listed {
            all.push(new);
            self.set_predecessors(site, &all);
        }
    }

    /// Returns true if data with this version is that of a predecessor of a site, and its time to return is over.
    pub fn is_refused_predecessor(&self, site: NodeName, version: &Version) -> bool {
        self.predecessors(site).iter().any(|predecessor| {
            let (author, number) = predecessor.removal;
            predecessor.standing.is_refused() && !version.is_bottom() && version.of(author) < number
        })
    }

    /// Ends the time in which the predecessors of a site can return. Returns false if none of them could.
    pub fn refuse_predecessors(&mut self, site: NodeName) -> bool {
        let before = self.predecessors(site);
        let mut all = before.clone();
        for Predecessor { standing, .. } in &mut all {
            *standing = standing.expelled().unwrap_or(*standing);
        }
        self.set_predecessors(site, &all);
        all != before
    }

    /// Drops all predecessors, at a site that has left its cluster.
    pub fn clear_predecessors(&mut self) {
        for site in self.names_with_field(FIELD) {
            self.remove_reserved(&field_of(site));
        }
    }

    /// Takes the next step in the expulsion of each predecessor: see [`Self::expel_former_members`].
    pub(super) fn expel_predecessors(&mut self, known_by_all: &Version, time: u64) {
        for site in self.names_with_field(FIELD) {
            let is_known = self.is_field_in(&field_of(site), known_by_all);
            let mut all = self.predecessors(site);

            for Predecessor { standing, .. } in &mut all {
                match *standing {
                    Standing::Forgotten(since) | Standing::Retired(since)
                        if time.saturating_sub(since) >= RETURN_WINDOW_MS =>
                    {
                        *standing = Standing::Refused;
                    }
                    Standing::Refused if is_known => *standing = Standing::Expelled,
                    _ => {}
                }
            }
            self.set_predecessors(site, &all);
        }
    }

    /// Returns the latest incarnation of each predecessor that may return.
    pub(super) fn returning_predecessors(&self) -> Vec<Incarnation> {
        self.all_predecessors()
            .filter(|predecessor| predecessor.standing != Standing::Expelled)
            .filter_map(|predecessor| self.history.find(predecessor.latest))
            .collect()
    }

    /// Returns the names of the predecessors that may return with counts which the cluster lacks.
    pub(super) fn predecessors_with_unknown_counts(&self) -> impl Iterator<Item = NodeName> {
        self.all_predecessors()
            .filter(|it| !matches!(it.standing, Standing::Expelled | Standing::Retired(_)))
            .map(|it| it.latest.node)
    }

    pub(super) fn has_refused_predecessors(&self) -> bool {
        self.all_predecessors().any(|it| it.standing.is_refused())
    }

    /// Describes the forgotten site of a name, if there is one.
    fn as_predecessor(&self, site: NodeName) -> Option<Predecessor> {
        let standing = self.standing(site)?;
        if matches!(
            standing,
            Standing::Leaving | Standing::Stopped | Standing::Left
        ) {
            return None;
        }

        let history = &self.history;
        let removal = self.change_of_standing(site)?;
        let (_, latest) = (0..)
            .zip(history.ids())
            .filter(|(at, id)| id.node == site && *at != self.me && history.known(*at) > 0)
            .filter(|(_, id)| !history.has_seen(**id, removal))
            .max_by_key(|(at, _)| history.clock(*at))?;

        Some(Predecessor {
            standing,
            latest: *latest,
            removal: history.wire_id(removal),
        })
    }

    fn all_predecessors(&self) -> impl Iterator<Item = Predecessor> {
        let sites = self.names_with_field(FIELD).into_iter();
        sites.flat_map(|site| self.predecessors(site))
    }

    fn predecessors(&self, site: NodeName) -> Vec<Predecessor> {
        self.reserved_field(&field_of(site))
            .and_then(|value| postcard::from_bytes(&value).ok())
            .unwrap_or_default()
    }

    fn set_predecessors(&mut self, site: NodeName, all: &[Predecessor]) {
        // An expulsion also refuses the earlier predecessors, because they lack its removal too.
        let expelled = all.iter().rposition(|it| it.standing == Standing::Expelled);
        let needed = &all[expelled.unwrap_or(0)..];

        if self.predecessors(site) != needed {
            let value = postcard::to_vec(needed).expect("a vector has room");
            self.write_reserved(&field_of(site), &value);
        }
    }
}

fn field_of(site: NodeName) -> Vec<u8> {
    [FIELD, site.as_str().as_bytes()].concat()
}
