//! The connections between sites. As with TCP, a connection loses nothing until it ends.
//!
//! A cut direction holds its packets back. Each end notices by itself that the connection is over: from a closing
//! packet, or after five seconds of silence. Within a connection, only messages of the same [`Class`] keep their order.
//!
//! The sites do not rely on this for their data, so some profiles also lose, repeat and reorder single messages.

use std::collections::{BTreeMap, VecDeque};

use quipu_crdt::NodeName;
use quipu_site::{Backlog, Class, Input, Intake, Message, Peer, RaftMessage};

use super::{Cluster, Event, Task};
use crate::faults::flaky_links::FlakyLinks;

/// The silence after which a link ends, in milliseconds.
const SILENCE: u64 = 5000;

/// The shortest time between two `Writable` inputs of a link, in milliseconds. Requests do not wait for it.
pub(super) const MIN_INTERVAL: u64 = 2;

/// The chunks of a snapshot that fit in the room of one `Writable` input. A snapshot needs several inputs.
const CHUNKS_PER_BATCH: usize = 4;

#[derive(Default)]
pub(crate) struct Network {
    /// The directions, by sender and receiver.
    routes: Vec<Vec<Route>>,
    connections: u64,
    /// The machines whose links keep breaking.
    pub(crate) flaky: BTreeMap<usize, FlakyLinks>,
    /// The size of all messages that were sent over links, in bytes.
    pub(crate) traffic: usize,
}

/// One direction between two machines.
#[derive(Default)]
struct Route {
    /// The sender's end of the connection.
    socket: Option<Socket>,
    is_cut: bool,
    /// The time until which the connection is so slow that no message arrives, although it stays open.
    delayed_until: u64,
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

pub(crate) struct Packet {
    from: usize,
    to: usize,
    connection: u64,
    /// `None` closes the connection.
    message: Option<Vec<u8>>,
}

impl Network {
    pub(super) fn add_machine(&mut self) {
        self.routes.push(Vec::new());
        let count = self.routes.len();
        for routes in &mut self.routes {
            routes.resize_with(count, Route::default);
        }
    }

    /// Delays the frames that a machine sends.
    pub(crate) fn congest(&mut self, from: usize, until: u64) {
        self.routes[from]
            .iter_mut()
            .for_each(|route| route.congested_until = until);
    }

    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.routes[from][to].is_cut = true;
    }

    pub(crate) fn is_linked(&self, from: usize, to: usize) -> bool {
        self.routes[from][to].socket.is_some()
    }

    pub(crate) fn has_cuts(&self) -> bool {
        self.routes.iter().flatten().any(|route| route.is_cut) || !self.flaky.is_empty()
    }

    pub(super) fn has_connection(&self, at: usize) -> bool {
        self.routes[at].iter().any(|route| route.socket.is_some())
    }

    /// Returns true if a machine is cut off from all others.
    pub(crate) fn is_isolated(&self, at: usize) -> bool {
        let mut routes = self.routes[at].iter().enumerate();
        self.routes.len() > 1 && routes.all(|(to, route)| to == at || route.is_cut)
    }
}

impl Cluster {
    /// Cuts all directions between a group of machines and the others, and heals the rest.
    pub(crate) fn partition(&mut self, group: &[usize]) {
        for (from, routes) in self.network.routes.iter_mut().enumerate() {
            for (to, route) in routes.iter_mut().enumerate() {
                route.is_cut = group.contains(&from) != group.contains(&to);
            }
        }
        self.release_packets();
    }

    /// Like [`Cluster::partition`], but both ends of each cut link notice at once that it is over.
    pub(crate) fn disconnect(&mut self, group: &[usize]) {
        let others = self.machines_where(|at| !group.contains(&at));
        for (at, other) in group
            .iter()
            .flat_map(|at| others.iter().map(move |to| (*at, *to)))
        {
            self.unlink(at, other);
            self.unlink(other, at);
        }
        self.partition(group);
    }

    /// Ends all cuts, delays and flaky links.
    pub(crate) fn heal(&mut self) {
        self.network.flaky.clear();
        for route in self.network.routes.iter_mut().flatten() {
            route.delayed_until = route.delayed_until.min(self.now);
        }
        self.partition(&[]);
    }

    /// Holds the messages of one direction back for some time.
    pub(crate) fn delay(&mut self, from: usize, to: usize, millis: u64) {
        self.trace(|| format!("messages from s{from} to s{to} wait for {millis} ms"));
        self.network.routes[from][to].delayed_until = self.now + millis;
        self.later(millis, Self::release_packets);
    }

