//! The connections between sites. As with TCP, a connection loses nothing until it ends.
//!
//! A cut direction holds its packets back. Each end notices by itself that the connection is over: from a closing
//! packet, or after five seconds of silence. Within a connection, only messages of the same [`Class`] keep their order.

use std::collections::VecDeque;

use quipu_crdt::NodeName;
use quipu_site::{Class, Input, Message, Peer, RaftMessage};

use super::cluster::{Action, Cluster, ProcessTask};

/// The silence after which a link ends, in milliseconds.
const SILENCE: u64 = 5000;

/// The longest time between two `Writable` inputs of a link, in milliseconds.
const HEARTBEAT_INTERVAL: u64 = 100;

/// The shortest time between two `Writable` inputs of a link, in milliseconds. Requests do not wait for it.
const MIN_INTERVAL: u64 = 2;

/// The bytes that a site may write to a link for each `Writable` input. A snapshot needs several.
const WRITABLE_BYTES: usize = 2000;

pub(super) struct Network {
    /// The directions, by sender and receiver.
    routes: Vec<Vec<Route>>,
    connections: u64,
}

/// One direction between two machines.
#[derive(Default)]
struct Route {
    /// The sender's end of the connection.
    socket: Option<Socket>,
    is_cut: bool,
    /// The packets that could not be delivered yet.
    held: VecDeque<Packet>,
    /// The time before which no frame arrives, because a backlog fills the connection.
    congested_until: u64,
}

struct Socket {
    connection: u64,
    /// The time of the latest packet from the other end.
    last_received: u64,
    /// The times of the latest and of the next `Writable` input.
    last_offer: u64,
    next_offer: u64,
    /// The time at which the latest message of each class arrives.
    arrivals: [u64; Class::COUNT],
}

pub(super) struct Packet {
    from: usize,
    to: usize,
    connection: u64,
    /// `None` closes the connection.
    message: Option<Vec<u8>>,
}

impl Network {
    pub(super) fn new(machines: usize) -> Self {
        let routes = (0..machines)
            .map(|_| (0..machines).map(|_| Route::default()).collect())
            .collect();
        Self {
            routes,
            connections: 0,
        }
    }

    /// Delays the frames that a machine sends.
    pub(super) fn congest(&mut self, from: usize, until: u64) {
        self.routes[from]
            .iter_mut()
            .for_each(|route| route.congested_until = until);
    }

    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.routes[from][to].is_cut = true;
    }

    pub(super) fn is_linked(&self, from: usize, to: usize) -> bool {
        self.routes[from][to].socket.is_some()
    }

    /// Returns true if a machine can send to no other one.
    pub(super) fn is_isolated(&self, at: usize) -> bool {
        self.routes[at]
            .iter()
            .enumerate()
            .all(|(to, route)| to == at || route.is_cut)
    }
}

impl Cluster {
    /// Cuts all directions between a group of machines and the others, and heals the rest.
    pub(super) fn partition(&mut self, group: &[usize]) {
        for (from, routes) in self.network.routes.iter_mut().enumerate() {
            for (to, route) in routes.iter_mut().enumerate() {
                route.is_cut = group.contains(&from) != group.contains(&to);
            }
        }
        self.release_packets();
    }

    /// Delivers the packets that a cut or a suspended receiver no longer holds back.
    pub(super) fn release_packets(&mut self) {
        for from in 0..self.machines.len() {
            for to in 0..self.machines.len() {
                while !self.is_blocked(from, to)
                    && let Some(packet) = self.network.routes[from][to].held.pop_front()
                {
                    self.receive(packet);
                }
            }
        }
    }

    /// Completes a handshake at once, if both sites can be reached and agree. Does nothing if either end is still open.
    pub(super) fn connect(&mut self, at: usize, other: usize) {
        let pairs = [(at, other), (other, at)];
        let is_free = |(from, to): (usize, usize)| {
            self.is_awake(to) && !self.is_blocked(from, to) && !self.network.is_linked(from, to)
        };
        if at == other || !pairs.into_iter().all(is_free) {
            return;
        }

        let hellos = [other, at].map(|from| self.site(from).hello(0, Vec::new()));
        let agrees = [
            self.site(at).link(&hellos[0]),
            self.site(other).link(&hellos[1]),
        ]
        .map(|is_new| is_new == Ok(true));

        self.network.connections += 1;
        for ((from, to), _) in pairs.into_iter().zip(agrees).filter(|(_, agrees)| *agrees) {
            let connection = self.network.connections;
            let now = self.now;
            let socket = Socket {
                connection,
                last_received: now,
                last_offer: 0,
                next_offer: now,
                arrivals: [0; Class::COUNT],
            };
            self.network.routes[from][to].socket = Some(socket);
            self.schedule_task(from, 0, ProcessTask::SignalWritable(to));
        }

        if agrees == [true; 2] {
            self.trace(|| format!("s{at} links to s{other}"));
        } else {
            for (from, to) in pairs {
                self.unlink(from, to);
            }
        }
    }

    /// Closes one end of a link, if it is open.
    pub(super) fn unlink(&mut self, at: usize, other: usize) {
        if self.close(at, other) {
            self.step(at, Input::Unlinked(self.machines[other].name));
        }
    }

    /// Closes the sockets of a process that has ended.
    pub(super) fn close_links(&mut self, at: usize) {
        (0..self.machines.len()).for_each(|other| _ = self.close(at, other));
    }

