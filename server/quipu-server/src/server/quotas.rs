//! The request rates and open event streams of HTTP clients that have a token.
//!
//! An *account* is the owner of a quota: a client, a key, or a presence entry.

use std::collections::BTreeMap;

/// The burst allowance, in microseconds: an idle account may use this much of its rate at once.
const BURST: u64 = 2_000_000;

/// The owner of a quota.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Account {
    /// A client, by the name in its token.
    Client(String),
    /// A key, which all its writers share.
    Key(Vec<u8>),
    /// A web page's presence entry at a key. Other users can see the page's id, so the account includes the user.
    Presence {
        user: Option<String>,
        client: String,
        key: Vec<u8>,
    },
}

/// The current usage of all quotas.
#[derive(Default)]
pub(crate) struct Quotas {
    /// For each busy account, the time until which its rate is used up, in microseconds.
    busy_until: BTreeMap<Account, u64>,
    /// The number of open streams of each account that has any.
    streams: BTreeMap<Account, u64>,
}

impl Quotas {
    /// Counts operations against a rate per second, where 0 means no limit. Returns false, and counts
    /// nothing, if the rate is used up. This is the generic cell rate algorithm. `now` is in milliseconds.
    ///
    /// Any remaining allowance admits all the operations. The excess delays later ones.
    pub(crate) fn try_charge(
        &mut self,
        account: Account,
        operations: u64,
        rate: u64,
        now: u64,
    ) -> bool {
        let busy_until = self.busy_until.get(&account).copied().unwrap_or(0);
        let is_allowed = rate == 0 || busy_until < now * 1000 + BURST;
        if is_allowed {
            self.charge(account, operations, rate, now);
        }
        is_allowed
    }

    /// Counts operations even if the rate is used up. Does nothing if `rate` is 0.
    pub(crate) fn charge(&mut self, account: Account, operations: u64, rate: u64, now: u64) {
        let Some(cost) = (operations * 1_000_000).checked_div(rate) else {
            return;
        };
        let busy_until = self.busy_until.entry(account).or_default();
        *busy_until = (now * 1000).max(*busy_until) + cost;
    }

    /// Removes the accounts whose whole burst is available again.
    pub(crate) fn forget_idle(&mut self, now: u64) {
        self.busy_until
            .retain(|_, busy_until| *busy_until > now * 1000);
    }

    /// Counts a new stream, and returns the number that the account has now.
    pub(crate) fn open_stream(&mut self, account: Account) -> u64 {
        let streams = self.streams.entry(account).or_default();
        *streams += 1;
        *streams
    }

    /// Counts the end of a stream. Returns true if it was the last one of the account.
    pub(crate) fn close_stream(&mut self, account: &Account) -> bool {
        let Some(streams) = self.streams.get_mut(account) else {
            return false;
        };
        *streams -= 1;
        if *streams > 0 {
            return false;
        }

        self.streams.remove(account);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_gets_a_burst_and_then_its_rate() {
        let mut quotas = Quotas::default();
        let mut allowed = |name: &str, now| {
            (0..1000)
                .filter(|_| quotas.try_charge(Account::Client(name.into()), 1, 10, now))
                .count()
        };
        assert_eq!(
            [
                allowed("ada", 5000),
                allowed("bob", 5000),
                allowed("ada", 6000)
            ],
            [20, 20, 10]
        );

        quotas.forget_idle(7000);
        assert_eq!(quotas.busy_until.len(), 1);
        assert!(
            quotas.try_charge(Account::Client("ada".into()), 1, 0, 6000),
            "0 means no limit"
        );
    }
}
