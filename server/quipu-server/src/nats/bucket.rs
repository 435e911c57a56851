//! The snapshot of the shared log, as an object in a JetStream object store. Its chunks have a subject of their own,
//! and a *meta* message names the current snapshot.
//!
//! A meta message is stored by compare-and-swap against the meta message that its author found at the start. Storing
//! one therefore cancels all unfinished snapshots, whose chunks can then be deleted. The `put` of `async-nats` has no
//! such condition.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

use async_nats::jetstream::object_store;
use async_nats::jetstream::stream::Config;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use quipu_site::SnapshotStep;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::api::{ConditionalWrite, JetStream, MAX_LOOKUPS, WriteOutcome};
use super::error::{FailureKind, NatsError, failed};
use super::object::{ObjectProgress, ObjectReader, format_digest};
use super::reader::StreamReader;
use super::request::ApiRequest;
use super::risks::{Risk, checked_config, stream_warning};
use super::{SHORT_TIMEOUT, admission};
use crate::clock::instant;
use crate::net::framing::frame;

/// The name of the object.
const OBJECT: &str = "0";

/// The size of a chunk, in bytes.
const CHUNK: usize = 128 << 10;

/// Time without a new chunk after which unfinished snapshots are removed.
const ABANDON_TIMEOUT: Duration = Duration::from_mins(1);

const NO_BUCKET: &str = "NATS has no object store for snapshots";
const CANNOT_READ: &str = "cannot read the snapshot";
const CANNOT_WRITE: &str = "cannot write a snapshot";

const TOO_SMALL: &str = "a snapshot does not fit into NATS, so the shared log cannot be trimmed: raise \
    --shared-log-max-bytes or the storage limit of NATS";

/// The ids of objects, each with its number of chunks.
type ChunkCounts = Vec<(String, usize)>;

/// The object store that holds the snapshot of one shared log.
pub(super) struct Bucket {
    name: String,
    api: Rc<JetStream>,
    stream: String,
    /// The beginning of the ids of this site's snapshots. `None` if it writes nothing.
    author: Option<String>,
    loading: Mutex<Option<ObjectReader>>,
    /// The download that an earlier connection has left unfinished.
    interrupted: RefCell<Option<ObjectProgress>>,
    saving: Mutex<Option<Upload>>,
    /// True if a complete snapshot was found or written on this connection.
    had_snapshot: Cell<bool>,
    /// The id of the snapshot that the site has last loaded or written. It may replace no other.
    known: RefCell<Option<String>>,
    /// True if the latest upload has exceeded a limit.
    is_too_small: Cell<bool>,
    /// The unfinished snapshots, and the time since which they have not changed.
    unfinished: RefCell<(ChunkCounts, Instant)>,
}

/// A snapshot that is being written.
struct Upload {
    id: String,
    /// The sequence number of the meta message that it replaces.
    replaces: u64,
    digest: Sha256,
    size: usize,
    chunks: usize,
    /// The sequence number of its last chunk, or 0.
    last: u64,
}

/// The content of the bucket.
struct Listing {
    /// The meta message and its sequence number, or 0.
    meta: Value,
    sequence: u64,
    /// True if the meta message names a snapshot that has all its chunks.
    is_complete: bool,
    unfinished: ChunkCounts,
}

impl Listing {
    /// Returns the id of the complete snapshot.
    fn id(&self) -> Option<String> {
        self.meta["nuid"]
            .as_str()
            .filter(|_| self.is_complete)
            .map(str::to_owned)
    }
}

impl Bucket {
    /// Opens the bucket, and creates it if necessary. A new one gets the replicas and the size limit of the stream
    /// `log`. `site` is `None` for a read replica, which writes nothing.
    pub(super) async fn open(
        api: &Rc<JetStream>,
        name: &str,
        log: &Config,
        site: Option<&str>,
    ) -> Result<Self, NatsError> {
        let stream = format!("OBJ_{name}");
        if api.find_stream(&stream, NO_BUCKET).await?.is_none() {
            let bucket = name.to_owned();
            let config = object_store::Config {
                bucket,
                num_replicas: log.num_replicas,
                max_bytes: log.max_bytes,
                ..Default::default()
            };
            let subject = api.creation_subject(&stream);
            api.connection
                .unless_denied(&subject, api.context().create_object_store(config))
                .await?
                .map_err(|error| match failed(NO_BUCKET)(error) {
                    error if log.max_bytes > 0 => NatsError::new(format!(
                        "{error}; it needs {} bytes, like the log: see --shared-log-max-bytes",
                        log.max_bytes
                    )),
                    error => error,
                })?;
        }

        Ok(Self {
            name: name.to_owned(),
            api: Rc::clone(api),
            stream,
            author: site.map(|site| hex::encode(&Sha256::digest(site)[..4])),
            loading: Mutex::default(),
            interrupted: RefCell::default(),
            saving: Mutex::default(),
            had_snapshot: Cell::new(false),
            known: RefCell::default(),
            is_too_small: Cell::new(false),
            unfinished: RefCell::new((Vec::new(), instant())),
        })
    }

