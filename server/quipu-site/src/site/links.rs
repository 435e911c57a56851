//! Links: opening and closing them, choosing what to send, and dispatching received messages.
//!
//! A *reading* is a sample of a site's clocks, which it sends to a peer for comparison.

use quipu_crdt::NodeName;
use quipu_store::{
    AwaitedElection, OLDEST, Version, Voter, has_first_voters, mark_string_conflicting,
};
use tracing::debug;

use super::{Io, Site};
use crate::election::Reachability;
use crate::home::escrow::{self, Demand};
use crate::protocol::{Effect, Hello, Message, Now, Reason, Role, TransferStatus};
use crate::replica::{Cx, admission};
use crate::replication::{Heartbeat, Peer};

impl Site {
    /// Returns this site's handshake message. `challenge` is a random number, and `proof` answers the peer's challenge.
    pub fn hello(&self, challenge: u128, proof: Vec<u8>) -> Hello {
        Hello {
            site: self.name().to_string(),
            incarnation: self.store.id(),
            cluster: self.cluster(),
            address: self.replica.settings().address.clone(),
            challenge,
            proof: proof.into(),
            formats: (OLDEST, self.replica.settings().format),
            directory: self.store.directories.own(),
            bootstrap: if self.is_unattached() {
                self.bootstrap.offered_checksum()
            } else {
                0
            },
            role: self.replica.settings().role,
            long_name: None,
        }
    }

    /// Passes a peer's handshake to the bootstrap. Call it on arrival, before the peer is authenticated.
    pub fn on_hello(&mut self, theirs: &Hello, now: Now) {
        self.bootstrap.on_hello(theirs, now.monotonic);
    }

    /// Records the handshake of an authenticated peer. This site dialled `address` at the time `asked`.
    pub fn on_answer(&mut self, address: &str, theirs: &Hello, asked: Now, now: Now) {
        self.bootstrap
            .on_answer(address, theirs, asked.monotonic, now.monotonic);
        self.replica
            .foreign_peers
            .on_answer(address, theirs, &self.store);
        self.replica.count_foreign_peers(&self.store);
    }

    /// Returns the listed peers that have answered as servers of another cluster. Without listed peers, returns those
    /// that dial this site and outnumber it.
    pub fn foreign_peers(&self) -> impl Iterator<Item = &str> {
        let listed = self.replica.settings().peers.iter().map(String::as_str);
        let foreign = &self.replica.foreign_peers;
        listed
            .filter(|address| foreign.contains(address))
            .chain(foreign.callers())
    }

    /// Returns true if the site decides nothing, because its cluster has no more servers than it has
    /// [foreign peers](Self::foreign_peers).
    #[inline]
    pub const fn is_outnumbered(&self) -> bool {
        self.replica.foreign_peers.is_outnumbered()
    }

    /// Returns the listed peers that keep new sites from forming their cluster.
    pub fn awaited_peers(&self) -> impl Iterator<Item = &str> {
        self.bootstrap.missing().filter(|_| self.is_bootstrapping())
    }

    /// Begins a link to the site that sent this message. Returns false if the sites are already linked.
    ///
    /// # Errors
    /// The reason for which the sites cannot be linked.
    pub fn link(&mut self, theirs: &Hello) -> Result<bool, Reason> {
        theirs.check_release(self.name())?;
        if self.replica.settings().cluster.is_some() {
            self.replica.foreign_peers.on_call(theirs, &self.store);
            self.replica.count_foreign_peers(&self.store);
        }

        let name = NodeName::new(&theirs.site);
        let is_same = self
            .peer(name)
            .is_some_and(|peer| peer.writes_as(theirs.incarnation));
        let has_witness = theirs.role == Role::Witness || self.is_witness();
        let is_new = if has_witness {
            self.election
                .links
                .link(theirs, &mut self.store, &self.replica)?
        } else if self.election.links.get(name).is_some() {
            return Err(Reason::for_both(format!(
                "a witness has the name {name}: give each site its own with --site"
            )));
        } else {
            self.peers.link(theirs, &mut self.store, &self.replica)?
        };

        if is_new {
            self.election.link(name);
            self.replica.on_link(theirs);
        }
        // A merge takes three snapshots, which one link may be too short for.
        let stays_diverged = is_same && self.snapshots.rejoin.has_refused(name);
        if is_new && !has_witness && !stays_diverged {
            self.snapshots.rejoin.link(name);
        }
        Ok(is_new)
    }

