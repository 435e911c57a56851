//! The execution of a site's requests to the shared log, on NATS JetStream.
//!
//! The log is one stream with a subject for each site. A *position* is a sequence number in that stream.
//!
//! A *session* is one [`NatsConnection`] to NATS. After an error, a new session replaces it.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use async_nats::jetstream::Context;
use async_nats::jetstream::stream::{Config, State};
use async_nats::{Client, PublishError, ServerInfo};
use futures_util::StreamExt;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use quipu_crdt::NodeName;
use quipu_site::ownership::LayoutError;
use quipu_site::{EngineReply, EngineRequest, StoredMessage};
use serde::Deserialize;
use tokio::runtime::Handle;
use tokio::sync::Mutex;

use super::admission::{self, Standing};
use super::api::{ConditionalWrite, JetStream, WriteOutcome};
use super::backlog::Backlog;
use super::bucket::Bucket;
use super::connection::NatsConnection;
use super::consumer::MAX_BYTES;
use super::error::{FailureKind, NatsError, failed};
use super::layout::LayoutStore;
use super::object::ObjectProgress;
use super::reader::StreamReader;
use super::request::ApiRequest;
use super::risks::{
    REPLICAS, Risk, can_replicate, check_replicas, check_retention, checked_config, stream_warning,
    version_warning,
};
use super::signer::Signer;
use super::traffic::Traffic;
use super::{limits, provision};
use crate::clock::monotonic;
use crate::config::network::{SharedLog, Tls};
use crate::slots::Range;

/// The name of the shared log if its address has none.
const DEFAULT_NAME: &str = "quipu";

/// Characters with a meaning in the subjects of NATS.
const SPECIAL: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'.')
    .add(b'*')
    .add(b'>')
    .add(b'%')
    .add(b'$');

/// The error if another process has appended as this site.
const DUPLICATE_SITE: &str = "two sites have the same name: give each its own with --site";

/// A reply of the engine that owns its content.
pub(crate) enum NatsReply {
    Appended(u64),
    Read(Vec<StoredMessage>),
    Part(Option<Vec<u8>>),
    NotResumable,
    Saved,
    Full,
    SnapshotRefused,
    /// Old messages were removed. The site awaits no reply, so it receives this as `Writable`.
    Trimmed,
}

impl NatsReply {
    pub(crate) fn as_reply(&self) -> EngineReply<'_> {
        match self {
            Self::Appended(position) => EngineReply::Appended(*position),
            Self::Read(messages) => EngineReply::Read(messages),
            Self::Part(part) => EngineReply::Part(part.as_deref()),
            Self::NotResumable => EngineReply::NotResumable,
            Self::Saved => EngineReply::Saved,
            Self::Full => EngineReply::Full,
            Self::SnapshotRefused => EngineReply::SnapshotRefused,
            Self::Trimmed => EngineReply::Writable,
        }
    }
}

/// The shared log of one range, or of all keys, on a connection to NATS.
pub(crate) struct Engine {
    api: Rc<JetStream>,
    backlog: Cell<Backlog>,
    name: String,
    discovery_subject: Option<String>,
    stream: String,
    bucket: Bucket,
    /// The subject to which this site appends.
    subject: String,
    only_reads: bool,
    range: Option<Range>,
    /// The value of `--shared-log-max-bytes`.
    max_bytes: Option<u64>,
    /// The stream's share of the storage, in bytes. It stands in for a missing size limit.
    share: Cell<Option<u64>>,
    /// The NATS server for which the size limits were chosen. `None` while they must be chosen again.
    limited_at: Cell<Option<String>>,
    reader: Mutex<Option<StreamReader>>,
    /// The number of messages that are missing after the first one, and the position of the last of them.
    deleted: Cell<(u64, u64)>,
}

/// Returns the name of a shared log and the addresses of its servers.
pub(super) fn parse_address(address: &str) -> (String, Vec<String>) {
    let mut name = DEFAULT_NAME.to_owned();
    let servers = address.split(',').map(|server| {
        let (scheme, rest) = server
            .trim()
            .split_once("://")
            .unwrap_or(("nats", server.trim()));
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        if !path.is_empty() {
            path.clone_into(&mut name);
        }
        format!("{scheme}://{host}")
    });
    let servers = servers.collect();
    (name, servers)
}

