//! The snapshot of the shared log, as an object in a JetStream object store. Its chunks have a subject of their own,
//! and a *meta* message names the current snapshot.
//!
//! A meta message is stored by compare-and-swap against the meta message that its author found at the start. Storing
//! one therefore cancels all unfinished snapshots, whose chunks can then be deleted. The `put` of `async-nats` has no
//! such condition.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use async_nats::jetstream::Context;
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::object_store::{self, Object, ObjectStore};
use async_nats::jetstream::stream::{Config, Stream};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use futures_util::StreamExt;
use quipu_site::SnapshotStep;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;

use super::engine::check_retention;
use super::error::{FailureKind, NatsError, failed};
use super::traffic::Traffic;
use crate::clock::instant;
use crate::net::framing::{frame, receive_bytes};
use crate::net::resp::hex;

/// The name of the object.
const OBJECT: &str = "0";

/// The size of a chunk, in bytes.
const CHUNK: usize = 128 << 10;

/// Maximum size of a part of a snapshot, in bytes.
const MAX_PART: usize = 1 << 30;

/// Time without a new chunk after which unfinished snapshots are removed.
const ABANDON_TIMEOUT: Duration = Duration::from_mins(1);

const NO_BUCKET: &str = "NATS has no object store for snapshots";
const CANNOT_READ: &str = "cannot read the snapshot";
const CANNOT_WRITE: &str = "cannot write a snapshot";

/// The ids of objects, each with its number of chunks.
type ChunkCounts = Vec<(String, usize)>;

/// The object store that holds the snapshot of one shared log.
pub(crate) struct Bucket {
    name: String,
    context: Context,
    traffic: Rc<Traffic>,
    objects: ObjectStore,
    stream: Stream<()>,
    /// The beginning of the ids of this site's snapshots. `None` if it writes nothing.
    author: Option<String>,
    loading: Mutex<Option<Object>>,
    saving: Mutex<Option<Upload>>,
    /// True if a complete snapshot was found or written on this connection.
    had_snapshot: Cell<bool>,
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

impl Bucket {
    /// Opens the bucket, and creates it if necessary. A new one gets the replicas and the size limit of the stream
    /// `log`. `site` is `None` for a read replica, which writes nothing.
    pub(crate) async fn open(
        context: &Context,
        traffic: &Rc<Traffic>,
        name: &str,
        log: &Config,
        site: Option<&str>,
    ) -> Result<Self, NatsError> {
        let objects = if let Ok(objects) = context.get_object_store(name).await {
            objects
        } else {
            let bucket = name.to_owned();
            let config = object_store::Config {
                bucket,
                num_replicas: log.num_replicas,
                max_bytes: log.max_bytes,
                ..Default::default()
            };
            context.create_object_store(config).await.map_err(|error| {
                match failed(NO_BUCKET)(error) {
                    error if log.max_bytes > 0 => NatsError::new(format!(
                        "{error}; it needs {} bytes, like the log: see --shared-log-max-bytes",
                        log.max_bytes
                    )),
                    error => error,
                }
            })?
        };

        Ok(Self {
            name: name.to_owned(),
            context: context.clone(),
            traffic: Rc::clone(traffic),
            objects,
            stream: context
                .get_stream_no_info(format!("OBJ_{name}"))
                .await
                .map_err(failed(NO_BUCKET))?,
            author: site.map(|site| hex(&Sha256::digest(site)[..4])),
            loading: Mutex::default(),
            saving: Mutex::default(),
            had_snapshot: Cell::new(false),
            unfinished: RefCell::new((Vec::new(), instant())),
        })
    }

    /// Fails if the bucket can lose the snapshot, or has lost it. Except at a read replica, it removes abandoned
    /// uploads, and a snapshot that already lacked chunks when this connection found it.
    pub(crate) async fn check(&self) -> Result<(), NatsError> {
        // The listing may be older than a snapshot that this site completes meanwhile.
        let had_snapshot = self.had_snapshot.get();
        let listing = self.fetch_listing().await?;
        if listing.is_complete {
            self.had_snapshot.set(true);
        } else if had_snapshot {
            return Err(NatsError::new("the snapshot was removed from NATS"));
        }

        let is_abandoned = {
            let mut unfinished = self.unfinished.borrow_mut();
            if unfinished.0 != listing.unfinished {
                *unfinished = (listing.unfinished.clone(), instant());
            }
            !unfinished.0.is_empty() && unfinished.1.elapsed() >= ABANDON_TIMEOUT
        };

        // Older releases cannot start from a snapshot that lacks chunks.
        let is_corrupt = !listing.is_complete
            && listing.meta["chunks"]
                .as_u64()
                .is_some_and(|chunks| chunks > 0);
        if self.author.is_some() && (is_abandoned || is_corrupt) {
            self.remove_unfinished(listing).await?;
        }
        Ok(())
    }

    /// Opens the snapshot, and returns its first part. Returns `None` if there is no snapshot, or it lacks chunks.
    pub(crate) async fn load(&self) -> Result<Option<Vec<u8>>, NatsError> {
        if !self.fetch_listing().await?.is_complete {
            return Ok(None);
        }

        self.had_snapshot.set(true);
        *self.loading.lock().await = Some(
            self.traffic
                .request(self.objects.get(OBJECT), CANNOT_READ)
                .await?,
        );
        self.load_more().await
    }

