//! The removal of members that have given up a range, so that its WAL is no longer kept for them.

use super::ProcessView;
use crate::site::Site;

impl ProcessView {
    /// Lets the site of a range forget the members whose process is alive, and no longer holds that range. Returns true
    /// if there is a change to commit. `announced` converts a member's address to that of its announcements.
    ///
    /// A member stays while it seems to be a home. An announcement can overtake the hand-over in the shared log, and this
    /// site would then take the home by force, beside the member's successor.
    pub fn remove_departed(
        &self,
        range: u16,
        site: &mut Site,
        announced: fn(&str) -> String,
    ) -> bool {
        if !self.shards.get(&range).is_some_and(|it| it.has_caught_up) {
            return false;
        }

        let mut is_changed = false;
        for (name, address) in site.members() {
            if !self.has_left(&announced(&address), range) {
                continue;
            }

            let is_informed = site.has_handed_over(name.as_str().into());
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MonotonicTime;
    use crate::ownership::{RangeAnnouncement, ShardView};
    use crate::testing::TestSite;

    #[test]
    fn a_former_holder_is_forgotten_only_after_its_hand_over_has_arrived() {
        let shard = ShardView {
            has_caught_up: true,
            follows_log: true,
            cluster: 1,
        };
        let view = ProcessView {
            now: MonotonicTime::ZERO,
            shards: [(0, shard)].into(),
            others: vec![RangeAnnouncement {
                address: "tokyo:6379".to_owned(),
                served: Vec::new(),
                held: Vec::new(),
                is_in_region: true,
            }],
        };
        let mut paris = TestSite::new("paris");
        paris.store.write_reserved(b"tokyo", b"tokyo:6379");

        for (home, is_forgotten) in [("tokyo", false), ("oslo", true)] {
            paris.store.set_home(b"", home, false);
            let is_changed = view.remove_departed(0, &mut paris, str::to_owned);
            assert_eq!(is_changed, is_forgotten);
        }
    }
}