/// Returns the part of a subject that names a site.
pub(crate) fn token(site: &str) -> String {
    utf8_percent_encode(site, SPECIAL).to_string()
}

/// Decodes a percent-encoded text, such as the [`token`] of a site.
pub(super) fn decode(token: &str) -> String {
    percent_decode_str(token).decode_utf8_lossy().into_owned()
}

/// Returns the settings of the stream of a new shared log.
pub(super) fn new_stream(name: &str, settings: &SharedLog, server_info: &ServerInfo) -> Config {
    Config {
        name: format!("{name}-0"),
        subjects: vec![format!("{name}.0.*")],
        max_message_size: -1,
        max_bytes: settings
            .max_bytes
            .map_or(0, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX)),
        num_replicas: if server_info.cluster.is_some() && can_replicate(&server_info.version) {
            REPLICAS
        } else {
            1
        },
        ..Config::default()
    }
}

/// Fails if the stream `own` does not exist yet, and the shared log `name` has streams for another number of ranges. A
/// new stream would then be separate from those of its cluster.
async fn check_ranges(
    context: &Context,
    name: &str,
    own: &str,
    range: Option<Range>,
) -> Result<(), NatsError> {
    if context.get_stream(own).await.is_ok() {
        return Ok(());
    }

    let count = |stream: &str| {
        let numbers = stream
            .strip_prefix(name)?
            .strip_prefix('-')?
            .strip_suffix("-0")?;
        let (count, number) = numbers.split_once('-')?;
        number.parse::<u16>().and(count.parse::<u16>()).ok()
    };

    // A user of NATS may not be allowed to list them.
    let mut streams = context.stream_names();
    while let Some(Ok(stream)) = streams.next().await {
        if let Some(count) = count(&stream)
            && range.is_none_or(|range| range.count != count)
        {
            return Err(NatsError::new(format!(
                "the shared log has {count} ranges: start with --ranges {count} and a data directory that is empty or fits, \
                 or give the log another name (nats://HOST:PORT/NAME)"
            )));
        }
    }
    Ok(())
}

impl Engine {
    /// Connects to the shared log of a range, or to that of all keys. Creates its stream and its snapshot bucket if
    /// they are missing. Fails if their settings could lose data, or this process lacks the cluster's secret.
    pub(crate) async fn connect(
        settings: &SharedLog,
        tls: &Tls,
        signer: &Arc<Signer>,
        site: NodeName,
        range: Option<Range>,
    ) -> Result<Self, NatsError> {
        let (mut name, servers) = parse_address(&settings.address);
        let base_name = name.clone();
        let discovery_subject = range.map(|_| format!("{name}.directory"));
        if let Some(Range { number, count }) = range {
            name = format!("{name}-{count}-{number}");
        }

        let connection = NatsConnection::open(settings, tls, &servers, site).await?;
        let api = Rc::new(JetStream::new(connection, settings, signer));
        let server_info = api.client().server_info();

        let stream = format!("{name}-0");
        // Each range has a stream and a bucket.
        let streams = 2 * i64::from(range.map_or(1, |range| range.count));
        // The creation explains an error better.
        let lookup = api.find_stream(&stream, "NATS").await;
        match lookup {
            Ok(_) => admission::admit(&api).await?,
            Err(error) if error.kind == FailureKind::Denied => return Err(error),
            Err(_) => {}
        }

        let found = if let Ok(Some(info)) = &lookup {
            checked_config(info)?
        } else {
            let context = api.context();
            let admitted = Box::pin(LayoutStore::new(&api).admits(range)).await;
            let explain = |error| match error {
                LayoutError::Unreadable(_) if lookup.is_err() => NatsError::new(format!(
                    "NATS has no stream for the shared log: {error}; check that JetStream is enabled, and behind a \
                     leaf node, see --shared-log-domain"
                )),
                _ => NatsError::new(error.to_string()),
            };
            if !admitted.map_err(explain)? {
                check_ranges(&context, &base_name, &stream, range).await?;
            }
            let config = new_stream(&name, settings, &server_info);
            Box::pin(provision::get_or_create(&api, config, streams)).await?
        };
        check_retention(&found)?;
        check_replicas(&server_info.version, found.num_replicas)?;
        api.is_replicated.set(found.num_replicas > 1);

        let author = (!settings.only_reads).then_some(site.as_str());
        let bucket = Box::pin(Bucket::open(&api, &name, &found, author)).await?;
        bucket.check().await?;

        Ok(Self {
            subject: format!("{name}.0.{}", token(site.as_str())),
            api,
            backlog: Cell::new(Backlog::new(monotonic())),
            name,
            discovery_subject,
            stream,
            bucket,
            only_reads: settings.only_reads,
            range,
            max_bytes: settings.max_bytes,
            share: Cell::default(),
            limited_at: Cell::default(),
            reader: Mutex::default(),
            deleted: Cell::default(),
        })
    }

