//! The number of entries that a group has read and that it lacks, as Redis 7 counts them. It is only known while no entry was removed
//! beyond the group's place.

use super::Stream;
use super::groups::Group;
use super::id::Id;

impl Stream {
    /// Returns the lowest id.
    pub(crate) fn first_id(&self) -> Option<Id> {
        self.id_at(0)
    }

    /// Returns true if an entry after an id may have been removed by itself.
    fn has_gap_after(&self, id: Id) -> bool {
        self.removed > Id::MIN
            && self.first_id().is_some_and(|first| first <= self.removed)
            && id <= self.removed
    }

    /// Returns the number of entries that were ever added up to an id, if it is known.
    fn count_until(&self, id: Id) -> Option<u64> {
        let last = self.last_id();
        let Some(first) = self.first_id().filter(|_| self.added > 0) else {
            return (self.added == 0 || id <= last).then_some(self.added);
        };
        if id == last {
            return Some(self.added);
        }
        let before = self.added.saturating_sub(self.len() as u64);
        let is_known = id <= first && (self.removed == Id::MIN || self.removed < first);
        is_known.then_some(before + u64::from(id == first))
    }

    /// Returns the number of entries that a group has read after it gets these.
    pub(crate) fn read_with(&self, group: &Group, ids: &[Id]) -> Option<u64> {
        let (mut last, mut read) = (group.last, group.read);
        for id in ids {
            if *id > last {
                read = match read.filter(|_| !self.has_gap_after(*id)) {
                    Some(read) => Some(read + 1),
                    None => self.count_until(*id),
                };
                last = *id;
            } else {
                // A late entry.
                read = read.map(|read| read + 1);
            }
        }
        read
    }

    /// Returns the numbers of entries that a group has read and that it has not read yet, as far as they are known.
    pub(crate) fn reading(&self, group: &Group) -> [Option<u64>; 2] {
        if !self.late.is_empty() {
            // The ids do not say what was read.
            let lag = self.lag(group) as u64;
            return [Some(self.added.saturating_sub(lag)), Some(lag)];
        }
        if self.added == 0 {
            return [group.read, Some(0)];
        }
        let read = group.read.filter(|_| !self.has_gap_after(group.last));
        let read = read.or_else(|| self.count_until(group.last));
        [group.read, read.map(|read| self.added.saturating_sub(read))]
    }
}
