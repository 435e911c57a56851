//! Decides whether a server must stop because it lacks the cluster's secret.
//!
//! A failed handshake shows only that two secrets differ, and not which one is wrong. One misconfigured server must not
//! stop the others, so a server that has authenticated another one since its start never stops.
//!
//! | server | stops if it is refused by |
//! |---|---|
//! | a new site or witness | any server of an existing cluster, or most of the new sites in its `--peer` list |
//! | a member that has restarted | most servers of its cluster, or half of them if those were running first |

use std::collections::BTreeSet;

/// The time for which handshakes must fail before a stop, in milliseconds. Others can succeed meanwhile.
const CONFIRM_AFTER: u64 = 3000;

/// The time after its start in which a server has dialed all running servers, in milliseconds.
const FIRST_CONTACT: u64 = 2000;

/// The outcomes of the handshakes since the start. All times are monotonic.
pub(crate) struct SecretCheck {
    started: u64,
    is_confirmed: bool,
    first_mismatch: Option<u64>,
    /// The servers with another secret, up to a majority.
    others: BTreeSet<String>,
}

impl SecretCheck {
    pub(crate) const fn new(now: u64) -> Self {
        Self {
            started: now,
            is_confirmed: false,
            first_mismatch: None,
            others: BTreeSet::new(),
        }
    }

    /// Records that another server has the same secret.
    pub(crate) const fn confirm(&mut self) {
        self.is_confirmed = true;
    }

    /// Records that one of a number of `servers` has another secret. Returns true if this server must stop: most have
    /// another secret, or half of them do and were running first.
    pub(crate) fn record_mismatch(&mut self, name: &str, servers: usize, now: u64) -> bool {
        if 2 * self.others.len() <= servers {
            self.others.insert(name.to_owned());
        }
        let first = *self.first_mismatch.get_or_insert(now);

        let is_newcomer = first < self.started + FIRST_CONTACT;
        let is_outvoted = 2 * self.others.len() + usize::from(is_newcomer) > servers;
        !self.is_confirmed && is_outvoted && now >= first + CONFIRM_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_outvoted_server_that_was_never_accepted_stops() {
        for (others, servers, first, is_outvoted) in [
            ("a", 1, FIRST_CONTACT, true),
            ("a", 2, 0, true),
            ("a", 2, FIRST_CONTACT, false),
            ("a a", 3, 0, false),
            ("a b", 3, FIRST_CONTACT, true),
            ("a b", 5, 0, false),
        ] {
            let mut check = SecretCheck::new(0);
            for name in others.split(' ') {
                assert!(!check.record_mismatch(name, servers, first));
            }

            let later = first + CONFIRM_AFTER;
            assert_eq!(check.record_mismatch("a", servers, later), is_outvoted);
            check.confirm();
            assert!(!check.record_mismatch("a", servers, later));
        }
    }
}
