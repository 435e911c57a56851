//! *Signals*: the control messages of a link, such as acknowledgements and chunks. The server handles them itself, and
//! the site's state machine never sees them.

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

/// The first byte of a signal. No [`Message`](quipu_site::Message) begins with it.
const TAG: u8 = 0x7f;

/// A message about the link itself. Add new variants at the end, because a variant is encoded by its index.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Signal<'a> {
    /// Ends every write to the socket, so it also shows that a site with nothing to send is alive.
    ///
    /// A site that may evict keys adds a [byte](Signal::trailer): 1 if it has sent all evictions that the received
    /// changes require, and 0 otherwise.
    Ack {
        /// The number of bytes that the site has processed since the handshake.
        received: u64,
        /// True if forwarded commands publish faster than the site's links can carry.
        is_overloaded: bool,
        /// True while a script runs. The site sends no heartbeats until its end.
        is_busy: bool,
        /// True if the site evicts keys when its memory is full.
        may_evict: bool,
    },
    /// A part of a large message. Chunks of different traffic classes, which are the link's queues, can alternate.
    Chunk {
        class: u8,
        offset: u64,
        /// The length of the whole message.
        length: u64,
        bytes: &'a Bytes,
    },
    /// An earlier link delivered `received` bytes of the frame of changes that begins with `prefix`, so the other site
    /// can skip them. It is sent only at the start of a link.
    Resume { prefix: &'a Bytes, received: u64 },
    /// Published messages were dropped. Each channel has the age of its latest one, in milliseconds.
    Dropped {
        #[serde(borrow)]
        channels: Vec<(&'a Bytes, u64)>,
        /// The age of the latest message whose channel did not fit into the list.
        unlisted: Option<u64>,
    },
    /// The site is stopping, and has sent all published messages.
    Closing,
    /// A stamp: the following published messages wait until the receiver has this encoded version of a range.
    After { range: u16, version: &'a Bytes },
    /// This many bytes of the other site's published messages wait here for their writes.
    Holding(u64),
    /// Confirms a *barrier*, the number that a site has given to a change of its subscriptions. The sender has applied
    /// the change to all messages after this signal, and to none before it.
    Barrier(u64),
}

impl<'a> Signal<'a> {
    /// Returns true if a message is a signal, which may be corrupt.
    pub(crate) fn is_signal(message: &[u8]) -> bool {
        message.first() == Some(&TAG)
    }

    /// Decodes a signal. Returns `None` for other messages and for corrupt bytes.
    pub(crate) fn decode(message: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(message.strip_prefix(&[TAG])?).ok()
    }

    /// Returns the byte that follows an encoded signal, if there is one.
    pub(crate) fn trailer(message: &'a [u8]) -> Option<u8> {
        let (_, rest) = postcard::take_from_bytes::<Self>(message.strip_prefix(&[TAG])?).ok()?;
        rest.first().copied()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.append_to(Vec::new())
    }

    /// Appends the encoded signal to other bytes.
    pub(crate) fn append_to(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.push(TAG);
        postcard::serialize_with_flavor(self, bytes)
            .expect("a signal has no part that cannot be encoded")
    }
}
