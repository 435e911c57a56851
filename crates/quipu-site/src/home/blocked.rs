//! Clients that wait for an element. The home of a key serves them in the order in which they came, whatever their sites.
//!
//! Each is an open [request](crate::home::requests). If its link ends, or the home moves, its site asks again.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Command, Replies, Reply, Wanted, lean, play};
use serde_bytes::ByteBuf;

use crate::Site;
use crate::home::executor::{Task, error};
use crate::site::{Effect, Now};
use crate::wal::Wal;

/// The waiting clients of a home.
#[derive(Default)]
pub(crate) struct Queue {
    last: u64,
    /// The clients in the order in which they came.
    waiting: BTreeMap<u64, Waiting>,
    /// The same by the number of the request.
    places: BTreeMap<(ReplicaId, u64), u64>,
    /// The same by the stored name of each key that has an element for them, and by what they want of it. A change of a key
    /// then costs the same however many clients it leaves waiting.
    keys: BTreeMap<Vec<u8>, BTreeMap<Wanted, BTreeSet<u64>>>,
    /// The keys whose clients are served once this site can decide.
    stalled: BTreeSet<Vec<u8>>,
}

struct Waiting {
    /// The incarnation and the number of the request: the serial number, if the incarnation is another site's.
    asked: (ReplicaId, u64),
    /// The incarnation has the results of all its requests before this number.
    before: u64,
    task: Task,
    /// The stored names of the keys, each with what the client wants of it.
    wanted: Vec<(Vec<u8>, Wanted)>,
}

impl Queue {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the place of the client that came last.
    pub(crate) const fn newest(&self) -> u64 {
        self.last
    }

    pub(crate) fn is_stalled(&self) -> bool {
        !self.stalled.is_empty()
    }

    pub(crate) fn has(&self, asked: (ReplicaId, u64)) -> bool {
        self.places.contains_key(&asked)
    }
}

impl Task {
    /// Returns the command if it waits for an element.
    pub(crate) fn waits(&self) -> Option<&'static Command> {
        let command = self.can_wait()?;
        command.waits(&self.arguments()).then_some(command)
    }

    /// Returns the keys for whose elements the task waits.
    pub fn sources(&self) -> Vec<&[u8]> {
        let (command, args) = (self.waits(), self.arguments());
        command.map(|command| command.sources(&args).map(|at| args[at]).collect()).unwrap_or_default()
    }

    /// Returns true if the task is a command that waits at the site of its client.
    pub(crate) fn waits_everywhere(&self) -> bool {
        self.can_wait().is_some_and(|command| !command.has_home())
    }

    fn can_wait(&self) -> Option<&'static Command> {
        #[cfg(test)]
        crate::home::requests::tests::count_work();
        let [args] = &self.commands[..] else { return None };
        Command::find(args).filter(|command| command.can_wait() && self.watched.is_none())
    }

    /// Returns the number of pieces that the only command takes from a stock.
    pub(crate) fn pieces(&self) -> Option<i64> {
        self.can_wait()?.pieces(&self.arguments())
    }

    /// Returns the arguments of the only command.
    fn arguments(&self) -> Vec<&[u8]> {
        self.commands.iter().take(1).flat_map(|args| &args[1..]).map(|arg| &arg[..]).collect()
    }
}

/// Returns true if a command that waits has found nothing.
pub(crate) fn is_null(reply: &[u8]) -> bool {
    // A null takes one byte, and other replies can be large.
    let mut replies = Replies::default();
    play(if reply.len() == 1 { reply } else { &[] }, &mut replies);
    replies.take() == [Reply::Null]
}

impl Site {
    /// Executes a command that waits for an element, if this site is the home and there is one. Otherwise returns the number of
    /// the request. [`Effect::Answer`] has its reply, and [`Site::abandon`] ends it.
    pub fn wait(&mut self, task: Task, now: Now) -> Result<Vec<u8>, u64> {
        let decides = self.decides() || task.waits_everywhere();
        let runs_here = self.is_home_for(&task) && decides && !self.is_loading();
        if runs_here {
            let reply = self.run(&task, &mut Vec::new());
            if !is_null(&reply) {
                return Ok(reply);
            }
            if let Some(refusal) = self.refuse_task(&task) {
                return Ok(refusal);
            }
        }
        if !self.has_room_for(&task) {
            return Ok(error(Task::NO_ROOM));
        }
        let number = self.begin_request(task.clone(), now);
        if runs_here {
            self.enqueue((self.store.id(), number), 0, task);
        }
        Err(number)
    }

