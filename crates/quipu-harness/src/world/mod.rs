//! The worlds that a test runs in: the simulator, child processes in real or virtual time, or Redis-compatible servers.
//! The runner does not know which.

mod answer;
mod hash_seeds;
mod label;
#[cfg(not(target_family = "wasm"))]
pub mod lockstep;
#[cfg(not(target_family = "wasm"))]
pub mod process;
#[cfg(all(feature = "servers", not(target_family = "wasm")))]
pub mod servers;
mod simulated;
pub mod stepped;

use std::sync::Arc;
use std::time::Duration;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Node, Reply, Request, Time};
use quipu_sim::{Fault, NetworkStats, PlacedFault, Probes, Services, TraceEvent};

use crate::history::{Bodies, Mistake, ReplyError, StderrTail};
pub(crate) use answer::answer_body;
pub use hash_seeds::HashSeeds;
pub(crate) use label::label;
pub use simulated::{VirtualWorld, network_config, seq_kv_model};

/// A cluster with clients, services, a network and a clock.
pub trait World {
    /// The current time.
    fn now(&self) -> Time;

    /// True if the time that a message takes is simulated, so that it says nothing about a real machine.
    fn is_virtual(&self) -> bool {
        false
    }

    /// Sends a client's request. [`World::run_until`] returns the reply. `shape` is the format of a successful reply.
    fn request(
        &mut self,
        client: u32,
        node: u16,
        msg_id: i64,
        request: &Request,
        shape: ReplyShape,
    );

    /// Closes a client. Later replies to it have no recipient.
    fn close_client(&mut self, client: u32);

    /// Runs until a reply reaches a client, and returns it. Returns `None` when the time `until` is reached.
    fn run_until(&mut self, until: Time) -> Option<Arrival>;

    /// Injects a fault now.
    fn inject(&mut self, fault: &Fault);

    /// Places a fault at a later message. A kill only silences its nodes, and the caller injects the crash. It has no
    /// effect on servers.
    fn place(&mut self, _fault: PlacedFault) {}

    /// The time at which the placed fault struck, if it has.
    fn struck_at(&self) -> Option<Time> {
        None
    }

    /// Sends a JSON body in the name of the node `from`, which does not learn of it. A scene of the course's grader
    /// uses this to repeat or delay a message. It has no effect on servers, which do not exchange JSON.
    fn send_as(&mut self, _from: u16, _to: u16, _body: &str) {}

    /// Deletes the files of a killed node, so that it restarts with nothing. Servers keep theirs.
    fn erase_disk(&mut self, _node: u16) {}

    /// Sets the clock of a running node ahead. It has no effect in real time.
    fn advance_clock(&mut self, _node: u16, _by: Duration) {}

    /// The key-value services. Servers have none.
    fn services(&mut self) -> Option<&mut Services> {
        None
    }

    /// Reads each node around every delivery to it, from now on. `shape` is the format of a read's reply. Only a traced
    /// run in virtual time has results.
    fn start_probing(&mut self, _shape: ReplyShape) {}

    /// Ends the probing, and returns its results.
    fn take_probes(&mut self) -> Probes {
        Probes::new()
    }

    /// True while a restarted node has not answered `init`, and still has time to do so.
    fn is_starting(&self) -> bool {
        false
    }

    /// True if the process of a node has ended by itself.
    fn has_exited_node(&self) -> bool {
        false
    }

    /// True if definite errors can be trusted in every workload. Otherwise the workload decides: Maelstrom treats them
    /// as indeterminate for counters, for example.
    fn has_definite_errors(&self) -> bool {
        false
    }

    /// True if a node made a mistake after which Maelstrom ignores it.
    fn has_ignored_node(&self) -> bool {
        false
    }

    /// True if the counts and the trace include the messages between nodes.
    fn sees_server_messages(&self) -> bool {
        true
    }

    /// Messages sent and received so far.
    fn network_stats(&self) -> NetworkStats;

    /// Takes the trace of messages between nodes, clients and services, if it was recorded.
    fn take_trace(&mut self) -> Vec<TraceEvent>;

    /// Like [`Self::take_trace`], but messages with a JSON body may lack their label, which takes a parse of the whole body.
    fn take_bare_trace(&mut self) -> Vec<TraceEvent> {
        self.take_trace()
    }

    /// Takes the bodies of messages, if they were recorded.
    fn take_bodies(&mut self) -> Bodies {
        Bodies::default()
    }

    /// Stops the nodes and returns their mistakes.
    fn finish(&mut self) -> Vec<Mistake>;

    /// Takes the last lines that nodes wrote on stderr. Complete after [`World::finish`].
    fn take_stderr_tails(&mut self) -> Vec<StderrTail> {
        Vec::new()
    }
}

/// A reply that reached a client.
#[derive(Clone, Debug, PartialEq)]
pub struct Arrival {
    /// The client.
    pub client: u32,
    /// The node that answered.
    pub node: u16,
    /// The id of the request that it answers.
    pub msg_id: i64,
    /// The reply, unless it is malformed.
    pub reply: Result<Reply, ReplyError>,
}

/// Creates a node for each start. The threads that run a test with many seeds share it.
pub type MakeNode = Arc<dyn Fn() -> Box<dyn Node> + Send + Sync>;