    /// Returns a warning if the latest snapshot did not fit.
    pub(super) fn warning(&self) -> Option<String> {
        self.is_too_small.get().then(|| TOO_SMALL.to_owned())
    }

    /// Returns true if the bucket has a snapshot that the site has neither loaded nor written.
    ///
    /// Fails if the bucket can lose the snapshot, or has lost it. Except at a read replica, it removes abandoned
    /// uploads, and a snapshot that already lacked chunks when this connection found it.
    pub(super) async fn check(&self) -> Result<bool, NatsError> {
        // The listing may be older than a snapshot that this site completes meanwhile.
        let had_snapshot = self.had_snapshot.get();
        let listing = self.fetch_listing().await?;
        if listing.is_complete {
            self.had_snapshot.set(true);
        } else if had_snapshot {
            return Err(NatsError::new("the snapshot was removed from NATS"));
        }

        let is_replaced = listing.id() != *self.known.borrow();
        self.is_too_small
            .update(|is_too_small| is_too_small && !is_replaced);
        let is_abandoned = {
            let mut unfinished = self.unfinished.borrow_mut();
            if unfinished.0 != listing.unfinished {
                *unfinished = (listing.unfinished.clone(), instant());
            }
            !unfinished.0.is_empty() && unfinished.1.elapsed() >= ABANDON_TIMEOUT
        };

        // No server can load a snapshot that lacks chunks.
        let is_corrupt = !listing.is_complete
            && listing.meta["chunks"]
                .as_u64()
                .is_some_and(|chunks| chunks > 0);
        if self.author.is_some() && (is_abandoned || is_corrupt) {
            self.remove_unfinished(listing).await?;
        }
        Ok(is_replaced)
    }

    /// Opens the snapshot, and returns its first part. Returns `None` if there is no snapshot, or it lacks chunks.
    pub(super) async fn load(&self) -> Result<Option<Vec<u8>>, NatsError> {
        for _ in 0..MAX_LOOKUPS {
            let listing = self.fetch_listing().await?;
            let Some(id) = listing.id() else {
                self.known.take();
                return Ok(None);
            };

            let chunks = StreamReader::new(&self.api, &self.stream, Some(self.subject(&id)), 0);
            let mut object = ObjectReader::new(chunks, listing.meta);
            if let Some(part) = object.first_part().await? {
                self.had_snapshot.set(true);
                self.known.replace(Some(id));
                *self.loading.lock().await = Some(object);
                return Ok(Some(part));
            }
        }
        Err(
            NatsError::new(format!("{CANNOT_READ}: its first part is missing"))
                .with_kind(FailureKind::Transient),
        )
    }

    /// Returns the next part of the snapshot that [`Bucket::load`] has opened, or `None` at its end.
    pub(super) async fn load_more(&self) -> Result<Option<Vec<u8>>, NatsError> {
        self.interrupted.take();
        let mut loading = self.loading.lock().await;
        let Some(object) = &mut *loading else {
            return Ok(None);
        };
        tokio::select! {
            biased;
            part = object.next_part(&self.api.traffic) => part,
            Err(error) = self.fail_when_replaced() => Err(error),
        }
    }

    /// Makes [`Bucket::load_more`] continue an interrupted download after this many parts. Returns false if it cannot.
    pub(super) async fn resume(&self, parts: u64) -> bool {
        let mut loading = self.loading.lock().await;
        let both = loading.as_mut().zip(self.interrupted.take());
        both.is_some_and(|(object, progress)| object.resume(progress, parts))
    }

    /// Takes the unfinished download of a session that is over.
    pub(super) async fn take_download(&self) -> Option<ObjectProgress> {
        let object = self.loading.lock().await.take();
        object
            .and_then(ObjectReader::into_progress)
            .or(self.interrupted.take())
    }

    pub(super) fn adopt_download(&self, progress: Option<ObjectProgress>) {
        self.interrupted.replace(progress);
    }