    /// Returns the runtime of the client. Its tasks keep running while the main thread is busy.
    pub(crate) fn runtime(&self) -> &Handle {
        self.api.connection.runtime()
    }

    pub(crate) fn connection(&self) -> &NatsConnection {
        &self.api.connection
    }

    /// Returns the access to the layout over this connection.
    pub(crate) fn layout_store(&self) -> LayoutStore {
        LayoutStore::new(&self.api)
    }

    pub(crate) fn signer(&self) -> &Arc<Signer> {
        &self.api.signer
    }

    /// Signs and sends a message that is not stored.
    pub(crate) async fn publish(
        &self,
        subject: String,
        payload: Vec<u8>,
    ) -> Result<(), PublishError> {
        self.api.publish(subject, payload).await
    }

    /// Fails if this process lacks the cluster's secret. A site with a `standing` also updates the keyring.
    pub(crate) async fn check_keyring(&self, standing: Option<Standing>) -> Result<(), NatsError> {
        match standing {
            Some(standing) => admission::maintain(&self.api, standing).await,
            None => admission::refresh(&self.api).await,
        }
    }

    /// Sets the size limits of the streams, unless that is done for this NATS server. A failure becomes a warning.
    pub(crate) async fn apply_limits(&self) {
        let server = Some(self.client().server_info().server_id);
        if self.limited_at.replace(server.clone()) == server && self.bucket.warning().is_none() {
            return;
        }

        let set_share = |share| self.share.set(Some(share));
        let result = match self.max_bytes {
            Some(limit) => Box::pin(limits::apply_flag(&self.api, self.range, limit)).await,
            None => Box::pin(limits::apply_default(&self.api, self.range, &set_share)).await,
        };
        let error = result.err();
        if error
            .as_ref()
            .is_some_and(|error| error.kind != FailureKind::Denied)
        {
            self.limited_at.take();
        }

        let error = error.filter(|error| error.kind != FailureKind::Transient);
        self.api.set_warning(
            Risk::Limit,
            error.map(|error| format!("the shared log may outgrow NATS: {error}")),
        );
    }

    /// Deletes the consumers, after the session has ended.
    pub(crate) async fn stop_reading(&self) {
        self.reader.lock().await.take();
        self.bucket.end_loading().await;
        self.api.connection.echo().await;
    }

    pub(crate) fn client(&self) -> &Client {
        self.api.client()
    }

    pub(crate) fn traffic(&self) -> &Traffic {
        &self.api.traffic
    }

    /// Estimates the bytes of the messages that have arrived, and wait for the next read.
    pub(crate) fn read_ahead(&self) -> u64 {
        self.api.traffic.unconsumed().min(MAX_BYTES as u64)
    }

