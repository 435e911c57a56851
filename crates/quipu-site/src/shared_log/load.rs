//! The newest snapshot beside the shared log. A new site loads it, and then reads the messages after it.

use quipu_crdt::{VersionVector, wire};
use quipu_store::Store;

use super::parts::Incoming;
use super::save::Title;
use super::{Mark, SharedLog, Stage, request, show};
use crate::protocol::{EngineRequest, Message, Now};
use crate::replica::{Cx, members};
use crate::replication::Peers;
use crate::snapshot::Snapshots;

const DAMAGED: &str = "a damaged snapshot";

const DIVERGED: &str = "this site and the shared log's snapshot each lack changes of the other: \
    start the site with an empty data directory";

/// Time for which a site may lack changes of the newest snapshot before it loads that, in milliseconds. They can be in a message
/// that comes later.
const GAP: u64 = 2000;

/// The newest complete snapshot.
pub(super) struct Newest {
    /// The position up to which the snapshot covers the shared log.
    pub(super) position: u64,
    /// The version that the snapshot had when it began.
    pub(super) version: VersionVector,
    /// True if this site has made the snapshot, and the next message must announce it.
    pub(super) is_unannounced: bool,
}

impl SharedLog {
    pub(super) fn note_snapshot(&mut self, position: u64, version: VersionVector, is_own: bool, now: Now) {
        self.note_seen(&version, now);
        self.saver.note_snapshot(position, now.steady);
        self.newest = Some(Newest { position, version, is_unannounced: is_own });
    }

    /// Receives a part of the newest snapshot, or learns that there is none.
    pub(super) fn load(
        &mut self,
        part: Option<&[u8]>,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        let result = match self.stage {
            Stage::Choosing => self.choose(part, cx),
            Stage::Loading => self.load_part(part, snapshots, peers, cx),
            _ => Ok(()),
        };
        if let Err(text) = result {
            show(text, cx);
            self.end_session(cx.now.steady + GAP);
        }
    }

    /// Begins a session that loads the newest snapshot, if that has changes which never arrived here. Returns true in that case.
    pub(super) fn reload_if_behind(&mut self, cx: &Cx<'_>) -> bool {
        if !self.lacks_snapshot(cx.store) {
            self.behind_since = None;
            return false;
        }
        let is_due = cx.now.steady >= *self.behind_since.get_or_insert(cx.now.steady) + GAP;
        if is_due {
            self.reload(cx.now);
        }
        is_due
    }

    /// Ends the session. The next one loads the newest snapshot.
    pub(super) fn reload(&mut self, now: Now) {
        self.must_load = true;
        self.end_session(now.steady);
    }

    /// Returns true if the newest snapshot has changes that this site lacks.
    pub(super) fn lacks_snapshot(&self, store: &Store) -> bool {
        self.newest.as_ref().is_some_and(|newest| !store.knows(&newest.version))
    }

    /// Returns the position up to which the newest snapshot covers the shared log, or 0.
    pub(super) fn covered(&self) -> u64 {
        self.newest.as_ref().map_or(0, |newest| newest.position)
    }

    /// Loads the whole snapshot if this site lacks changes that may be nowhere else, and otherwise reads the messages.
    fn choose(&mut self, title: Option<&[u8]>, cx: &mut Cx<'_>) -> Result<(), String> {
        let title: Option<Title<'_>> = title.map(postcard::from_bytes).transpose().map_err(|_| DAMAGED)?;
        let position = title.as_ref().map_or(0, |title| title.mark.position);
        if self.covered() > position {
            // The engine has lost the newest snapshot.
            self.forget(cx.now);
        }
        self.is_snapshot_ahead |= position >= self.fence;
        if self.is_snapshot_ahead {
            self.saver.require();
        }
        if let Some(title) = title {
            self.check_cluster(title.cluster, cx.store).map_err(|reason| reason.text)?;
            let version: VersionVector = wire::decode(title.version).map_err(|_| DAMAGED)?;
            self.note_snapshot(position, version.clone(), false, cx.now);
            self.checksum = title.mark.checksum;
            if members::cluster(cx.store) == 0 || self.must_load {
                self.stage = Stage::Loading;
                request(EngineRequest::LoadMore, cx);
                return Ok(());
            }
            if cx.store.knows(&version) && self.read.position < position && !self.is_snapshot_ahead {
                self.read = title.mark;
                self.incoming = Incoming::default();
                // The messages that were read before are not compared, so they can be lost.
                self.seen = version;
                self.reset_progress(cx.now);
            }
        }
        self.begin_to_read(cx);
        Ok(())
    }

    fn load_part(
        &mut self,
        part: Option<&[u8]>,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), String> {
        let (incarnation, seed) = cx.new_incarnation();
        match part.and_then(Message::decode).ok_or(DAMAGED)? {
            Message::SnapshotHead(head) => {
                let store = Store::restore(incarnation, seed, head).map_err(|error| error.to_string())?;
                self.loading = Some(Box::new(store));
            }
            Message::SnapshotChunk(chunk) => {
                self.loading.as_mut().ok_or(DAMAGED)?.add_chunk(chunk).map_err(|error| error.to_string())?;
            }
            Message::SnapshotEnd(version) => {
                let target = wire::decode(version).map_err(|_| DAMAGED)?;
                let store = self.loading.take().ok_or(DAMAGED)?;
                let position =
                    self.newest.as_ref().map(|newest| newest.position).filter(|_| !self.is_snapshot_ahead);
                self.read =
                    position.map(|position| Mark { position, checksum: self.checksum }).unwrap_or_default();
                self.incoming = Incoming::default();
                if !snapshots.install(*store, target, peers, cx) {
                    return Err(DIVERGED.to_owned());
                }
                self.begin_to_read(cx);
                return Ok(());
            }
            _ => return Err(DAMAGED.to_owned()),
        }
        request(EngineRequest::LoadMore, cx);
        Ok(())
    }

    /// Reads on behind the last message. That message comes again, to be compared.
    fn begin_to_read(&mut self, cx: &mut Cx<'_>) {
        self.stage = Stage::Reading;
        self.must_load = false;
        self.behind_since = None;
        request(EngineRequest::Read(self.read.position - u64::from(self.read.checksum.is_some())), cx);
    }
}
