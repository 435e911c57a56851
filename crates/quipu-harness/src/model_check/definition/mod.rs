//! Sequential consistency by its definition: is there one order of all requests that explains every answer?
//!
//! The order must respect the order of each caller: a request that was answered before another was sent comes first. An
//! unanswered request may come anywhere after the requests that its caller knew, or may be missing.
//!
//! The search tries requests one by one on a state of the store. A request whose answer is explained by this state, and
//! which cannot change any state (a read or a refused swap), is placed at once, because a later position is never
//! better. The other requests are tried in every order. They include a write of the current value, which might change
//! something at another position. Writes to keys that are never read are also placed at once, because they affect no
//! answer.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::rc::Rc;

use quipu_node::{Answer, KvError, KvRequest, Value};
use quipu_sim::{Endpoint, Observation, StoreChange, evaluate, key_of};

/// A set of requests, with one bit for each index.
type Set = u128;

/// The requests of all nodes to `seq-kv`, in the order of their sending.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    /// The value of every key before its first change.
    initial: Option<Value>,
    all: Vec<Rc<Rpc>>,
}

#[derive(Clone, Debug)]
struct Rpc {
    node: u16,
    /// The id of its packet.
    packet: usize,
    request: KvRequest,
    /// The index of the first request with the same key.
    key: usize,
    /// The node's requests that were answered before it sent this one.
    predecessors: Set,
    answer: Option<Result<Answer, KvError>>,
    /// The value that its answer reveals, if it is a refused swap.
    found: Option<Value>,
}

/// A possible answer to a request. A refused swap may come with the value that it has found.
pub(super) type Candidate = (Result<Answer, KvError>, Option<Value>);

impl Rpc {
    const fn is_write(&self) -> bool {
        matches!(self.request, KvRequest::Write { .. })
    }

    /// The value that the request tries to write.
    const fn written(&self) -> Option<&Value> {
        match &self.request {
            KvRequest::Write { value, .. } | KvRequest::CompareAndSwap { to: value, .. } => {
                Some(value)
            }
            KvRequest::Read { .. } | KvRequest::Timestamp => None,
        }
    }

    /// Runs the request on a key that holds `held`. Returns whether that changes it, or `None` if the answer differs.
    fn changes(&self, held: Option<&Value>) -> Option<bool> {
        let evaluation = evaluate(held, &self.request);
        let is_explained = self.answer.iter().all(|it| *it == evaluation.answer)
            && self.found.iter().all(|found| Some(found) == held);
        is_explained.then(|| evaluation.changed_value(held).is_some())
    }
}

impl Requests {
    pub(super) const fn new(initial: Option<Value>) -> Self {
        Self {
            initial,
            all: Vec::new(),
        }
    }

    /// True if no further request can be added.
    pub(super) const fn is_full(&self) -> bool {
        self.all.len() == Set::BITS as usize
    }

    /// Adds the request in a packet, unless it is known or there is no room.
    pub(super) fn send(&mut self, node: u16, packet: usize, request: &KvRequest) {
        if self.is_full() || self.index_of(packet).is_some() {
            return;
        }

        let known = self.all.iter().enumerate();
        let known = known.filter(|(_, rpc)| rpc.node == node && rpc.answer.is_some());
        let has_key = |rpc: &Rc<Rpc>| key_of(&rpc.request) == key_of(request);
        self.all.push(Rc::new(Rpc {
            node,
            packet,
            request: request.clone(),
            key: self.all.iter().position(has_key).unwrap_or(self.all.len()),
            predecessors: known.map(|(index, _)| 1 << index).sum(),
            answer: None,
            found: None,
        }));
    }

    pub(super) fn answer(&mut self, packet: usize, (answer, found): Candidate) {
        if let Some(index) = self.index_of(packet) {
            let rpc = Rc::make_mut(&mut self.all[index]);
            rpc.answer = Some(answer);
            rpc.found = found;
        }
    }

    /// The answers that a request can get from the initial value and the values that some node has asked to write.
    /// With `reveals_values`, there is a refusal for each value that a swap can find.
    pub(super) fn candidates(&self, request: &KvRequest, reveals_values: bool) -> Vec<Candidate> {
        let same_key = self.all.iter();
        let same_key = same_key.filter(|rpc| key_of(&rpc.request) == key_of(request));
        let written = same_key.filter_map(|rpc| rpc.written()).map(Some);

        let mut answers = Vec::new();
        for held in [self.initial.as_ref()].into_iter().chain(written) {
            let answer = evaluate(held, request).answer;
            let is_revealed = reveals_values && answer == Err(KvError::PreconditionFailed);
            let candidate = (answer, held.filter(|_| is_revealed).cloned());
            if !answers.contains(&candidate) {
                answers.push(candidate);
            }
        }
        answers
    }

    /// Finds an order of the requests that explains every answer.
    pub(super) fn find_order(&self) -> Option<Order<'_>> {
        let readers = self.all.iter().filter(|rpc| !rpc.is_write());
        let mut search = Search {
            all: &self.all,
            observed: readers.fold(0, |keys, rpc| keys | 1 << rpc.key),
            order: Vec::new(),
            tried: BTreeSet::new(),
        };

