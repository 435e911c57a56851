//! `chain`: a counter in one key whose values never repeat. Every add **and every read** ends in a successful swap of
//! that key.
//!
//! The counter is linearizable on every sequentially consistent store, although such a store is not linearizable
//! itself. [`versioned`](mod@super::versioned) (`../versioned.rs`) is the short version of the same idea.
//!
//! # Data
//! A node numbers its clients' requests, including reads. Its *tally* consists of its boot number, the number of its
//! last request, and the sum of its adds. The key holds a *link*: the sum of the counter, and the last tally of each
//! node. A new link replaces some tallies by newer ones. A compare-and-swap replaces the link that it was made from.
//!
//! A request is *in* a link if the tally of its node counts it. A node answers a request once it knows a link that has
//! been in the store and contains the request. A read returns the sum of that link.
//!
//! # Helping
//! Any node may put any node's tally into the chain. So each node sends its tally to the first node of the cluster,
//! which swaps for all of them and sends the new link back. Normally there is one writer, its swaps succeed, and each
//! swap carries all waiting requests. A node that receives no link in time reads the chain and swaps for itself.
//!
//! # Correctness
//! - **Tallies only go forward.** A tally is replaced by one of the same incarnation that counts more requests, or by
//!   one of another incarnation that names it. An incarnation names a tally only after it has read it from the chain,
//!   so it is the later of the two. Hence no link ever returns, and a late copy of a swap fails.
//! - **Exactly once.** The sum of a new link differs from the old one by the adds that are new in it. Two tallies of
//!   one incarnation with the same number have the same sum. So each request counts once, in the first link that
//!   contains it, no matter which node put it there or how often a swap is sent or delivered.
//! - **Real time.** Let request A be answered before request B is made. The link that answered A existed before B had
//!   its number, so neither this link nor any earlier one contains B. B is answered from a link that contains it, which
//!   is a later one. Order the requests by these links, adds before reads. Each request then takes effect between its
//!   call and its answer, and each read returns the sum of the adds before it. That is linearizability.
//! - **Restart.** Requests of an earlier incarnation may still get into the chain until it contains a tally of the new
//!   one. Their clients have no answer, so both outcomes are correct.
//! - **Errors.** An add whose tally has left the node may get into the chain at any later time. Its client is told that
//!   the outcome is unknown. Only an add that has not left the node is withdrawn, with a definite error.
//!
//! `proofs/Chain.v` states these rules formally, and `proofs/ChainClients.v` proves linearizability from them. The
//! rules leave open which node swaps, when, and from which link. Those choices only affect speed.
//!
//! # Progress
//! No algorithm can guarantee progress on every sequentially consistent store, because such a store may return old
//! states forever. On Maelstrom's store, writing a new value moves the caller to the newest state, so a node writes
//! before it reads.
//!
//! Timeouts adapt to the store's round-trip time (`timeout.rs`). A request that is helped needs two round trips within
//! the 4.5 s that a client waits. The writer therefore sends the next swap before the last one is answered
//! (`writer.rs`).
//!
//! Left out: leases that would let reads avoid the swap. They need clocks.

mod clients;
mod link;
mod peers;
mod timeout;
mod writer;

use std::time::Duration;

pub(super) use self::clients::{Clients, MARGIN};
pub(super) use self::link::{Link, Proposal, Tally};
use self::peers::Peers;
pub(super) use self::writer::{Outcome, Progress, Writer};
use crate::alarm::Alarm;
use crate::nodes::settings::{Safeguard, Settings};
use crate::{Cx, Event, Node, NodeId, PeerMessage, Reply, Time, Timer};

/// The key of the chain.
const KEY: &str = "chain";

/// The time that a node waits for help, in addition to five round trips to the store. Two are needed; the rest
/// allows for queues and varying latency.
const GRACE: Duration = Duration::from_millis(100);

/// The chain counter. See the [module documentation](self).
#[derive(Debug)]
pub struct Chain {
    settings: Settings,
    clients: Clients,
    writer: Writer,
    peers: Peers,
    alarm: Alarm,
    /// True from the time at which this node stops waiting for help until it relies on another node again.
    has_taken_over: bool,
}

impl Chain {
    /// A node that has not started.
    pub fn new(settings: &Settings) -> Self {
        Self {
            settings: settings.clone(),
            // The name is known from `Event::Start` on, which comes first.
            clients: Clients::new("".into(), 0),
            writer: Writer::new(KEY, "", settings),
            peers: Peers::default(),
            alarm: Alarm::default(),
            has_taken_over: false,
        }
    }

    fn start(&mut self, cx: &Cx<'_>) {
        let boot = if self.settings.has(Safeguard::Incarnation) {
            cx.boot()
        } else {
            0
        };
        self.clients = Clients::new(cx.me().to_text(), boot);
        self.writer = Writer::new(KEY, cx.me().as_str(), &self.settings);
        self.peers = if self.settings.has(Safeguard::Helping) {
            Peers::new(cx)
        } else {
            Peers::default()
        };
    }