    /// Treats a peer as alive now, although its heartbeats are delayed by a long script at either end.
    pub fn mark_alive(&mut self, name: NodeName) {
        self.peers
            .update(name, |peer| peer.mark_alive(self.store.now()));
        self.election.mark_alive(name);
    }

    /// Records that bytes are arriving from a peer, which counts as a Raft keepalive. Its Raft heartbeats may be queued
    /// behind those bytes.
    pub fn record_traffic(&mut self, name: NodeName) {
        self.election.mark_alive(name);
    }

    /// Returns the state of a voter as seen from this site.
    pub fn reachability_of(&self, voter: &Voter) -> Reachability {
        let directory = if voter.name == self.name() {
            let can_vote = self.replica.settings().role != Role::NonVoter;
            can_vote.then_some(self.store.directories.own())
        } else if let Some(hello) = self.election.links.get(voter.name) {
            (hello.role != Role::NonVoter).then_some(hello.directory)
        } else if self.is_reachable(voter.name.as_str()) {
            self.peer(voter.name).and_then(Peer::voter_directory)
        } else {
            return Reachability::Unreachable;
        };

        if directory != Some(voter.directory) {
            Reachability::Replaced
        } else if self.election.is_stalled(voter.name, self.name()) {
            Reachability::Stalled
        } else {
            Reachability::Reachable
        }
    }

    /// Returns true if there is no elected home yet, and this site has links to enough voters to create one.
    pub fn can_elect(&self) -> bool {
        self.store.homes.raft_group().is_none() && has_first_voters(&self.store)
    }

    /// Returns why a fixed home is waiting to become an elected one, if one is. It switches once there are enough
    /// voters.
    pub fn awaited_election(&self) -> Option<AwaitedElection> {
        self.store
            .awaited_elections()
            .into_iter()
            .map(|(_, reason)| reason)
            .max()
    }

    /// Returns true while a fixed home stands in for an elected one. Its *interim* decisions are on disk before anybody
    /// learns of them.
    #[inline]
    pub const fn is_interim(&self) -> bool {
        self.store.homes.interim.is_active()
    }

    /// Returns the state of a peer that has been linked since this site's start.
    pub fn peer(&self, name: NodeName) -> Option<&Peer> {
        self.peers.get(name)
    }

    /// Returns the linked sites, and the other members that were linked since the start. Links with a witness do not
    /// count.
    pub fn peers(&self) -> impl Iterator<Item = (NodeName, &Peer)> {
        self.peers
            .iter()
            .filter(|(name, peer)| peer.is_linked() || self.membership.others().contains(name))
    }

    /// Returns true if `site` is this site, or is linked and has not timed out. The elected home counts as reachable
    /// until it has lacked a leader for five seconds.
    pub fn is_reachable(&self, site: &str) -> bool {
        self.peers.is_reachable(site, &self.store)
    }

    /// Returns the members that were not linked since the start.
    pub fn absent_since_start(&self) -> impl Iterator<Item = NodeName> {
        self.membership
            .others()
            .iter()
            .copied()
            .filter(|name| self.peer(*name).is_none())
    }

    /// Returns the sites that keep this site on an older format: they run an older release, or are not linked.
    pub fn outdated(&self) -> &[NodeName] {
        if self.store.format() < self.replica.settings().format {
            self.membership.outdated()
        } else {
            &[]
        }
    }

    pub(super) fn unlink(&mut self, name: NodeName) {
        debug!(site = %name, "the link has ended");
        // The next tick knows whether the site is still a member.
        self.store.recent.allow_flush(false);
        self.store.peers.set_linked(name.as_str(), false);
        self.homes.unlink(name, &mut self.store);
        self.replica.unlink(name);
        self.snapshots.unlink(name);
        self.syncs.unlink(name);
        self.peers.unlink(name, self.store.now());
    }

