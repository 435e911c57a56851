//! Snapshots of the content beside the shared log. A new site reads the newest one, and then the messages after it.

use quipu_crdt::{NodeName, ReplicaId, VersionVector, wire};
use quipu_store::{Cursor, Store};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::{EngineRequest, Incoming, SYNCED_AFTER, SharedLog, Stage};
use crate::Site;
use crate::protocol::message::Message;
use crate::site::{Effect, Now, SnapshotStep};
use crate::wal::Wal;

/// The newest snapshot.
pub(super) struct SnapshotState {
    /// The position up to which the snapshot covers the shared log.
    pub(super) position: u64,
    /// The version that the snapshot had when it began.
    pub(super) version: VersionVector,
    /// True if this site has made the snapshot, and the next message must announce it.
    pub(super) is_news: bool,
}

/// A snapshot that this site writes.
pub(super) struct Saving {
    position: u64,
    sum: Option<u32>,
    version: VersionVector,
    /// The incarnation of the store, and how often it had been flushed. If one changes, the snapshot begins again.
    incarnation: ReplicaId,
    flushes: u64,
    /// The next step.
    step: Step,
    size: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Title,
    Head,
    Piece(Cursor),
    End,
    /// The shared log must have the WAL up to this position.
    Waits(u64),
    Ends,
}

/// The first part of a snapshot.
#[derive(Serialize, Deserialize)]
struct Title<'a> {
    cluster: u64,
    position: u64,
    /// The checksum of the message at the position.
    sum: Option<u32>,
    #[serde(borrow)]
    version: &'a Bytes,
}

const DAMAGED: &str = "a damaged snapshot";

const LACKS: &str = "this site and the shared log's snapshot each lack changes of the other: \
    start the site with an empty data directory";

/// Time for which a site may lack changes of the newest snapshot before it reads that, in milliseconds. They can be in a message that
/// comes later.
const GAP: u64 = 2000;

impl SnapshotState {
    /// Returns the position and the encoded version, if the snapshot is not announced yet.
    pub(super) fn to_announce(&self) -> Option<(u64, Vec<u8>)> {
        self.is_news.then(|| (self.position, wire::encode(&self.version)))
    }
}

impl SharedLog {
    /// Notes a complete snapshot.
    pub(super) fn note_snapshot(&mut self, position: u64, version: VersionVector, is_news: bool, now: Now) {
        self.saw(&version, now);
        self.covered.get_or_insert((position, now.steady));
        self.last_snapshot = Some(SnapshotState { position, version, is_news });
        self.grown = 0;
    }

    /// Notes that this site's snapshot is complete, and removes the messages that an older snapshot covers.
    fn end_snapshot(&mut self, now: Now, out: &mut Vec<Effect>) {
        let Some(Saving { position, version, size, flushes, .. }) = self.saving.take() else { return };
        (self.must_save, self.is_snapshot_ahead) = (false, false);
        (self.size, self.flushes) = (size, flushes);
        if let Some((before, _)) = self.covered.take_if(|(_, since)| now.steady >= *since + SYNCED_AFTER) {
            out.push(Effect::SharedLog(EngineRequest::Trim(before + 1)));
        }
        self.note_snapshot(position, version, true, now);
    }
}

impl Site {
    /// Receives a part of the newest snapshot, or learns that there is none.
    pub(super) fn load(&mut self, part: Option<&[u8]>, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let Some(shared_log) = &self.shared_log else { return };
        let result = match shared_log.stage {
            Stage::Choosing => self.choose(part, now, out),
            Stage::Loading => self.load_part(part, wal, now, out),
            _ => Ok(()),
        };
        if let Err(text) = result {
            out.push(Effect::LinkState(NodeName::new("log"), text.into()));
            _ = self.with_shared_log(|shared_log| shared_log.end_session(now.steady + GAP));
        }
    }