    /// Returns the number of clients of all sites that wait here for elements.
    pub fn waiting_clients(&self) -> usize {
        self.queue.len()
    }

    /// Adds a client to the queue, unless it is there.
    pub(crate) fn enqueue(&mut self, asked: (ReplicaId, u64), before: u64, mut task: Task) {
        let Some(command) = task.waits().filter(|_| !self.queue.has(asked)) else { return };
        if self.store.select(task.database).is_err() {
            return;
        }
        if let Some(args) = self.store.with_places(command, &task.arguments()) {
            // The client waits for what comes after the present entries.
            task.commands[0].splice(1.., args.into_iter().map(ByteBuf::from));
        }
        let wanted = self.store.wanted(command, &task.arguments());
        self.store.select_all();
        self.queue.last += 1;
        self.add_waiting(self.queue.last, Waiting { asked, before, task, wanted });
    }

    fn add_waiting(&mut self, place: u64, waiting: Waiting) {
        let is_buyer = waiting.task.pieces().is_some();
        for (name, wanted) in &waiting.wanted {
            if is_buyer {
                self.await_pieces(name);
            }
            self.store.await_key(name);
            self.queue.keys.entry(name.clone()).or_default().entry(wanted.clone()).or_default().insert(place);
        }
        self.queue.places.insert(waiting.asked, place);
        self.queue.waiting.insert(place, waiting);
    }

    /// Removes a client from the queue, if it is there.
    pub(crate) fn dequeue(&mut self, asked: (ReplicaId, u64)) {
        if let Some(place) = self.queue.places.get(&asked) {
            self.take_waiting(*place);
        }
    }

    fn take_waiting(&mut self, place: u64) -> Option<Waiting> {
        let waiting = self.queue.waiting.remove(&place)?;
        self.queue.places.remove(&waiting.asked);
        for (name, wanted) in &waiting.wanted {
            self.store.end_wait(name);
            let Some(kinds) = self.queue.keys.get_mut(name) else { continue };
            if kinds.get_mut(wanted).is_some_and(|places| places.remove(&place) && places.is_empty()) {
                kinds.remove(wanted);
            }
            if kinds.is_empty() {
                self.queue.keys.remove(name);
                self.queue.stalled.remove(name);
            }
        }
        Some(waiting)
    }

    /// Removes the clients for which `stays` is false.
    fn retain_waiting(&mut self, stays: impl Fn(&Self, &Waiting) -> bool) {
        let gone = self.queue.waiting.iter().filter(|(_, waiting)| !stays(self, waiting));
        for place in gone.map(|(place, _)| *place).collect::<Vec<_>>() {
            self.take_waiting(place);
        }
    }

    /// Forgets the waiting clients of a site whose link has ended.
    pub(crate) fn unlink_waiting(&mut self, name: NodeName) {
        self.retain_waiting(|_, waiting| waiting.asked.0.node != name);
    }

    /// Forgets the waiting clients for whom another site decides since a move. Their sites ask that one.
    pub(crate) fn pass_waiting_on(&mut self) {
        self.retain_waiting(|site, waiting| site.is_home_for(&waiting.task));
    }

    /// Serves the waiting clients for whom there are elements now.
    pub fn serve_waiting(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        self.serve_ready(out);
        self.commit_new_results(wal, now);
    }

    /// Does the same, and leaves the commit of the results to the caller.
    pub(crate) fn serve_ready(&mut self, out: &mut Vec<Effect>) {
        while self.decides()
            && let Some(name) = self.queue.stalled.pop_first()
        {
            self.store.note_ready(&name);
        }
        while self.store.has_ready() && !self.is_loading() {
            if self.store.take_swapped() {
                self.follow_databases();
            }
            for name in self.store.take_ready() {
                self.serve_key(&name, out);
            }
        }
    }

