//! The map from ranges to their *holders*: the servers that have a shard of the range.
//!
//! Each server with a shared log periodically publishes an *announcement* through NATS, which lists its ranges.

use quipu_site::join_address;
use serde::{Deserialize, Serialize};

/// A server with the ranges that it serves. This is the content of its announcement.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The port that accepts only TLS, if there is one beside the ordinary one.
    pub(crate) tls_port: Option<u16>,
    pub(crate) ranges: Vec<u16>,
    /// All ranges that it has a shard of. Unlike `ranges`, this includes those that it is catching up on or releasing.
    pub(crate) held: Vec<u16>,
    /// The total number of ranges in the server's configuration.
    pub(crate) count: u16,
    /// The name of its region, which can be empty.
    pub(crate) region: String,
}

impl Holder {
    /// Returns true if both describe the same server.
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.port == other.port && self.host == other.host
    }

    /// Returns the address of the server, as `host:port`.
    pub(crate) fn address(&self) -> String {
        join_address(&self.host, self.port)
    }
}

/// All known servers. Near ones come first, and suspected ones last.
#[derive(Debug, Default)]
pub(crate) struct Holders(Vec<KnownHolder>);

#[derive(Debug)]
struct KnownHolder {
    holder: Holder,
    /// True if it is on the same machine or in the same region as this server.
    is_near: bool,
    /// The monotonic time of the latest announcement. `None` if the server cannot time out.
    last_seen: Option<u64>,
    /// True if it has missed announcements, and may have failed.
    is_suspect: bool,
}

impl Holders {
    /// Adds or replaces a server's announcement.
    pub(crate) fn update(&mut self, holder: Holder, is_near: bool, last_seen: Option<u64>) {
        self.0
            .retain(|known| known.holder.address() != holder.address());
        self.0.push(KnownHolder {
            holder,
            is_near,
            last_seen,
            is_suspect: false,
        });
        self.sort();
    }

    /// Suspects the servers that have not been seen since a time, until their next announcement.
    pub(crate) fn suspect_silent(&mut self, since: u64) {
        for known in &mut self.0 {
            known.is_suspect |= known.last_seen.is_some_and(|last_seen| last_seen < since);
        }
        self.sort();
    }

    fn sort(&mut self) {
        self.0
            .sort_by_key(|known| (known.is_suspect, !known.is_near, known.holder.address()));
    }

    /// Forgets the servers that have not been seen since a time.
    pub(crate) fn forget_silent(&mut self, since: u64) {
        self.0
            .retain(|known| known.last_seen.is_none_or(|last_seen| last_seen >= since));
    }

    /// Restarts the timeouts of all servers at `now`. A suspected server stays so until its next announcement.
    pub(crate) fn refresh(&mut self, now: u64) {
        for known in &mut self.0 {
            if let Some(last_seen) = &mut known.last_seen {
                *last_seen = now;
            }
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Holder> {
        self.0.iter().map(|known| &known.holder)
    }

    /// Returns all servers in an order that is the same at each of them. Suspected servers come last.
    pub(super) fn in_common_order(&self) -> Vec<&Holder> {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|&known| (known.is_suspect, &known.holder.host, known.holder.port));
        all.into_iter().map(|known| &known.holder).collect()
    }

    /// Returns the servers that serve a range, in order of preference.
    pub(crate) fn holders(&self, range: u16) -> impl Iterator<Item = &Holder> {
        self.all()
            .filter(move |holder| holder.ranges.contains(&range))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holder(host: &str, ranges: &[u16]) -> Holder {
        Holder {
            host: host.to_owned(),
            port: 7000,
            ranges: ranges.to_vec(),
            ..Holder::default()
        }
    }

    #[test]
    fn a_near_server_comes_first_and_silent_ones_last_until_they_are_forgotten() {
        let mut map = Holders::default();
        let hosts = |map: &Holders, range| {
            map.holders(range)
                .map(|holder| &*holder.host)
                .collect::<Vec<_>>()
                .join(" ")
        };

        map.update(holder("oslo", &[1]), false, Some(5));
        map.update(holder("paris", &[1, 2]), true, Some(1));
        map.update(holder("berlin", &[0, 1]), false, Some(9));
        map.update(holder("tokyo", &[0]), false, None);
        assert_eq!(
            [hosts(&map, 0), hosts(&map, 1)],
            ["berlin tokyo", "paris berlin oslo"]
        );

        map.suspect_silent(5);
        assert_eq!(
            [hosts(&map, 0), hosts(&map, 1)],
            ["berlin tokyo", "berlin oslo paris"]
        );

        map.update(holder("paris", &[1, 2]), true, Some(2));
        assert_eq!(hosts(&map, 1), "paris berlin oslo");

        map.forget_silent(5);
        assert_eq!(hosts(&map, 1), "berlin oslo");

        map.refresh(20);
        map.forget_silent(20);
        map.update(holder("oslo", &[]), false, Some(21));
        assert_eq!([hosts(&map, 0), hosts(&map, 1)], ["berlin tokyo", "berlin"]);
    }
}
