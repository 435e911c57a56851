//! The format of messages. Requests and replies have the same one.
//!
//! A message is a [`Base`] and an [`Extension`], as postcard writes them. The first message to a peer is a *greeting*: it
//! only asks who answers, and has no extension.

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::delta_log::{Position, Session};
use crate::error::Error;

/// The format of messages.
const FORMAT: u8 = 2;

/// The bits of [`Base::number`] below the sender's newest format.
const NUMBER_BITS: u32 = 56;

/// A message whose states are still encoded.
pub(crate) struct Message<'a> {
    pub(crate) header: Header,
    pub(crate) dataset: Option<&'a str>,
    /// The delta that the offer announces. It may be empty if it has no changes.
    pub(crate) changes: &'a [u8],
    /// The version that [`Ask::CatchUp`] announces.
    pub(crate) version: &'a [u8],
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Header {
    pub(crate) from: Session,
    /// The session for which the receipt, the changes and the number of a piece are meant. Any other one ignores them.
    pub(crate) to: Option<Session>,
    /// Counts the sender's messages, so that an old reply cannot pass for the answer to a new request.
    pub(crate) number: u64,
    /// The sender has all of the receiver's state up to this position.
    pub(crate) receipt: Option<Position>,
    /// The sender's own position.
    pub(crate) head: Position,
    pub(crate) offer: Offer,
    pub(crate) ask: Option<Ask>,
}

/// The part of a message that is about the sender's changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Offer {
    /// The message has all that the receiver lacks up to this position.
    Changes { up_to: Position },
    /// The message has a piece of a catch-up, and more will follow.
    Piece { number: u64 },
    /// The sender cannot tell what the receiver lacks.
    NeedsVersion { is_large: bool },
    /// The sender cannot tell either, and is catching up itself.
    Later,
}

/// The part of a message that is about the receiver's changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ask {
    /// The message has the sender's version, from which a catch-up starts.
    CatchUp,
    /// The sender has stored this piece.
    PieceAfter(u64),
}

#[derive(Serialize, Deserialize)]
struct Base<'a> {
    from: Session,
    to: Option<Session>,
    /// Its highest byte is the sender's newest format.
    #[serde(with = "postcard::fixint::le")]
    number: u64,
    receipt: Option<Position>,
    head: Position,
    #[serde(borrow)]
    changes: Option<&'a Bytes>,
    #[serde(borrow)]
    version: Option<&'a Bytes>,
}

#[derive(Serialize, Deserialize)]
struct Extension<'a> {
    dataset: Option<&'a str>,
    offer: Offer,
    ask: Option<Ask>,
}

impl Header {
    /// True if the message belongs to a transfer that takes further messages.
    pub(crate) fn is_catching_up(&self) -> bool {
        match self.offer {
            _ if self.ask.is_some() => true,
            Offer::Changes { up_to } => up_to < self.head,
            Offer::Piece { .. } => true,
            Offer::NeedsVersion { .. } | Offer::Later => false,
        }
    }

    /// True if the message only asks who answers. It names no set of data.
    pub(crate) fn is_greeting(&self) -> bool {
        self.to.is_none()
    }
}

impl<'a> Message<'a> {
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let (base, rest) =
            postcard::take_from_bytes::<Base>(bytes).map_err(|_| Error::Malformed)?;
        if base.number >> NUMBER_BITS < u64::from(FORMAT) {
            return Err(Error::OutdatedPeer);
        }
        if rest.is_empty() {
            return Ok(Self::greeting(&base));
        }

        match postcard::take_from_bytes(rest) {
            Ok((extension, [])) if base.to.is_some() => Ok(Self::of(&base, &extension)),
            _ => Err(Error::Malformed),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let header = &self.header;
        let has_changes = matches!(header.offer, Offer::Changes { .. }) || !self.changes.is_empty();
        let base = Base {
            from: header.from,
            to: header.to,
            number: u64::from(FORMAT) << NUMBER_BITS | header.number,
            receipt: header.receipt,
            head: header.head,
            changes: has_changes.then_some(Bytes::new(self.changes)),
            version: (header.ask == Some(Ask::CatchUp)).then_some(Bytes::new(self.version)),
        };

        let encoded = if header.is_greeting() {
            postcard::to_vec(&base)
        } else {
            let extension = Extension {
                dataset: self.dataset,
                offer: header.offer,
                ask: header.ask,
            };
            postcard::to_vec(&(base, extension))
        };
        encoded.expect("numbers and bytes are always written")
    }

    /// Keeps only the sender of a message without an extension. It names no set of data, so its changes must not count.
    fn greeting(base: &Base) -> Self {
        let base = Base {
            to: None,
            receipt: None,
            changes: None,
            version: None,
            ..*base
        };
        let extension = Extension {
            dataset: None,
            offer: Offer::NeedsVersion { is_large: false },
            ask: None,
        };
        Self::of(&base, &extension)
    }

    fn of(base: &Base<'a>, extension: &Extension<'a>) -> Self {
        Self {
            header: Header {
                from: base.from,
                to: base.to,
                number: base.number % (1 << NUMBER_BITS),
                receipt: base.receipt,
                head: base.head,
                offer: extension.offer,
                ask: extension.ask,
            },
            dataset: extension.dataset,
            changes: base.changes.map_or(&[], |bytes| bytes),
            version: base.version.map_or(&[], |bytes| bytes),
        }
    }
}
