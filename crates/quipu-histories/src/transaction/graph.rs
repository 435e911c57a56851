//! The graph of dependencies between transactions, and its strongly connected components.

use super::anomaly::{Cause, Dependency, Order};

/// A dependency in the graph.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    /// The index of the cause, see [`Graph::dependency`].
    cause: u32,
    pub(super) kind: Kind,
}

/// The kind of an edge, as a bit in [`Walk::kinds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Kind {
    Overwrite = 1,
    Read = 2,
    Miss = 4,
    Session = 8,
    RealTime = 16,
}

/// The edges that a path may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Walk {
    /// The bits of the kinds.
    pub(super) kinds: u8,
    /// True for an *alternating* path: one that must not contain two anti-dependencies (*misses*) in a row.
    pub(super) is_alternating: bool,
}

/// A state of a path search: twice the transaction's index, plus 1 if an alternating path arrived by an
/// anti-dependency.
pub(super) type State = u32;

impl Walk {
    /// The state after an edge; `None` if the path must not use it.
    pub(super) fn follow(self, state: State, edge: &Edge) -> Option<State> {
        let is_miss = self.is_alternating && edge.kind == Kind::Miss;
        let is_allowed = self.kinds & edge.kind as u8 != 0 && !(is_miss && state % 2 == 1);
        is_allowed.then_some(2 * edge.to + u32::from(is_miss))
    }
}

/// The process and the time interval of a transaction, for session and real-time order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) process: u32,
    pub(super) invoked: u64,
    /// `None` if it is indeterminate.
    pub(super) completed: Option<u64>,
    /// True if it succeeded, or if its outcome is unknown but one of its writes was read.
    pub(super) is_committed: bool,
}

/// The dependencies found so far.
#[derive(Default)]
pub(super) struct Edges {
    edges: Vec<Edge>,
    causes: Vec<Cause>,
}

impl Edges {
    /// Adds a dependency unless a transaction would depend on itself.
    pub(super) fn add(&mut self, from: usize, to: usize, cause: Cause) {
        if from != to {
            let kind = match cause {
                Cause::Overwrite { .. } => Kind::Overwrite,
                Cause::Read { .. } => Kind::Read,
                Cause::Miss { .. } => Kind::Miss,
                Cause::Session => Kind::Session,
                Cause::RealTime => Kind::RealTime,
            };
            self.edges.push(Edge {
                from: to_u32(from),
                to: to_u32(to),
                cause: to_u32(self.causes.len()),
                kind,
            });
            self.causes.push(cause);
        }
    }

    /// Adds the session edges, and the real-time edges too, if `order` includes them. Only committed transactions get
    /// edges.
    ///
    /// In real-time order, a transaction is linked only to its [`direct_followers`]; the other edges follow by
    /// transitivity. So each transaction gets about as many edges as there are clients.
    pub(super) fn add_order(&mut self, spans: &[Span], order: Order) {
        if order == Order::Data {
            return;
        }

        let mut by_invocation: Vec<usize> = (0..spans.len())
            .filter(|number| spans[*number].is_committed)
            .collect();
        by_invocation.sort_by_key(|number| (spans[*number].process, spans[*number].invoked));
        let mut last: Option<usize> = None;
        for to in by_invocation.iter().copied() {
            if let Some(from) = last.filter(|from| spans[*from].process == spans[to].process) {
                self.add(from, to, Cause::Session);
            }
            // Nothing has to come after an indeterminate transaction.
            if spans[to].completed.is_some() {
                last = Some(to);
            }
        }

        if order == Order::RealTime {
            by_invocation.sort_by_key(|number| spans[*number].invoked);
            for (from, span) in spans
                .iter()
                .enumerate()
                .filter(|(_, span)| span.is_committed)
            {
                let Some(end) = span.completed else { continue };
                for to in direct_followers(&by_invocation, spans, Some(end)) {
                    self.add(from, to, Cause::RealTime);
                }
            }
        }
    }

    /// Sorts the edges into a graph of `count` transactions.
    pub(super) fn into_graph(self, count: usize) -> Graph {
        let mut starts = vec![0; count + 1];
        for edge in &self.edges {
            starts[edge.from as usize + 1] += 1;
        }
        for number in 0..count {
            starts[number + 1] += starts[number];
        }

        // A counting sort by source, which keeps the edges of each source in their order.
        let mut edges = self.edges.clone();
        let mut next = starts.clone();
        for edge in self.edges {
            let at = &mut next[edge.from as usize];
            edges[*at] = edge;
            *at += 1;
        }
        Graph {
            edges,
            causes: self.causes,
            starts,
        }
    }
}

