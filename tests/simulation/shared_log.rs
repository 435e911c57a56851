//! A simulated engine for the shared log, in place of NATS JetStream, and its faults.
//!
//! A *session* is one connection of a site to the engine. It ends with a failed request, the next `Begin`, or the
//! site's process.

use quipu_crdt::NodeName;
use quipu_site::{EngineReply, EngineRequest, Input, SnapshotStep, StoredMessage, WalOffset};

use crate::classes::Event;
use crate::disk::Directory;
use crate::world::{Machine, World};

/// Maximum number of messages that one answer has.
const MAX_BATCH: usize = 3;

/// The content of the engine.
#[derive(Clone, Default)]
pub(crate) struct Engine {
    /// The number of messages that were removed from the beginning.
    trimmed: usize,
    messages: Vec<StoredMessage>,
    snapshot: Option<Vec<Vec<u8>>>,
}

/// The engine, the requests in flight, and each site's session.
#[derive(Default)]
pub(crate) struct SharedLog {
    engine: Engine,
    /// An earlier state, to which a power cut takes the engine back.
    on_disk: Engine,
    calls: Vec<Call>,
    sessions: Vec<Session>,
}

struct Call {
    at: usize,
    session: u64,
    request: EngineRequest,
}

#[derive(Clone, Default)]
struct Session {
    number: u64,
    /// The parts of an unfinished snapshot.
    snapshot: Vec<Vec<u8>>,
    /// The index of the next part of `loading`.
    part: usize,
    /// The snapshot that the site is loading, as it was at the first request.
    loading: Option<Vec<Vec<u8>>>,
}

/// An owned [`EngineReply`].
pub(crate) enum Answer {
    Began(u64, u64, u64),
    Appended(u64),
    Read(Vec<StoredMessage>),
    Part(Option<Vec<u8>>),
    Saved,
    Failed,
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
        }
    }
}

