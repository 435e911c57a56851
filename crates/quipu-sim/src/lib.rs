//! A deterministic simulator: virtual clock, network, faults, disks and key-value services.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! Nodes of `quipu-node` run here as they do in production, but time is a number and every fault is a value that a test
//! can inject. A run is a function of its seed: the same seed gives the same trace, byte for byte, on any machine.
//!
//! ```
//! use std::{collections::BTreeSet, time::Duration};
//! use quipu_node::{Cx, Event, Node, PeerMessage, Reply, Request, Time, Timer, Value};
//! use quipu_sim::{Fault, Partition, Sim, SimConfig};
//!
//! /// Sends everything it knows to all peers, ten times a second.
//! #[derive(Default)]
//! struct Gossip(BTreeSet<Value>);
//!
//! impl Node for Gossip {
//!     fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
//!         let known = || -> Vec<Value> { self.0.iter().cloned().collect() };
//!         match event {
//!             Event::Start { .. } => cx.set_timer(Duration::from_millis(100), Timer::Round(0)),
//!             Event::Timer(timer) => {
//!                 let content = Value::List(known().into());
//!                 for peer in cx.peers().cloned().collect::<Vec<_>>() {
//!                     cx.send(&peer, PeerMessage::Custom { content: content.clone() });
//!                 }
//!                 cx.set_timer(Duration::from_millis(100), timer);
//!             }
//!             Event::Peer { message: PeerMessage::Custom { content: Value::List(items) }, .. } => {
//!                 self.0.extend(items.iter().cloned());
//!             }
//!             Event::Request { from, request: Request::Read } => {
//!                 cx.reply(from, Reply::Messages(known().into()));
//!             }
//!             Event::Request { from, request: Request::Broadcast(message) } => {
//!                 self.0.insert(message);
//!                 cx.reply(from, Reply::BroadcastOk);
//!             }
//!             Event::Request { from, request } => cx.reply(from, Reply::not_served(&request)),
//!             _ => {}
//!         }
//!     }
//! }
//!
//! let mut sim = Sim::new(SimConfig::default(), 42, Box::new(|| Box::new(Gossip::default())));
//! let mut ask = |sim: &mut Sim, node, request| {
//!     sim.request(0, node, 1, request);
//!     sim.run_until(sim.now() + Duration::from_secs(5)).expect("every request is answered").reply
//! };
//!
//! // While n2 is cut off, it does not receive the message.
//! sim.inject(&Fault::Partition(Partition::isolating(&[2], 3)));
//! assert_eq!(ask(&mut sim, 0, Request::Broadcast("news".into())), Reply::BroadcastOk);
//! assert!(sim.run_until(Time::from_millis(1_000)).is_none());
//! assert_eq!(ask(&mut sim, 1, Request::Read), Reply::Messages(vec!["news".into()].into()));
//! assert_eq!(ask(&mut sim, 2, Request::Read), Reply::Messages(vec![].into()));
//!
//! // After healing, it soon does.
//! sim.inject(&Fault::Heal);
//! assert!(sim.run_until(Time::from_millis(2_000)).is_none());
//! assert_eq!(ask(&mut sim, 2, Request::Read), Reply::Messages(vec!["news".into()].into()));
//! ```
//!
//! # Code map
//! - `world/`: [`Sim`], the runtime. Send requests, let time pass, inject a [`Fault`], read the trace.
//!   `world/scheduler.rs` holds timers and deadlines, `world/machine.rs` the state of one node.
//! - `network.rs`: [`Network`], with latency, loss, duplication, reordering, partitions and message counts. It has no
//!   clock of its own, so the runtime for child processes uses it too. `inbox.rs`: the queue of one destination.
//!   `latency.rs`: distributions.
//! - `faults.rs`: faults as values; [`Partition`] selects the links to cut. `disk.rs`: the records that survive a
//!   crash. `placed.rs`: [`PlacedFault`], which strikes at one message.
//! - `services/`: [`Services`], the four key-value services; [`SeqKvModel`] selects how old the answers of `seq-kv`
//!   may be. `services/versions.rs` models Maelstrom's store, `services/adversary.rs` gives the least helpful answer
//!   that sequential consistency allows, and `services/replicas.rs` is `lww-kv`.
//! - `trace.rs`: the events of a run, for reports and diagrams. `message.rs`: the content of messages. `endpoint.rs`:
//!   their senders and receivers.
//! - `error.rs`: the error for an unknown name of a setting.
//!
//! # Limits
//! Clients, workloads and checkers belong to the caller. Bandwidth, message size and Byzantine nodes are not simulated.

mod disk;
mod endpoint;
mod error;
mod faults;
mod inbox;
mod latency;
mod message;
mod network;
mod network_stats;
mod placed;
mod probe;
mod services;
mod trace;
mod world;

pub use endpoint::{Endpoint, NoSuchEndpoint};
pub use error::UnknownName;
pub use faults::{Fault, Partition, PartitionKind};
pub use latency::{Distribution, Latency};
pub use message::Message;
pub use network::{DeliveryOutcome, Envelope, LossCause, Network, NetworkConfig};
pub use network_stats::{MessageCounts, NetworkStats};
pub use placed::{PlacedFault, PlacedKind, Recipient};
pub use probe::{Probe, Probes};
pub use services::{Evaluation, evaluate, key_of};
pub use services::{
    Intent, Observation, RefusedSwap, SeqKvModel, Served, Services, Staleness, StoreChange,
};
pub use trace::{TraceEvent, TraceKind};
pub use world::{ClientReply, LateReply, Sim, SimConfig};
