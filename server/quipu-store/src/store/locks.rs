//! Extending the TTLs of locks, so that a home's clock can jump ahead without ending one early.
//!
//! A new home continues the clock of the previous one, and so can *lag* behind its host's clock. It ends the lag
//! either gradually (*slewing*), or by a jump after it has added the lag to the TTL of each lock.
//!
//! Other keys keep their TTLs. Sites without the lag may already hide such a key, and an extension would bring it back.

use std::collections::BTreeSet;

use super::Store;
use crate::causal::real_expiry;
use crate::keyspace::{Content, NEVER, TimeIndex};
use crate::mode::Mode;
use crate::types::expiries::Since;
use crate::types::raft_group::ELECTED;

/// Maximum number of locks that are prolonged at once. No decision runs meanwhile.
const MAX_PROLONGED: usize = 100_000;

/// The time in which a slewed clock gains one millisecond, in milliseconds. That is a rate of 500 ppm.
pub const SLEW_INTERVAL: u64 = 2000;

impl Store {
    /// Returns the start of a new expiry, with a flag if no home may take its key for a lock.
    pub(super) fn flag_if_plain(&self, since: Since, until: u64) -> Since {
        let has_homes = !self.homes.all().is_empty();
        if has_homes && !self.homes.is_deciding() {
            since.into_plain(until)
        } else {
            since
        }
    }
}

/// Adds the lag of a store's clock to the TTL of a key, unless it has none, or it is held during a migration.
pub(crate) fn prolong(store: &mut Store, name: &[u8]) {
    let expiry = store.get(name).map_or(NEVER, Content::expiry);
    if expiry != NEVER && real_expiry(expiry) == expiry {
        // The next home must extend the lock too.
        let before = store.homes.set_deciding(true);
        store.expire_at(name, expiry.saturating_add(store.lag));
        store.homes.set_deciding(before);
    }
}

/// Returns the keys of some stores that `home` must prolong before its clock jumps, or `None` if they are too many.
///
/// These are all likely locks, and the possible ones that expire before slewing would end the lag. If they exceed
/// [`MAX_PROLONGED`], the likely ones that expire later are left out too.
pub(crate) fn locks_to_prolong(home: &Store, stores: &[&Store]) -> Option<BTreeSet<Vec<u8>>> {
    // A slewed clock would have caught up by this time, so the jump does not shorten a later TTL any more
    // than slewing would.
    let slewed = home
        .now
        .saturating_add(home.lag.saturating_mul(SLEW_INTERVAL));
    let site = home.id().node;

    let needs_extension =
        |store: &Store, expiry: u64, name: &[u8], content: Content<'_>| match likelihood(
            store,
            site.as_str(),
            name,
            content,
        ) {
            Some(LockLikelihood::Likely) => true,
            Some(LockLikelihood::Possible) => expiry <= slewed,
            None => false,
        };
    let expiring_until = |until: u64| {
        let mut names = Vec::new();
        for store in stores {
            for ((expiry, _), name, content) in
                store
                    .keys
                    .by_time(TimeIndex::Expiries, (home.now, u32::MAX), until)
            {
                if needs_extension(store, expiry, name, content) {
                    names.push(name);
                }
                if names.len() > MAX_PROLONGED {
                    return None;
                }
            }
        }
        Some(names.into_iter().map(<[u8]>::to_vec).collect())
    };

    // If there are too many, extend only those that expire before a slewed clock would have caught up.
    expiring_until(NEVER).or_else(|| expiring_until(slewed))
}

/// The evidence that a key is a lock.
enum LockLikelihood {
    /// A string that a decision has written.
    Likely,
    /// Any other value whose TTL a home may have set, in a script or for a strong key.
    Possible,
}

/// Returns how likely a key is a lock of the home `site`, or `None` if it cannot be one.
fn likelihood(
    store: &Store,
    site: &str,
    name: &[u8],
    content: Content<'_>,
) -> Option<LockLikelihood> {
    let (_, home) = store.homes.home_of(name)?;
    if home.site != site || store.homes.mode_of(name) == Mode::Local {
        return None;
    }
    if content.decision(&store.history).is_some() {
        return Some(LockLikelihood::Likely);
    }

    // A dot does not show whether a fixed home made a decision or a plain write. So each change of this home counts,
    // and so does each change of an elected home, or from before the home's last move.
    let is_decided = |dot| {
        let author = store.history.wire_id(dot).0.node;
        author.as_str() == ELECTED
            || author.as_str() == site
            || store.history.time(dot) <= home.time
    };
    let is_strong = store.homes.mode_of(name) == Mode::Strong;
    let is_possible = !content.is_written_string()
        && content
            .expiries()
            .iter()
            .any(|expiry| (is_strong || expiry.may_be_decided()) && is_decided(expiry.dot));
    is_possible.then_some(LockLikelihood::Possible)
}

#[cfg(test)]
mod tests {
    use crate::Ttl;
    use crate::testing::{frames_of, say_all, store_at};

    #[test]
    fn each_new_home_extends_locks_but_no_plain_counters() {
        for (is_decision, lines, is_lock) in [
            (false, "INCR k", false),
            (false, "SET k 0; INCR k", false),
            (false, "HINCRBY k f 1", false),
            (false, "ZINCRBY k 1 m", false),
            (false, "QUIPU.CONSISTENCY k STRONG; INCR k", true),
            (true, "HINCRBY k owner 1", true),
            (true, "SET k owner", true),
        ] {
            let mut home = store_at("paris", 1, 1000);
            home.set_home(b"", "paris", false);
            home.homes.set_deciding(is_decision);
            say_all(&mut home, &format!("{lines}; PEXPIREAT k 5000"));
            home.homes.set_deciding(false);

            for _ in 0..2 {
                frames_of(&mut home);
                home.set_lag(100);
                assert!(home.end_lag());
            }
            let expiry = if is_lock { 5200 } else { 5000 };
            assert_eq!(home.ttl(b"k"), Ttl::Until(expiry), "{lines}");
        }
    }
}
