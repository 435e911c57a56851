//! A simulated engine for the shared log, in place of NATS JetStream.
//!
//! A *session* is one connection of a site to the engine. It ends with a failed request, the next `Begin`, or the
//! site's process.

use quipu_crdt::NodeName;
use quipu_site::{EngineReply, EngineRequest, SnapshotStep, StoredMessage};

/// Maximum number of messages that one answer has.
const MAX_BATCH: usize = 3;

/// The smallest size limit, in bytes.
const MIN_LIMIT: u64 = 3000;

/// The content of the engine.
#[derive(Clone, Default)]
pub(crate) struct Engine {
    /// The number of messages that were removed from the beginning.
    trimmed: usize,
    messages: Vec<StoredMessage>,
    snapshot: Option<Vec<Vec<u8>>>,
}

/// The engine, and each site's session.
#[derive(Default)]
pub(crate) struct SharedLog {
    engine: Engine,
    /// An earlier state, to which a power cut takes the engine back.
    on_disk: Engine,
    sessions: Vec<Session>,
    /// The size limit of all messages, in bytes.
    limit: Option<u64>,
}

#[derive(Clone, Default)]
struct Session {
    number: u64,
    /// The parts of an unfinished snapshot.
    snapshot: Vec<Vec<u8>>,
    /// The index of the next part of `loading`.
    part: usize,
    /// The snapshot that the session has last opened or written.
    loading: Option<Vec<Vec<u8>>>,
    /// The snapshot of which this session or an earlier one has last read more than the title.
    download: Option<Vec<Vec<u8>>>,
    /// The snapshot that the unfinished one may replace.
    replaces: Option<Vec<Vec<u8>>>,
}

/// An owned [`EngineReply`].
pub(crate) enum Answer {
    Began(u64, u64, u64),
    Appended(u64),
    Read(Vec<StoredMessage>),
    Part(Option<Vec<u8>>),
    Saved,
    Failed,
    Other(EngineReply<'static>),
}

impl Answer {
    pub(crate) fn as_reply(&self) -> EngineReply<'_> {
        match self {
            Self::Began(first, last, own) => EngineReply::Began {
                first: *first,
                last: *last,
                own: *own,
            },
            Self::Appended(position) => EngineReply::Appended(*position),
            Self::Read(messages) => EngineReply::Read(messages),
            Self::Part(part) => EngineReply::Part(part.as_deref()),
            Self::Saved => EngineReply::Saved,
            Self::Failed => EngineReply::Failed,
            Self::Other(reply) => *reply,
        }
    }
}

impl Engine {
    fn last(&self) -> u64 {
        (self.trimmed + self.messages.len()) as u64
    }

    fn used(&self) -> u64 {
        self.messages
            .iter()
            .map(|stored| stored.message.len() as u64)
            .sum()
    }

    /// Returns the position of a site's last message, or 0.
    fn last_position_of(&self, site: NodeName) -> u64 {
        self.messages
            .iter()
            .rfind(|stored| stored.site == site)
            .map_or(0, |stored| stored.position)
    }

    /// Returns the messages after a position.
    fn after(&self, position: u64) -> &[StoredMessage] {
        let from = usize::try_from(position)
            .expect("few messages")
            .saturating_sub(self.trimmed);
        self.messages.get(from..).unwrap_or_default()
    }

    /// Appends a message, but only if the site's previous message is at the position `after`, or was trimmed.
    fn append(&mut self, site: NodeName, after: u64, message: Vec<u8>) -> Answer {
        let expected = if after <= self.trimmed as u64 {
            0
        } else {
            after
        };
        if self.last_position_of(site) != expected {
            return Answer::Failed;
        }
        let position = self.last() + 1;
        self.messages.push(StoredMessage {
            position,
            site,
            message,
        });
        Answer::Appended(position)
    }

    fn trim(&mut self, before: u64) {
        let gone = self
            .messages
            .partition_point(|stored| stored.position < before);
        self.messages.drain(..gone);
        self.trimmed += gone;
    }
}

impl SharedLog {
    fn session(&mut self, at: usize) -> &mut Session {
        if self.sessions.len() <= at {
            self.sessions.resize(at + 1, Session::default());
        }
        &mut self.sessions[at]
    }

    /// Returns the number of a site's present session.
    pub(crate) fn session_of(&mut self, at: usize) -> u64 {
        self.session(at).number
    }

    /// Returns true if a request is a read that must wait for the next message.
    pub(crate) fn must_wait(&self, request: &EngineRequest) -> bool {
        matches!(request, EngineRequest::Read(after) if self.engine.after(*after).is_empty())
    }

