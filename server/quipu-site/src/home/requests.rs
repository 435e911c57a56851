//! The open requests of this site's clients: queueing, retransmission, timeouts and cancellation.
//!
//! A request has two ids. The host knows it by its *number*. It gets a *serial number* when it is first sent, and homes
//! deduplicate by that one.
//!
//! Each home has a [`RequestQueue`]. A *recall* withdraws the requests of all blocked clients when
//! the site stops. A key is *watched by version* if the home searches the frames that this site had not seen for
//! changes of it: see `watch.rs`. A *held* request is in no queue, because this site may answer it: see `election/reads.rs`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{ELECTED, Store};
use serde_bytes::Bytes;

use super::blocked::Blocked;
use super::executor::put_back;
use super::previews::Previews;
use super::routing::{home_of, home_of_key};
use super::scripts::LinkScripts;
use super::watch::{self, versioned_keys};
use crate::protocol::{Effect, Message, MonotonicTime, Now, Outcome, Task};
use crate::replica::{Cx, Replica};
use crate::replication::{Peers, max_silence};

/// The timeout of a non-blocking request, in milliseconds. It restarts at each result of an earlier request to its
/// home.
const TIMEOUT: u64 = 10_000;

/// Size of a message at which further requests wait for the next one, in bytes.
const MAX_BATCH: usize = 1 << 20;

/// Maximum size of all [previews](Previews), in bytes. A preview is this site's own reply to a read, which the home's
/// result leaves out if it is the same. Beyond this size, results contain the full replies of reads.
const MAX_PREVIEWS: usize = 64 << 20;

/// Time after which a request is sent again, in milliseconds.
const RESEND_AFTER: u64 = 1000;

/// Time after which the request of a blocked client is sent again, in milliseconds.
pub(super) const RESEND_BLOCKED_AFTER: u64 = 10_000;

/// The retransmission delay grows by 1 ms for this many bytes of a request, since a large request takes long on a
/// slow link.
pub(super) const BYTES_PER_MILLISECOND: usize = 16;

/// Time between two scans for requests to send again, in milliseconds.
const SCAN_INTERVAL: u64 = 250;

/// Maximum number of requests that one scan retransmits: first for non-blocking requests, then for blocking requests.
/// A link loses nothing until it ends, so retransmission is only a safeguard. Its traffic must not grow with the
/// number of clients.
const MAX_RESENDS: [usize; 2] = [16, 1];

/// The open requests, by the host's numbers. Ending one takes its client out of [`Blocked`].
#[derive(Default)]
pub(crate) struct Requests {
    open: BTreeMap<u64, Request>,
    last: u64,
    /// The size of the open requests, in bytes.
    bytes: usize,
    /// The size of their previews, in bytes.
    preview_bytes: usize,
    /// The request numbers of the sent, open requests, by serial number. Every serial number eventually gets a
    /// result, so the ranges of answered numbers that all sites store have no permanent gaps.
    sent: BTreeMap<u64, u64>,
    last_serial: u64,
    /// The requests that can time out: those that neither block nor are withdrawn, and the rerouted ones.
    timed: BTreeSet<u64>,
    /// The open requests by home. The entry for this site has the requests that it must decide itself.
    queues: BTreeMap<NodeName, RequestQueue>,
    /// The incarnation that has opened the requests.
    incarnation: Option<ReplicaId>,
    /// The number of the last request before the latest recall.
    last_recalled: u64,
    /// The number of forced moves when the requests were last assigned to homes.
    forced_moves: u64,
    /// The held requests, each with the previous request of its connection.
    held: BTreeMap<u64, Option<u64>>,
    /// The last held request, if no read round covers it yet.
    new_read: Option<u64>,
}

/// A held request.
pub(crate) struct HeldRead {
    pub(crate) number: u64,
    pub(crate) task: Arc<Task>,
    /// True if the earlier requests of its connection have ended.
    pub(crate) is_next: bool,
}

/// A request of this site.
struct Request {
    task: Arc<Task>,
    /// The size of the task, in bytes.
    size: usize,
    /// The time from which [`TIMEOUT`] counts.
    since: MonotonicTime,
    /// The latest time at which the home was reachable.
    reachable_at: MonotonicTime,
    /// The site in whose queue the request is.
    home: NodeName,
    /// The home to which it was sent last.
    sent_to: Option<NodeName>,
    /// The number by which homes know the request, once it was sent.
    serial: Option<u64>,
    /// The time at which it is sent again.
    resend_at: MonotonicTime,
    /// True if the client is blocked until there is an element. Such a request does not time out here.
    is_blocking: bool,
    /// `None` while the home should execute the request.
    withdrawal: Option<Withdrawal>,
    /// The number of changes of each key that is watched by version, when the request began.
    changes: Vec<u64>,
    previews: Previews,
}