/// The transactions that began after `end`, and not after the first completion among those transactions. If `end` is
/// `None`, starts with the first transaction. `by_invocation` must be sorted by invocation.
pub(super) fn direct_followers<'a>(
    by_invocation: &'a [usize],
    spans: &'a [Span],
    end: Option<u64>,
) -> impl Iterator<Item = usize> + 'a {
    let first = by_invocation.partition_point(|number| Some(spans[*number].invoked) <= end);
    let mut earliest_end = u64::MAX;
    by_invocation[first..]
        .iter()
        .copied()
        .take_while(move |number| {
            let is_direct = spans[*number].invoked <= earliest_end;
            earliest_end = earliest_end.min(spans[*number].completed.unwrap_or(u64::MAX));
            is_direct
        })
}

/// Converts an index to the size that the graph stores.
fn to_u32(number: usize) -> u32 {
    u32::try_from(number).expect("a history has fewer than 2^31 transactions and 2^32 dependencies")
}

/// The dependency graph in compressed sparse row format: the edges are sorted by their source.
pub(super) struct Graph {
    edges: Vec<Edge>,
    causes: Vec<Cause>,
    /// For each transaction, the index of its first edge. The last element is the number of edges.
    starts: Vec<usize>,
}

impl Graph {
    /// The edges from a transaction, with their indices.
    pub(super) fn edges_from(&self, transaction: u32) -> impl Iterator<Item = (usize, &Edge)> {
        let range = self.starts[transaction as usize]..self.starts[transaction as usize + 1];
        range.clone().zip(&self.edges[range])
    }

    /// The dependency that the edge with this index stands for.
    pub(super) fn dependency(&self, number: usize) -> Dependency {
        let edge = &self.edges[number];
        let cause = self.causes[edge.cause as usize];
        Dependency {
            from: edge.from as usize,
            to: edge.to as usize,
            cause,
        }
    }

    /// The number of edges.
    pub(super) fn edge_count(&self) -> usize {
        self.edges.len()
    }

    /// The number of transactions.
    pub(super) fn transaction_count(&self) -> usize {
        self.starts.len() - 1
    }

    /// The id of the strongly connected component of each [`State`], by Tarjan's algorithm (1972) without recursion.
    ///
    /// A state that is in no cycle has a component of its own. Unless the walk is alternating, odd states are unused,
    /// and their id is `u32::MAX`.
    pub(super) fn components(&self, walk: Walk) -> Vec<u32> {
        const OPEN: u32 = u32::MAX;
        let count = 2 * self.transaction_count();
        let mut components = vec![OPEN; count];
        // 0 for a state that has not been visited.
        let mut low_link = vec![0_u32; count];
        let mut visited = 0;
        let mut component_count = 0;
        // The states on the path, each with its next edge.
        let mut path: Vec<(State, usize)> = Vec::new();
        // The visited states without a component yet.
        let mut stack: Vec<State> = Vec::new();

        for root in (0..to_u32(count)).step_by(if walk.is_alternating { 1 } else { 2 }) {
            if low_link[root as usize] == 0 {
                path.push((root, self.starts[root as usize / 2]));
            }
            while let Some((state, next)) = path.pop() {
                let at = state as usize;
                if low_link[at] == 0 {
                    visited += 1;
                    low_link[at] = visited;
                    stack.push(state);
                    // Until the component is known, its entry holds the visit number, counted down from `OPEN`. So an
                    // entry above `OPEN / 2` means that the state is still on the stack.
                    components[at] = OPEN - visited;
                }

                if next < self.starts[at / 2 + 1] {
                    path.push((state, next + 1));
                    let Some(to) = walk.follow(state, &self.edges[next]) else {
                        continue;
                    };
                    if low_link[to as usize] == 0 {
                        path.push((to, self.starts[to as usize / 2]));
                    } else if components[to as usize] > OPEN / 2 {
                        low_link[at] = low_link[at].min(OPEN - components[to as usize]);
                    }
                    continue;
                }

                // All edges are followed. If the state is the root of a component, assign its members.
                if low_link[at] == OPEN - components[at] {
                    while let Some(member) = stack.pop() {
                        components[member as usize] = component_count;
                        if member == state {
                            break;
                        }
                    }
                    component_count += 1;
                }
                if let Some((parent, _)) = path.last() {
                    low_link[*parent as usize] = low_link[*parent as usize].min(low_link[at]);
                }
            }
        }
        components
    }
}
