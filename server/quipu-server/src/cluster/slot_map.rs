//! The slot map of Redis Cluster, in which each range has one master and each server has one role.
//!
//! It is a function of the announcements alone, so all servers that it lists report the same map. Roles only guide
//! clients: every holder of a range accepts all commands for it.
//!
//! A region whose servers hold all ranges has a map of its own. Other servers join the map of the first such region.
//! Mixing regions would give a server different roles in two maps, and its keys would then be listed twice.

use std::collections::{BTreeMap, BTreeSet};

use super::holders::Holder;

/// A master with its ranges and its replicas, which Redis calls a shard.
pub(crate) struct MasterGroup<'a> {
    pub(crate) master: &'a Holder,
    pub(crate) ranges: Vec<u16>,
    /// The servers that are the master of no range, and whose first range belongs to this group.
    pub(crate) replicas: Vec<&'a Holder>,
}

/// The slot map that one server reports.
pub(crate) struct SlotMap<'a> {
    me: &'a Holder,
    groups: Vec<MasterGroup<'a>>,
    /// The index of the group of each range that is served.
    owners: BTreeMap<u16, usize>,
}

impl<'a> SlotMap<'a> {
    /// Makes the first holder of each range its master. The order of `servers` must not depend on `me`.
    pub(super) fn new(me: &'a Holder, mut servers: Vec<&'a Holder>) -> Self {
        let complete = complete_regions(&servers, me.count);
        let map_of = |server: &Holder| {
            complete
                .iter()
                .find(|region| **region == server.region)
                .or(complete.first())
        };
        servers.retain(|server| map_of(server) == map_of(me));
        servers.sort_by_key(|server| !complete.contains(&server.region.as_str()));

        let mut groups = Vec::new();
        let mut owners = BTreeMap::new();
        for server in servers {
            let mut ranges = server.ranges.clone();
            ranges.retain(|range| !owners.contains_key(range));

            if !ranges.is_empty() {
                owners.extend(ranges.iter().map(|range| (*range, groups.len())));
                groups.push(MasterGroup {
                    master: server,
                    ranges,
                    replicas: Vec::new(),
                });
            } else if let Some(owner) = server.ranges.first().and_then(|range| owners.get(range)) {
                groups[*owner].replicas.push(server);
            }
        }
        Self { me, groups, owners }
    }

    pub(crate) fn groups(&self) -> &[MasterGroup<'a>] {
        &self.groups
    }

    /// Returns the group that serves a range.
    pub(crate) fn group_of(&self, range: u16) -> Option<&MasterGroup<'a>> {
        self.groups.get(*self.owners.get(&range)?)
    }

    /// Returns the master of this server, if it is a replica.
    pub(crate) fn own_master(&self) -> Option<&'a Holder> {
        let has_me =
            |group: &&MasterGroup<'_>| group.replicas.iter().any(|replica| replica.is(self.me));
        self.groups.iter().find(has_me).map(|group| group.master)
    }

    /// Returns those of this server's ranges whose keys it lists and counts. Clients combine the keys of all masters, so
    /// a master leaves out the ranges of the others.
    pub(crate) fn listed(&self, mut held: Vec<u16>) -> Vec<u16> {
        let is_mine = |group: &MasterGroup<'_>| group.master.is(self.me);
        if self.groups.iter().any(is_mine) {
            held.retain(|range| self.group_of(*range).is_none_or(is_mine));
        }
        held
    }
}

/// Returns the regions that serve all `count` ranges, sorted by name.
fn complete_regions<'a>(servers: &[&'a Holder], count: u16) -> Vec<&'a str> {
    let mut regions: BTreeMap<&str, BTreeSet<u16>> = BTreeMap::new();
    for server in servers {
        regions
            .entry(&server.region)
            .or_default()
            .extend(&server.ranges);
    }
    regions.retain(|_, ranges| ranges.len() == usize::from(count));
    regions.into_keys().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::holders::Holders;

    /// Returns the servers as `me` knows them.
    fn view(me: &Holder, servers: &[Holder]) -> Holders {
        let mut holders = Holders::default();
        for server in servers {
            holders.update(server.clone(), server.host == me.host, None);
        }
        holders
    }

    fn roles(map: &SlotMap<'_>) -> Vec<(u16, Vec<u16>, Vec<u16>)> {
        let describe = |group: &MasterGroup<'_>| {
            let replicas = group.replicas.iter().map(|replica| replica.port);
            (group.master.port, group.ranges.clone(), replicas.collect())
        };
        map.groups().iter().map(describe).collect()
    }

    #[test]
    fn the_servers_of_any_map_agree_and_its_masters_list_each_range_once() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let servers: Vec<_> = (0..rng.u16(1..8))
                .map(|port| Holder {
                    host: rng.char('a'..='c').into(),
                    port,
                    region: ["", "eu", "us"][rng.usize(..3)].to_owned(),
                    ranges: (0..4).filter(|_| rng.bool()).collect(),
                    count: 4,
                    ..Holder::default()
                })
                .collect();
            let seed = &servers[0];
            let known = view(seed, &servers);
            let map = SlotMap::new(seed, known.in_common_order());

            let mut listed = Vec::new();
            for group in map.groups() {
                for node in group.replicas.iter().chain([&group.master]) {
                    let known = view(node, &servers);
                    let other = SlotMap::new(node, known.in_common_order());
                    assert_eq!(roles(&other), roles(&map), "{servers:?}");
                    if other.own_master().is_none() {
                        listed.extend(other.listed(node.ranges.clone()));
                    }
                }
            }

            listed.sort_unstable();
            let served: Vec<_> = (0..4)
                .filter(|range| known.holders(*range).count() > 0)
                .collect();
            assert_eq!(listed, served, "{servers:?}");
        }
    }
}
