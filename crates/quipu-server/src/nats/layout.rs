//! The [`Layout`] in NATS: the last message of a stream of its own, which is replaced by compare-and-swap.

use std::rc::Rc;

use async_nats::Client;
use async_nats::jetstream::stream::Config;
use quipu_crdt::NodeName;
use quipu_site::ownership::{self, Layout, LayoutError, LayoutFailure};
use serde_json::json;

use super::api::{ConditionalWrite, JetStream, WriteOutcome};
use super::connection::NatsConnection;
use super::engine::{new_stream, parse_address};
use super::error::{FailureKind, NatsError, failed};
use super::provision;
use crate::config::network::{SharedLog, Tls};
use crate::slots::Range;
use crate::tasks::Boxed;

/// The size limit of the stream, in bytes. It has room for the layout and its successor.
const MAX_BYTES: i64 = 1 << 20;

const CANNOT_READ: &str = "cannot read the layout in NATS";
const CANNOT_WRITE: &str = "cannot store the layout in NATS";

impl From<NatsError> for LayoutFailure {
    fn from(error: NatsError) -> Self {
        match error.kind {
            FailureKind::Denied => Self::Denied(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

/// The access to the layout of one shared log.
pub(crate) struct LayoutStore {
    api: Rc<JetStream>,
    settings: SharedLog,
    /// The name of the shared log.
    name: String,
}

impl LayoutStore {
    /// Opens a connection. It creates nothing in NATS.
    pub(crate) async fn connect(settings: &SharedLog, tls: &Tls) -> Result<Self, NatsError> {
        let (_, servers) = parse_address(&settings.address);
        let connection = Box::pin(NatsConnection::open(
            settings,
            tls,
            &servers,
            NodeName::new("layout"),
        ))
        .await?;
        let api = JetStream::new(connection, settings.domain.as_deref());
        api.is_replicated
            .set(api.client().server_info().cluster.is_some());
        Ok(Self::new(&Rc::new(api), settings))
    }

    pub(super) fn new(api: &Rc<JetStream>, settings: &SharedLog) -> Self {
        Self {
            api: Rc::clone(api),
            settings: settings.clone(),
            name: parse_address(&settings.address).0,
        }
    }

    pub(crate) fn client(&self) -> &Client {
        self.api.client()
    }

    /// Returns the subject on which the machines of a split meet.
    pub(crate) fn split_subject(&self) -> String {
        format!("{}.split", self.name)
    }

    /// Returns the layout and its revision, or `None` and 0.
    pub(crate) async fn read(&self) -> Result<(Option<Layout>, u64), NatsError> {
        self.unless_denied(Box::pin(self.fetch())).await
    }

    /// Replaces the layout with this revision. Returns false if another server has replaced it first.
    pub(crate) async fn replace(&self, revision: u64, layout: &Layout) -> Result<bool, NatsError> {
        self.unless_denied(Box::pin(self.store(revision, layout)))
            .await
    }

    /// Reads the layout for [`ownership::admits`].
    pub(super) async fn admits(&self, range: Option<Range>) -> Result<bool, LayoutError> {
        let (number, count) = range.map_or((0, 0), |range| (range.number, range.count));
        ownership::admits(self.read().await.map_err(Into::into), number, count)
    }

    /// Reads the layout for [`ownership::check_can_found`].
    pub(crate) async fn check_can_found(&self) -> Result<(), NatsError> {
        ownership::check_can_found(self.read().await.map_err(Into::into))
            .map_err(|error| NatsError::new(error.to_string()))
    }

    /// Returns true if a range, or the unsharded cluster, has a log.
    pub(crate) async fn has_log(&self, range: Option<Range>) -> Result<bool, NatsError> {
        let [log, _] = self.streams_of(range);
        self.exists(&log).await
    }

    /// Deletes the log and the snapshot of a range. Other machines may do so at the same time.
    pub(crate) async fn delete_log(&self, range: Option<Range>) -> Result<(), NatsError> {
        const FAILED: &str = "cannot delete the streams of a range that was split";

        for stream in self.streams_of(range) {
            let deleted = self
                .api
                .call(&format!("STREAM.DELETE.{stream}"), json!({}), FAILED)
                .await;
            if let Err(error) = deleted
                && self.exists(&stream).await?
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Runs a request, and fails with [`FailureKind::Denied`] as soon as NATS reports a missing permission.
    async fn unless_denied<T>(
        &self,
        request: Boxed<'_, Result<T, NatsError>>,
    ) -> Result<T, NatsError> {
        tokio::select! {
            biased;
            true = self.api.connection.layout_denied() => {
                let (stream, subject) = (self.stream(), self.subject());
                let text = format!("NATS denies access to the layout: allow the stream {stream} and the subject {subject}");
                Err(NatsError::new(text).with_kind(FailureKind::Denied))
            }
            result = request => result,
        }
    }

    async fn fetch(&self) -> Result<(Option<Layout>, u64), NatsError> {
        let stream = self.stream();
        if self.exists(&stream).await?
            && let Some(message) = self
                .api
                .last_message(&stream, &self.subject(), CANNOT_READ)
                .await?
        {
            let layout = serde_json::from_slice(&message.payload).map_err(failed(CANNOT_READ))?;
            return Ok((Some(layout), message.sequence));
        }
        Ok((None, 0))
    }

    async fn store(&self, revision: u64, layout: &Layout) -> Result<bool, NatsError> {
        if revision == 0 {
            let config = Config {
                name: self.stream(),
                subjects: vec![self.subject()],
                max_messages_per_subject: 1,
                max_bytes: MAX_BYTES,
                ..new_stream(&self.name, &self.settings, &self.client().server_info())
            };
            Box::pin(provision::get_or_create(&self.api.context(), config, 1)).await?;
        }

        let write = ConditionalWrite {
            stream: &self.stream(),
            subject: &self.subject(),
            after: revision,
            payload: serde_json::to_vec(layout)
                .map_err(failed(CANNOT_WRITE))?
                .into(),
            is_rollup: false,
        };
        match Box::pin(self.api.store(&write, CANNOT_WRITE)).await? {
            WriteOutcome::Stored(_) => Ok(true),
            WriteOutcome::Conflict(_) => Ok(false),
            WriteOutcome::Full => Err(NatsError::new(format!(
                "{CANNOT_WRITE}: the storage is full"
            ))),
        }
    }

    async fn exists(&self, stream: &str) -> Result<bool, NatsError> {
        Ok(self.api.find_stream(stream, CANNOT_READ).await?.is_some())
    }

    /// Returns the streams with the log and the snapshot of a range.
    fn streams_of(&self, range: Option<Range>) -> [String; 2] {
        let name = match range {
            Some(Range { number, count }) => format!("{}-{count}-{number}", self.name),
            None => self.name.clone(),
        };
        [format!("{name}-0"), format!("OBJ_{name}")]
    }

    fn stream(&self) -> String {
        format!("{}-layout", self.name)
    }

    fn subject(&self) -> String {
        format!("{}.layout", self.name)
    }
}
