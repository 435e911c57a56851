//! The connections to the engine of the shared log. An isolated machine cannot reach the engine.
//!
//! A *session* is one connection of a site to the engine. Sessions are numbered, and a failure ends the current one.

use std::collections::BTreeMap;

use quipu_site::{EngineRequest, Input, Role};

use super::shared_log::{Answer, SharedLog};
use super::{Cluster, Event};
use crate::faults::Fault;
use crate::run::ensure;

/// The engine, and the reads that wait there for a message.
#[derive(Default)]
pub(crate) struct Nats {
    /// The time at which a site has last sent a step of a snapshot.
    last_save: u64,
    pub(crate) log: SharedLog,
    reads: Vec<EngineEvent>,
    /// The time at which the latest request or answer of each machine arrives. Later ones do not overtake it.
    arrivals: BTreeMap<usize, u64>,
}

/// A request or an answer in flight.
pub(crate) struct EngineEvent {
    at: usize,
    session: u64,
    content: Transit,
}

enum Transit {
    Request(EngineRequest),
    Answer(Answer),
}

impl Nats {
    pub(super) fn end_session(&mut self, at: usize) {
        self.log.end_session(at);
    }
}

impl Cluster {
    /// Lets the engine lose what it has not synced, and fails the sessions of all sites.
    pub(crate) fn roll_back_engine(&mut self) {
        self.nats.log.roll_back(self.rng.bool());
        for at in self.running() {
            self.fail_session(at);
        }
    }

    /// Gives the shared log a size limit that it has reached.
    pub(crate) fn fill_engine(&mut self) {
        self.nats.log.fill();
    }

    /// The final checks of a cluster with a fixed home that uses a shared log, or has used one for a while: read
    /// replicas are invisible, and a new site can load all data from the shared log alone.
    pub(crate) fn check_shared_log(&mut self) -> Result<(), String> {
        let has_switched = self.profile.has_any(&[Fault::SwitchTransport]);
        if self.profile.elects || !self.profile.uses_shared_log && !has_switched {
            return Ok(());
        }

        self.check_read_replicas()?;
        for at in self.machines_where(|at| !self.machines[at].is_on_shared_log) {
            self.inject(Fault::SwitchTransport, at);
        }
        self.recover()?;
        self.converge()?;
        // A snapshot can be due, and each of its parts takes a round trip.
        self.run(4000)?;
        self.run_until_goal(|cluster| {
            ensure(cluster.now > cluster.nats.last_save + 1000, || {
                "the sites keep saving snapshots".to_owned()
            })?;
            // A key may just have expired, and its removal be on the way to the shared log.
            cluster.check_same_version()
        })?;

        let version = self.site(0).inspect().version();
        (0..self.machines.len()).for_each(|at| self.crash(at, false, None));
        let at = self.add_machine(Role::Voter);
        self.machines[at].is_on_shared_log = true;
        self.start(at);

        self.run_until_goal(|cluster| {
            let site = cluster.site(at);
            ensure(!site.is_loading() && site.knows(&version), || {
                let found = site.inspect().version();
                format!("a new site finds {found:?} in the shared log instead of {version:?}")
            })
        })?;
        self.check_content(at)
    }

    /// Sends the request of a site. `Begin` first ends the site's current session.
    pub(super) fn ask_engine(&mut self, at: usize, request: EngineRequest) {
        if matches!(request, EngineRequest::Save(_)) {
            self.nats.last_save = self.now;
        }

        let is_change = matches!(
            request,
            EngineRequest::Append(..) | EngineRequest::Save(_) | EngineRequest::Trim(_)
        );
        if is_change && self.machines[at].is_read_only {
            self.fail(format!("s{at} only reads, and changes the shared log"));
        }

        if request == EngineRequest::Begin {
            self.nats.end_session(at);
        }
        let session = self.nats.log.session_of(at);
        self.transmit_to_engine(at, session, Transit::Request(request));
    }