    /// Reads the whole snapshot if this site lacks changes that may be nowhere else, and otherwise the messages.
    fn choose(&mut self, title: Option<&[u8]>, now: Now, out: &mut Vec<Effect>) -> Result<(), String> {
        let is_new = self.cluster() == 0;
        let title: Option<Title<'_>> = title.map(postcard::from_bytes).transpose().map_err(|_| DAMAGED)?;
        let position = title.as_ref().map_or(0, |title| title.position);
        self.with_shared_log(|shared_log| {
            if shared_log
                .last_snapshot
                .as_ref()
                .is_some_and(|last_snapshot| last_snapshot.position > position)
            {
                // The engine has lost the newest snapshot.
                shared_log.forget(now);
            }
            shared_log.is_snapshot_ahead |= position >= shared_log.fence;
            shared_log.must_save |= shared_log.is_snapshot_ahead;
        });
        if let Some(title) = title {
            self.check_cluster(title.cluster).map_err(|reason| reason.text)?;
            let version = wire::decode(title.version).map_err(|_| DAMAGED)?;
            let is_known = self.store.knows(&version);
            let Some(shared_log) = &mut self.shared_log else { return Ok(()) };
            shared_log.note_snapshot(title.position, version, false, now);
            shared_log.sum = title.sum;
            if is_new || shared_log.must_load {
                shared_log.stage = Stage::Loading;
                out.push(Effect::SharedLog(EngineRequest::LoadMore));
                return Ok(());
            }
            if is_known && shared_log.read.0 < title.position && !shared_log.is_snapshot_ahead {
                (shared_log.read, shared_log.parts) = ((title.position, title.sum), Incoming::default());
                // The messages that were read before are not compared, so they can be lost.
                shared_log.seen = shared_log
                    .last_snapshot
                    .as_ref()
                    .map_or_else(Default::default, |last_snapshot| last_snapshot.version.clone());
                shared_log.begin_progress(now);
            }
        }
        self.begin_to_read(out);
        Ok(())
    }

    /// Reads on behind the last message. That message comes again, to be compared.
    fn begin_to_read(&mut self, out: &mut Vec<Effect>) {
        self.with_shared_log(|shared_log| {
            (shared_log.stage, shared_log.must_load, shared_log.lacks) = (Stage::Reading, false, None);
            let after = shared_log.read.0 - u64::from(shared_log.read.1.is_some());
            out.push(Effect::SharedLog(EngineRequest::Read(after)));
        });
    }

    fn load_part(
        &mut self,
        part: Option<&[u8]>,
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let incarnation = ReplicaId::new(self.name(), self.rng.u64(..));
        let seed = self.rng.u64(..);
        let Some(shared_log) = &mut self.shared_log else { return Ok(()) };
        match Message::decode(part.ok_or(DAMAGED)?).ok_or(DAMAGED)? {
            Message::SnapshotHead(head) => {
                let store = Store::restore(incarnation, seed, head).map_err(|error| error.to_string())?;
                shared_log.loading = Some(Box::new(store));
            }
            Message::SnapshotChunk(chunk) => {
                let store = shared_log.loading.as_mut().ok_or(DAMAGED)?;
                store.add_chunk(chunk).map_err(|error| error.to_string())?;
            }
            Message::SnapshotEnd(version) => {
                let target = wire::decode(version).map_err(|_| DAMAGED)?;
                let store = shared_log.loading.take().ok_or(DAMAGED)?;
                let position = shared_log.last_snapshot.as_ref().filter(|_| !shared_log.is_snapshot_ahead);
                shared_log.read =
                    position.map_or((0, None), |last_snapshot| (last_snapshot.position, shared_log.sum));
                shared_log.parts = Incoming::default();
                if !self.use_snapshot(*store, target, wal, now, out) {
                    return Err(LACKS.to_owned());
                }
                self.begin_to_read(out);
                return Ok(());
            }
            _ => return Err(DAMAGED.to_owned()),
        }
        out.push(Effect::SharedLog(EngineRequest::LoadMore));
        Ok(())
    }

