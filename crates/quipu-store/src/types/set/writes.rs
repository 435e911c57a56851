//! Writing sets.

use serde_bytes::Bytes;

use super::Members;
use crate::causal::Dot;
use crate::keyspace::Content;
use crate::store::{Store, note_watched};
use crate::types::change::Change;

impl Store {
    /// Adds members to a set. Adding known ones again protects them from concurrent removals, and is no change for
    /// clients that watch the key.
    pub(crate) fn add_members(&mut self, key: &[u8], members: &[&[u8]]) {
        let set = self.get(key).and_then(Content::part::<Members>);
        let are_known = set.is_some_and(|set| members.iter().all(|member| set.contains(member)));
        let members = members.iter().map(|member| Bytes::new(member)).collect();
        self.make(&Change::Add { key: Bytes::new(key), members });
        if !are_known {
            note_watched(&mut self.watched, key);
        }
    }

    /// Removes members from a set.
    pub(crate) fn remove_members(&mut self, key: &[u8], members: &[&[u8]]) {
        let members = members.iter().map(|member| Bytes::new(member)).collect();
        self.change(&Change::Remove { key: Bytes::new(key), members });
    }

    /// Returns the dots of the additions that keep a member in a set. A removal made now would remove exactly these.
    pub fn additions(&self, key: &[u8], member: &[u8]) -> Vec<quipu_crdt::Dot> {
        let members = self.get(key).and_then(Content::part::<Members>);
        let dots = members.map(|members| members.additions_of(member)).unwrap_or_default();
        let name = |dot: Dot| {
            let number = std::num::NonZeroU64::new(dot.number())?;
            Some(quipu_crdt::Dot::new(self.incarnations.id(dot.incarnation()), number))
        };
        dots.into_iter().filter_map(name).collect()
    }
}