        let keys = self.all.iter().map(|rpc| rpc.key + 1).max().unwrap_or(0);
        let is_explained = search.extend_order(0, &vec![self.initial.as_ref(); keys]);
        is_explained.then_some(Order {
            requests: self,
            indices: search.order,
        })
    }

    fn index_of(&self, packet: usize) -> Option<usize> {
        self.all.iter().rposition(|rpc| rpc.packet == packet)
    }
}

/// An order of requests that explains their answers.
pub(super) struct Order<'a> {
    requests: &'a Requests,
    indices: Vec<usize>,
}

impl Order<'_> {
    /// Describes each request in one line.
    pub(super) fn lines(&self) -> Vec<String> {
        let describe = |rpc: &Rpc| {
            let answer = match &rpc.answer {
                None => "not answered (yet)".into(),
                Some(Ok(answer)) => answer.to_string(),
                Some(Err(error)) => error.to_string(),
            };
            format!("n{}: {}: {answer}", rpc.node, rpc.request)
        };
        self.rpcs().map(describe).collect()
    }

    /// The state that answers the request in a packet. It misses the changes that come later in this order, although
    /// they were already answered in `earlier`.
    pub(super) fn observation(&self, packet: usize, earlier: &Requests) -> Option<Observation> {
        let mut values = vec![self.requests.initial.as_ref(); self.requests.all.len()];
        let mut seen: Option<Observation> = None;
        let mut state = 0;

        for rpc in self.rpcs() {
            let held = values[rpc.key];
            let changed = rpc.changes(held)?;
            if changed {
                values[rpc.key] = rpc.written();
                state += 1;
            }

            let index = earlier.index_of(rpc.packet);
            let was_answered = index.is_some_and(|index| earlier.all[index].answer.is_some());
            if rpc.packet == packet {
                seen = Some(Observation {
                    request: rpc.request.clone(),
                    held: held.cloned(),
                    latest: held.cloned(),
                    picked: state,
                    newest: state,
                    missed: Vec::new(),
                    changed,
                });
            } else if let Some(seen) = seen.as_mut().filter(|_| changed && was_answered) {
                if key_of(&rpc.request) == key_of(&seen.request) {
                    seen.latest = rpc.written().cloned();
                }
                seen.newest += 1;
                seen.missed.push(StoreChange {
                    state: seen.newest,
                    by: Endpoint::Node(rpc.node),
                    key: key_of(&rpc.request)?.clone(),
                    from: held.cloned(),
                    to: rpc.written()?.clone(),
                });
            }
        }
        seen
    }

    fn rpcs(&self) -> impl Iterator<Item = &Rpc> {
        self.indices.iter().map(|index| &*self.requests.all[*index])
    }
}

struct Search<'a> {
    all: &'a [Rc<Rpc>],
    /// The keys whose values affect an answer.
    observed: Set,
    order: Vec<usize>,
    /// The combinations of placed requests and values that were already explored.
    tried: BTreeSet<(Set, Vec<Option<&'a Value>>)>,
}

impl<'a> Search<'a> {
    /// Extends the order depth first. Returns true if it explains all answers, and otherwise leaves it unchanged.
    fn extend_order(&mut self, mut placed: Set, values: &[Option<&'a Value>]) -> bool {
        let before = self.order.len();
        if self.place_read_only(&mut placed, values) {
            return true;
        }

        if self.tried.insert((placed, values.to_vec())) {
            for (index, rpc) in self.all.iter().enumerate() {
                let is_needed = |changes| changes || (rpc.is_write() && rpc.answer.is_some());
                if !contains(self.observed, rpc.key)
                    || !self.may_come_next(index, placed)
                    || !rpc.changes(values[rpc.key]).is_some_and(is_needed)
                {
                    continue;
                }

                let mut next = values.to_vec();
                next[rpc.key] = rpc.written();
                self.order.push(index);
                if self.extend_order(placed | 1 << index, &next) {
                    return true;
                }
                self.order.pop();
            }
        }

        self.order.truncate(before);
        false
    }

    /// Appends each answered request that `values` explain and that changes no observed key. Returns true if all
    /// answered requests are then placed. One pass is enough, because predecessors have lower indices.
    fn place_read_only(&mut self, placed: &mut Set, values: &[Option<&Value>]) -> bool {
        let mut is_complete = true;
        for (index, rpc) in self.all.iter().enumerate() {
            if rpc.answer.is_none() || contains(*placed, index) {
                continue;
            }

            let is_harmless =
                |changes: bool| !contains(self.observed, rpc.key) || !(changes || rpc.is_write());
            if self.may_come_next(index, *placed)
                && rpc.changes(values[rpc.key]).is_some_and(is_harmless)
            {
                *placed |= 1 << index;
                self.order.push(index);
            } else {
                is_complete = false;
            }
        }
        is_complete
    }

    fn may_come_next(&self, index: usize, placed: Set) -> bool {
        !contains(placed, index) && self.all[index].predecessors & !placed == 0
    }
}

const fn contains(set: Set, index: usize) -> bool {
    set >> index & 1 == 1
}