    /// Begins a snapshot if one is due, or ends it. Reads the newest one if that has changes which never arrived here.
    pub(super) fn save_to_shared_log(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let is_first = self.peers.iter().all(|(name, peer)| !peer.is_on_shared_log() || *name > self.name());
        let may_save = !self.only_reads();
        let is_whole = !self.is_loading() && self.waiting.is_empty();
        let (least, flushes) = (self.settings.snapshot_after, self.store.flushes());
        let (lacks, closes_gap) = (self.lacks_snapshot(), self.may_close_gap(is_first, now));
        let Some(shared_log) = self.shared_log.as_mut().filter(|shared_log| shared_log.is_open()) else {
            return;
        };
        if lacks && now.steady >= *shared_log.lacks.get_or_insert(now.steady) + GAP {
            shared_log.must_load = true;
            return shared_log.end_session(now.steady);
        }
        if !lacks {
            shared_log.lacks = None;
        }
        let has_grown = shared_log.grown > least.max(shared_log.size) || shared_log.flushes != flushes;
        let is_wanted = shared_log.must_save || is_first && has_grown;
        let is_due = may_save && if shared_log.has_gap() { closes_gap } else { is_wanted };
        // An older snapshot must not take the place of one that another site has completed meanwhile.
        let newest = shared_log.last_snapshot.as_ref().map_or(0, |last_snapshot| last_snapshot.position);
        match &mut shared_log.saving {
            Some(saving) if saving.position < newest && !shared_log.must_save => shared_log.saving = None,
            None if is_due && is_whole && shared_log.parts.is_empty() => self.begin_snapshot(wal, now, out),
            Some(saving) if matches!(saving.step, Step::Waits(end) if shared_log.progress.known() >= end) => {
                saving.step = Step::Ends;
                out.push(Effect::SharedLog(EngineRequest::Save(SnapshotStep::End(saving.position))));
            }
            _ => {}
        }
    }

    fn begin_snapshot(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        self.commit(wal, now);
        let (version, incarnation, flushes) = (self.store.version(), self.store.id(), self.store.flushes());
        self.with_shared_log(|shared_log| {
            let ((position, sum), step) = (shared_log.read, Step::Title);
            shared_log.saving = Some(Saving { position, sum, version, incarnation, flushes, step, size: 0 });
        });
        out.push(Effect::SharedLog(EngineRequest::Save(SnapshotStep::Begin)));
    }

    /// Writes the next part of the snapshot.
    pub(super) fn go_on_saving(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        self.commit(wal, now);
        let (cluster, limit) = (self.cluster(), self.settings.chunk);
        let Some(shared_log) = &mut self.shared_log else { return };
        let Some(saving) = &mut shared_log.saving else { return };
        if saving.step == Step::Ends {
            return shared_log.end_snapshot(now, out);
        }
        if (saving.incarnation, saving.flushes) != (self.store.id(), self.store.flushes()) {
            return self.begin_snapshot(wal, now, out);
        }
        let (part, next) = match saving.step {
            Step::Title => {
                let version = wire::encode(&saving.version);
                let Saving { position, sum, .. } = *saving;
                let title = Title { cluster, position, sum, version: Bytes::new(&version) };
                (postcard::to_allocvec(&title).expect("a title can be encoded"), Step::Head)
            }
            Step::Head => (
                Message::SnapshotHead(Bytes::new(&self.store.snapshot_head())).encode(),
                Step::Piece(Cursor::default()),
            ),
            Step::Piece(from) => {
                let (chunk, next) = self.store.snapshot_chunk(from, limit);
                (Message::SnapshotChunk(Bytes::new(&chunk)).encode(), next.map_or(Step::End, Step::Piece))
            }
            Step::End => {
                let version = wire::encode(&self.store.version());
                (Message::SnapshotEnd(Bytes::new(&version)).encode(), Step::Waits(wal.end()))
            }
            Step::Waits(_) | Step::Ends => return,
        };
        saving.step = next;
        saving.size += part.len() as u64;
        out.push(Effect::SharedLog(EngineRequest::Save(SnapshotStep::Part(part))));
    }
}