    /// Fails once another site has replaced the known snapshot, whose remaining chunks will then never arrive.
    async fn fail_when_replaced(&self) -> Result<Infallible, NatsError> {
        loop {
            sleep(SHORT_TIMEOUT).await;
            let (_, meta) = self.fetch_meta().await?;
            if meta["nuid"].as_str() != self.known.borrow().as_deref() {
                let error = NatsError::new(format!("{CANNOT_READ}: a newer one has replaced it"));
                return Err(error.with_kind(FailureKind::Transient));
            }
        }
    }

    /// Frees the chunks that were read ahead.
    pub(super) async fn end_loading(&self) {
        self.interrupted.take();
        *self.loading.lock().await = None;
    }

    /// Performs one step of writing a snapshot. Removes the upload and returns false if it does not fit, or if another
    /// site was faster.
    pub(super) async fn save(&self, step: SnapshotStep) -> Result<bool, NatsError> {
        let mut saving = self.saving.lock().await;
        let is_saved = match (step, &mut *saving) {
            (SnapshotStep::Begin, _) => {
                *saving = self.begin().await?;
                saving.is_some()
            }
            (SnapshotStep::Part(part), Some(upload)) => {
                let part = frame(Vec::new(), &part).map_err(failed(CANNOT_WRITE))?;
                self.add(upload, &part).await?
            }
            (SnapshotStep::End(_), Some(upload)) => self.end(upload).await?,
            (_, None) => false,
        };

        if !is_saved && let Some(upload) = saving.take() {
            self.purge(&upload.id, None).await?;
        }
        Ok(is_saved)
    }

    /// Adds bytes to an upload. Returns false if NATS refuses them.
    async fn add(&self, upload: &mut Upload, bytes: &[u8]) -> Result<bool, NatsError> {
        let subject = self.subject(&upload.id);
        for chunk in bytes.chunks(CHUNK) {
            let Some(sequence) = self.store(&subject, upload.last, chunk.to_vec()).await? else {
                return Ok(false);
            };
            upload.last = sequence;
            upload.digest.update(chunk);
            upload.size += chunk.len();
            upload.chunks += 1;
        }
        Ok(true)
    }

    /// Stores a chunk or a meta message after the one with the sequence number `after`, and returns its own.
    async fn store(
        &self,
        subject: &str,
        after: u64,
        payload: Vec<u8>,
    ) -> Result<Option<u64>, NatsError> {
        let is_rollup = subject == self.meta_subject();
        let write = ConditionalWrite {
            stream: &self.stream,
            subject,
            after,
            payload: payload.into(),
            is_rollup,
        };
        match Box::pin(self.api.store(&write, CANNOT_WRITE)).await? {
            WriteOutcome::Stored(sequence) => return Ok(Some(sequence)),
            WriteOutcome::Full => self.is_too_small.set(true),
            WriteOutcome::Conflict(_) => {}
        }
        Ok(None)
    }

    /// Begins an upload, unless the site does not know the current snapshot. If this site has left an unfinished one, all
    /// unfinished snapshots are removed first.
    async fn begin(&self) -> Result<Option<Upload>, NatsError> {
        let known = self.known.borrow().clone();
        let listing = self.fetch_listing().await?;
        if listing.id() != known {
            return Ok(None);
        }

        let author = self.author.as_deref().unwrap_or_default();

        // Otherwise a site that is interrupted again and again would fill the bucket.
        let has_own = listing
            .unfinished
            .iter()
            .any(|(id, _)| id.starts_with(author));
        let replaces = if has_own {
            self.remove_unfinished(listing).await?
        } else {
            Some(listing.sequence)
        };

        let id = format!("{author}{:016x}", fastrand::u64(..));
        Ok(replaces.map(|replaces| Upload {
            id,
            replaces,
            digest: Sha256::new(),
            size: 0,
            chunks: 0,
            last: 0,
        }))
    }

    /// Makes an upload the current snapshot. Returns false if another site was faster.
    async fn end(&self, saving: &Upload) -> Result<bool, NatsError> {
        let meta = json!({
            "name": OBJECT,
            "bucket": self.name,
            "nuid": saving.id,
            "size": saving.size,
            "chunks": saving.chunks,
            "digest": format_digest(&saving.digest),
            "options": { "max_chunk_size": CHUNK },
        });

        let has_all = self
            .fetch_chunk_counts()
            .await?
            .contains(&(saving.id.clone(), saving.chunks));
        if !has_all {
            return Ok(false);
        }

        // The reply can be lost, and another site can have stored the meta message again since.
        let is_current = self.commit(&meta, saving.replaces).await?.is_some()
            || self.fetch_meta().await?.1 == meta;
        if is_current {
            self.had_snapshot.set(true);
            self.is_too_small.set(false);
            self.known.replace(Some(saving.id.clone()));
        }
        Ok(is_current)
    }