    /// Sends a peer everything that is due, with about `room` bytes of data: a clock reading and subscriber counts, and
    /// then either the next part of a snapshot, or a heartbeat, frames, Raft entries and requests. A link with a
    /// witness gets only Raft entries.
    pub(super) fn fill_link(&mut self, name: NodeName, room: usize, io: &mut Io<'_>) {
        if self.election.links.get(name).is_some() {
            let cx = &mut io.cx(&mut self.store, &mut self.replica);
            return self.election.send_entries(name, room, cx);
        }

        let Self {
            store,
            replica,
            peers,
            snapshots,
            homes,
            election,
            ..
        } = self;
        let cx = &mut io.cx(store, replica);
        if peers.is_linked(name)
            && let Some(reading) = cx.replica.next_reading(name)
        {
            cx.send(name, &Message::Clock(reading));
        }

        cx.commit();
        snapshots.resume(name, peers, cx);
        let may_request_snapshot =
            !snapshots.has_source() && snapshots.rejoin.may_request_snapshot(name, peers, cx);

        // Send the subscriber counts first, so that a request sees the subscribers that this site had when it was
        // made.
        let has_requests = peers
            .get(name)
            .is_none_or(|peer| peer.backlog().has_requests);
        if !has_requests {
            peers.intents.send(name, cx);
        }
        let may_send_requests = !has_requests && peers.audience.send(name, cx.out);
        let Some(peer) = peers.get_mut(name).filter(|peer| peer.is_linked()) else {
            return;
        };

        peer.update_offer(name, cx);
        if peer.is_sending_snapshot() {
            return peer.send_snapshot(name, room, cx);
        }
        if may_request_snapshot
            && cx
                .replica
                .try_begin_snapshot_request(peer.reported(), cx.now)
        {
            cx.send(name, &Message::Stuck);
        }
        self.syncs.send(name, peer, cx);
        peers.send_heartbeat(name, cx);
        snapshots
            .rejoin
            .send(name, snapshots.has_source(), peers, cx);

        let sends_group_frames = election.sends_committed_to(Some(name));
        let is_wal_readable = peers
            .get_mut(name)
            .is_some_and(|peer| peer.send_frames(name, room, sends_group_frames, cx));
        if is_wal_readable {
            if peers.get(name).is_some_and(|peer| !peer.backlog().has_data) {
                election.send_entries(name, room, cx);
            }
            if may_send_requests {
                peers.send_read_keys(name, cx);
                homes.send_requests(name, cx);
                election.send_requests(name, homes, cx);
            }
            homes.advance_escrow_rounds(peers, cx);
            homes.escrow.send(name, cx);
        }
    }