    /// Returns the risks that an operator should know, each with its remedy.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let own = [
            version_warning(&self.client().server_info().version),
            self.bucket.warning(),
        ];
        own.into_iter()
            .flatten()
            .chain(self.api.warnings())
            .collect()
    }

    /// Returns the name of the shared log, with which all its subjects begin.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the subject on which servers announce their ranges, if the keys are sharded.
    pub(crate) const fn discovery_subject(&self) -> Option<&String> {
        self.discovery_subject.as_ref()
    }

    /// Waits until the connection is lost.
    pub(crate) async fn wait_until_lost(&self) -> NatsError {
        // A single server can have lost messages when it returns, and a read replica must report lost publications.
        let may_move = self.api.is_replicated.get() && !self.only_reads;
        self.api.connection.wait_until_lost(may_move).await
    }

    /// Returns the positions of the first message, the last one, and this site's last one.
    pub(crate) async fn positions(&self) -> Result<(u64, u64, u64), NatsError> {
        let (_, state) = self.info(false).await?;
        let own = self.own_position().await?;
        Ok((
            state.first_sequence.max(1),
            state.last_sequence.max(own),
            own,
        ))
    }

    async fn own_position(&self) -> Result<u64, NatsError> {
        let last = self.api.last_message(&self.stream, &self.subject, "NATS");
        match last.await {
            // In Base64, a large stored message exceeds the limit of a leaf node, which drops the reply.
            Err(error) if error.kind == FailureKind::Other && !self.only_reads => {
                self.api.probe(&self.subject, "NATS").await
            }
            last => Ok(last?.map_or(0, |message| message.sequence)),
        }
    }

    /// Like [`Engine::check_log`], but also checks the snapshot, and removes abandoned ones.
    pub(crate) async fn check(&self) -> Result<Vec<EngineReply<'static>>, NatsError> {
        let (last, mut news) = self.check_log().await?;
        // The new snapshot may cover the removed messages, so it is fetched last and reported first.
        if self.bucket.check().await? {
            news.insert(0, EngineReply::SnapshotReplaced(last));
        }
        Ok(news)
    }

    /// Returns the last position, and what the site must know about the log's size and removed messages. Fails if NATS is
    /// silent, or the stream could lose messages.
    pub(crate) async fn check_log(&self) -> Result<(u64, Vec<EngineReply<'static>>), NatsError> {
        let requested_at = monotonic();
        let (config, state) = self.info(false).await?;
        self.update_backlog(|backlog| backlog.record_end(state.last_sequence, requested_at));

        let first = state.first_sequence.max(1);
        let missing = (state.last_sequence + 1).saturating_sub(first + state.messages);
        if missing != self.deleted.get().0 {
            let deleted = self.info(true).await?.1.deleted;
            self.deleted
                .set((missing, deleted.into_iter().flatten().max().unwrap_or(0)));
        }

        let mut news = vec![EngineReply::Removed(self.deleted.get().1.max(first - 1))];
        let limit = u64::try_from(config.max_bytes)
            .ok()
            .filter(|bytes| *bytes > 0);
        if let Some(limit) = limit
            .or(self.share.get())
            .into_iter()
            .chain(self.max_bytes)
            .min()
        {
            news.push(EngineReply::Usage {
                used: state.bytes,
                limit,
            });
        }
        Ok((state.last_sequence, news))
    }

    /// Fetches the settings and the state of the stream. Fails if it could lose or reorder messages.
    async fn info(&self, with_deleted: bool) -> Result<(Config, State), NatsError> {
        let stream = &self.stream;
        let request = if with_deleted {
            ApiRequest::StreamInfoWithDeleted { stream }
        } else {
            ApiRequest::StreamInfo { stream }
        };

        let info = self.api.call(request, "NATS").await?;
        let config = checked_config(&info)?;
        check_replicas(&self.client().server_info().version, config.num_replicas)?;

        self.api.is_replicated.set(config.num_replicas > 1);
        self.api
            .set_warning(Risk::LogSettings, stream_warning(&info));
        let state = State::deserialize(&info["state"]).map_err(failed("NATS"))?;
        Ok((config, state))
    }

    /// Executes one request of the site.
    pub(crate) async fn execute(&self, request: EngineRequest) -> Result<NatsReply, NatsError> {
        match request {
            EngineRequest::Append(after, message) => self.append(after, message).await,
            EngineRequest::Read(after) => self.read(after).await.map(NatsReply::Read),
            EngineRequest::Begin | EngineRequest::Load => {
                self.bucket.load().await.map(NatsReply::Part)
            }
            EngineRequest::Resume(parts) if !self.bucket.resume(parts).await => {
                Ok(NatsReply::NotResumable)
            }
            EngineRequest::LoadMore | EngineRequest::Resume(_) => {
                self.bucket.load_more().await.map(NatsReply::Part)
            }
            EngineRequest::Save(step) => {
                let is_saved = Box::pin(self.bucket.save(step)).await?;
                Ok(if is_saved {
                    NatsReply::Saved
                } else {
                    NatsReply::SnapshotRefused
                })
            }
            EngineRequest::Trim(before) => self.trim(before).await.map(|()| NatsReply::Trimmed),
        }
    }

    /// Takes the unfinished download of a snapshot, after this session has ended.
    pub(crate) async fn take_download(&self) -> Option<ObjectProgress> {
        self.bucket.take_download().await
    }

    /// Lets the site resume the download of an earlier session.
    pub(crate) fn adopt_download(&self, progress: Option<ObjectProgress>) {
        self.bucket.adopt_download(progress);
    }

    async fn trim(&self, before: u64) -> Result<(), NatsError> {
        // NATS takes a lower number as a request to remove everything.
        if before > 1 {
            let request = ApiRequest::Purge {
                stream: &self.stream,
                subject: None,
                before: Some(before),
            };
            self.api.call(request, "cannot remove old messages").await?;
        }
        Ok(())
    }

    /// Appends a message if this site's previous one is at `after`, or was there before a trim.
    async fn append(&self, after: u64, message: Vec<u8>) -> Result<NatsReply, NatsError> {
        let mut write = ConditionalWrite {
            stream: &self.stream,
            subject: &self.subject,
            after,
            payload: message.into(),
            is_rollup: false,
        };

        loop {
            match self.api.store(&write, "cannot append").await? {
                WriteOutcome::Stored(position) => return Ok(NatsReply::Appended(position)),
                WriteOutcome::Full => {
                    // The limit of the account may be new.
                    self.limited_at.take();
                    return Ok(NatsReply::Full);
                }
                WriteOutcome::Conflict(0) if after < self.info(false).await?.1.first_sequence => {
                    write.after = 0;
                }
                WriteOutcome::Conflict(0) => {
                    let error = NatsError::new("cannot append: the previous message was removed");
                    return Err(error.with_kind(FailureKind::Transient));
                }
                WriteOutcome::Conflict(_) => {
                    return Err(
                        NatsError::new(DUPLICATE_SITE).with_kind(FailureKind::DuplicateSite)
                    );
                }
            }
        }
    }

    /// Waits for the messages after a position. The previous reader is reused if it has stopped at that position.
    async fn read(&self, after: u64) -> Result<Vec<StoredMessage>, NatsError> {
        let mut current = self.reader.lock().await;
        let reader = match &mut *current {
            Some(reader) if reader.position() == after => reader,
            other => {
                self.bucket.end_loading().await;
                other.insert(StreamReader::new(&self.api, &self.stream, None, after))
            }
        };

        let messages = reader.read().await?;
        self.update_backlog(|backlog| backlog.record_read(reader.position(), monotonic()));
        let messages = messages.into_iter().map(|message| StoredMessage {
            position: message.sequence,
            site: NodeName::new(&decode(
                message.subject.rsplit('.').next().unwrap_or_default(),
            )),
            message: message.payload.to_vec(),
        });
        Ok(messages.collect())
    }

    fn update_backlog(&self, change: impl FnOnce(&mut Backlog)) {
        let mut backlog = self.backlog.get();
        change(&mut backlog);
        self.backlog.set(backlog);
    }

    /// Returns true while the messages that arrive are several seconds old. Returns false if none arrive.
    pub(crate) fn is_behind(&self) -> bool {
        self.backlog.get().is_behind(monotonic())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_can_have_several_servers_and_the_name_of_the_log() {
        let parse_address = |address| {
            let (name, servers) = parse_address(address);
            (name, servers.join(" "))
        };
        assert_eq!(
            parse_address("nats://one:4222"),
            ("quipu".to_owned(), "nats://one:4222".to_owned())
        );
        assert_eq!(
            parse_address("one,tls://u:p@two:1/shop"),
            ("shop".to_owned(), "nats://one tls://u:p@two:1".to_owned())
        );
    }

    #[test]
    fn every_name_of_a_site_is_one_part_of_a_subject() {
        for name in ["paris", "eu.west 1", "a*>%", "Zürich"] {
            assert!(!token(name).contains(['.', ' ', '*', '>']));
            assert_eq!(decode(&token(name)), name);
        }
    }
}
