//! A send queue that many tasks share for one connection. While it is idle, it sends heartbeats.
//!
//! A *frame* here is a length-prefixed message, not a batch of changes.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::io;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::framing::{corrupt_message, frame, receive_bytes};

/// The time from the last message to a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// A message without content.
const HEARTBEAT: [u8; 4] = [0; 4];

/// Encoded messages that wait for a connection. The owner limits their [size](Self::size).
#[derive(Default)]
pub(crate) struct FrameQueue {
    waiting: RefCell<Vec<u8>>,
    /// The number of bytes that are being written.
    writing: Cell<usize>,
    added: Notify,
}

impl FrameQueue {
    /// Queues a message. Fails if it is too large for a frame.
    pub(crate) fn push(&self, message: &impl Serialize) -> io::Result<()> {
        let message = postcard::to_vec(message).map_err(io::Error::other)?;
        u32::try_from(message.len()).map_err(io::Error::other)?;

        self.waiting.replace(frame(self.waiting.take(), &message)?);
        self.added.notify_one();
        Ok(())
    }

    /// Returns the number of bytes that are not sent yet.
    pub(crate) fn size(&self) -> usize {
        self.waiting.borrow().len() + self.writing.get()
    }

    /// Drops the messages of a connection that has ended.
    pub(crate) fn clear(&self) {
        self.waiting.take();
        self.writing.set(0);
    }

    /// Sends messages and heartbeats until the connection fails. Calls `written` after each write.
    pub(crate) async fn write_all(
        &self,
        mut writer: impl AsyncWrite + Unpin,
        written: &dyn Fn(),
    ) -> io::Result<Infallible> {
        loop {
            let is_idle = timeout(HEARTBEAT_INTERVAL, self.added.notified())
                .await
                .is_err();
            let mut bytes = self.waiting.take();
            if is_idle {
                bytes.extend(HEARTBEAT);
            }

            self.writing.set(bytes.len());
            writer.write_all(&bytes).await?;
            writer.flush().await?;
            self.writing.set(0);
            written();
        }
    }
}

/// Receives the next message of a [`FrameQueue`]. Fails if the connection is silent, without heartbeats.
pub(crate) async fn receive_queued<T: DeserializeOwned>(
    reader: &mut (impl AsyncRead + Unpin),
    max_length: usize,
) -> io::Result<T> {
    loop {
        let message = receive_bytes(reader, max_length).await?;
        if !message.is_empty() {
            return postcard::from_bytes(&message).map_err(|_| corrupt_message());
        }
    }
}
