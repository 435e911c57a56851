//! The receiver's end of a snapshot transfer. `protocol/transfer.rs` describes the stream.
//!
//! The snapshot fills a second store. If the link breaks, that store stays, and the receiver reports its position on
//! the next link. Meanwhile it asks no other peer, unless one has been linked for a while.

use quipu_crdt::{Lattice, NodeName};
use quipu_store::{Store, Version};

use super::Snapshots;
use super::install::Staged;
use super::stall::STALL_TIMEOUT;
use crate::protocol::{Effect, Message, Reason, SnapshotPart, TransferId, TransferStatus};
use crate::replica::Cx;
use crate::replication::Peers;

/// Maximum number of keys for which a site allocates its index before they arrive. That takes 300 MB.
const MAX_RESERVED_KEYS: usize = 1 << 25;

/// A snapshot that is arriving from one peer.
#[derive(Default)]
pub(super) struct IncomingSnapshot {
    transfer: TransferId,
    /// The bytes that have arrived.
    size: usize,
    /// The parts of an incomplete record.
    record: Vec<u8>,
    /// True from the end of a link until the sender is told where to continue.
    is_paused: bool,
    /// The content, from the head until it is installed.
    pub(super) staged: Option<Staged>,
    /// The version at which the content is consistent, once the end has arrived.
    pub(super) target: Option<Version>,
}

impl Snapshots {
    /// Asks one peer for what this site needs to catch up, unless it waits for a snapshot.
    pub(crate) fn choose_source(&mut self, peers: &mut Peers, cx: &Cx<'_>) {
        let is_lost = |target: &Version| {
            let reported = peers.linked().filter_map(|(_, peer)| peer.latest_report());
            !reported
                .fold(cx.store.version(), Version::joined)
                .includes(target)
        };
        if self.replaced.is_some()
            && !self.rejoin.is_merging()
            && cx.replica.target().is_some_and(is_lost)
        {
            self.stranded_since.get_or_insert(cx.now.monotonic);
        } else {
            self.stranded_since = None;
        }

        if !self.has_source() {
            let is_useless = |name: &NodeName| !self.rejoin.may_request_snapshot(*name, peers, cx);
            let diverged: Vec<_> = peers.linked_names().filter(is_useless).collect();
            peers.choose_source(self.has_lost_source(cx), &diverged, cx.now.monotonic);
        }
    }

    /// Adds a part to a peer's transfer, and acknowledges it.
    pub(crate) fn receive_part(
        &mut self,
        name: NodeName,
        part: SnapshotPart<'_>,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), Reason> {
        if part.offset == 0 && peers.is_linked(name) {
            self.begin_transfer(name, part.transfer, peers, cx);
        }
        let incoming = self.incoming.get_mut(&name);
        let Some(incoming) = incoming.filter(|it| it.transfer == part.transfer) else {
            peers.send_transfer_status(name, part.transfer, TransferStatus::Dropped, cx);
            return Ok(());
        };
        if part.offset != incoming.size as u64 {
            return Err(Reason::corrupt(()));
        }

        incoming.size += part.bytes.len();
        incoming.record.extend_from_slice(part.bytes);
        let status = TransferStatus::Received(incoming.size as u64);
        peers.send_transfer_status(name, part.transfer, status, cx);

        let result = if part.ends_record {
            incoming.add_record(cx)
        } else {
            Ok(())
        };
        self.advance(name, result, peers, cx)
    }

    /// Drops an incomplete snapshot whose sender cannot continue.
    pub(crate) fn cancel(
        &mut self,
        name: NodeName,
        transfer: TransferId,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        let is_cancelled = |it: &IncomingSnapshot| it.transfer == transfer && it.target.is_none();
        if self.incoming.get(&name).is_some_and(is_cancelled) {
            self.end_transfer(name, TransferStatus::Dropped, peers, cx);
        }
    }

    /// Pauses the transfer from a site.
    pub(crate) fn unlink(&mut self, name: NodeName) {
        if let Some(incoming) = self.incoming.get_mut(&name) {
            incoming.is_paused = true;
        }
    }

    /// Drops the state of a site that is no longer a member.
    pub(crate) fn forget(&mut self, name: NodeName) {
        self.incoming.remove(&name);
        self.rejoin.forget(name);
    }

    /// Tells a linked site where to continue its paused transfer, if it has one.
    pub(crate) fn resume(&mut self, name: NodeName, peers: &mut Peers, cx: &mut Cx<'_>) {
        if let Some(incoming) = self.incoming.get_mut(&name).filter(|it| it.is_paused) {
            let status = TransferStatus::Received(incoming.size as u64);
            incoming.is_paused = !peers.send_transfer_status(name, incoming.transfer, status, cx);
        }
    }

    /// Drops the paused transfers that are not worth their memory, and retries the snapshots that wait for a merge.
    pub(super) fn tick_transfers(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        if self.is_installing() {
            return;
        }

        let is_serving = !cx.replica.is_loading();
        for name in self.incoming.keys().copied().collect::<Vec<_>>() {
            let Some(incoming) = self.incoming.get(&name) else {
                continue;
            };
            let is_known = |staged: &Staged| cx.store.knows(&staged.store.version());
            let is_obsolete = incoming.is_paused && incoming.staged.as_ref().is_some_and(is_known);
            let is_in_the_way = self.stall.is_too_long() && cx.replica.lacks_memory();
            let must_go = self.stall.is_expired() || is_serving && (is_obsolete || is_in_the_way);

            if must_go {
                if is_in_the_way {
                    self.stall.record_retreat();
                }
                self.end_transfer(name, TransferStatus::Dropped, peers, cx);
            } else if let Err(reason) = self.use_if_complete(name, peers, cx) {
                cx.out.push(Effect::Unlink(name, reason));
            }
        }
    }