    /// Lets clients wait for the keys that their databases have after `SWAPDB`. They keep their places.
    fn follow_databases(&mut self) {
        for place in self.queue.waiting.keys().copied().collect::<Vec<_>>() {
            let Some(mut waiting) = self.take_waiting(place) else { continue };
            if let (Some(command), Ok(())) = (waiting.task.waits(), self.store.select(waiting.task.database))
            {
                waiting.wanted = self.store.wanted(command, &waiting.task.arguments());
                self.store.select_all();
            }
            let names: Vec<Vec<u8>> = waiting.wanted.iter().map(|(name, _)| name.clone()).collect();
            self.add_waiting(place, waiting);
            for name in &names {
                self.store.note_ready(name);
            }
        }
    }

    /// Serves the clients that wait for what a key has, in the order in which they came.
    fn serve_key(&mut self, name: &[u8], out: &mut Vec<Effect>) {
        let kinds = self.queue.keys.get(name).into_iter().flatten();
        let firsts = kinds.filter_map(|(wanted, places)| Some((*places.first()?, wanted.clone())));
        let mut firsts: BTreeSet<(u64, Wanted)> = lean::collect(firsts);
        while let Some((place, wanted)) = firsts.pop_first() {
            #[cfg(test)]
            crate::home::requests::tests::count_work();
            if !self.store.offers(name, &wanted) {
                continue;
            }
            // `XREAD` decides nothing, unless its key has a home.
            let only_reads = |Waiting { task, .. }: &Waiting| {
                task.waits().is_some_and(|command| !command.writes) && self.home_of(task).is_none()
            };
            if !self.decides() && !self.queue.waiting.get(&place).is_some_and(only_reads) {
                self.queue.stalled.insert(name.to_vec());
                continue;
            }
            if let Some(waiting) = self.take_waiting(place) {
                self.serve(waiting, self.store.lost(name, &wanted), out);
            }
            let next = self.queue.keys.get(name).and_then(|kinds| kinds.get(&wanted)?.first());
            firsts.extend(next.map(|place| (*place, wanted)));
        }
    }

    /// Executes the command of a client that has waited, or replies with the error `lost`.
    fn serve(&mut self, waiting: Waiting, lost: Option<&str>, out: &mut Vec<Effect>) {
        let Waiting { asked, before, task, .. } = waiting;
        if asked.0 == self.store.id() {
            if !self.is_home_for(&task) {
                return;
            }
        } else if self.store.is_answered(asked.0, asked.1) || !self.runs_for_others(&task) {
            return;
        } else if lost.is_none() && self.is_congested(asked.0.node) {
            return self.postpone(asked, before, task);
        }
        let reply = lost.map_or_else(|| self.run(&task, out), error);
        self.reply(asked, before, reply, out);
    }

    /// Replies to a client that has waited. Returns true if it is one of another site.
    fn reply(&mut self, asked: (ReplicaId, u64), before: u64, reply: Vec<u8>, out: &mut Vec<Effect>) -> bool {
        if asked.0 == self.store.id() {
            self.end_own(asked.1, reply, out);
            return false;
        }
        self.answer(asked, before, &reply);
        true
    }

    /// Does the same for the client at a place of the queue, which waits no longer.
    pub(crate) fn end_wait(&mut self, place: u64, reply: Vec<u8>, out: &mut Vec<Effect>) -> bool {
        self.take_waiting(place)
            .is_some_and(|Waiting { asked, before, .. }| self.reply(asked, before, reply, out))
    }

    /// Returns the clients that wait for pieces of a stock, each with its place and the number of pieces.
    pub(crate) fn buyers(&self, name: &[u8]) -> Vec<(u64, i64)> {
        let places = self.queue.keys.get(name).into_iter().flat_map(BTreeMap::values).flatten();
        let buyer = |place: &u64| Some((*place, self.queue.waiting.get(place)?.task.pieces()?));
        let mut buyers: Vec<_> = places.filter_map(buyer).collect();
        lean::sort(&mut buyers);
        buyers
    }

    /// Returns the error for a buyer, if no other site could have more.
    fn refuse_task(&mut self, task: &Task) -> Option<Vec<u8>> {
        let wanted = task.pieces()?;
        self.store.select(task.database).ok()?;
        let name = self.store.name_of(&task.key).into_owned();
        self.store.select_all();
        self.refuse_at_once(&name, wanted)
    }
}