    /// Handles a request or an answer that arrives.
    pub(super) fn handle_engine_event(&mut self, event: EngineEvent) {
        let EngineEvent { at, session, .. } = event;
        let is_current = self.nats.log.session_of(at) == session;
        match event.content {
            // An append that is in flight may still arrive after its process has ended.
            Transit::Request(request @ EngineRequest::Append(..)) => {
                self.serve(at, session, request);
            }
            _ if !is_current => {}
            Transit::Request(ref request) if self.nats.log.must_wait(request) => {
                self.nats.reads.push(event);
            }
            Transit::Request(request) => self.serve(at, session, request),
            Transit::Answer(_) if self.network.is_isolated(at) || !self.is_awake(at) => {
                self.fail_session(at);
            }
            // Like its links, a site does not read the shared log while it cannot write its WAL.
            Transit::Answer(Answer::Read(_))
                if !self.host(at).accepts_shared_log() || self.host(at).delays_shared_log() =>
            {
                self.schedule(self.profile.tick, Event::Engine(event));
            }
            Transit::Answer(answer) => {
                if matches!(answer, Answer::Failed) {
                    self.nats.end_session(at);
                }
                self.step(at, Input::SharedLog(answer.as_reply()));
            }
        }
    }

    /// Executes a request at the engine, and sends the answer. An append also wakes the waiting
    /// reads. On a lossy network, the request or its answer may be lost, and the site then gets a failure.
    fn serve(&mut self, at: usize, session: u64, request: EngineRequest) {
        if self.rng.u8(..20) == 0 {
            self.nats.log.sync();
        }

        let is_request_lost = self.network.is_isolated(at) || self.draw_loss();
        let mut answer = if is_request_lost {
            Answer::Failed
        } else {
            self.nats.log.answer(at, self.machines[at].name, request)
        };

        let has_grown = matches!(answer, Answer::Appended(_));
        if self.draw_loss() {
            answer = Answer::Failed;
        }
        self.transmit_to_engine(at, session, Transit::Answer(answer));
        if has_grown {
            self.check_engine();
            for read in std::mem::take(&mut self.nats.reads) {
                self.handle_engine_event(read);
            }
        }
    }

    /// Tells the sites that wait for a message about the size and the snapshot of a bounded log.
    fn check_engine(&mut self) {
        let readers = self.nats.reads.iter().map(|read| (read.at, read.session));
        for (at, session) in readers.collect::<Vec<_>>() {
            for reply in self.nats.log.check(at) {
                self.transmit_to_engine(at, session, Transit::Answer(Answer::Other(reply)));
            }
        }
    }

    fn draw_loss(&mut self) -> bool {
        self.is_lossy() && self.rng.u8(..30) == 0
    }

    /// Ends a site's session. The site learns that when it can be reached again.
    pub(crate) fn fail_session(&mut self, at: usize) {
        self.nats.end_session(at);
        let failure = EngineEvent {
            at,
            session: self.nats.log.session_of(at),
            content: Transit::Answer(Answer::Failed),
        };
        self.schedule(self.profile.tick, Event::Engine(failure));
    }

    /// Delivers a request or an answer after the latency.
    fn transmit_to_engine(&mut self, at: usize, session: u64, content: Transit) {
        let arrival = self.now + self.draw_latency();
        let latest = self.nats.arrivals.entry(at).or_default();
        *latest = arrival.max(*latest);

        let delay = *latest - self.now;
        let event = EngineEvent {
            at,
            session,
            content,
        };
        self.schedule(delay, Event::Engine(event));
    }

    /// Checks that no site has a read replica as a peer or a member, or has changes from it.
    fn check_read_replicas(&mut self) -> Result<(), String> {
        for replica in self.machines_where(|at| self.machines[at].is_read_only) {
            let name = self.machines[replica].name;
            let incarnation = self.site(replica).id();

            for at in self.running() {
                let site = self.site(at);
                let is_known = site.peer(name).is_some()
                    || site.members().contains_key(name.as_str())
                    || site.inspect().version().of(incarnation) > 0;
                ensure(!is_known, || {
                    format!("s{at} knows {name}, which only reads")
                })?;
            }
        }
        Ok(())
    }
}