    /// Cancels and removes all snapshots that are not complete. Returns the result of [`Bucket::commit`].
    async fn remove_unfinished(&self, listing: Listing) -> Result<Option<u64>, NatsError> {
        let meta = if listing.is_complete {
            listing.meta
        } else {
            json!({ "name": OBJECT, "bucket": self.name, "nuid": "none", "deleted": true })
        };
        self.commit(&meta, listing.sequence).await
    }

    /// Stores a meta message if the current one has the sequence number `replaces`, and removes the older chunks of all
    /// other snapshots. Returns the new sequence number, or `None` if another site has replaced the message first.
    async fn commit(&self, meta: &Value, replaces: u64) -> Result<Option<u64>, NatsError> {
        let sequence = self
            .store(&self.meta_subject(), replaces, meta.to_string().into())
            .await?;
        if sequence.is_some() {
            for (id, _) in self.fetch_chunk_counts().await? {
                if meta["nuid"] != *id {
                    self.purge(&id, sequence).await?;
                }
            }
        }
        Ok(sequence)
    }

    /// Removes the chunks of an object, or those before a sequence number.
    async fn purge(&self, id: &str, before: Option<u64>) -> Result<(), NatsError> {
        let request = ApiRequest::Purge {
            stream: &self.stream,
            subject: Some(&self.subject(id)),
            before,
        };
        self.api
            .call(request, "cannot remove an old snapshot")
            .await
            .map(drop)
    }

    /// Lists the meta message and the chunks, consistently with each other.
    async fn fetch_listing(&self) -> Result<Listing, NatsError> {
        let (mut sequence, mut meta) = self.fetch_meta().await?;
        loop {
            let mut chunks = self.fetch_chunk_counts().await?;
            let is_complete = chunks
                .iter()
                .any(|(id, count)| meta["nuid"] == **id && meta["chunks"] == *count);
            if !is_complete && sequence != 0 {
                // Another snapshot may have replaced this one meanwhile.
                let after = self.fetch_meta().await?;
                if after.0 != sequence {
                    (sequence, meta) = after;
                    continue;
                }
            }

            chunks.retain(|(id, _)| meta["nuid"] != **id);
            return Ok(Listing {
                meta,
                sequence,
                is_complete,
                unfinished: chunks,
            });
        }
    }

    /// Returns the sequence number and the content of the meta message, or 0 and null if there is none.
    async fn fetch_meta(&self) -> Result<(u64, Value), NatsError> {
        let mut message = self
            .api
            .last_message(&self.stream, &self.meta_subject(), CANNOT_READ)
            .await?;
        admission::screen(&self.api, &self.stream, message.as_mut_slice()).await?;
        // A meta message that cannot be read names no snapshot.
        let parse = |payload: &[u8]| serde_json::from_slice(payload).unwrap_or_default();
        Ok(message.map_or((0, Value::Null), |message| {
            (message.sequence, parse(&message.payload))
        }))
    }

    /// Lists the chunks. Fails if the bucket's settings could lose some.
    async fn fetch_chunk_counts(&self) -> Result<ChunkCounts, NatsError> {
        let request = ApiRequest::StreamInfoWithSubjects {
            stream: &self.stream,
        };
        let info = self.api.call(request, NO_BUCKET).await?;
        checked_config(&info)?;
        self.api
            .set_warning(Risk::BucketSettings, stream_warning(&info));

        let prefix = self.subject("");
        let subjects = info["state"]["subjects"].as_object().into_iter().flatten();
        let mut chunks: ChunkCounts = subjects
            .filter_map(|(subject, count)| {
                let id = subject.strip_prefix(&prefix)?;
                Some((id.to_owned(), count.as_u64()?.try_into().ok()?))
            })
            .collect();
        chunks.sort();
        Ok(chunks)
    }

    fn subject(&self, id: &str) -> String {
        format!("$O.{}.C.{id}", self.name)
    }

    fn meta_subject(&self) -> String {
        format!("$O.{}.M.{}", self.name, URL_SAFE.encode(OBJECT))
    }
}
