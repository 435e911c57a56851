//! The search for short cycles that a consistency model forbids.
//!
//! A *group* is the set of transactions in a strongly connected component of the dependency graph. Every cycle lies
//! within one group.
//!
//! A *miss* is an anti-dependency (rw). Searches run over *states*: twice a transaction's index, plus 1 if the path
//! arrived by a miss and must not have two in a row. So `state / 2` is the transaction.

use std::collections::VecDeque;

use super::anomaly::{Cycle, Finding, Order};
use super::graph::{Graph, Kind, State, Walk};
use super::model::ConsistencyModel;

/// The maximum number of groups in which cycles are searched.
const MAX_GROUPS: usize = 32;

/// The number of edges that the search for one kind of cycle in one group may follow.
const MAX_EDGES: usize = 1_000_000;

/// Finds at most one forbidden cycle in each group. Prefers the cycle that needs the weakest [`Order`], then the worst
/// kind, then the shortest. The flag is false if a limit was reached, so that a cycle may have been missed.
pub(super) fn find(graph: &Graph, model: &ConsistencyModel) -> (Vec<Finding>, bool) {
    let Some(mildest) = model.cycles() else {
        return (Vec::new(), true);
    };

    let groups = groups(graph, Shape::new(mildest, model.order()).all_edges());
    let mut search = Search::new(graph);
    let mut findings = Vec::new();
    let mut is_complete = groups.len() <= MAX_GROUPS;

    for group in groups.into_iter().take(MAX_GROUPS) {
        let orders = Order::ALL
            .into_iter()
            .filter(|order| *order <= model.order());
        let mut kinds = orders.flat_map(|order| Cycle::ALL.map(|kind| (kind, order)));
        let mut was_limited = false;
        let found = kinds.find_map(|(kind, order)| {
            let cycle = if kind <= mildest {
                search.shortest(&group, kind, order)
            } else {
                None
            };
            was_limited |= search.edges_followed >= MAX_EDGES;
            let dependencies = cycle?
                .into_iter()
                .map(|edge| graph.dependency(edge))
                .collect();
            Some(Finding::Cycle {
                kind,
                order,
                dependencies,
            })
        });

        is_complete &= found.is_some() || !was_limited;
        findings.extend(found);
    }
    (findings, is_complete)
}

/// The edges that a kind of cycle consists of.
struct Shape {
    /// The kind of edge that the cycle must contain. The search starts from these edges.
    first: Kind,
    /// The rules for the path that closes the cycle.
    rest: Walk,
}

impl Shape {
    const fn new(cycle: Cycle, order: Order) -> Self {
        let overwrite = Kind::Overwrite as u8;
        let read = Kind::Read as u8;
        let miss = Kind::Miss as u8;
        let (first, kinds) = match cycle {
            Cycle::G0 => (Kind::Overwrite, overwrite),
            Cycle::G1c => (Kind::Read, overwrite | read),
            Cycle::GSingle => (Kind::Miss, overwrite | read),
            Cycle::GNonadjacent | Cycle::G2Item => (Kind::Miss, overwrite | read | miss),
        };
        let order = match order {
            Order::Data => 0,
            Order::Session => Kind::Session as u8,
            Order::RealTime => Kind::Session as u8 | Kind::RealTime as u8,
        };
        let is_alternating = matches!(cycle, Cycle::GSingle | Cycle::GNonadjacent);

        Self {
            first,
            rest: Walk {
                kinds: kinds | order,
                is_alternating,
            },
        }
    }

    /// The rules for the whole cycle, including its first edge. Such a cycle lies in one component of the graph
    /// restricted to these edges.
    const fn all_edges(&self) -> Walk {
        Walk {
            kinds: self.rest.kinds | self.first as u8,
            ..self.rest
        }
    }
}

/// The strongly connected components that contain a cycle, each as a sorted list of transactions.
fn groups(graph: &Graph, walk: Walk) -> Vec<Vec<u32>> {
    let components = graph.components(walk);
    // The first transaction found in each component. It becomes a member only when a second state is found.
    let mut first: Vec<Option<u32>> = vec![None; components.len()];
    // Pairs of a component and a transaction in it.
    let mut members: Vec<(u32, u32)> = Vec::new();
    for (state, component) in (0..).zip(components) {
        let Some(first) = first.get_mut(component as usize) else {
            continue;
        };
        match *first {
            None => *first = Some(state / 2),
            Some(other) => members.extend([(component, other), (component, state / 2)]),
        }
    }

    members.sort_unstable();
    members.dedup();
    let groups = members.chunk_by(|(component, _), (next, _)| component == next);
    groups
        .map(|group| group.iter().map(|(_, transaction)| *transaction).collect())
        .collect()
}