    /// Starts a new session for a site.
    pub(crate) fn end_session(&mut self, at: usize) {
        let number = self.session(at).number + 1;
        *self.session(at) = Session {
            number,
            download: self.session(at).download.take(),
            ..Session::default()
        };
    }

    /// Returns the size of the messages that the snapshot does not cover, in bytes.
    pub(crate) fn size_after_snapshot(&self) -> usize {
        // A title begins with the cluster's number and the position.
        let title = self.engine.snapshot.iter().flatten().next();
        let title = title.and_then(|title| postcard::from_bytes::<(u64, u64)>(title).ok());
        let messages = self.engine.after(title.map_or(0, |(_, position)| position));
        messages.iter().map(|stored| stored.message.len()).sum()
    }

    /// Limits the log to its present size, unless that is very small.
    pub(crate) fn fill(&mut self) {
        self.limit = Some(self.engine.used().max(MIN_LIMIT));
    }

    /// Returns what the periodic check of a bounded log tells a site.
    pub(crate) fn check(&mut self, at: usize) -> Vec<EngineReply<'static>> {
        let Some(limit) = self.limit else {
            return Vec::new();
        };

        self.session(at);
        let mut replies = vec![EngineReply::Usage {
            used: self.engine.used(),
            limit,
        }];
        if self.sessions[at].loading != self.engine.snapshot {
            replies.push(EngineReply::SnapshotReplaced(self.engine.last()));
        }
        replies
    }

    /// Puts the engine's content on its disk.
    pub(crate) fn sync(&mut self) {
        self.on_disk = self.engine.clone();
    }

    /// Takes the engine back to its last sync, as a power cut does. The snapshot is in another file, and may survive.
    pub(crate) fn roll_back(&mut self, keeps_snapshot: bool) {
        let lost = std::mem::replace(&mut self.engine, self.on_disk.clone());
        if keeps_snapshot {
            self.engine.snapshot = lost.snapshot;
        }
    }

    /// Executes a request of the site `at`, whose name is `site`.
    pub(crate) fn answer(&mut self, at: usize, site: NodeName, request: EngineRequest) -> Answer {
        self.session(at);
        let engine = &mut self.engine;
        let session = &mut self.sessions[at];
        match request {
            EngineRequest::Begin => Answer::Began(
                engine.trimmed as u64 + 1,
                engine.last(),
                engine.last_position_of(site),
            ),
            EngineRequest::Append(_, message)
                if self
                    .limit
                    .is_some_and(|limit| engine.used() + message.len() as u64 > limit) =>
            {
                Answer::Other(EngineReply::Full)
            }
            EngineRequest::Append(after, message) => engine.append(site, after, message),
            EngineRequest::Read(after) => Answer::Read(
                engine
                    .after(after)
                    .iter()
                    .take(MAX_BATCH)
                    .cloned()
                    .collect(),
            ),
            EngineRequest::Resume(parts) if session.download == session.loading => {
                session.part = usize::try_from(parts).expect("few parts");
                self.answer(at, site, EngineRequest::LoadMore)
            }
            EngineRequest::Resume(_) => Answer::Other(EngineReply::NotResumable),
            EngineRequest::Load | EngineRequest::LoadMore => {
                if request == EngineRequest::Load {
                    session.loading.clone_from(&engine.snapshot);
                    session.part = 0;
                } else if session.part == 1 {
                    session.download.clone_from(&session.loading);
                }
                session.part += 1;
                let part = session
                    .loading
                    .as_ref()
                    .and_then(|snapshot| snapshot.get(session.part - 1));
                Answer::Part(part.cloned())
            }
            EngineRequest::Save(step) => {
                match step {
                    SnapshotStep::Begin => {
                        session.snapshot.clear();
                        session.replaces.clone_from(&session.loading);
                    }
                    SnapshotStep::Part(part) => session.snapshot.push(part.into_vec()),
                    SnapshotStep::End(_) if session.replaces != engine.snapshot => {
                        return Answer::Other(EngineReply::SnapshotRefused);
                    }
                    SnapshotStep::End(_) => {
                        engine.snapshot = Some(std::mem::take(&mut session.snapshot));
                        session.loading.clone_from(&engine.snapshot);
                    }
                }
                Answer::Saved
            }
            EngineRequest::Trim(before) => {
                engine.trim(before);
                Answer::Other(EngineReply::Writable)
            }
        }
    }
}