    /// Returns true while a [delay](Self::delay) holds back messages from or to a site, and for `millis` afterwards.
    pub(crate) fn is_delayed(&self, at: usize, millis: u64) -> bool {
        let routes = &self.network.routes;
        let mut own = routes[at].iter().chain(routes.iter().map(|from| &from[at]));
        own.any(|route| self.now < route.delayed_until + millis)
    }

    /// Delivers the packets that nothing holds back any more.
    pub(crate) fn release_packets(&mut self) {
        for from in 0..self.machines.len() {
            for to in 0..self.machines.len() {
                self.release_route(from, to);
            }
        }
    }

    /// Completes a handshake at once, if both sites can be reached and agree. Does nothing if either end is still open.
    pub(crate) fn connect(&mut self, at: usize, other: usize) {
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
            self.schedule_task(from, 0, Task::FillLink(to));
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
    pub(crate) fn unlink(&mut self, at: usize, other: usize) {
        if self.close(at, other) {
            self.step(at, Input::Unlinked(self.machines[other].name));
        }
    }

    /// Closes the sockets of a process that has ended.
    pub(crate) fn close_links(&mut self, at: usize) {
        (0..self.machines.len()).for_each(|other| _ = self.close(at, other));
    }

    pub(crate) fn end_silent_links(&mut self, at: usize) {
        for other in 0..self.machines.len() {
            let delayed_until = self.network.routes[other][at].delayed_until;
            if let Some(socket) = &self.network.routes[at][other].socket
                && socket.last_received.max(delayed_until) + SILENCE <= self.now
            {
                self.trace(|| {
                    format!("s{at} has received nothing from s{other}, and ends the link")
                });
                self.unlink(at, other);
            }
        }
    }

    /// Sends a message to the site `name`, if they are linked.
    pub(super) fn send(&mut self, from: usize, name: NodeName, message: Vec<u8>) {
        let message = match self.sabotage {
            Some(sabotage) => sabotage.tamper(message, self.machines[from].name.as_str()),
            None => Some(message),
        };
        let Some((to, message)) = self.machine_of(name).zip(message) else {
            return;
        };
        if self.machines[from].is_read_only {
            return self.send_without_link(to, message);
        }
        if !self.network.is_linked(from, to) {
            return;
        }

        self.network.traffic += message.len();
        self.check_sent(from, to, &message);
        // A snapshot needs a connection that keeps order and loses nothing.
        if !self.is_lossy() || is_part_of_snapshot(&message) {
            let delay = self.draw_ordered_latency(from, to, &message);
            return self.transmit(from, to, delay, message);
        }

        for _ in 0..self.draw(&[0, 1, 1, 1, 1, 1, 1, 2]) {
            let delay = self.rng.u64(..=4 * self.timing.latency);
            self.transmit(from, to, delay, message.clone());
        }
    }

    /// Returns true while single messages get lost.
    pub(super) const fn is_lossy(&self) -> bool {
        self.profile.loses_messages && self.nemesis.is_active()
    }

    /// Delivers a packet that has arrived, or holds it back if its direction is blocked.
    pub(crate) fn deliver(&mut self, packet: Packet) {
        let Packet { from, to, .. } = packet;
        self.network.routes[from][to].held.push_back(packet);
        self.release_route(from, to);
    }

    fn release_route(&mut self, from: usize, to: usize) {
        while !self.is_blocked(from, to)
            && let Some(packet) = self.network.routes[from][to].held.pop_front()
        {
            self.receive(packet);
        }
    }

    /// Makes each link of a site take its new frames, `interval` after its latest batch.
    pub(crate) fn wake_links(&mut self, at: usize, interval: u64) {
        (0..self.machines.len()).for_each(|to| self.wake_link(at, to, interval));
    }

    /// Makes the link to a site take a request or a result at once.
    pub(crate) fn flush_link(&mut self, at: usize, name: NodeName) {
        if let Some(to) = self.machine_of(name) {
            self.wake_link(at, to, 0);
        }
    }

    /// Passes a `Writable` input for the link to `to` if one is due, and schedules the next.
    pub(crate) fn fill_link(&mut self, at: usize, to: usize) {
        let now = self.now;
        let name = self.machines[to].name;
        let socket = self.network.routes[at][to].socket.as_mut();
        let Some(socket) = socket.filter(|socket| socket.next_offer <= now) else {
            return;
        };

        socket.last_offer = now;
        socket.next_offer = now + self.profile.tick;
        self.schedule_task(at, self.profile.tick, Task::FillLink(to));
        let room = CHUNKS_PER_BATCH * self.profile.chunk;
        let next_offer = now + self.profile.tick;
        let flaky = self.network.flaky.get(&to);
        let backlog = Backlog {
            has_data: flaky.is_some_and(|links| links.is_busy(next_offer)),
            has_requests: false,
        };
        self.drive(at, |host, cx| {
            host.fill_link(name, room, backlog, cx);
        });
        if !self.site(at).peer(name).is_none_or(Peer::is_idle) {
            self.wake_link(at, to, MIN_INTERVAL);
        }
    }

    /// Draws the latency of a packet, in milliseconds. It varies only while faults are active.
    pub(crate) fn draw_latency(&mut self) -> u64 {
        let latency = self.timing.latency;
        if self.nemesis.is_active() {
            self.rng.u64(latency..=2 * latency)
        } else {
            latency
        }
    }

    /// Draws the latency of a message that must not overtake earlier ones of its class.
    fn draw_ordered_latency(&mut self, from: usize, to: usize, message: &[u8]) -> u64 {
        let class = Class::of(message);
        let mut arrival = self.now + self.draw_latency();
        let route = &mut self.network.routes[from][to];
        if class == Class::Data {
            arrival = arrival.max(route.congested_until);
            if let Some(links) = self.network.flaky.get_mut(&to) {
                arrival = arrival.max(links.enqueue(message.len(), self.now));
            }
        }

        let socket = route.socket.as_mut().expect("the sites are linked");
        let latest = &mut socket.arrivals[class as usize];
        *latest = arrival.max(*latest);
        *latest - self.now
    }

    fn transmit(&mut self, from: usize, to: usize, delay: u64, message: Vec<u8>) {
        let socket = self.network.routes[from][to].socket.as_ref();
        let packet = Packet {
            from,
            to,
            connection: socket.expect("the sites are linked").connection,
            message: Some(message),
        };
        self.schedule(delay, Event::Deliver(packet));
    }

    /// Sends the request of a read replica, which travels through NATS and names no sender.
    fn send_without_link(&mut self, to: usize, message: Vec<u8>) {
        let delay = self.draw_latency();
        self.later(delay, move |cluster| {
            if cluster.is_awake(to) {
                cluster.step(to, Input::Received(NodeName::new(""), &message));
            }
        });
    }

    /// Checks that the receiver's release can read a frame. A vote is recorded, and may cause a fault of the voter.
    fn check_sent(&mut self, from: usize, to: usize, message: &[u8]) {
        match Message::decode(message) {
            Some(Message::Frame(frame)) if frame.first() > Some(&self.machines[to].format) => {
                self.fail(format!("s{to} cannot read what s{from} sends"));
            }
            Some(Message::Raft {
                group,
                message: RaftMessage::Vote { voter, ballot, .. },
            }) if !ballot.is_pre_vote => {
                self.trace(|| format!("s{from} votes for s{to} in term {}", ballot.term));
                let result = self.consensus.record_vote(group, voter, ballot);
                self.record_check(result);
                self.maybe_inject_after_vote(from, false);
            }
            _ => {}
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
            self.schedule_task(at, time - self.now, Task::FillLink(to));
        }
    }

    /// Returns true if a direction is cut or delayed, or its receiver does not read: it is suspended, or the next
    /// message must wait for its disk.
    fn is_blocked(&self, from: usize, to: usize) -> bool {
        let route = &self.network.routes[from][to];
        let receiver = &self.machines[to];
        let next = route
            .held
            .front()
            .and_then(|packet| packet.message.as_ref());
        let awaits_disk = receiver
            .host
            .as_ref()
            .zip(next)
            .is_some_and(|(host, next)| host.intake(next) == Intake::Wait);
        let is_down = [from, to]
            .iter()
            .filter_map(|at| self.network.flaky.get(at))
            .any(|links| links.is_down(self.now));
        route.is_cut
            || is_down
            || route.delayed_until.max(receiver.paused_until) > self.now
            || awaits_disk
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
                if Class::of(&message) == Class::Data && self.breaks_flaky_links(to, message.len())
                {
                    return;
                }
                if self.host(to).intake(&message) == Intake::Deliver {
                    self.step(to, Input::Received(self.machines[from].name, &message));
                }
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
                Event::Deliver(Packet {
                    from,
                    to,
                    connection,
                    message: None,
                }),
            );
        }
    }
}

fn is_part_of_snapshot(message: &[u8]) -> bool {
    matches!(
        Message::decode(message),
        Some(Message::SnapshotPart(_) | Message::Transfer(..))
    )
}
