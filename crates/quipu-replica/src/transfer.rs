//! Messages of any size, in packets that fit the body limit of an ordinary web server.
//!
//! The caller sends the parts of its message, and fetches those of the response. Most messages have one part, and take
//! one request. The others hold a large value or version. A message is identified by its digest, so every request can be
//! repeated, and a transfer can continue after a lost one.
//!
//! A packet is the format number, a [`Packet`] as postcard writes it, and a checksum of both. The checksum of a reply is
//! seeded with the digest of its request.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::cache::Cache;
use crate::delta_log::Session;
use crate::error::Error;
use crate::limits::{MAX_MESSAGE_BYTES, MAX_PACKET_BYTES, MAX_TRANSFERS};

const FORMAT: u8 = 1;

#[derive(Serialize, Deserialize)]
enum Packet<'a> {
    /// A request or a reply with a part of a message.
    Part(#[serde(borrow)] Part<'a>),
    /// A request or a reply that asks for the part at this offset.
    Next { message: MessageId, offset: usize },
    /// The reply of a peer that no longer has the message, or its earlier parts. The caller starts over.
    Forgotten,
}

#[derive(Serialize, Deserialize)]
struct Part<'a> {
    message: MessageId,
    offset: usize,
    #[serde(with = "serde_bytes")]
    bytes: &'a [u8],
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct MessageId {
    #[serde(with = "postcard::fixint::le")]
    digest: u64,
    length: usize,
}

impl<'a> Packet<'a> {
    /// Decodes the reply to `request`, or a request if that is empty.
    fn decode(bytes: &'a [u8], request: &[u8]) -> Result<Self, Error> {
        check_size(bytes.len(), MAX_PACKET_BYTES)?;
        let (content, found) = bytes.split_last_chunk().ok_or(Error::Malformed)?;
        if *found != checksum(content, request) {
            return Err(Error::Malformed);
        }

        let (&format, body) = content.split_first().ok_or(Error::Malformed)?;
        if format != FORMAT {
            return Err(Error::UnknownFormat(format));
        }
        match postcard::take_from_bytes(body) {
            Ok((packet, [])) => Ok(packet),
            _ => Err(Error::Malformed),
        }
    }

    /// Encodes the reply to `request`, or a request if that is empty.
    fn encode(&self, request: &[u8]) -> Vec<u8> {
        let mut bytes = postcard::serialize_with_flavor(self, vec![FORMAT])
            .expect("numbers and bytes are always written");
        bytes.extend(checksum(&bytes, request));
        bytes
    }
}

pub(crate) fn checksum(content: &[u8], request: &[u8]) -> [u8; 8] {
    xxh3_64_with_seed(content, xxh3_64(request)).to_le_bytes()
}

fn check_size(bytes: usize, limit: usize) -> Result<(), Error> {
    if bytes > limit {
        return Err(Error::TooLarge { bytes, limit });
    }
    Ok(())
}

/// A message, or its first parts.
#[derive(Clone)]
struct Buffer {
    id: MessageId,
    bytes: Arc<Vec<u8>>,
}

impl Buffer {
    fn whole(message: Vec<u8>) -> Result<Self, Error> {
        check_size(message.len(), MAX_MESSAGE_BYTES)?;
        let id = MessageId {
            digest: xxh3_64(&message),
            length: message.len(),
        };
        Ok(Self {
            id,
            bytes: Arc::new(message),
        })
    }

    fn empty(id: MessageId) -> Result<Self, Error> {
        check_size(id.length, MAX_MESSAGE_BYTES)?;
        Ok(Self {
            id,
            bytes: Arc::default(),
        })
    }

    /// Appends the next part.
    fn push(&mut self, part: &Part) -> Result<(), Error> {
        let is_next = part.message == self.id && part.offset == self.bytes.len();
        let missing = self.id.length - self.bytes.len();
        if !is_next || !(1..=missing).contains(&part.bytes.len()) {
            return Err(Error::Malformed);
        }

        Arc::make_mut(&mut self.bytes).extend(part.bytes);
        if self.is_whole() && xxh3_64(&self.bytes) != self.id.digest {
            return Err(Error::Malformed);
        }
        Ok(())
    }

    fn is_whole(&self) -> bool {
        self.bytes.len() == self.id.length
    }

    fn part(&self, offset: usize, part_bytes: usize) -> Packet<'_> {
        let rest = &self.bytes[offset..];
        Packet::Part(Part {
            message: self.id,
            offset,
            bytes: &rest[..rest.len().min(part_bytes)],
        })
    }

    fn ask_for_next(&self) -> Packet<'static> {
        Packet::Next {
            message: self.id,
            offset: self.bytes.len(),
        }
    }
}

/// The calling side of one message and its response.
pub(crate) struct Call {
    phase: Phase,
    part_bytes: usize,
}

enum Phase {
    Sending { message: Buffer, offset: usize },
    Fetching(Buffer),
}

/// The state of a [`Call`] after a reply.
pub(crate) enum Progress {
    Unfinished(Call),
    Response(Arc<Vec<u8>>),
    Forgotten,
}

impl Call {
    pub(crate) fn new(message: Vec<u8>, part_bytes: usize) -> Result<Self, Error> {
        let phase = Phase::Sending {
            message: Buffer::whole(message)?,
            offset: 0,
        };
        Ok(Self { phase, part_bytes })
    }