/// The reason for which a home must not execute a request any more.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Withdrawal {
    /// The blocking timeout has expired. The client still gets an element that is in transit, or an empty reply.
    TimedOut,
    /// The site is stopping. The client still gets an element that is in transit, and otherwise no reply.
    Recalled,
    /// The command needs no home in its key's new mode. It runs at this site, unless the home has run it already.
    Rerouted,
    /// The client has gone, or has got a failure from `time_out`. Elements in transit are put back.
    Cancelled,
}

impl Request {
    /// Returns true if the client waits for an element, or for units of a stock.
    const fn is_waiting(&self) -> bool {
        self.is_blocking && matches!(self.withdrawal, None | Some(Withdrawal::Rerouted))
    }

    /// Returns true if a client waits for the reply of a command that does not block, or of a sale.
    fn must_run_once(&self) -> bool {
        if self.is_blocking {
            self.is_waiting() && self.task.units().is_some()
        } else {
            self.withdrawal.is_none()
        }
    }

    /// Returns the task to run or send, or `None` if the request is withdrawn. If a key that it watches by version has
    /// changed here since it was opened, the task is marked to abort.
    fn current_task(&self, store: &Store) -> Option<Arc<Task>> {
        if self.withdrawal.is_some() {
            return None;
        }

        let mut task = Arc::clone(&self.task);
        let changes = versioned_keys(&self.task).map(|name| store.watches.changes_of(name));
        if !changes.eq(self.changes.iter().copied()) {
            watch::apply_version_check(Arc::make_mut(&mut task), false);
        }
        Some(task)
    }
}

impl Requests {
    /// Opens a request, and returns its number.
    pub(crate) fn open(
        &mut self,
        task: Arc<Task>,
        store: &mut Store,
        replica: &Replica,
        now: Now,
    ) -> u64 {
        let number = self.add(task, store.id().node, store, now);
        self.schedule(number, store, replica);
        number
    }

    /// Adds a request that is in no queue yet, and returns its number.
    fn add(&mut self, mut task: Arc<Task>, home: NodeName, store: &mut Store, now: Now) -> u64 {
        if task
            .watched
            .as_ref()
            .is_some_and(|watched| !watched.is_empty())
        {
            watch::add_versions(Arc::make_mut(&mut task));
        }

        self.incarnation = Some(store.id());
        self.last += 1;
        let size = task.size();
        self.bytes += size;
        let request = Request {
            size,
            since: now.monotonic,
            reachable_at: now.monotonic,
            home,
            sent_to: None,
            serial: None,
            resend_at: MonotonicTime::ZERO,
            is_blocking: task.blocking_command().is_some(),
            withdrawal: None,
            previews: Previews::default(),
            changes: versioned_keys(&task)
                .map(|name| store.watches.watch(name))
                .collect(),
            task,
        };

        if !request.is_blocking {
            self.timed.insert(self.last);
        }
        self.open.insert(self.last, request);
        self.last
    }

    /// Queues a cancellation for the home, or closes the request if it was never sent.
    pub(crate) fn withdraw(
        &mut self,
        number: u64,
        reason: Withdrawal,
        blocked: &mut Blocked,
        store: &mut Store,
        replica: &Replica,
    ) {
        let Some(request) = self.open.get_mut(&number) else {
            return;
        };
        if request.serial.is_none() {
            self.close(number, blocked, store);
        } else if request.withdrawal != Some(Withdrawal::Cancelled) {
            request.withdrawal = Some(reason);
            self.timed.remove(&number);
            blocked.remove((store.id(), number), store);
            self.schedule(number, store, replica);
        }
    }

