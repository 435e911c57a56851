//! The removal of members that have given up a range, so that its WAL is no longer kept for them.

use super::ProcessView;
use crate::site::Site;

impl ProcessView {
    /// Lets the site of a range forget the members whose process is alive, and no longer holds that range. Returns true
    /// if there is a change to commit. `announced` converts a member's address to that of its announcements.
    pub fn remove_departed(
        &self,
        range: u16,
        site: &mut Site,
        announced: fn(&str) -> String,
    ) -> bool {
        let Some(shard) = self.shards.get(&range).filter(|shard| shard.has_caught_up) else {
            return false;
        };

        let mut is_changed = false;
        for (name, address) in site.members() {
            if !self.has_left(&announced(&address), range) {
                continue;
            }

            // The shared log has the member's hand-over, without which this site would take its homes by force.
            let is_informed = shard.follows_log || site.has_handed_over(name.as_str().into());
            // It fails while the member is still linked, and is tried again.
            is_changed |= is_informed && site.forget_departed(&name) == Ok(true);
        }
        is_changed
    }

    fn has_left(&self, address: &str, range: u16) -> bool {
        self.others
            .iter()
            .any(|other| other.is_at(address) && !other.held.contains(&range))
    }
}
