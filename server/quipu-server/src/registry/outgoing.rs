//! The output buffer of a connection. Replies are held in it until the client's writes are as durable as configured.
//!
//! The task that commits changes sends the replies that waited for them, for all clients at once. A
//! connection's own task runs again only when more input arrives, or if its client reads too slowly.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;

use tokio::sync::Notify;

use super::buffers::Buffer;
use super::client::{Client, Push};
use crate::net::stream::WriteEnd;

/// The capacity kept for the next replies, in bytes. Otherwise one large reply would pin its memory.
const KEPT_CAPACITY: usize = 16 << 10;

/// The size above which the buffer is shrunk to fit, in bytes. No limit counts its spare capacity.
const SHRINK_THRESHOLD: usize = 2 << 20;

/// The maximum size of the replies to one HTTP request. Their conversion to JSON takes several times as much.
pub(crate) const MAX_IN_MEMORY: usize = 256 << 20;

/// The sending half of a client's connection.
pub(crate) struct Outgoing {
    socket: WriteEnd,
    bytes: RefCell<Vec<u8>>,
    /// The number of `bytes` sent. Removing them after each write would move a large reply often.
    sent: Cell<usize>,
    /// The number of calls of [`Outgoing::hold`] that are not released yet. Nothing is sent until it is 0.
    holds: Cell<usize>,
    released: Notify,
    client: Rc<Client>,
}

impl Outgoing {
    pub(crate) fn new(socket: WriteEnd, client: &Rc<Client>) -> Self {
        Self {
            socket,
            bytes: RefCell::default(),
            sent: Cell::new(0),
            holds: Cell::new(0),
            released: Notify::new(),
            client: Rc::clone(client),
        }
    }

    /// Returns an empty buffer, with which a task can await the [release](Self::released) of its holds.
    pub(crate) fn without_client() -> Self {
        Self::new(WriteEnd::Memory(RefCell::default()), &Rc::default())
    }

    /// Returns the socket, for a connection that turns out to be a link.
    pub(crate) fn into_socket(self) -> WriteEnd {
        self.socket
    }

    /// Takes the bytes that were sent to [memory](WriteEnd::Memory).
    pub(crate) fn take_sent(&self) -> Vec<u8> {
        if let WriteEnd::Memory(sent) = &self.socket {
            sent.take()
        } else {
            Vec::new()
        }
    }

    /// Returns the number of bytes that further replies may take. With [`WriteEnd::Memory`], the replies that were
    /// already sent still count towards `limit`.
    pub(crate) fn room(&self, limit: usize) -> usize {
        let WriteEnd::Memory(sent) = &self.socket else {
            return limit;
        };
        limit.min(MAX_IN_MEMORY).saturating_sub(sent.borrow().len())
    }

    /// Returns true if everything was sent.
    pub(crate) fn is_all_sent(&self) -> bool {
        self.holds.get() == 0 && self.bytes.borrow().is_empty() && self.socket.is_flushed()
    }

    /// Waits until the replies no longer wait for the WAL.
    pub(crate) async fn released(&self) {
        while self.holds.get() > 0 {
            self.released.notified().await;
        }
    }

    /// Waits until the replies are released, and then sends all of them.
    pub(crate) async fn finish(&self) -> io::Result<()> {
        self.released().await;
        while !self.is_all_sent() {
            self.socket.writable().await?;
            self.send()?;
        }
        Ok(())
    }

    /// Moves the bytes of `from` to the end of the buffer. It sends nothing.
    pub(crate) fn append(&self, from: &mut Vec<u8>) {
        let mut bytes = self.bytes.borrow_mut();
        if bytes.is_empty() {
            std::mem::swap(&mut *bytes, from);
        } else {
            bytes.extend(std::mem::take(from));
        }

        if bytes.len() > SHRINK_THRESHOLD {
            bytes.shrink_to_fit();
        }
        self.client.buffers.set(Buffer::Output, bytes.len());
    }

    /// Sends as much as the operating system accepts at once.
    fn send(&self) -> io::Result<()> {
        let mut bytes = self.bytes.borrow_mut();
        let rest = &bytes[self.sent.get()..];
        match self.socket.try_write(rest) {
            Ok(sent) if sent == rest.len() => {
                bytes.clear();
                bytes.shrink_to(KEPT_CAPACITY);
                self.sent.set(0);

                // Bytes that were sent to memory still count as the client's output.
                let kept = if let WriteEnd::Memory(sent) = &self.socket {
                    sent.borrow().len()
                } else {
                    0
                };
                self.client.buffers.set(Buffer::Output, kept);
            }
            Ok(sent) => self.sent.update(|before| before + sent),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Makes the bytes wait until one more call of [`Outgoing::release`].
    pub(crate) fn hold(&self) {
        self.holds.update(|holds| holds + 1);
    }

    /// Closes the connection, and keeps its hold.
    pub(crate) fn disconnect(&self) {
        self.client.kill();
    }

    /// Releases one hold. The last release sends as much as the socket accepts, and wakes the connection's task to
    /// send the rest.
    pub(crate) fn release(&self) {
        self.holds.update(|holds| holds.saturating_sub(1));
        if self.holds.get() > 0 {
            return;
        }

        // The connection's task gets the same error when it tries to send.
        if self.send().is_err() || !self.is_all_sent() {
            self.client.enqueue(Push::SendRemaining);
        }
        self.released.notify_one();
    }
}
