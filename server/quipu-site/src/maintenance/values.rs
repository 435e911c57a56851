//! Recovery of missing values. A site that could not apply a patch asks another site to write the whole value again.
//!
//! The *author* of a missing value is the site that wrote the patch.

use std::collections::BTreeMap;

use serde_bytes::Bytes;

use crate::protocol::{Message, MonotonicTime};
use crate::replica::{Cx, members};
use crate::replication::Peers;

/// Time after which a site asks again, in milliseconds.
const RETRY_AFTER: u64 = 1000;

/// Time for which only the author's site is asked if it is linked, so that only one site answers, in milliseconds.
const AUTHOR_ONLY_FOR: u64 = 5000;

/// Time after which a value that no member has counts as lost, in milliseconds. A killed process can lose a
/// value that others know only by its patches; its client has no answer then.
const LOST_AFTER: u64 = 30_000;

/// Maximum number of keys that a site asks for at a time. The answers can be long.
const MAX_KEYS: usize = 100;

/// The requests for missing values.
#[derive(Default)]
pub(crate) struct ValueRequests {
    keys: BTreeMap<Vec<u8>, KeyRetry>,
    /// The time at which a read replica last asked members to rewrite the edited strings whose values may differ
    /// between sites. See `edits.rs`.
    pub(super) conflicts_asked: MonotonicTime,
}

/// The timers of the requests for one key's value.
#[derive(Clone, Copy, Debug)]
struct KeyRetry {
    /// The time since which the value is missing.
    since: MonotonicTime,
    /// The time of the next request.
    next: MonotonicTime,
    /// The time since which all members could have answered.
    all_linked_since: MonotonicTime,
}

impl ValueRequests {
    /// Asks linked sites for missing values, and gives up those that no member has. Giving up is a replicated write,
    /// which replaces the missing value with the one that readers see here.
    pub(crate) fn request(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if cx.replica.is_loading() {
            return;
        }

        let now = cx.now.monotonic;
        let missing = cx.store.missing_values();
        // Keep the timer of a value that has arrived until it expires. Two sites that keep patching the same key could
        // otherwise exchange its value continuously.
        let is_missing = |key: &Vec<u8>| {
            missing
                .binary_search_by(|(missing, _)| missing.cmp(key))
                .is_ok()
        };
        self.keys.retain(|key, retry| {
            if !is_missing(key) {
                *retry = KeyRetry {
                    since: now,
                    all_linked_since: now,
                    ..*retry
                };
            }
            retry.next > now || is_missing(key)
        });

        // A value can only count as lost while all members are linked.
        let members = if missing.is_empty() {
            None
        } else {
            let all = members::names(cx.store);
            let are_linked = all
                .iter()
                .all(|name| *name == cx.name() || peers.is_linked(*name));
            are_linked.then_some(all)
        };

        let mut count = 0;
        for (key, author) in missing {
            let retry = self.keys.entry(key.clone()).or_insert(KeyRetry {
                since: now,
                next: MonotonicTime::ZERO,
                all_linked_since: now,
            });
            match &members {
                None => retry.all_linked_since = now,
                Some(members) if now.since(retry.all_linked_since) >= LOST_AFTER => {
                    // Only one site gives the value up, on behalf of all: the author's site, or the first member if
                    // the author was removed.
                    let decider = if members.contains(&author) {
                        Some(&author)
                    } else {
                        members.first()
                    };
                    if decider == Some(&cx.name()) {
                        cx.store.replace_missing_values(&key);
                    }
                }
                Some(_) => {}
            }

            if count == MAX_KEYS || retry.next > now {
                continue;
            }

            count += 1;
            retry.next = now + RETRY_AFTER;
            let is_late = now.since(retry.since) >= AUTHOR_ONLY_FOR;
            let linked = peers
                .linked_names()
                .filter(|name| *name == author || is_late || !peers.is_linked(author));
            // A read replica has no links, and asks late. Usually a member lacks the value as well, and asks first.
            let unlinked = (cx.replica.is_read_replica() && is_late).then_some(author);
            for name in linked.chain(unlinked) {
                cx.send(name, &Message::MissingValue(Bytes::new(&key)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::Reply;

    use super::*;
    use crate::testing::{TestSite, store, write};
    use crate::{Effect, Input, ON_SHARED_LOG, Settings};

    /// Creates a site that lacks a value which a process of paris has made.
    fn lacking(name: &str, address: &str) -> TestSite {
        let mut killed = store("paris", 9);
        // Only a site without peers writes patches.
        killed.update_stable(&[]);
        let written = write(&mut killed, &format!("SET k {}", "x".repeat(2000)));
        killed.set_time(1);
        // The site starts again without the patch, replaces the value, and gets the patch from another site.
        let mut host = TestSite::open(store(name, 1), Settings::new(address), 7);
        host.learn(written);
        host.call("SET k new");
        host.learn(write(&mut killed, "APPEND k lost"));
        host
    }

    #[test]
    fn a_site_that_only_reads_asks_the_author_if_no_member_has_done_so() {
        let mut reader = lacking("tokyo", ON_SHARED_LOG);
        let request = Effect::Send(
            "paris".into(),
            Message::MissingValue(Bytes::new(b"k")).encode().into(),
        );
        let asks = |time| reader.at(time).step(Input::Tick).contains(&request);
        assert_eq!(
            [0, AUTHOR_ONLY_FOR - RETRY_AFTER, AUTHOR_ONLY_FOR].map(asks),
            [false, false, true]
        );
    }

    #[test]
    fn a_value_that_no_member_has_does_not_stay_missing() {
        let mut paris = lacking("paris", "paris");
        let misses = |time| {
            paris.at(time).step(Input::Tick);
            !paris.store.missing_values().is_empty()
        };
        assert_eq!(
            [0, LOST_AFTER - 1, LOST_AFTER].map(misses),
            [true, true, false]
        );
        assert_eq!(paris.call("GET k"), Reply::Bulk(b"new".to_vec()));
    }
}