    /// Ends the transfer from a site with a report, and frees its store in the background.
    pub(super) fn end_transfer(
        &mut self,
        name: NodeName,
        status: TransferStatus,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        let Some(incoming) = self.incoming.remove(&name) else {
            return;
        };
        peers.record_snapshot(name, cx.now.monotonic);
        if let Some(staged) = incoming.staged {
            cx.store.free_later(*staged.store);
        }

        peers.send_transfer_status(name, incoming.transfer, status, cx);
    }

    pub(super) fn drop_transfers(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        while let Some(name) = self.incoming.keys().next() {
            self.end_transfer(*name, TransferStatus::Dropped, peers, cx);
        }
    }

    /// Returns true while the site holds a snapshot, or the beginning of one, beside its own store.
    pub(crate) fn is_receiving(&self) -> bool {
        !self.incoming.is_empty() || self.is_installing()
    }

    /// Returns true while the site counts on a snapshot that has begun, and wants no other.
    pub(crate) fn has_source(&self) -> bool {
        let is_awaited = |it: &IncomingSnapshot| !self.stall.may_switch(it.is_paused);
        self.is_installing() || self.incoming.values().any(is_awaited)
    }

    /// Returns true if no linked site has had the frames that complete the installed snapshot for too long.
    pub(super) fn has_lost_source(&self, cx: &Cx<'_>) -> bool {
        self.stranded_since
            .is_some_and(|since| cx.now.monotonic.since(since) >= STALL_TIMEOUT)
    }

    /// Returns the stores that the site holds beside its own.
    pub(crate) fn incoming_stores(&self) -> impl Iterator<Item = &Store> {
        let arriving = self.incoming.values().filter_map(|it| it.staged.as_ref());
        let complete = self.replacement.iter().map(|it| &it.staged);
        arriving.chain(complete).map(|staged| &*staged.store)
    }

    /// Returns the bytes that have arrived of an incomplete snapshot from a site.
    pub(crate) fn received_from(&self, name: NodeName) -> Option<usize> {
        let incoming = self.incoming.get(&name)?;
        incoming.target.is_none().then_some(incoming.size)
    }

    /// Estimates the size of an arriving snapshot from its keys so far, in bytes.
    pub(crate) fn estimated_size(&self) -> Option<u64> {
        let IncomingSnapshot {
            staged,
            size,
            record,
            ..
        } = self.incoming.values().next()?;
        let store = &staged.as_ref()?.store;
        let size = ((size - record.len()) as u64).checked_mul(store.expected_keys() as u64)?;
        size.checked_div(store.keys.stored_len() as u64)
    }

    /// Accepts a new transfer in place of all others, unless the site has another source.
    fn begin_transfer(
        &mut self,
        name: NodeName,
        transfer: TransferId,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        self.end_transfer(name, TransferStatus::Dropped, peers, cx);
        if self.has_source() {
            return peers.record_snapshot(name, cx.now.monotonic);
        }
        if self.is_receiving() {
            self.stall.record_switch();
            self.drop_transfers(peers, cx);
        }

        let incoming = IncomingSnapshot {
            transfer,
            ..IncomingSnapshot::default()
        };
        self.incoming.insert(name, incoming);
    }

    /// Continues after more of a snapshot has arrived, and was added with this result.
    fn advance(
        &mut self,
        name: NodeName,
        added: Result<(), Reason>,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), Reason> {
        let Some(incoming) = self.incoming.remove(&name) else {
            return added;
        };
        // A corrupt snapshot must not resume.
        added?;

        match &incoming.staged {
            Some(staged) => self.make_room(&staged.store, incoming.size, peers, cx),
            None => self.stall.record_size(incoming.size, self.can_reload),
        }
        self.incoming.insert(name, incoming);
        self.use_if_complete(name, peers, cx)
    }
}

impl IncomingSnapshot {
    fn add_record(&mut self, cx: &mut Cx<'_>) -> Result<(), Reason> {
        let record = std::mem::take(&mut self.record);
        let mut rest = &record[..];
        while !rest.is_empty() {
            let (message, after) = postcard::take_from_bytes(rest).map_err(Reason::corrupt)?;
            self.add(&message, cx)?;
            rest = after;
        }
        Ok(())
    }

    fn add(&mut self, message: &Message<'_>, cx: &mut Cx<'_>) -> Result<(), Reason> {
        match (message, &mut self.staged) {
            _ if self.target.is_some() => return Err(Reason::corrupt(())),
            // The sender begins again after a flush.
            (Message::SnapshotHead(head), staged) => {
                let (incarnation, seed) = cx.new_incarnation();
                let mut store = Store::restore(incarnation, seed, head).map_err(Reason::corrupt)?;
                // Allocating a whole index at once would stall clients.
                if cx.replica.is_loading() {
                    let keys = store.expected_keys().min(MAX_RESERVED_KEYS);
                    store.keys.reserve(keys);
                }
                if let Some(obsolete) = staged.replace(Staged::new(store)) {
                    cx.store.free_later(*obsolete.store);
                }
            }
            (Message::SnapshotChunk(chunk), Some(staged)) => {
                staged.store.add_chunk(chunk).map_err(Reason::corrupt)?;
            }
            (Message::Frame(frame), Some(staged)) => staged.add_frame(frame[..].into())?,
            (Message::SnapshotEnd(version), Some(_)) => {
                self.target = Some(Version::decode(version).map_err(Reason::corrupt)?);
            }
            _ => return Err(Reason::corrupt(())),
        }
        Ok(())
    }
}