    /// Withdraws the requests of all clients that wait for an element.
    pub(crate) fn recall(&mut self, blocked: &mut Blocked, store: &mut Store, replica: &Replica) {
        self.last_recalled = self.last;
        let waiting = self.open.iter().filter(|(_, request)| request.is_waiting());
        for number in waiting.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.withdraw(number, Withdrawal::Recalled, blocked, store, replica);
        }
    }

    /// Puts all requests into the queues of their present homes.
    ///
    /// After a forced move, the new home cannot know whether the previous one has run a request. Such a request ends with
    /// an unknown outcome, unless its client waits for an element.
    pub(super) fn reschedule(&mut self, blocked: &mut Blocked, cx: &mut Cx<'_>) {
        let forced_moves = cx.store.homes.forced_moves();
        let is_forced = std::mem::replace(&mut self.forced_moves, forced_moves) != forced_moves;

        for number in self.open.keys().copied().collect::<Vec<_>>() {
            self.reroute_if_local(number, blocked, cx);
            self.schedule(number, cx.store, cx.replica);

            let request = &self.open[&number];
            let may_run_twice =
                is_forced && request.sent_to.is_some_and(|home| home != request.home);
            if may_run_twice && request.must_run_once() {
                self.withdraw(number, Withdrawal::Cancelled, blocked, cx.store, cx.replica);
                cx.out.push(Effect::Answer(number, Outcome::Unknown));
            }
        }
    }

    /// Queues all sent requests for a home again, for its next link.
    pub(crate) fn unlink(&mut self, home: NodeName) {
        let Some(RequestQueue {
            unsent,
            resends,
            scripts,
            ..
        }) = self.queues.get_mut(&home)
        else {
            return;
        };
        *scripts = LinkScripts::default();
        unsent.extend(
            std::mem::take(resends)
                .into_iter()
                .flatten()
                .map(|(_, number)| number),
        );
    }

    /// Sends a home one message with due requests, up to [`MAX_BATCH`].
    pub(super) fn send(&mut self, home: NodeName, cx: &mut Cx<'_>) {
        let incarnation = cx.store.id();
        let Some(queue) = self.queues.get_mut(&home) else {
            return;
        };
        if !queue.prepare(incarnation, cx.now.monotonic) {
            return;
        }

        let mut requests = Vec::new();
        let mut size = 0;
        while size < MAX_BATCH
            && let Some((serial, task)) = self.next_to_send(home, cx)
        {
            size += task.size();
            requests.push((serial, task));
        }

        let needs_full_version = requests
            .iter()
            .any(|(_, task)| versioned_keys(task).next().is_some());
        let version = if needs_full_version {
            cx.store.abridged_version().encode()
        } else {
            cx.store.frontier().encode()
        };
        let version = Bytes::new(&version);

        let digests = |(serial, _): &(u64, _)| {
            let digests = self.open.get(self.sent.get(serial)?)?.previews.digests();
            (!digests.is_empty()).then_some((*serial, digests))
        };
        let previews: Vec<_> = requests.iter().filter_map(digests).collect();

        let requests = requests
            .iter()
            .map(|(serial, task)| (*serial, Cow::Borrowed(&**task)))
            .collect();
        let mut message = Message::Requests {
            incarnation,
            version,
            before: self.first_unanswered_serial(),
            requests,
        }
        .encode();
        if home.as_str() == ELECTED && !previews.is_empty() {
            // The encoding of an existing message never changes, so the digests are appended after it.
            message.extend(postcard::to_vec(&previews).unwrap_or_default());
        }
        cx.out.push(Effect::Send(home, message.into()));
    }

    /// Returns true if requests for a home wait to be sent.
    pub(crate) fn has_unsent(&self, home: NodeName) -> bool {
        self.queues
            .get(&home)
            .is_some_and(|queue| !queue.unsent.is_empty())
    }

    /// Takes the next request whose home is this site, with its task unless it is withdrawn.
    pub(super) fn next_own(&mut self, store: &Store) -> Option<(u64, Option<Task>)> {
        let number = self.queues.get_mut(&store.id().node)?.unsent.pop_first()?;
        let task = self.open.get(&number)?.current_task(store);
        Some((number, task.map(Arc::unwrap_or_clone)))
    }

    /// Ends the requests whose results have arrived in the frames of their homes. If the store has a new incarnation,
    /// first ends all open requests with an unknown outcome.
    pub(super) fn take_results(&mut self, blocked: &mut Blocked, cx: &mut Cx<'_>) {
        if self.incarnation != Some(cx.store.id()) {
            // A snapshot has replaced the store, and the results would go to the previous incarnation.
            while let Some(number) = self.open.keys().next().copied() {
                let request = self.close(number, blocked, cx.store);
                if request.is_some_and(|request| request.withdrawal != Some(Withdrawal::Cancelled))
                {
                    cx.out.push(Effect::Answer(number, Outcome::Unknown));
                }
            }
            self.incarnation = Some(cx.store.id());
        }

        for (serial, reply) in cx.store.answers.take_results() {
            if let Some(number) = self.sent.get(&serial) {
                cx.store.tracking.record_request(serial, *number);
                self.end(*number, reply, blocked, cx);
            }
        }
    }

    /// Ends a request that this site has run itself.
    pub(super) fn end_own(
        &mut self,
        number: u64,
        reply: Vec<u8>,
        blocked: &mut Blocked,
        cx: &mut Cx<'_>,
    ) {
        // The site that was first asked can become the home again, and must not run the request a second time. It
        // needs no reply.
        if let Some(serial) = self.open.get(&number).and_then(|request| request.serial) {
            cx.store
                .answer(cx.store.id(), serial, self.first_unanswered_serial(), &[]);
        }
        self.end(number, reply, blocked, cx);
    }

    /// Answers with a failure the requests that have timed out, or whose home has been unreachable for `max_silence`.
    /// One that was sent stays open until the home has confirmed its cancellation.
    pub(super) fn time_out(&mut self, blocked: &mut Blocked, peers: &Peers, cx: &mut Cx<'_>) {
        let now = cx.now.monotonic;
        for number in self.timed.iter().copied().collect::<Vec<_>>() {
            let Some(request) = self.open.get_mut(&number) else {
                continue;
            };

            let silence = peers.silence_of(request.home.as_str(), cx.store);
            request.reachable_at = request
                .reachable_at
                .max(silence.map_or(MonotonicTime::ZERO, |silence| now.before(silence)));
            if let Some(queue) = self.queues.get(&request.home) {
                let (last_number, time) = queue.last_result;
                // The home is working through a pipeline, so the timeout starts at its latest result.
                if last_number < number {
                    request.since = request.since.max(time);
                }
            }

            if now.since(request.reachable_at) >= max_silence(request.home.as_str())
                || now.since(request.since) >= TIMEOUT
            {
                let outcome = match request.serial {
                    Some(_) => Outcome::Unknown,
                    None => Outcome::Refused(request.home.to_string()),
                };
                self.withdraw(number, Withdrawal::Cancelled, blocked, cx.store, cx.replica);
                cx.out.push(Effect::Answer(number, outcome));
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) const fn preview_bytes(&self) -> usize {
        self.preview_bytes
    }

    pub(crate) fn home_of(&self, number: u64) -> Option<NodeName> {
        self.open.get(&number).map(|request| request.home)
    }

    /// Returns the homes of the open requests from before the latest recall.
    pub(crate) fn undrained(&self) -> impl Iterator<Item = NodeName> {
        self.open
            .range(..=self.last_recalled)
            .map(|(_, request)| request.home)
    }

    /// Returns the home, the serial number and the task of each open request that was sent.
    pub(super) fn sent(&self) -> impl Iterator<Item = (NodeName, u64, &Task)> {
        self.open
            .values()
            .filter_map(|request| Some((request.home, request.serial?, &*request.task)))
    }

    /// Returns the serial number below which all requests have their results.
    fn first_unanswered_serial(&self) -> u64 {
        self.sent
            .keys()
            .next()
            .copied()
            .unwrap_or(self.last_serial + 1)
    }

    /// Withdraws a sent pop or sale that no longer needs its home. The client fails if the home does not answer in time.
    fn reroute_if_local(&mut self, number: u64, blocked: &mut Blocked, cx: &mut Cx<'_>) {
        let Some(request) = self.open.get_mut(&number) else {
            return;
        };
        let is_at_home = request.serial.is_some() && request.withdrawal.is_none();
        if !is_at_home || home_of(&request.task, cx.store, cx.replica).is_some() {
            return;
        }
        // A read may run twice.
        if !request.task.blocking_command().is_some_and(|it| it.writes) {
            return;
        }

        request.since = cx.now.monotonic;
        request.reachable_at = cx.now.monotonic;
        self.withdraw(number, Withdrawal::Rerouted, blocked, cx.store, cx.replica);
        self.timed.insert(number);
    }

    /// Makes a rerouted request new again, once its home has confirmed that it has not run there.
    fn restart(&mut self, number: u64, cx: &Cx<'_>) {
        let Some(request) = self.open.get_mut(&number) else {
            return;
        };
        request.withdrawal = None;
        request.sent_to = None;
        if let Some(serial) = request.serial.take() {
            self.sent.remove(&serial);
        }
        self.preview_bytes -= std::mem::take(&mut request.previews).bytes();

        self.timed.remove(&number);
        self.schedule(number, cx.store, cx.replica);
    }

    /// Moves a request to the unsent requests of its current home.
    fn schedule(&mut self, number: u64, store: &Store, replica: &Replica) {
        let Some(request) = self.open.get_mut(&number) else {
            return;
        };
        self.queues
            .entry(request.home)
            .and_modify(|queue| queue.remove(number, request.resend_at));
        self.held.remove(&number);

        // Only the home can tell whether a withdrawn request has run.
        let home = match request.withdrawal {
            Some(_) => home_of_key(&request.task.key, store, replica),
            None => home_of(&request.task, store, replica),
        };
        request.home = home.map_or(store.id().node, NodeName::new);
        self.queues
            .entry(request.home)
            .or_default()
            .unsent
            .insert(number);
    }

    /// Returns the serial number and the task of the next request for a home, and counts it as sent. First sends the
    /// scripts that the home lacks. For a new request to the elected home, also computes the previews.
    fn next_to_send(&mut self, home: NodeName, cx: &mut Cx<'_>) -> Option<(u64, Arc<Task>)> {
        let queue = self.queues.get_mut(&home)?;
        let number = queue.unsent.pop_first()?;
        let request = self.open.get_mut(&number)?;

        let cancellation = || {
            Arc::new(Task {
                key: request.task.key.clone(),
                ..Task::default()
            })
        };
        let mut task = request.current_task(cx.store).unwrap_or_else(cancellation);
        queue.scripts.prepare(&mut task, cx.store, |script| {
            cx.out.push(Effect::Send(home, script.encode().into()));
        });

        if request.serial.is_none() && home.as_str() == ELECTED {
            request.previews = Previews::of(
                &task,
                cx.store,
                MAX_PREVIEWS.saturating_sub(self.preview_bytes),
            );
            self.preview_bytes += request.previews.bytes();
        }

        request.sent_to = Some(home);
        let serial = *request.serial.get_or_insert_with(|| {
            self.last_serial += 1;
            self.sent.insert(self.last_serial, number);
            self.last_serial
        });
        let is_blocking = request.is_blocking && request.withdrawal.is_none();
        request.resend_at = queue.record_sent(number, task.size(), is_blocking, cx.now.monotonic);
        Some((serial, task))
    }

    /// Closes a request, and emits its reply. If its client has gone, puts back the popped elements instead.
    fn end(&mut self, number: u64, reply: Vec<u8>, blocked: &mut Blocked, cx: &mut Cx<'_>) {
        let withdrawal = self.open.get(&number).and_then(|it| it.withdrawal);
        if withdrawal == Some(Withdrawal::Rerouted) && reply.is_empty() {
            return self.restart(number, cx);
        }

        let Some(request) = self.close(number, blocked, cx.store) else {
            return;
        };
        if !request.is_blocking {
            self.queues
                .entry(request.home)
                .and_modify(|queue| queue.last_result = (number, cx.now.monotonic));
        }

        match request.withdrawal {
            Some(Withdrawal::Cancelled) => _ = put_back(&request.task, &reply, cx.store),
            Some(Withdrawal::Recalled) if reply.is_empty() => {}
            _ => cx.out.push(Effect::Answer(
                number,
                Outcome::Reply(request.previews.expand(&request.task, reply)),
            )),
        }
    }

    /// Removes a request from everything that refers to it.
    fn close(&mut self, number: u64, blocked: &mut Blocked, store: &mut Store) -> Option<Request> {
        let request = self.open.remove(&number)?;
        self.queues
            .entry(request.home)
            .and_modify(|queue| queue.remove(number, request.resend_at));
        self.bytes -= request.size;
        self.preview_bytes -= request.previews.bytes();
        self.timed.remove(&number);
        self.held.remove(&number);
        if let Some(serial) = request.serial {
            self.sent.remove(&serial);
        }
        blocked.remove(
            (self.incarnation.unwrap_or_else(|| store.id()), number),
            store,
        );
        for name in versioned_keys(&request.task) {
            store.watches.unwatch(name);
        }
        Some(request)
    }
}

/// Held requests.
impl Requests {
    /// Returns true unless `previous`, the last request of a connection, is on its way through a home.
    pub(crate) fn may_hold_after(&self, previous: Option<u64>) -> bool {
        previous.is_none_or(|it| self.held.contains_key(&it) || !self.open.contains_key(&it))
    }

    /// Opens a held request for the elected home, and returns its number.
    pub(crate) fn hold(
        &mut self,
        task: Arc<Task>,
        previous: Option<u64>,
        store: &mut Store,
        now: Now,
    ) -> u64 {
        let number = self.add(task, NodeName::new(ELECTED), store, now);
        self.held.insert(number, previous);
        self.new_read = Some(number);
        number
    }

    /// Queues a held request for its home, and so the held ones before it on its connection.
    pub(crate) fn release(&mut self, number: u64, store: &Store, replica: &Replica) {
        let mut next = Some(number);
        while let Some(number) = next
            && let Some(previous) = self.held.remove(&number)
        {
            self.schedule(number, store, replica);
            next = previous;
        }
    }

    pub(crate) fn is_held(&self, number: u64) -> bool {
        self.held.contains_key(&number)
    }

    pub(crate) const fn has_new_reads(&self) -> bool {
        self.new_read.is_some()
    }

    /// Returns the number of the last held request, if one was opened since the previous call.
    pub(crate) const fn take_new_reads(&mut self) -> Option<u64> {
        self.new_read.take()
    }

    /// Returns the oldest held request, if its number is at most `last`.
    pub(crate) fn next_held(&self, last: u64) -> Option<HeldRead> {
        let (&number, previous) = self.held.first_key_value().filter(|(it, _)| **it <= last)?;
        Some(HeldRead {
            number,
            task: Arc::clone(&self.open[&number].task),
            is_next: previous.is_none_or(|previous| !self.open.contains_key(&previous)),
        })
    }

    /// Ends a held request with the reply of this site.
    pub(super) fn end_held(
        &mut self,
        number: u64,
        reply: Vec<u8>,
        blocked: &mut Blocked,
        cx: &mut Cx<'_>,
    ) {
        self.close(number, blocked, cx.store);
        cx.out.push(Effect::Answer(number, Outcome::Reply(reply)));
    }
}

/// The numbers of the open requests for one home.
#[derive(Default)]
struct RequestQueue {
    /// The requests to send at once, oldest first.
    unsent: BTreeSet<u64>,
    /// The sent requests by retransmission time, in two sets as in [`MAX_RESENDS`].
    resends: [BTreeSet<(MonotonicTime, u64)>; 2],
    next_scan: MonotonicTime,
    /// The number and the time of the latest non-blocking request that has got its result.
    last_result: (u64, MonotonicTime),
    /// The scripts that the home has received over the present link.
    scripts: LinkScripts,
    /// The incarnation that has last sent requests to this home.
    incarnation: Option<ReplicaId>,
}

impl RequestQueue {
    /// Removes a request that would be sent again at the time `resend_at`.
    fn remove(&mut self, number: u64, resend_at: MonotonicTime) {
        self.unsent.remove(&number);
        for resends in &mut self.resends {
            resends.remove(&(resend_at, number));
        }
    }

    /// Records that a request of this size was sent, and returns the time at which it is sent again.
    fn record_sent(
        &mut self,
        number: u64,
        size: usize,
        is_blocking: bool,
        now: MonotonicTime,
    ) -> MonotonicTime {
        let resend_at =
            now + if is_blocking {
                RESEND_BLOCKED_AFTER
            } else {
                RESEND_AFTER
            } + (size / BYTES_PER_MILLISECOND) as u64;
        self.resends[usize::from(is_blocking)].insert((resend_at, number));
        resend_at
    }

    /// Queues some requests that are due for retransmission. Returns true if a message must be sent now.
    fn prepare(&mut self, incarnation: ReplicaId, now: MonotonicTime) -> bool {
        if now >= self.next_scan {
            self.next_scan = now + SCAN_INTERVAL;
            for (resends, max) in self.resends.iter_mut().zip(MAX_RESENDS) {
                let due = resends.extract_if(..=(now, u64::MAX), |_| true).take(max);
                self.unsent.extend(due.map(|(_, number)| number));
            }
        }

        // Any message from a new incarnation, even an empty one, makes the home drop the previous incarnation's
        // blocked clients.
        let is_due = !self.unsent.is_empty()
            || self
                .incarnation
                .is_some_and(|earlier| earlier != incarnation);
        if is_due {
            self.incarnation = Some(incarnation);
        }
        is_due
    }
}