    /// Takes the reply to [`Call::request`]. An unfinished call has advanced by at least one byte, so every call ends.
    pub(crate) fn advance(self, request: &[u8], reply: &[u8]) -> Result<Progress, Error> {
        let phase = match (self.phase, Packet::decode(reply, request)?) {
            (_, Packet::Forgotten) => return Ok(Progress::Forgotten),
            (
                Phase::Sending {
                    message,
                    offset: last,
                },
                Packet::Next { offset, .. },
            ) if last < offset && offset < message.id.length => Phase::Sending { message, offset },
            (_, Packet::Next { .. }) => return Err(Error::Malformed),
            (phase, Packet::Part(part)) => {
                let mut response = match phase {
                    Phase::Sending { .. } => Buffer::empty(part.message)?,
                    Phase::Fetching(response) => response,
                };
                response.push(&part)?;
                if response.is_whole() {
                    return Ok(Progress::Response(response.bytes));
                }
                Phase::Fetching(response)
            }
        };
        Ok(Progress::Unfinished(Self { phase, ..self }))
    }

    /// The next request.
    pub(crate) fn request(&self) -> Vec<u8> {
        let packet = match &self.phase {
            Phase::Sending { message, offset } => message.part(*offset, self.part_bytes),
            Phase::Fetching(response) => response.ask_for_next(),
        };
        packet.encode(&[])
    }

    /// True if some parts have arrived, so that a new call would have to repeat them.
    pub(crate) fn has_begun(&self) -> bool {
        !matches!(self.phase, Phase::Sending { offset: 0, .. })
    }

    /// The size of the call's buffer.
    pub(crate) fn bytes(&self) -> usize {
        let (Phase::Sending { message, .. } | Phase::Fetching(message)) = &self.phase;
        message.bytes.len()
    }
}

/// The answering side of all calls.
pub(crate) struct Responder {
    /// Messages in several parts. They stay after their last part, whose request may be repeated.
    buffers: Cache<MessageId, Buffer>,
    /// The last long response to each caller. The next one replaces it, so that timeouts do not pile them up.
    responses: Cache<Session, MessageId>,
    part_bytes: usize,
}

/// The result of a request.
pub(crate) enum Accepted {
    /// The request completes this message, whose response goes to [`Responder::reply`].
    Message(Arc<Vec<u8>>),
    /// The request belongs to a longer transfer, and this is its reply.
    Reply(Vec<u8>),
}

impl Responder {
    pub(crate) fn new(part_bytes: usize) -> Self {
        Self {
            buffers: Cache::new(MAX_TRANSFERS, MAX_MESSAGE_BYTES),
            responses: Cache::new(MAX_TRANSFERS, 0),
            part_bytes,
        }
    }

    pub(crate) fn accept(&mut self, request: &[u8]) -> Result<Accepted, Error> {
        let accepted = match Packet::decode(request, &[])? {
            Packet::Part(part) => self.receive_part(&part, request)?,
            Packet::Next { message, offset } => {
                Accepted::Reply(self.send_part(message, offset, request))
            }
            Packet::Forgotten => return Err(Error::Malformed),
        };

        self.buffers.age();
        Ok(accepted)
    }

    /// Returns the reply with the first part of a response, and keeps the other parts.
    pub(crate) fn reply(
        &mut self,
        request: &[u8],
        caller: Session,
        response: Vec<u8>,
    ) -> Result<Vec<u8>, Error> {
        let response = Buffer::whole(response)?;
        if response.id.length > self.part_bytes {
            if let Some(earlier) = self.responses.remove(caller) {
                self.buffers.remove(earlier);
            }
            self.responses.insert(caller, response.id, 0);
            self.keep(&response);
        }
        Ok(response.part(0, self.part_bytes).encode(request))
    }

    fn receive_part(&mut self, part: &Part, request: &[u8]) -> Result<Accepted, Error> {
        let mut message = match self.buffers.remove(part.message) {
            Some(message) => message,
            None => Buffer::empty(part.message)?,
        };
        if part.offset > message.bytes.len() {
            return Ok(Accepted::Reply(Packet::Forgotten.encode(request)));
        }

        let is_repeated = part.offset < message.bytes.len();
        if !is_repeated {
            message.push(part)?;
        }
        if part.bytes.len() < message.id.length {
            self.keep(&message);
        }

        if message.is_whole() {
            Ok(Accepted::Message(message.bytes))
        } else {
            Ok(Accepted::Reply(message.ask_for_next().encode(request)))
        }
    }

    fn send_part(&mut self, id: MessageId, offset: usize, request: &[u8]) -> Vec<u8> {
        match self.buffers.get(id).cloned() {
            Some(response) if offset < response.bytes.len() => {
                self.keep(&response);
                response.part(offset, self.part_bytes).encode(request)
            }
            _ => Packet::Forgotten.encode(request),
        }
    }

    fn keep(&mut self, buffer: &Buffer) {
        self.buffers
            .insert(buffer.id, buffer.clone(), buffer.bytes.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::MAX_AGE;

    #[test]
    fn a_caller_has_one_long_response() {
        let mut responder = Responder::new(10);
        let responses = [(1, 1), (2, 2), (1, 3)].map(|(caller, byte)| {
            responder
                .reply(&[], Session(caller), vec![byte; 100])
                .unwrap();
            Buffer::whole(vec![byte; 100]).unwrap().id
        });
        let are_kept = responses.map(|id| responder.buffers.get(id).is_some());
        assert_eq!(are_kept, [false, true, true]);
    }

    #[test]
    fn an_abandoned_response_is_freed() {
        let response = vec![7; 100];
        let id = Buffer::whole(response.clone()).unwrap().id;
        let mut responder = Responder::new(10);
        responder.reply(&[], Session(1), response).unwrap();

        let other_request = Call::new(vec![1], 10).unwrap().request();
        for _ in 0..MAX_AGE {
            assert!(responder.buffers.get(id).is_some());
            responder.accept(&other_request).unwrap();
        }
        assert!(responder.buffers.get(id).is_none());
    }
}
