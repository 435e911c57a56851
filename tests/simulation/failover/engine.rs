//! The connection to the engine of the shared log. An isolated machine cannot reach the engine.
//!
//! A *session* is one connection of a site to the engine. Sessions are numbered, and a failure ends the current one.

use quipu_site::{EngineRequest, Input};

use super::cluster::{Action, Cluster, TICK};
use crate::shared_log::{Answer, SharedLog};

/// The engine, and the reads that wait there for a message.
#[derive(Default)]
pub(super) struct Nats {
    log: SharedLog,
    reads: Vec<EngineAction>,
}

/// A request or an answer in flight.
pub(super) struct EngineAction {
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

/// Sends the request of a site. `Begin` first ends the site's current session.
pub(super) fn ask(cluster: &mut Cluster, at: usize, request: EngineRequest) {
    if request == EngineRequest::Begin {
        cluster.nats.end_session(at);
    }
    let session = cluster.nats.log.session_of(at);
    transmit(
        cluster,
        EngineAction {
            at,
            session,
            content: Transit::Request(request),
        },
    );
}

/// Handles a request or an answer that arrives.
pub(super) fn perform(cluster: &mut Cluster, action: EngineAction) {
    let EngineAction { at, session, .. } = action;
    let is_current = cluster.nats.log.session_of(at) == session;
    match action.content {
        // An append that is in flight may still arrive after its process has ended.
        Transit::Request(request @ EngineRequest::Append(..)) => {
            serve(cluster, at, session, request);
        }
        _ if !is_current => {}
        Transit::Request(ref request) if cluster.nats.log.must_wait(request) => {
            cluster.nats.reads.push(action);
        }
        Transit::Request(request) => serve(cluster, at, session, request),
        Transit::Answer(_) if cluster.network.is_isolated(at) || !cluster.is_awake(at) => {
            fail(cluster, at);
        }
        Transit::Answer(answer) => {
            if matches!(answer, Answer::Failed) {
                cluster.nats.end_session(at);
            }
            cluster.step(at, Input::SharedLog(answer.as_reply()));
        }
    }
}

/// Executes a request at the engine, and sends the answer, except for a trim. An append also wakes the waiting reads.
fn serve(cluster: &mut Cluster, at: usize, session: u64, request: EngineRequest) {
    let is_trim = matches!(request, EngineRequest::Trim(_));
    let answer = if cluster.network.is_isolated(at) {
        Answer::Failed
    } else {
        cluster
            .nats
            .log
            .answer(at, cluster.machines[at].name, request)
    };

    let has_grown = matches!(answer, Answer::Appended(_));
    if !is_trim {
        transmit(
            cluster,
            EngineAction {
                at,
                session,
                content: Transit::Answer(answer),
            },
        );
    }
    if has_grown {
        for read in std::mem::take(&mut cluster.nats.reads) {
            perform(cluster, read);
        }
    }
}

/// Ends a site's session. The site learns that when it can be reached again.
fn fail(cluster: &mut Cluster, at: usize) {
    cluster.nats.end_session(at);
    let session = cluster.nats.log.session_of(at);
    let failure = EngineAction {
        at,
        session,
        content: Transit::Answer(Answer::Failed),
    };
    cluster.schedule(TICK, Action::Engine(failure));
}

/// Delivers a request or an answer after the latency.
fn transmit(cluster: &mut Cluster, action: EngineAction) {
    cluster.schedule(cluster.timing.latency, Action::Engine(action));
}
