//! The [`Layout`] in NATS: the last message of a stream of its own, which is replaced by compare-and-swap.

use std::rc::Rc;
use std::sync::Arc;

use async_nats::{Client, PublishError};
use quipu_crdt::NodeName;
use quipu_site::ownership::{self, Layout, LayoutError, LayoutFailure};

use super::api::{ConditionalWrite, JetStream, WriteOutcome};
use super::connection::NatsConnection;
use super::engine::parse_address;
use super::error::{FailureKind, NatsError, failed};
use super::request::ApiRequest;
use super::signer::Signer;
use super::{admission, provision};
use crate::config::network::{SharedLog, Tls};
use crate::slots::Range;

/// The last part of the names of the stream and its subject.
pub(super) const REGISTER: &str = "layout";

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
}

impl LayoutStore {
    /// Opens a connection. It creates nothing in NATS.
    pub(crate) async fn connect(
        settings: &SharedLog,
        tls: &Tls,
        signer: &Arc<Signer>,
    ) -> Result<Self, NatsError> {
        let (_, servers) = parse_address(&settings.address);
        let connection = Box::pin(NatsConnection::open(
            settings,
            tls,
            &servers,
            NodeName::new("layout"),
        ))
        .await?;
        let api = JetStream::new(connection, settings, signer);
        api.is_replicated
            .set(api.client().server_info().cluster.is_some());
        Ok(Self::new(&Rc::new(api)))
    }

    pub(super) fn new(api: &Rc<JetStream>) -> Self {
        Self {
            api: Rc::clone(api),
        }
    }

    pub(crate) fn signer(&self) -> &Signer {
        &self.api.signer
    }

    /// Signs a message, and sends it to the machines of a split.
    pub(crate) async fn publish(&self, payload: Vec<u8>) -> Result<(), PublishError> {
        self.api.publish(self.split_subject(), payload).await
    }

    /// Returns an error that NATS has sent about the messages of a split, if there is one.
    pub(crate) fn split_error(&self) -> Option<NatsError> {
        let errors = self.api.connection.errors(|_| false);
        errors
            .into_iter()
            .find(|error| error.contains(&self.split_subject()))
            .map(NatsError::new)
    }

    pub(crate) fn client(&self) -> &Client {
        self.api.client()
    }

    /// Returns the subject on which the machines of a split meet.
    pub(crate) fn split_subject(&self) -> String {
        format!("{}.split", self.api.name)
    }

    /// Returns the layout and its revision, which is 0 if none was stored. The layout of a stranger counts as lost.
    pub(crate) async fn read(&self) -> Result<(Option<Layout>, u64), NatsError> {
        Box::pin(self.fetch())
            .await
            .map_err(|error| self.explain(error))
    }

    /// Replaces the layout with this revision. Returns false if another server has replaced it first.
    pub(crate) async fn replace(&self, revision: u64, layout: &Layout) -> Result<bool, NatsError> {
        Box::pin(self.store(revision, layout))
            .await
            .map_err(|error| self.explain(error))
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
        let [log, _] = self.api.streams_of(range);
        self.exists(&log).await
    }

    /// Deletes the log and the snapshot of a range. Other machines may do so at the same time.
    pub(crate) async fn delete_log(&self, range: Option<Range>) -> Result<(), NatsError> {
        const FAILED: &str = "cannot delete the streams of a range that was split";

        for stream in self.api.streams_of(range) {
            let request = ApiRequest::DeleteStream { stream: &stream };
            if let Err(error) = self.api.call(request, FAILED).await
                && self.exists(&stream).await?
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Adds all permissions that the layout needs to a denial.
    fn explain(&self, error: NatsError) -> NatsError {
        if error.kind != FailureKind::Denied {
            return error;
        }
        let (stream, subject) = self.api.register(REGISTER);
        let text = format!(
            "NATS denies access to the layout: allow the stream {stream} and the subject {subject}; {error}"
        );
        NatsError::new(text).with_kind(error.kind)
    }

    async fn fetch(&self) -> Result<(Option<Layout>, u64), NatsError> {
        admission::admit(&self.api).await?;
        let (stream, subject) = self.api.register(REGISTER);
        if self.exists(&stream).await?
            && let Some(mut message) = self
                .api
                .last_message(&stream, &subject, CANNOT_READ)
                .await?
        {
            admission::screen(&self.api, &stream, std::slice::from_mut(&mut message)).await?;
            if message.payload.is_empty() {
                return Ok((None, message.sequence));
            }
            let layout = serde_json::from_slice(&message.payload).map_err(failed(CANNOT_READ))?;
            return Ok((Some(layout), message.sequence));
        }
        Ok((None, 0))
    }

    async fn store(&self, revision: u64, layout: &Layout) -> Result<bool, NatsError> {
        if revision == 0 {
            provision::create_register(&self.api, REGISTER).await?;
        }

        let (stream, subject) = self.api.register(REGISTER);
        let write = ConditionalWrite {
            stream: &stream,
            subject: &subject,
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
}

#[cfg(test)]
mod tests {
    use super::Layout;

    #[test]
    fn the_stored_document_keeps_its_form() {
        let text = concat!(
            r#"{"count":4,"machines":[{"site":"ann","address":"host:1","start":1,"hold":[[0,1],4],"#,
            r#""processes":[{"wanted":[0],"held":[0,1]}]}],"split":{"from":4,"to":8,"retired":{"0":7}}}"#
        );
        let layout: Layout = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&layout).unwrap(), text);
    }
}