impl Engine {
    fn last(&self) -> u64 {
        (self.trimmed + self.messages.len()) as u64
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

    /// Appends a message, but only if the site's previous message is at the position `after`.
    fn append(&mut self, site: NodeName, after: u64, message: Vec<u8>) -> Answer {
        if self.last_position_of(site) != after {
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

    /// Starts a new session for a site, and drops its requests in flight except appends.
    pub(crate) fn end_session(&mut self, at: usize) {
        let number = self.session(at).number + 1;
        *self.session(at) = Session {
            number,
            ..Session::default()
        };
        // A request that is in flight may still arrive after its process has ended.
        self.calls
            .retain(|call| call.at != at || matches!(call.request, EngineRequest::Append(..)));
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
            EngineRequest::Append(after, message) => engine.append(site, after, message),
            EngineRequest::Read(after) => Answer::Read(
                engine
                    .after(after)
                    .iter()
                    .take(MAX_BATCH)
                    .cloned()
                    .collect(),
            ),
            EngineRequest::Load | EngineRequest::LoadMore => {
                if request == EngineRequest::Load {
                    session.loading.clone_from(&engine.snapshot);
                    session.part = 0;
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
                    SnapshotStep::Begin => session.snapshot.clear(),
                    SnapshotStep::Part(part) => session.snapshot.push(part.into_vec()),
                    SnapshotStep::End(_) => {
                        engine.snapshot = Some(std::mem::take(&mut session.snapshot));
                    }
                }
                Answer::Saved
            }
            EngineRequest::Trim(before) => {
                engine.trim(before);
                Answer::Saved
            }
        }
    }
}

impl World {
    /// Sends a request to the engine.
    pub(crate) fn ask_shared_log(&mut self, at: usize, request: EngineRequest) {
        if request == EngineRequest::Begin {
            self.shared_log.end_session(at);
        }
        let session = self.shared_log.session(at).number;
        self.shared_log.calls.push(Call {
            at,
            session,
            request,
        });
    }

    /// Ends the session of a site whose process has ended.
    pub(crate) fn leave_shared_log(&mut self, at: usize) {
        self.shared_log.end_session(at);
        // All links have ended, but read replicas send requests without a link.
        self.network.retain(|(_, to, _)| *to != at);
    }

    /// Lets the engine answer a random request. If the fault class loses messages, the request or its answer may be
    /// lost, and the site gets a failure. Returns false if there is no request that the engine can answer.
    ///
    /// The site gets neither an answer nor a failure for `Trim`, or for a request of an ended session.
    pub(crate) fn serve_shared_log(&mut self) -> bool {
        let SharedLog { engine, calls, .. } = &self.shared_log;
        // A read is ready once there is a message for it. The other requests of a session keep their order.
        let is_first = |index: usize| {
            let same =
                |call: &Call| (call.at, call.session) == (calls[index].at, calls[index].session);
            let is_read = |call: &Call| matches!(call.request, EngineRequest::Read(_));
            !calls[..index]
                .iter()
                .any(|call| same(call) && is_read(call) == is_read(&calls[index]))
        };
        let is_ready = |index: &usize| match &calls[*index].request {
            EngineRequest::Read(after) => !engine.after(*after).is_empty(),
            _ => is_first(*index),
        };
        let Some(index) = self
            .rng
            .choice((0..calls.len()).filter(is_ready).collect::<Vec<_>>())
        else {
            return false;
        };

        let Call {
            at,
            session,
            request,
        } = self.shared_log.calls.remove(index);
        if self.rng.u8(..20) == 0 {
            self.shared_log.on_disk = self.shared_log.engine.clone();
        }

        let fault = if self.class.loses_messages {
            self.rng.u8(..30)
        } else {
            u8::MAX
        };
        let site = NodeName::new(&self.machines[at].name);
        if self.machines[at].is_read_only
            && matches!(
                request,
                EngineRequest::Append(..) | EngineRequest::Save(_) | EngineRequest::Trim(_)
            )
        {
            self.violation
                .get_or_insert(format!("s{at} only reads, and changes the shared log"));
        }

        let is_trim = matches!(request, EngineRequest::Trim(_));
        match &request {
            EngineRequest::Save(SnapshotStep::End(position)) => {
                self.trace(|| format!("s{at} has saved a snapshot up to {position}"));
            }
            EngineRequest::Trim(position) => {
                self.trace(|| format!("s{at} removes what the shared log has before {position}"));
            }
            _ => {}
        }

        // The fault 0 loses the request, and 1 loses its answer.
        let mut answer = Answer::Failed;
        if fault != 0 {
            answer = self.shared_log.answer(at, site, request);
        }
        if fault == 1 {
            answer = Answer::Failed;
        }

        if let Answer::Appended(position) = &answer {
            self.trace(|| format!("s{at} has appended {position}"));
        }
        if self.machines[at].site.is_some()
            && self.shared_log.session(at).number == session
            && !is_trim
        {
            self.deliver_answer(at, &answer);
        }
        true
    }

    /// Passes an answer to a site. A failure ends its session. After any answer, a diskless site acknowledges the
    /// writes that are in the shared log.
    fn deliver_answer(&mut self, at: usize, answer: &Answer) {
        if matches!(answer, Answer::Failed) {
            self.shared_log.end_session(at);
        }
        self.step(at, Input::SharedLog(answer.as_reply()));
        if self.class.event == Event::Diskless {
            self.acknowledge(at);
        }
    }

    /// Returns the number of a site's last change that it knows to be in the shared log, or 0.
    pub(crate) fn last_in_shared_log(&self, at: usize) -> u64 {
        let Machine {
            site: Some(site),
            directory,
            ..
        } = &self.machines[at]
        else {
            return 0;
        };
        directory.last_before(
            site.shared_log_confirmed_offset()
                .unwrap_or(WalOffset::ZERO)
                .0,
            site.id(),
        )
    }

    /// Stops all sites, and checks that a new site can load all their data from the shared log alone.
    pub(crate) fn check_join_from_shared_log(&mut self) -> Result<(), String> {
        for _ in 0..20 {
            // A snapshot can be due.
            self.advance_time(200);
        }

        let version = self.site(0).inspect().version();
        (0..self.machines.len()).for_each(|at| self.stop(at));
        let at = self.add_machine(Directory::default());
        self.start(at);

        for _ in 0..100 {
            self.now += 200;
            self.run_round(at);
            while self.deliver() {}
            if !self.site(at).is_loading() && self.site(at).knows(&version) {
                return self.check_content(at);
            }
        }

        let found = self.site(at).inspect().version();
        Err(format!(
            "a new site finds {found:?} in the shared log instead of {version:?}"
        ))
    }

    /// Starts a site that only reads the shared log.
    pub(crate) fn add_reader(&mut self) {
        let at = self.add_machine(Directory::default());
        self.machines[at].is_read_only = true;
        self.start(at);
    }

    /// Returns the running site with this name if `at` is a read replica, which sends requests without a link.
    pub(crate) fn asked_by_reader(&self, at: usize, name: NodeName) -> Option<usize> {
        if !self.machines[at].is_read_only {
            return None;
        }

        let is_asked =
            |other: &usize| self.machines[*other].site.is_some() && self.is_named(*other, name);
        (0..self.machines.len()).find(is_asked)
    }

    /// Checks that no site has a read replica as a peer or a member, or has changes from it.
    pub(crate) fn check_readers(&mut self) -> Result<(), String> {
        let readers: Vec<usize> = (0..self.machines.len())
            .filter(|at| self.machines[*at].is_read_only)
            .collect();
        for reader in readers {
            let name = self.machines[reader].name.clone();
            let incarnation = self.site(reader).id();
            for at in self.running() {
                let site = self.site(at);
                let is_known =
                    site.peer(NodeName::new(&name)).is_some() || site.members().contains_key(&name);
                if is_known || site.inspect().version().of(incarnation) > 0 {
                    return Err(format!("s{at} knows {name}, which only reads"));
                }
            }
        }
        Ok(())
    }

    /// Rolls the engine back to its last synced state, as in a power cut, and fails the sessions of all sites.
    pub(crate) fn roll_back_engine(&mut self) {
        self.trace(|| "the engine loses its end".to_owned());
        // The snapshot is in another file.
        let mut engine = self.shared_log.on_disk.clone();
        if self.rng.bool() {
            engine.snapshot.clone_from(&self.shared_log.engine.snapshot);
        }
        self.shared_log.engine = engine;
        for at in self.running() {
            self.deliver_answer(at, &Answer::Failed);
        }
    }
}