/// The edge by which a search reached a state.
#[derive(Clone, Copy, Default)]
struct Arrival {
    /// The path search that made this entry. Entries of earlier searches count as unvisited.
    search: u32,
    before: State,
    edge: usize,
}

/// The search for shortest cycles, with buffers that are reused for all groups.
struct Search<'a> {
    graph: &'a Graph,
    /// The components for each kind of cycle, once they are needed.
    components: Vec<((Cycle, Order), Vec<u32>)>,
    /// One entry for each [`State`].
    arrivals: Vec<Arrival>,
    /// The number of the current path search.
    generation: u32,
    /// The number of edges followed for the present kind of cycle.
    edges_followed: usize,
}

impl<'a> Search<'a> {
    fn new(graph: &'a Graph) -> Self {
        let arrivals = vec![Arrival::default(); 2 * graph.transaction_count()];
        Self {
            graph,
            components: Vec::new(),
            arrivals,
            generation: 0,
            edges_followed: 0,
        }
    }

    /// A shortest cycle of a kind in a group, as edge indices. After [`MAX_EDGES`] edges, returns the best cycle so
    /// far.
    fn shortest(&mut self, group: &[u32], kind: Cycle, order: Order) -> Option<Vec<usize>> {
        let graph = self.graph;
        let shape = Shape::new(kind, order);
        let components = match self
            .components
            .iter()
            .position(|(known, _)| *known == (kind, order))
        {
            Some(at) => self.components.swap_remove(at).1,
            None => graph.components(shape.all_edges()),
        };

        self.edges_followed = 0;
        let mut best: Option<Vec<usize>> = None;
        let edges = group
            .iter()
            .flat_map(|transaction| graph.edges_from(*transaction));
        for (number, edge) in edges.filter(|(_, edge)| edge.kind == shape.first) {
            let begin = 2 * edge.from;
            let end = shape.all_edges().follow(begin, edge).unwrap_or(begin);
            let is_in_cycle = components[begin as usize] == components[end as usize];
            // The path and the first edge together must be shorter than the best cycle so far.
            let max_length = best.as_ref().map_or(usize::MAX, |best| best.len() - 2);
            if is_in_cycle
                && max_length > 0
                && let Some(path) = self.path(end, begin, shape.rest, max_length, &components)
            {
                best = Some([vec![number], path].concat());
            }
        }

        self.components.push(((kind, order), components));
        best
    }

    /// A shortest path of at most `max_length` edges within one component, by breadth-first search.
    fn path(
        &mut self,
        from: State,
        to: State,
        walk: Walk,
        max_length: usize,
        components: &[u32],
    ) -> Option<Vec<usize>> {
        self.generation += 1;
        self.arrivals[from as usize].search = self.generation;

        let mut open = VecDeque::from([(from, 0)]);
        while let Some((state, length)) = open.pop_front() {
            if state == to {
                return Some(self.trace_back(from, to));
            }
            if length == max_length || self.edges_followed >= MAX_EDGES {
                break;
            }
            for (edge, next) in self.graph.edges_from(state / 2) {
                self.edges_followed += 1;
                let Some(next) = walk.follow(state, next) else {
                    continue;
                };
                let arrival = &mut self.arrivals[next as usize];
                if components[next as usize] == components[to as usize]
                    && arrival.search != self.generation
                {
                    *arrival = Arrival {
                        search: self.generation,
                        before: state,
                        edge,
                    };
                    open.push_back((next, length + 1));
                }
            }
        }
        None
    }

    /// The edges of the path that the last search found.
    fn trace_back(&self, from: State, to: State) -> Vec<usize> {
        let mut path = Vec::new();
        let mut state = to;
        while state != from {
            let arrival = self.arrivals[state as usize];
            path.push(arrival.edge);
            state = arrival.before;
        }
        path.reverse();
        path
    }
}
