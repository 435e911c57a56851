//! The record of absent members in the data directory.
//!
//! An expired key is freed without an absent member if that member cannot have received it. Each site must therefore
//! know since when it has sent the member nothing, also after a restart. The record is removed from the disk before
//! the member is sent anything again.

use std::collections::BTreeSet;

use quipu_crdt::NodeName;

use super::Disk;
use crate::replication::Absences;
use crate::site::Site;

/// The duration from which an absence is recorded, in milliseconds. Most restarts are shorter.
const MIN_DURATION: u64 = 3000;

/// The state of the record.
pub(super) struct AbsenceRecord {
    /// The content, or `None` after a write that has failed.
    stored: Option<Absences>,
    /// The members that it may name.
    names: BTreeSet<NodeName>,
}

impl AbsenceRecord {
    /// Reads the record, and lets a starting site continue its absences.
    pub(super) fn recover(site: &mut Site, disk: &impl Disk) -> Self {
        let absences = disk.absences();
        site.peers.resume_absences(absences.clone());
        Self::of(absences)
    }

    /// Records the site's current absences, if they have changed. The next tick retries a failure.
    pub(super) fn update(&mut self, site: &mut Site, disk: &mut impl Disk) {
        let is_member = !site.is_loading() && !site.is_read_replica();
        if !is_member || site.is_clock_unverified() || disk.has_error() {
            return;
        }

        let mut absences = site.peers.absences(&site.store);
        absences.retain(|_, since| since.saturating_add(MIN_DURATION) <= site.now());
        if self.stored.as_ref() != Some(&absences) {
            self.write(absences, disk);
        }
    }

    /// Removes the record if it may name this member. Returns false if that fails.
    pub(super) fn end_absence(&mut self, name: NodeName, disk: &mut impl Disk) -> bool {
        if self.names.contains(&name) {
            self.write(Absences::new(), disk);
        }
        !self.names.contains(&name)
    }

    fn of(absences: Absences) -> Self {
        Self {
            names: absences.keys().copied().collect(),
            stored: Some(absences),
        }
    }

    fn write(&mut self, absences: Absences, disk: &mut impl Disk) {
        if disk.record_absences(&absences).is_ok() {
            *self = Self::of(absences);
        } else {
            self.stored = None;
            self.names.extend(absences.into_keys());
        }
    }
}
