//! The links to the members of the cluster, and the format that all of them can read.

use quipu_crdt::NodeName;
use quipu_store::OLDEST_WRITTEN;

use crate::protocol::{Effect, MonotonicTime};
use crate::replica::{Cx, configured_modes, legacy, members};
use crate::replication::{Peer, Peers, VoteLinks};

/// Bounds of the time between two attempts to link to the same site, in milliseconds. It is random, because
/// two sites could otherwise connect to each other at the same moment again and again.
const DIAL_EVERY: std::ops::Range<u64> = 300..1000;

/// The same right after the end of a link through the shared log, and the number of such attempts. That link has usually
/// lost a message while a site moved to another node of the engine.
const REDIAL_EVERY: std::ops::Range<u64> = 0..200;
const REDIALS: u8 = 5;

/// The members as of the latest tick.
#[derive(Default)]
pub(crate) struct Membership {
    others: Vec<NodeName>,
    /// The sites that may be unable to read the newest format.
    outdated: Vec<NodeName>,
    /// The time of the next attempt to link to other sites.
    next_dial: MonotonicTime,
    /// The remaining attempts with [`REDIAL_EVERY`].
    redials: u8,
    /// True once the modes of the settings are applied.
    has_set_modes: bool,
    /// True if the site has lacked its cluster's data since its start.
    has_joined: bool,
}

impl Membership {
    /// Records the other members, and switches to the newest format that every site can read. Until that switch, each
    /// site can be rolled back to the previous release. An unlinked member may have been rolled back already.
    ///
    /// Also applies the configured modes that have changed. The format and the modes wait while the site loads.
    pub(crate) fn update(&mut self, others: &[NodeName], peers: &Peers, cx: &mut Cx<'_>) {
        others.clone_into(&mut self.others);
        let newest = cx.replica.settings().format;
        let format_of = |name| {
            peers
                .get_linked(name)
                .map_or(OLDEST_WRITTEN, Peer::newest_format)
        };
        self.outdated = peers
            .with_joining(others)
            .filter(|name| format_of(*name) < newest)
            .collect();

        if !cx.replica.is_loading() {
            cx.store.upgrade_format(
                self.outdated
                    .iter()
                    .copied()
                    .map(format_of)
                    .fold(newest, u8::min),
            );
            self.apply_modes(cx);
            if others.iter().all(|name| peers.is_linked(*name)) {
                legacy::end_upgrade(cx.store);
            }
        }
        self.has_joined |= cx.replica.is_loading();
    }

    fn apply_modes(&mut self, cx: &mut Cx<'_>) {
        let modes = &cx.replica.settings().modes;
        if !std::mem::replace(&mut self.has_set_modes, true) {
            configured_modes::apply(cx.store, modes, self.has_joined);
        }
        // The other sites remove the record if they forget this site while it is away.
        configured_modes::record(cx.store, modes);
    }

    /// Dials the unlinked members and witnesses, and the configured peers that are not members yet, if an attempt is
    /// due.
    pub(crate) fn dial(&mut self, peers: &Peers, votes: &VoteLinks, cx: &mut Cx<'_>) {
        if cx.now.monotonic < self.next_dial {
            return;
        }
        let pause = if self.redials > 0 {
            REDIAL_EVERY
        } else {
            DIAL_EVERY
        };
        self.redials = self.redials.saturating_sub(1);
        self.next_dial = cx.now.monotonic + cx.random(pause);

        let members = members::addresses(cx.store);
        let is_absent = |name| {
            name != cx.store.id().node && !peers.is_linked(name) && votes.get(name).is_none()
        };
        let absent = members
            .iter()
            .filter(|(name, _)| is_absent(NodeName::new(name)));
        let is_unknown = |peer: &&String| {
            !members.values().any(|address| address == *peer) && !votes.has_address(peer)
        };
        let unknown = cx.replica.settings().peers.iter().filter(is_unknown);
        cx.out.extend(
            absent
                .map(|(_, address)| address)
                .chain(unknown)
                .cloned()
                .map(Effect::Dial),
        );

        // A witness knows only the sites that it has met.
        let witnesses = members::witnesses(cx.store)
            .into_iter()
            .filter(|name| votes.get(*name).is_none());
        cx.out.extend(
            witnesses
                .filter_map(|name| members::witness_address(cx.store, name))
                .map(Effect::Dial),
        );
    }

    /// Makes the next [`Membership::dial`] ask for links, however recent the latest attempt is.
    pub(crate) const fn dial_soon(&mut self) {
        self.next_dial = MonotonicTime::ZERO;
    }

    /// Shortens the pauses before the next few attempts. They stay random, so that two sites rarely dial each other at once.
    pub(crate) fn redial(&mut self, cx: &mut Cx<'_>) {
        self.redials = REDIALS;
        self.next_dial = self
            .next_dial
            .min(cx.now.monotonic + cx.random(REDIAL_EVERY));
    }

    pub(crate) fn others(&self) -> &[NodeName] {
        &self.others
    }

    pub(crate) fn outdated(&self) -> &[NodeName] {
        &self.outdated
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::ReplicaId;
    use quipu_store::{FORMAT, OLDEST_WRITTEN, Store};

    use crate::testing::{TestSite, store};
    use crate::{Hello, Input, Role, Settings};

    #[test]
    fn a_witness_keeps_the_format_that_the_previous_release_reads() {
        let settings = Settings {
            role: Role::Witness,
            ..Settings::new("oslo")
        };
        let data = Store::new(ReplicaId::new("oslo".into(), 1), 7);
        let mut oslo = TestSite::open(data, settings, 7);

        oslo.step(Input::Tick);
        assert_eq!(oslo.format(), OLDEST_WRITTEN);
    }

    #[test]
    fn a_site_writes_the_next_format_only_while_linked_members_all_read_it() {
        let next = FORMAT + 1;
        let settings = Settings {
            cluster: None,
            format: next,
            ..Settings::new("paris")
        };
        let mut data = store("paris", 1);
        for (field, value) in [("", "1"), ("paris", "paris"), ("tokyo", "tokyo")] {
            data.write_reserved(field.as_bytes(), value.as_bytes());
        }
        let mut paris = TestSite::open(data, settings, 7);

        // An unlinked member may have been downgraded.
        paris.step(Input::Tick);
        assert_eq!(paris.format(), FORMAT);
        for newest in [FORMAT, next] {
            let hello = TestSite::new("tokyo").hello(0, Vec::new());
            let formats = (hello.formats.0, newest);
            assert_eq!(paris.link(&Hello { formats, ..hello }), Ok(true));
            paris.step(Input::Tick);
            assert_eq!(paris.format(), newest);
            paris.step(Input::Unlinked("tokyo".into()));
        }
    }
}