    /// Returns the next part of the snapshot that [`Bucket::load`] has opened, or `None` if none is open.
    pub(crate) async fn load_more(&self) -> Result<Option<Vec<u8>>, NatsError> {
        let mut loading = self.loading.lock().await;
        let Some(object) = &mut *loading else {
            return Ok(None);
        };
        receive_bytes(object, MAX_PART)
            .await
            .map(Some)
            .map_err(failed(CANNOT_READ))
    }

    /// Frees the chunks that were read ahead.
    pub(crate) async fn end_loading(&self) {
        *self.loading.lock().await = None;
    }

    /// Performs one step of writing a snapshot.
    pub(crate) async fn save(&self, step: SnapshotStep) -> Result<(), NatsError> {
        let mut saving = self.saving.lock().await;
        match (step, &mut *saving) {
            (SnapshotStep::Begin, _) => *saving = Some(self.begin().await?),
            (SnapshotStep::Part(part), Some(saving)) => {
                let part = frame(Vec::new(), &part).map_err(failed(CANNOT_WRITE))?;
                let subject = self.subject(&saving.id);
                for chunk in part.chunks(CHUNK) {
                    saving.digest.update(chunk);
                    saving.size += chunk.len();
                    saving.chunks += 1;
                    let message = PublishMessage::build().payload(chunk.to_vec().into());
                    self.traffic
                        .store(&self.context, &subject, message, chunk.len(), CANNOT_WRITE)
                        .await?;
                }
            }
            (SnapshotStep::End(_), Some(saving)) => self.end(saving).await?,
            (_, None) => return Err(NatsError::new(format!("{CANNOT_WRITE}: it has not begun"))),
        }
        Ok(())
    }

    /// Begins an upload. If this site has left an unfinished one, all unfinished snapshots are removed first.
    async fn begin(&self) -> Result<Upload, NatsError> {
        let listing = self.fetch_listing().await?;
        let author = self.author.as_deref().unwrap_or_default();

        // Otherwise a site that is interrupted again and again would fill the bucket.
        let has_own = listing
            .unfinished
            .iter()
            .any(|(id, _)| id.starts_with(author));
        let replaces = if has_own {
            self.remove_unfinished(listing)
                .await?
                .ok_or_else(superseded_error)?
        } else {
            listing.sequence
        };

        let id = format!("{author}{:016x}", fastrand::u64(..));
        Ok(Upload {
            id,
            replaces,
            digest: Sha256::new(),
            size: 0,
            chunks: 0,
        })
    }

    /// Makes an upload the current snapshot. If another site was faster, it removes the upload and fails.
    async fn end(&self, saving: &Upload) -> Result<(), NatsError> {
        let meta = json!({
            "name": OBJECT,
            "bucket": self.name,
            "nuid": saving.id,
            "size": saving.size,
            "chunks": saving.chunks,
            "digest": format!("SHA-256={}", URL_SAFE.encode(saving.digest.clone().finalize())),
            "options": { "max_chunk_size": CHUNK },
        });

        let has_all = self
            .fetch_chunk_counts()
            .await?
            .contains(&(saving.id.clone(), saving.chunks));
        if has_all && self.commit(&meta, saving.replaces).await?.is_some() {
            self.had_snapshot.set(true);
            return Ok(());
        }

        self.purge(&saving.id, None).await?;
        Err(superseded_error())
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
        let message = PublishMessage::build()
            .payload(meta.to_string().into())
            .header("Nats-Rollup", "sub")
            .expected_last_subject_sequence(replaces);
        let sequence = self
            .traffic
            .store(
                &self.context,
                &self.meta_subject(),
                message,
                0,
                CANNOT_WRITE,
            )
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
        let purge = self
            .stream
            .purge()
            .filter(self.subject(id))
            .sequence(before.unwrap_or(0));
        self.traffic
            .request(purge, "cannot remove an old snapshot")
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
        let message = self
            .traffic
            .last_message(&self.stream, &self.meta_subject(), CANNOT_READ)
            .await?;
        // A meta message that cannot be read names no snapshot.
        let parse = |payload: &[u8]| serde_json::from_slice(payload).unwrap_or_default();
        Ok(message.map_or((0, Value::Null), |message| {
            (message.sequence, parse(&message.payload))
        }))
    }

    /// Lists the chunks. Fails if the bucket's settings could lose some.
    async fn fetch_chunk_counts(&self) -> Result<ChunkCounts, NatsError> {
        let list = async {
            let prefix = self.subject("");
            let subjects = self
                .stream
                .info_with_subjects(">")
                .await
                .map_err(failed(NO_BUCKET))?;
            check_retention(&subjects.info.config)?;

            // Without a limit, the list would ask for a further page.
            let count = usize::try_from(subjects.info.state.subjects_count).unwrap_or(usize::MAX);
            let mut subjects = subjects.take(count);
            let mut chunks = Vec::new();
            while let Some(subject) = subjects.next().await {
                let (subject, count) = subject.map_err(failed(NO_BUCKET))?;
                chunks.extend(
                    subject
                        .strip_prefix(&prefix)
                        .map(|id| (id.to_owned(), count)),
                );
            }

            chunks.sort();
            Ok(chunks)
        };
        self.traffic.wait(list).await
    }

    fn subject(&self, id: &str) -> String {
        format!("$O.{}.C.{id}", self.name)
    }

    fn meta_subject(&self) -> String {
        format!("$O.{}.M.{}", self.name, URL_SAFE.encode(OBJECT))
    }
}

fn superseded_error() -> NatsError {
    NatsError::new(format!(
        "{CANNOT_WRITE}: another site has replaced or removed it"
    ))
    .with_kind(FailureKind::Transient)
}
