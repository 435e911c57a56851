//! `chain`: a counter in one key whose values never repeat. Every add **and every read** ends in a successful swap of
//! that key.
//!
//! The counter is linearizable on every sequentially consistent store, although such a store is not linearizable
//! itself. [`versioned`](mod@super::versioned) (`../versioned.rs`) is the short version of the same idea.
//!
//! # Data
//! A node numbers its clients' requests, including reads. Its *tally* consists of its boot number, the number of its
//! last request, and the sum of its adds. The key holds a *link*: the sum of the counter, and the last tally of each
//! node. A node derives a new link from the current link by updating some tallies, and stores it by compare-and-swap (a
//! *swap*). The *chain* is the sequence of links that the key has held.
//!
//! A request is *in* a link if the tally of its node counts it. A node answers a request once it knows a link that has
//! been in the store and contains the request. A read returns the sum of that link.
//!
//! # Helping
//! Any node may put any node's tally into the chain. So each node sends its tally, as a *proposal*, to a *helper*,
//! normally the first node of the cluster, which swaps for all of them and sends the new link back. Then there is one
//! writer, its swaps succeed, and each swap carries all waiting requests. A node that receives no link in time reads
//! the chain and swaps for itself.
//!
//! # Correctness
//! - **Tallies only go forward.** A tally is replaced either by a tally of the same incarnation that counts more
//!   requests, or by a tally of another incarnation that names the old tally's boot number. An incarnation learns that
//!   number only by reading the chain, so it is the later incarnation. Hence the key never holds the same link twice,
//!   and a late copy of a swap fails.
//! - **Exactly once.** The sum of a new link exceeds the sum of its predecessor by exactly the adds that are new in it.
//!   Two tallies of one incarnation with the same count have the same sum. So each request counts once, in the first
//!   link that contains it, no matter which node put it there or how often a swap is sent or delivered.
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
//! A node keeps proposing an add whose outcome is unknown until the chain contains it, however long the store is away.
//! Otherwise a much later read would publish the add, and the counter would change although nobody is adding.
//!
//! Timeouts adapt to the store's round-trip time (`timeout.rs`). A request that goes through a helper needs two round
//! trips within its deadline of 4.5 s. The writer therefore pipelines its swaps: it sends the next swap before the
//! previous swap is answered (`writer.rs`).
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

/// A node waits for its helper for this long plus five round trips to the store. Helping needs two round trips; the
/// rest allows for queues and varying latency.
const GRACE: Duration = Duration::from_millis(100);

/// The chain counter. See the [module documentation](self).
#[derive(Debug)]
pub struct Chain {
    settings: Settings,
    clients: Clients,
    writer: Writer,
    peers: Peers,
    alarm: Alarm,
    /// True while this node swaps for itself because its helpers did not answer in time.
    has_taken_over: bool,
}

impl Chain {
    /// Creates a node that has not started.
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
                if replaces.is_some() && self.writer.last_link().is_none() {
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

                let replaces_before = self.clients.proposal().map(|proposal| proposal.replaces);
                self.writer.learn(link);
                self.answer_confirmed(cx);

                // The link may reveal a tally of this node's earlier incarnation. The proposal must name that tally to
                // be accepted, so send the updated proposal.
                if let Some(proposal) = self.clients.proposal()
                    && Some(proposal.replaces) != replaces_before
                {
                    self.ask_for_help(cx);
                }
            }
            _ => return,
        }

        self.peers
            .on_message_from(cx.now(), from, self.clients.proposal().is_some());
    }

    /// Sends this node's proposal to a helper, if there is one. Its adds can then no longer be withdrawn.
    fn ask_for_help(&mut self, cx: &mut Cx<'_>) {
        let help_timeout = self.help_timeout();
        if let Some(proposal) = self.clients.proposal()
            && self.peers.send_proposal(cx, proposal, help_timeout)
        {
            self.clients.mark_sent();
        }
    }

    /// Answers the client requests that the latest known link contains, and sends the link to the peers that wait for
    /// it.
    fn answer_confirmed(&mut self, cx: &mut Cx<'_>) {
        let Some(link) = self.writer.last_link() else {
            return;
        };
        for from in self.clients.confirm(cx, link) {
            cx.reply(from, Reply::Counter(link.sum()));
        }
        self.peers.send_link(cx, link);
    }

    /// Answers or times out waiting requests, swaps if necessary, and sets the timer. Runs at the end of every step.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        self.answer_confirmed(cx);
        self.clients.on_time(cx);

        // A node that has proposals from peers swaps at once. Any other node waits for its helper first.
        let help_deadline = if self.peers.proposals().is_empty() {
            self.wait_or_take_over(cx.now())
        } else {
            None
        };
        let wake_at = match help_deadline {
            Some(until) => Some(until),
            None => self.drive_writer(cx),
        };

        if let Some(due) = self.clients.next_due().into_iter().chain(wake_at).min() {
            self.alarm.set(cx, due, Timer::Retry);
        }
    }

    /// Lets the writer take its next step for this node's proposal and those of its peers. Returns the time at which to
    /// call again, or `None` if no timer is needed.
    fn drive_writer(&mut self, cx: &mut Cx<'_>) -> Option<Time> {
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
                self.clients.mark_sent();
                None
            }
            Progress::Until(at) => Some(at),
            Progress::Waiting => None,
        }
    }

    /// Returns the time until which this node waits for a helper, or `None` if it must swap for itself or no request is
    /// waiting. When the helpers have just timed out, it makes the writer read the chain first.
    fn wait_or_take_over(&mut self, now: Time) -> Option<Time> {
        let help_timeout = self.help_timeout();
        let until = self.clients.waiting_since()? + help_timeout;

        if self.peers.has_responsive_helper(now, help_timeout) && until > now {
            self.has_taken_over = false;
            return Some(until);
        }

        if self.peers.has_helpers() && !self.has_taken_over {
            // The helper's swap may have succeeded, and only its message was lost. Reading the chain shows whether that
            // happened, and also measures the round-trip time.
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
            Event::Answer { question, result } => {
                match self.writer.on_answer(cx, question, &result) {
                    Outcome::Unrelated | Outcome::Pending | Outcome::Updated => {}
                    Outcome::Indeterminate if self.settings.has(Safeguard::Settling) => {}
                    Outcome::Indeterminate => self.clients.count_again(),
                    Outcome::Unavailable(reason) => {
                        self.peers.clear_proposals();
                        self.clients.give_up_all(cx, &reason, &self.settings);
                    }
                }
            }
            Event::Timer(Timer::Retry(number)) => self.alarm.on_timer(number),
            Event::Timer(_) | Event::Durable { .. } => {}
        }

        self.advance(cx);
    }
}
