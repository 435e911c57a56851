//! The messages between sites.

use std::borrow::Cow;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{FrameError, OLDEST_WRITTEN, Rope};
use serde::{Deserialize, Serialize};
use serde_bytes::{ByteBuf, Bytes};

use super::event::Reason;
use super::heartbeat::{DeltaHeartbeat, DiskReport};
use super::inquiry::{Inquiry, InquiryAnswer};
use super::offset::WalOffset;
use super::raft::RaftMessage;
use super::task::Task;
use super::time::Reading;
use super::topic::TopicKind;
use super::transfer::{SnapshotPart, TransferStatus};
use crate::protocol::MonotonicTime;

/// A message on a link. Add new variants at the end, because a variant is encoded by its index.
#[derive(Serialize, Deserialize)]
pub enum Message<'a> {
    /// An unused index. No peer sends it.
    RetiredHeartbeat,
    /// A frame of the WAL.
    Frame(&'a Bytes),
    /// The beginning of a snapshot. This and the next two messages occur only inside a [`Message::SnapshotPart`].
    SnapshotHead(&'a Bytes),
    /// The next chunk of the snapshot.
    SnapshotChunk(&'a Bytes),
    /// The snapshot is complete. Its content is valid once the store has this encoded version.
    SnapshotEnd(&'a Bytes),
    /// A message that a client published at the other site.
    Published {
        /// The channel.
        channel: &'a Bytes,
        /// The message.
        payload: &'a Bytes,
    },
    /// An error that the sender has found, for the receiver's operator.
    Problem(&'a str),
    /// The sender lacks the value of this key, because it could not apply a patch. A site that has the value writes
    /// it again for all sites. The request is repeated until the value has arrived.
    MissingValue(&'a Bytes),
    /// The members without a link to the sender, each with the time since which the sender has sent it nothing. See
    /// `maintenance/expiry.rs`.
    Absent {
        /// The wall clock.
        time: u64,
        /// The names and times.
        #[serde(borrow)]
        members: Vec<(&'a str, u64)>,
    },
    /// The sender cannot apply a `FLUSHALL` that the receiver has, and needs a snapshot.
    Stuck,
    /// Commands that the receiver, a home, should run for the sender's clients.
    Requests {
        /// The incarnation that asks.
        incarnation: ReplicaId,
        /// The encoded version that the home needs.
        #[serde(borrow)]
        version: &'a Bytes,
        /// The incarnation has the results of all its requests before this number.
        before: u64,
        /// The requests by number. One without commands cancels an earlier one with its number.
        requests: Vec<(u64, Cow<'a, Task>)>,
    },
    /// An unused index. No peer sends it.
    RetiredSubscribers,
    /// The sender lacks units of a bounded counter for its clients.
    EscrowRequest {
        /// The stored name.
        stock: &'a Bytes,
        /// The number of the request.
        number: u64,
        /// The number of units that the sender's waiting clients lack.
        needed: i64,
        /// The number of extra units that the sender wants to prefetch, because it has a high rate of sales.
        more: i64,
    },
    /// The sender has transferred the units that it can spare.
    EscrowGrant {
        /// The stored name.
        stock: &'a Bytes,
        /// The number of the request.
        number: u64,
        /// The encoded version of the sender, with the transfers that it has made and received.
        version: &'a Bytes,
    },
    /// Keys recently read at the sender, with counts, so that the receiver does not evict them first.
    ReadKeys(#[serde(borrow)] Vec<(&'a Bytes, u8)>),
    /// The sender's clocks, twice a second.
    Clock(Reading),
    /// The sender has refused a snapshot, and still lacks part of it, or is merging one. Sent with every heartbeat.
    Diverged(Divergence),
    /// A script that the following requests on this link call by its hash.
    Script {
        /// The hash, as the requests spell it.
        hash: &'a Bytes,
        /// The text, or `None` if the sender has flushed the script.
        text: Option<&'a Bytes>,
    },
    /// A client of the sender waits until the receiver has synced the changes that it has confirmed. The offset is
    /// the end of those changes in the sender's WAL.
    SyncRequest(WalOffset),
    /// The sender has done the fsync for the [request](Self::SyncRequest) with this offset.
    Synced(WalOffset),
    /// The changed subscriber counts of the sender. A new link begins with all of them. The message precedes the
    /// requests that were made after it.
    Subscriptions {
        /// The topics whose number of subscribers at the sender has changed, each with that number.
        #[serde(borrow)]
        counts: Vec<(TopicKind, &'a Bytes, u64)>,
        /// The barrier up to which the counts are now complete, if clients wait for its confirmation.
        barrier: Option<u64>,
    },
    /// A message that a client published on a shard channel at the other site.
    ShardPublished {
        /// The shard channel.
        channel: &'a Bytes,
        /// The message.
        payload: &'a Bytes,
    },
    /// A heartbeat, a vote or an acknowledgement among the sites of an elected home.
    Raft {
        /// The Raft group that the message is about.
        group: ReplicaId,
        /// The message.
        #[serde(borrow)]
        message: RaftMessage<'a>,
    },
    /// Like [`Message::Raft`], but with entries. They are queued behind the frames of their causal past.
    Entries {
        /// The Raft group that the message is about.
        group: ReplicaId,
        /// The message.
        #[serde(borrow)]
        message: RaftMessage<'a>,
    },
    /// A message for the elected home. A site that is not the leader relays it.
    ForLeader(#[serde(borrow)] Envelope<'a>),
    /// The leader has missed an envelope of a [session](Envelope), so the session's site must begin a new one.
    SessionLost {
        /// The site that has sent the [envelopes](Envelope).
        site: &'a str,
        /// The number of the session.
        session: u64,
    },
    /// A read replica could not merge the edits of the string under this key exactly. The receiver writes the
    /// string again for all. The request is repeated until then.
    EditConflict(&'a Bytes),
    /// A site's version and clocks, sent after a commit. The version includes other sites' changes only once they are
    /// written to the WAL.
    DeltaHeartbeat(DeltaHeartbeat),
    /// Carries the three messages of a snapshot, and the frames that complete it.
    SnapshotPart(#[serde(borrow)] SnapshotPart<'a>),
    /// A report about the snapshot transfer with this number.
    Transfer(u64, TransferStatus),
    /// The sender announces its intent. It repeats this until it has the answer.
    Inquiry(Inquiry),
    /// The answer to each [`Message::Inquiry`].
    InquiryAnswer(InquiryAnswer),
    /// An unused index. No peer sends it.
    RetiredFormat,
    /// The changes that the sender has on disk.
    OnDisk(DiskReport),
}

/// A numbered message for the leader. Unlike a link, the route to the leader can lose messages without ending.
///
/// A *session* is the envelopes of one site, in order and without gaps. After a gap or a change of route, the site
/// begins a new one.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Envelope<'a> {
    /// The site whose clients ask.
    pub(crate) site: &'a str,
    /// The number of the session. Later sessions have greater ones.
    pub(crate) session: u64,
    /// The number of earlier messages in the session.
    pub(crate) sequence: u64,
    /// An encoded [`Message::Requests`] or [`Message::Script`], or nothing for a keepalive.
    #[serde(borrow)]
    pub(crate) content: &'a Bytes,
}

/// The state of a site that has refused a snapshot, because the snapshot lacks some of its changes. A *merge* combines
/// a snapshot with the site's own data; see `snapshot/rejoin`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// The monotonic clock, as in the heartbeat.
    pub(crate) sent: MonotonicTime,
    /// True if no member can supply what the site lacks.
    pub(crate) needs_merge: bool,
    /// True from the beginning of a merge until its result is saved.
    pub(crate) is_merging: bool,
    /// True if the receiver should send another snapshot, unless its WAL has what the site lacks.
    pub(crate) wants_snapshot: bool,
}

/// A traffic class. A link keeps the order within each class, and shares its bandwidth between classes. The
/// discriminants are part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Heartbeats and what goes with them. They go first.
    Heartbeat = 0,
    /// Requests to homes, and all messages without a class of their own.
    Request = 1,
    /// Frames and snapshots. A site sends only one of the two at a time.
    Data = 2,
    /// Published messages.
    PubSub = 3,
}

impl Class {
    /// The number of classes.
    pub const COUNT: usize = 4;

    /// Returns the class of an encoded message. Its first byte is the index of its variant in [`Message`].
    pub const fn of(message: &[u8]) -> Self {
        match message {
            // `Clock`, `Diverged`, `Raft`, `DeltaHeartbeat` and `OnDisk`.
            [15 | 16 | 22 | 27 | 33, ..] => Self::Heartbeat,
            // `Frame`, the three messages of a snapshot, `Entries` and `SnapshotPart`.
            [1..=4 | 23 | 28, ..] => Self::Data,
            // `Published` and `ShardPublished`.
            [5 | 21, ..] => Self::PubSub,
            _ => Self::Request,
        }
    }
}

impl<'a> Message<'a> {
    /// Returns true if `bytes` begin like an encoded [`Message::Frame`].
    pub const fn is_frame(bytes: &[u8]) -> bool {
        matches!(bytes, [1, ..])
    }

    /// Returns true for an encoded [`Message::Raft`] or [`Message::SessionLost`]. Clients wait for these.
    pub const fn is_urgent(message: &[u8]) -> bool {
        matches!(message, [22 | 25, ..])
    }

    /// True for an encoded [`Message::MissingValue`], [`Message::Absent`] or [`Message::EditConflict`], which
    /// repeat and may be skipped.
    pub const fn is_periodic(message: &[u8]) -> bool {
        matches!(message, [7 | 8 | 26, ..])
    }

    /// Encodes a [`Message::Frame`] that shares the large values of the frame.
    pub(crate) fn encode_frame(frame: &Rope) -> Rope {
        encode_bytes(1, frame)
    }

    /// Encodes a [`Message::SnapshotChunk`] that shares the large values of the chunk.
    pub(crate) fn encode_chunk(chunk: &Rope) -> Rope {
        encode_bytes(3, chunk)
    }

    /// Decodes a message. Returns `None` if the bytes are corrupt.
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    /// Encodes the message.
    pub fn encode(&self) -> Vec<u8> {
        let content = match self {
            Self::Frame(bytes) | Self::SnapshotHead(bytes) | Self::SnapshotChunk(bytes) => {
                bytes.len()
            }
            Self::Published { channel, payload } | Self::ShardPublished { channel, payload } => {
                channel.len() + payload.len()
            }
            Self::SnapshotPart(part) => part.bytes.len() + 16,
            Self::ForLeader(envelope) => envelope.content.len() + 48,
            _ => 48,
        };
        let room = Vec::with_capacity(content + 16);
        postcard::serialize_with_flavor(self, room)
            .expect("a message has no part that cannot be encoded")
    }
}

/// Encodes a variant whose only field is a byte string. `kind` is its index in [`Message`].
fn encode_bytes(kind: u8, bytes: &Rope) -> Rope {
    let room = Vec::with_capacity(bytes.owned_len() + 16);
    let head = postcard::serialize_with_flavor(&(kind, bytes.len()), room)
        .expect("numbers can be encoded");
    let mut message = Rope::from(head);
    message.append(bytes);
    message
}

/// A site's role in the election of a home. The discriminants are part of the wire format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The site can be a voter, and the leader.
    #[default]
    Voter = 0,
    /// The site has the data, but never votes.
    NonVoter = 1,
    /// The site only votes. It has no data, and is not a member.
    Witness = 2,
}

/// The handshake: the first message that each end of a link sends. It identifies the site and its formats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The site's name.
    pub site: String,
    /// The incarnation that it writes as.
    pub incarnation: ReplicaId,
    /// The cluster's number, or 0 for a new site.
    pub cluster: u64,
    /// The address at which other sites reach the site.
    pub address: String,
    /// A random number for the other end's proof that it knows the cluster's secret.
    pub challenge: u128,
    /// The answer to the other end's challenge, if there was one.
    pub proof: ByteBuf,
    /// The oldest and the newest format that the site can read. They are encoded after the fields above. A hello
    /// without them has zeros, and is [refused](Self::check_release).
    #[serde(skip)]
    pub formats: (u8, u8),
    /// The site's [directory id](crate::data_dir::identify). It is encoded after the formats.
    #[serde(skip)]
    pub directory: u64,
    /// The checksum of the site's peer list while it can take part in a bootstrap, or else 0. It is encoded after the
    /// directory id, and omitted if it is 0 and no role follows.
    #[serde(skip)]
    pub bootstrap: u32,
    /// The site's role in elections. It is encoded after the checksum, and omitted if it is the default and no name follows.
    #[serde(skip)]
    pub role: Role,
    /// The site's whole name, if `site` is only its hash. It is encoded last.
    #[serde(skip)]
    pub long_name: Option<String>,
}

impl Hello {
    /// The first byte of the handshake. It is the same in all releases, whatever their format.
    pub const BEGIN: u8 = 4;

    /// Checks that the sender can read what the site `me` writes.
    ///
    /// # Errors
    /// It runs a release before the previous one. The reason says how to upgrade it.
    pub fn check_release(&self, me: NodeName) -> Result<(), Reason> {
        if self.formats.1 >= OLDEST_WRITTEN {
            return Ok(());
        }
        Err(Reason::for_both(format!(
            "{} runs a release before 0.1.8, which cannot link to the newer release of {me}: upgrade all sites to \
             0.1.8 first, or stop all sites and then start them with the newer release",
            self.site.escape_debug()
        )))
    }

    /// Adds the site's whole name. Does nothing unless `site` is its hash, and it fits into a handshake and a line of the log.
    pub fn set_long_name(&mut self, name: &str) {
        const MAX_LEN: usize = 1024;

        let is_hashed = name != self.site && NodeName::new(name).as_str() == self.site;
        if is_hashed && name.len() <= MAX_LEN && !name.contains(char::is_control) {
            self.long_name = Some(name.to_owned());
        }
    }

    /// Encodes the message.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = postcard::serialize_with_flavor(self, vec![Self::BEGIN])
            .expect("a hello has no part that cannot be encoded");
        bytes.extend([self.formats.0, self.formats.1]);
        bytes.extend(self.directory.to_le_bytes());

        let has_role = self.role != Role::Voter || self.long_name.is_some();
        if self.bootstrap != 0 || has_role {
            bytes.extend(self.bootstrap.to_le_bytes());
        }
        if has_role {
            bytes.push(self.role as u8);
        }
        if let Some(name) = &self.long_name {
            postcard::to_extend(name, &mut bytes).expect("a text can be encoded");
        }
        bytes
    }

    /// Decodes the message.
    ///
    /// # Errors
    /// [`FrameError`] if the first byte is not [`Self::BEGIN`], or the rest is malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        let (&first, rest) = bytes.split_first().ok_or(FrameError::Malformed { at: 0 })?;
        if first != Self::BEGIN {
            return Err(FrameError::Version(first));
        }

        let malformed = |_| FrameError::Malformed { at: 1 };
        let (mut hello, rest) = postcard::take_from_bytes::<Self>(rest).map_err(malformed)?;
        if let [oldest, newest, ref rest @ ..] = *rest {
            hello.formats = (oldest, newest);
            hello.directory = rest
                .first_chunk()
                .map_or(0, |directory| u64::from_le_bytes(*directory));
            hello.bootstrap = rest
                .get(8..)
                .and_then(<[u8]>::first_chunk)
                .map_or(0, |list| u32::from_le_bytes(*list));
            hello.role = match rest.get(12) {
                None | Some(0) => Role::Voter,
                Some(2) => Role::Witness,
                Some(_) => Role::NonVoter,
            };
            if let Some(Ok(name)) = rest.get(13..).map(postcard::from_bytes) {
                hello.set_long_name(name);
            }
        }
        Ok(hello)
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::{FORMAT, OLDEST, Store, Version};

    use super::*;
    use crate::settings::Settings;
    use crate::testing::TestSite;

    #[test]
    fn a_site_that_begins_links_in_another_way_is_refused_with_the_reason() {
        let reason = |version| Hello::decode(&[version, 1, 2]).unwrap_err().to_string();
        assert!(reason(FORMAT + 1).starts_with("a newer Quipu uses format"));
        assert!(reason(OLDEST - 1).starts_with("an older Quipu uses format"));
        assert_eq!(reason(Hello::BEGIN), "damaged at byte 1");
    }

    #[test]
    fn a_site_or_a_witness_of_an_older_release_is_refused_with_both_ways_to_upgrade() {
        for (role, newest) in [(Role::Voter, 4), (Role::Voter, 10), (Role::Witness, 10)] {
            // The cluster still writes the format of the previous release.
            let store = Store::new(ReplicaId::new("paris".into(), 1), 7);
            let settings = Settings {
                format: OLDEST_WRITTEN,
                ..Settings::new("paris")
            };
            let mut paris = TestSite::open(store, settings, 7);
            let hello = Hello {
                role,
                formats: (OLDEST, newest),
                ..TestSite::new("oslo").hello(0, Vec::new())
            };
            let reason = paris.link(&hello).unwrap_err().text;
            assert!(
                reason.contains("to 0.1.8 first") && reason.contains("stop all sites"),
                "{reason}"
            );

            let previous = Hello {
                formats: (OLDEST, OLDEST_WRITTEN),
                ..hello
            };
            assert_eq!(paris.link(&previous), Ok(true));
        }
    }

    #[test]
    fn a_hello_carries_only_the_long_name_of_its_own_site() {
        const NAME: &str = "redis-prod-eu-west-1c";
        for role in [Role::Voter, Role::Witness] {
            let mut hello = TestSite::new(NAME).hello(0, Vec::new());
            hello.role = role;
            let short = hello.encode();

            hello.set_long_name(NAME);
            assert_eq!(hello.long_name.as_deref(), Some(NAME));
            assert!(hello.encode().starts_with(&short));
            assert_eq!(Hello::decode(&hello.encode()), Ok(hello.clone()));

            hello.long_name = Some("redis-prod-eu-west-1a".to_owned());
            assert_eq!(Hello::decode(&hello.encode()).unwrap().long_name, None);
        }
    }

    #[test]
    fn the_first_byte_shows_the_kind_of_a_message() {
        let (incarnation, bytes) = (ReplicaId::new(NodeName::new("paris"), 1), Bytes::new(b"x"));
        let heartbeat = Message::DeltaHeartbeat(DeltaHeartbeat::of_version(
            incarnation,
            &Version::default(),
            0,
            MonotonicTime::ZERO,
        ));
        let requests = Message::Requests {
            incarnation,
            version: bytes,
            before: 0,
            requests: Vec::new(),
        };
        for (message, class) in [
            (heartbeat, Class::Heartbeat),
            (
                Message::Clock(postcard::from_bytes(&[0; 64]).unwrap()),
                Class::Heartbeat,
            ),
            (Message::Diverged(Divergence::default()), Class::Heartbeat),
            (Message::Frame(bytes), Class::Data),
            (Message::SnapshotHead(bytes), Class::Data),
            (Message::SnapshotChunk(bytes), Class::Data),
            (Message::SnapshotEnd(bytes), Class::Data),
            (
                Message::SnapshotPart(postcard::from_bytes(&[0; 4]).unwrap()),
                Class::Data,
            ),
            (
                Message::Transfer(1, TransferStatus::Dropped),
                Class::Request,
            ),
            (
                Message::Published {
                    channel: bytes,
                    payload: bytes,
                },
                Class::PubSub,
            ),
            (
                Message::ShardPublished {
                    channel: bytes,
                    payload: bytes,
                },
                Class::PubSub,
            ),
            (
                Message::Subscriptions {
                    counts: Vec::new(),
                    barrier: None,
                },
                Class::Request,
            ),
            (Message::MissingValue(bytes), Class::Request),
            (Message::EditConflict(bytes), Class::Request),
            (
                Message::Absent {
                    time: 0,
                    members: Vec::new(),
                },
                Class::Request,
            ),
            (requests, Class::Request),
        ] {
            let encoded = message.encode();
            assert_eq!(Class::of(&encoded), class);
            assert_eq!(
                Message::is_frame(&encoded),
                matches!(message, Message::Frame(_))
            );
            let is_periodic = matches!(
                message,
                Message::MissingValue(_) | Message::Absent { .. } | Message::EditConflict(_)
            );
            assert_eq!(Message::is_periodic(&encoded), is_periodic);
        }
    }

    #[test]
    fn ropes_have_the_encoding_of_their_bytes() {
        let rope = Rope::from(vec![7; 300]);
        assert_eq!(
            *Message::encode_frame(&rope),
            Message::Frame(Bytes::new(&rope)).encode()
        );
        assert_eq!(
            *Message::encode_chunk(&rope),
            Message::SnapshotChunk(Bytes::new(&rope)).encode()
        );
    }

    #[test]
    fn a_hello_without_formats_is_decoded_so_that_its_refusal_has_a_reason() {
        let hello = Hello {
            directory: 7,
            ..TestSite::new("paris").hello(2, Vec::new())
        };
        let bytes = hello.encode();
        assert_eq!(Hello::decode(&bytes), Ok(hello));

        let short = Hello::decode(&bytes[..bytes.len() - 10]).unwrap();
        let reason = short.check_release("tokyo".into()).unwrap_err().text;
        assert!(
            reason.starts_with("paris runs a release before"),
            "{reason}"
        );
    }
}