    pub(super) fn end_silent_links(&mut self, at: usize) {
        for other in 0..self.machines.len() {
            if let Some(socket) = &self.network.routes[at][other].socket
                && socket.last_received + SILENCE <= self.now
            {
                self.trace(|| {
                    format!("s{at} has received nothing from s{other}, and ends the link")
                });
                self.unlink(at, other);
            }
        }
    }

    /// Sends a message to the site `name`, if they are linked. A vote is also recorded for the checks, and may schedule
    /// a fault for the voter.
    pub(super) fn send(&mut self, from: usize, name: NodeName, message: Vec<u8>) {
        let Some(to) = self.machine_of(name) else {
            return;
        };
        let class = Class::of(&message);
        let delay = self.draw_latency();
        let Route {
            socket: Some(socket),
            congested_until,
            ..
        } = &mut self.network.routes[from][to]
        else {
            return;
        };

        let arrival = &mut socket.arrivals[class as usize];
        *arrival = (self.now + delay).max(*arrival);
        if class == Class::Data {
            *arrival = (*arrival).max(*congested_until);
        }
        let delay = *arrival - self.now;
        let connection = socket.connection;

        if class == Class::Heartbeat
            && let Some(Message::Raft {
                group,
                message: RaftMessage::Vote { voter, ballot, .. },
            }) = Message::decode(&message)
            && !ballot.is_pre_vote
        {
            self.trace(|| format!("s{from} votes for s{to} in term {}", ballot.term));
            let result = self.consensus.record_vote(group, voter, ballot);
            self.record_check(result);
            self.maybe_inject_after_vote(from, false);
        }

        self.schedule(
            delay,
            Action::Deliver(Packet {
                from,
                to,
                connection,
                message: Some(message),
            }),
        );
    }

    /// Delivers a packet that has arrived, or holds it back if its direction is blocked.
    pub(super) fn deliver(&mut self, packet: Packet) {
        let Packet { from, to, .. } = packet;
        if self.is_blocked(from, to) || !self.network.routes[from][to].held.is_empty() {
            self.network.routes[from][to].held.push_back(packet);
        } else {
            self.receive(packet);
        }
    }

    /// Makes all links of a site take its new frames soon.
    pub(super) fn wake_links(&mut self, at: usize) {
        (0..self.machines.len()).for_each(|to| self.wake_link(at, to, MIN_INTERVAL));
    }

    /// Makes the link to a site take a request or a result at once.
    pub(super) fn flush_link(&mut self, at: usize, name: NodeName) {
        if let Some(to) = self.machine_of(name) {
            self.wake_link(at, to, 0);
        }
    }

    /// Passes a `Writable` input for the link to `to` if one is due, and schedules the next.
    pub(super) fn signal_writable(&mut self, at: usize, to: usize) {
        let now = self.now;
        let name = self.machines[to].name;
        let socket = self.network.routes[at][to].socket.as_mut();
        let Some(socket) = socket.filter(|socket| socket.next_offer <= now) else {
            return;
        };

        socket.last_offer = now;
        socket.next_offer = now + HEARTBEAT_INTERVAL;
        self.schedule_task(at, HEARTBEAT_INTERVAL, ProcessTask::SignalWritable(to));
        self.step(at, Input::Writable(name, WRITABLE_BYTES));
        if !self.site(at).peer(name).is_none_or(Peer::is_idle) {
            self.wake_link(at, to, MIN_INTERVAL);
        }
    }

    /// Draws the latency of a packet, in milliseconds. It varies only while faults are active.
    pub(super) fn draw_latency(&mut self) -> u64 {
        let latency = self.timing.latency;
        if self.nemesis.is_active() {
            self.rng.u64(latency..=2 * latency)
        } else {
            latency
        }
    }

    /// Brings the next `Writable` input forward, to `interval` after the latest one.
    fn wake_link(&mut self, at: usize, to: usize, interval: u64) {
        let Some(socket) = &mut self.network.routes[at][to].socket else {
            return;
        };
        let time = self.now.max(socket.last_offer + interval);
        if time < socket.next_offer {
            socket.next_offer = time;
            self.schedule_task(at, time - self.now, ProcessTask::SignalWritable(to));
        }
    }

    /// Returns true if a direction is cut, or its receiver is suspended.
    fn is_blocked(&self, from: usize, to: usize) -> bool {
        self.network.routes[from][to].is_cut || self.machines[to].paused_until > self.now
    }

    fn receive(&mut self, packet: Packet) {
        let Packet {
            from,
            to,
            connection,
            message,
        } = packet;
        let socket = self.network.routes[to][from].socket.as_mut();
        match (
            socket.filter(|socket| socket.connection == connection),
            message,
        ) {
            (Some(socket), Some(message)) => {
                socket.last_received = self.now;
                self.step(to, Input::Received(self.machines[from].name, &message));
            }
            (Some(_), None) => {
                self.trace(|| format!("s{to} finds its link to s{from} closed"));
                self.unlink(to, from);
            }
            // The operating system resets a connection that it does not know.
            (None, Some(_)) => self.send_close(to, from, connection),
            (None, None) => {}
        }
    }

    /// Closes the socket of `at`, and sends a closing packet. Returns false if there is no socket.
    fn close(&mut self, at: usize, other: usize) -> bool {
        let Some(socket) = self.network.routes[at][other].socket.take() else {
            return false;
        };
        self.send_close(at, other, socket.connection);
        true
    }

    /// Sends a closing packet, unless the sender has lost power.
    fn send_close(&mut self, from: usize, to: usize, connection: u64) {
        if self.machines[from].has_power {
            let delay = self.draw_latency();
            self.schedule(
                delay,
                Action::Deliver(Packet {
                    from,
                    to,
                    connection,
                    message: None,
                }),
            );
        }
    }
}
