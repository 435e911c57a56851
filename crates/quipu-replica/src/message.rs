//! The format of messages. Requests and replies have the same one.
//!
//! A message is a [`Base`] and an [`Extension`], as postcard writes them. The first message to a peer is a *greeting*: it
//! only asks who answers, and has no extension. Between two replicas of format 3, [`Notes`] and a [`Gift`] follow.

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::delta_log::{Position, Session};
use crate::error::Error;

/// The oldest format of messages that is supported.
const OLDEST_FORMAT: u8 = 2;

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
    pub(crate) gift: Option<Gift>,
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
    /// The sender's newest format.
    pub(crate) format: u8,
    pub(crate) notes: Notes,
}

/// The part of a header that format 3 has added. A message without it has the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notes {
    /// The Unix time in milliseconds at which the sender's newest default was written, or 0 if that was long ago.
    pub(crate) defaults_written: u64,
    pub(crate) ids: IdNotes,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdNotes {
    /// The number under which the sender accepts one gift from the receiver. Each new one is larger.
    pub(crate) nonce: Option<u64>,
    /// The sender has not written yet, and asks for a spare ID.
    pub(crate) needs_id: bool,
    pub(crate) has_spare: bool,
}

/// IDs that the sender has given up for good.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Gift {
    pub(crate) nonce: u64,
    pub(crate) ids: Vec<ReplicaId>,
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
    /// The sender has kept this piece.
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
        let (base, mut rest) =
            postcard::take_from_bytes::<Base>(bytes).map_err(|_| Error::Malformed)?;
        if base.number >> NUMBER_BITS < u64::from(OLDEST_FORMAT) {
            return Err(Error::OutdatedPeer);
        }
        if rest.is_empty() {
            return Ok(Self::greeting(&base));
        }

        let mut message = match postcard::take_from_bytes(rest) {
            Ok((extension, after)) if base.to.is_some() => {
                rest = after;
                Self::of(&base, &extension)
            }
            _ => return Err(Error::Malformed),
        };
        if !rest.is_empty() {
            let Ok(((notes, gift), [])) = postcard::take_from_bytes(rest) else {
                return Err(Error::Malformed);
            };
            (message.header.notes, message.gift) = (notes, gift);
        }
        Ok(message)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let header = &self.header;
        let has_changes = matches!(header.offer, Offer::Changes { .. }) || !self.changes.is_empty();
        let base = Base {
            from: header.from,
            to: header.to,
            number: u64::from(header.format) << NUMBER_BITS | header.number,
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
            if header.notes == Notes::default() && self.gift.is_none() {
                postcard::to_vec(&(base, extension))
            } else {
                postcard::to_vec(&(base, extension, header.notes, &self.gift))
            }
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
                format: base.number.to_be_bytes()[0],
                notes: Notes::default(),
            },
            dataset: extension.dataset,
            changes: base.changes.map_or(&[], |bytes| bytes),
            version: base.version.map_or(&[], |bytes| bytes),
            gift: None,
        }
    }
}