    fn on_peer_message(&mut self, cx: &mut Cx<'_>, from: &NodeId, message: PeerMessage) {
        match message {
            PeerMessage::ChainProposal {
                boot,
                count,
                sum,
                replaces,
            } => {
                // The sender has read the tally that it replaces, so a chain exists.
                if replaces.is_some() && self.writer.seen().is_none() {
                    self.writer.mark_stale();
                }

                if !cx.nodes().contains(from) {
                    return;
                }
                let Some(tally) = Tally::checked(boot, count, sum) else {
                    return;
                };
                self.peers.add_proposal(from, Proposal { tally, replaces });
            }
            PeerMessage::ChainLink { link } => {
                let Ok(link) = Link::parse(link) else { return };

                let replaced = self.clients.proposal().map(|proposal| proposal.replaces);
                self.writer.learn(link);
                self.settle(cx);

                // A proposal that does not name this node's earlier incarnation cannot follow its tally.
                if let Some(proposal) = self.clients.proposal()
                    && Some(proposal.replaces) != replaced
                {
                    self.ask_for_help(cx);
                }
            }
            _ => return,
        }

        self.peers
            .on_message_from(cx.now(), from, self.clients.proposal().is_some());
    }

    /// Sends this node's proposal to a helper, if there is one.
    fn ask_for_help(&mut self, cx: &mut Cx<'_>) {
        let help_timeout = self.help_timeout();
        if let Some(proposal) = self.clients.proposal()
            && self.peers.ask(cx, proposal, help_timeout)
        {
            self.clients.sent();
        }
    }

    /// Answers all requests that are in the chain, of clients and of other nodes.
    fn settle(&mut self, cx: &mut Cx<'_>) {
        let Some(link) = self.writer.seen() else {
            return;
        };
        for from in self.clients.settle(cx, link) {
            cx.reply(from, Reply::Counter(link.sum()));
        }
        self.peers.send_link(cx, link);
    }

    /// Answers or times out waiting requests, swaps if necessary, and sets the timer. Runs at the end of every step.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        self.settle(cx);
        self.clients
            .give_up(cx, cx.now(), &"no answer from the store in time".into());

        // A node that others ask for help swaps at once. Otherwise it waits for its own helper first.
        let helped_until = if self.peers.proposals().is_empty() {
            self.helped_until(cx.now())
        } else {
            None
        };
        let next = match helped_until {
            Some(until) => Some(until),
            None => self.write(cx),
        };

        if let Some(due) = self.clients.give_up_at().into_iter().chain(next).min() {
            self.alarm.set(cx, due, Timer::Retry);
        }
    }

    /// Puts all proposals into the chain. Returns the time of the next call if no event will cause it.
    fn write(&mut self, cx: &mut Cx<'_>) -> Option<Time> {
        let own = self.clients.proposal().copied();
        if own.is_none() && self.peers.proposals().is_empty() {
            return None;
        }

        let me = cx.me().to_text();
        let proposals = self
            .peers
            .proposals()
            .iter()
            .chain(own.as_ref().map(|own| (&me, own)));

        match self.writer.advance(cx, proposals) {
            Progress::Sent => {
                self.clients.sent();
                None
            }
            Progress::Until(at) => Some(at),
            Progress::Waiting => None,
        }
    }

    /// The time until which the node relies on another one. `None` if it swaps for itself or has nothing to do.
    fn helped_until(&mut self, now: Time) -> Option<Time> {
        let help_timeout = self.help_timeout();
        let until = self.clients.waiting_since()? + help_timeout;

        if self.peers.has_helper(now, help_timeout) && until > now {
            self.has_taken_over = false;
            return Some(until);
        }

        if self.peers.may_have_helpers() && !self.has_taken_over {
            // Perhaps the link was made, but lost on its way here. Reading the chain shows that, and also measures
            // the round-trip time.
            self.has_taken_over = true;
            self.writer.mark_stale();
        }
        None
    }

    /// The time that a node waits for help.
    fn help_timeout(&self) -> Duration {
        GRACE + self.writer.round_trip_time() * 5
    }
}

impl Node for Chain {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => self.start(cx),
            Event::Request { from, request } => {
                let reads_are_counted = self.settings.has(Safeguard::Barrier);
                self.clients.push(cx, from, &request, reads_are_counted);
                self.ask_for_help(cx);
            }
            Event::Peer { from, message } => self.on_peer_message(cx, &from, message),
            Event::Answer { question, result } => match self.writer.answer(cx, question, &result) {
                Outcome::Unrelated | Outcome::Pending | Outcome::Seen => {}
                Outcome::Lost if self.settings.has(Safeguard::Settling) => {}
                Outcome::Lost => self.clients.count_again(),
                Outcome::Unavailable(reason) => {
                    self.peers.clear_proposals();
                    self.clients.give_up_all(cx, &reason);
                }
            },
            Event::Timer(Timer::Retry(number)) => self.alarm.fired(number),
            Event::Timer(_) | Event::Durable { .. } => {}
        }

        self.advance(cx);
    }
}