    /// Dispatches a message from a linked site. An error ends the link.
    pub(super) fn receive(
        &mut self,
        name: NodeName,
        bytes: &[u8],
        io: &mut Io<'_>,
    ) -> Result<(), Reason> {
        let message = Message::decode(bytes).ok_or_else(|| Reason::corrupt(()))?;
        if matches!(message, Message::Requests { .. } | Message::ForLeader(_)) {
            self.record_arrival(name, io.now);
        }

        let decode = |version: &[u8]| Version::decode(version).map_err(Reason::corrupt);
        let Self {
            store,
            replica,
            peers,
            snapshots,
            homes,
            election,
            ..
        } = self;
        let cx = &mut io.cx(store, replica);

        match message {
            Message::Raft { group, message } | Message::Entries { group, message } => {
                election.receive(name, group, message, peers, cx);
            }
            // A link with a witness carries nothing else.
            _ if election.links.get(name).is_some() => {}
            Message::ForLeader(envelope) => election.receive_envelope(name, envelope, peers, cx)?,
            Message::SessionLost { site, session } => election.receive_lost(site, session, cx),
            Message::DeltaHeartbeat(delta) => {
                if let Some(heartbeat) = peers.decode_heartbeat(name, &delta, cx.store) {
                    self.check_authors(name, &heartbeat.version)?;
                    self.receive_heartbeat(name, heartbeat, io);
                }
            }
            // Only a heartbeat shows whether the peer has refused data. Unconfirmed frames are sent again.
            Message::Frame(_)
                if !peers.get(name).is_some_and(Peer::has_heartbeat)
                    && cx.store.has_refused_sites() => {}
            Message::Frame(frame) => {
                peers.update(name, Peer::record_frame);
                cx.receive_frame(frame[..].into())?;
            }
            Message::Absent { time, members } => {
                peers.update(name, |peer| peer.record_absent(time, &members));
            }
            Message::Problem(problem) => cx.show_link_state(name, problem.to_owned()),
            Message::Stuck => peers.update(name, |peer| begin_snapshot_for_removal(name, peer, cx)),
            Message::Subscriptions { counts, barrier } => {
                for (kind, topic, number) in counts {
                    peers.audience.set_remote_count(name, kind, topic, number);
                }
                if let Some(barrier) = barrier {
                    cx.out.push(Effect::Subscribers(name, barrier));
                }
            }
            Message::SyncRequest(position) => self.syncs.receive_request(name, position, cx.wal),
            Message::Synced(position) => {
                self.syncs.receive_answer(name, position);
                cx.out.push(Effect::Confirmed);
            }
            Message::OnDisk(report) => peers.update(name, |peer| peer.record_on_disk(&report)),
            Message::Inquiry(it) => peers.intents.answer(name, it, election.counts_on(name), cx),
            Message::InquiryAnswer(it) => peers.intents.receive_answer(name, it, cx.store)?,
            Message::Clock(reading) => self.receive_reading(name, reading),
            Message::Diverged(state) => snapshots.rejoin.receive(name, state, peers),
            Message::ReadKeys(keys) => cx.store.keys.record_remote_reads(&keys),
            Message::MissingValue(_) | Message::EditConflict(_) if cx.replica.is_loading() => {}
            Message::MissingValue(key) => cx.store.write_out(key),
            Message::EditConflict(key) => mark_string_conflicting(cx.store, key),
            // The runtime delivers published messages.
            Message::Published { .. } | Message::ShardPublished { .. } => {}
            Message::Requests {
                incarnation,
                version,
                before,
                requests,
            } => {
                let version = decode(version)?;
                // Ignore late requests of an earlier incarnation, whose clients are gone.
                if peers
                    .get(name)
                    .is_some_and(|peer| peer.writes_as(incarnation))
                {
                    homes.receive(incarnation, before, version, requests, peers, cx.store);
                }
            }
            Message::Script { hash, text } => {
                homes.receive_script(name, hash, text.map(|text| &text[..]));
            }
            Message::EscrowRequest {
                stock,
                number,
                needed,
                more,
            } => {
                escrow::grant(
                    name,
                    stock,
                    Demand {
                        number,
                        needed,
                        more,
                    },
                    &homes.blocked.buyers(stock),
                    cx,
                );
            }
            Message::EscrowGrant {
                stock,
                number,
                version,
            } => {
                homes
                    .escrow
                    .receive_grant(name, stock, number, decode(version)?);
            }
            Message::SnapshotHead(_)
            | Message::SnapshotChunk(_)
            | Message::SnapshotEnd(_)
            | Message::RetiredHeartbeat
            | Message::RetiredSubscribers
            | Message::RetiredFormat => return Err(Reason::corrupt(())),
            Message::SnapshotPart(part) => snapshots.receive_part(name, part, peers, cx)?,
            Message::Transfer(id, TransferStatus::Cancelled) => {
                snapshots.cancel(name, id, peers, cx);
            }
            Message::Transfer(id, status) => peers.receive_transfer_status(name, id, status, cx),
        }

        self.open_if_complete();
        if let Some(peer) = self.peers.get(name) {
            self.syncs
                .send(name, peer, &mut io.cx(&mut self.store, &mut self.replica));
        }
        Ok(())
    }

    /// Fails if a peer would pass on changes of a site that was forgotten too long ago. It may be that site under a name
    /// that is in use again, have joined it, or be a renamed copy of it.
    fn check_authors(&self, name: NodeName, version: &Version) -> Result<(), Reason> {
        admission::check_version(&self.store, name, version)?;
        if self.membership.others().contains(&name) {
            return Ok(());
        }

        let mut unknown = version.newer_than(&self.store.version());
        unknown.try_for_each(|(author, _)| {
            admission::check_peer(&self.store, author.node)?;
            admission::check_version(&self.store, author.node, version)
        })
    }

    fn receive_heartbeat(&mut self, name: NodeName, heartbeat: Heartbeat, io: &mut Io<'_>) {
        self.record_arrival(name, io.now);
        self.homes
            .readiness
            .record_heartbeat(name, &heartbeat, &self.store);

        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        self.peers.receive_heartbeat(name, heartbeat, cx);
        self.snapshots.choose_source(&mut self.peers, cx);
    }

    /// Lets the homes notice that a link has stalled, before they run the requests that were delayed in it.
    fn record_arrival(&mut self, name: NodeName, now: Now) {
        self.homes.record_heartbeat(name, now);
        if let Some(homes) = self.election.leader_homes_mut() {
            homes.record_heartbeat(name, now);
        }
    }
}

/// Begins to send a snapshot to a peer that cannot apply a `FLUSHALL` or an `UNLINK`, unless one is already being sent or this site
/// is loading.
fn begin_snapshot_for_removal(name: NodeName, peer: &mut Peer, cx: &mut Cx<'_>) {
    if peer.is_linked() && !peer.has_open_transfer() && !cx.replica.is_loading() {
        peer.begin_snapshot(name, &format!("{name} missed a FLUSHALL or an UNLINK"), cx);
    }
}
