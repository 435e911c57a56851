//! The programs of the clients: one client per node, with one operation after another.

use super::MAX_OPERATIONS;
use super::actors::Operation;

/// The operations of each node's client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Program {
    pub(super) clients: Vec<Vec<Operation>>,
}

/// The deltas of the adds. No sum of a subset equals another sum in which one delta is counted twice.
const DELTAS: [i64; MAX_OPERATIONS] = [1, 3, 9, 27, 81, 243, 729, 2187];

impl Program {
    /// All programs with this many operations that contain both adds and reads. Programs that differ only by a
    /// permutation of the nodes are included once.
    pub(super) fn all(nodes: usize, operations: usize) -> Vec<Self> {
        let mut programs = Vec::new();
        for shares in shares(operations, nodes, operations) {
            for reads in 0..1_u32 << operations {
                programs.extend(Self::new(&shares, reads));
            }
        }
        programs
    }

    /// Creates the program in which node i has `shares[i]` operations, and the bits of `reads` mark the reads. Returns
    /// `None` if it lacks adds or reads, or is not the first among its permutations.
    fn new(shares: &[usize], reads: u32) -> Option<Self> {
        let mut kinds = (0..).map(|bit| reads >> bit & 1 == 1);
        let kinds: Vec<Vec<bool>> = shares
            .iter()
            .map(|share| kinds.by_ref().take(*share).collect())
            .collect();

        let is_canonical = kinds.is_sorted_by(|one, next| one.len() > next.len() || one >= next);
        let all = || kinds.iter().flatten();
        if !is_canonical || !all().any(|read| *read) || all().all(|read| *read) {
            return None;
        }

        let mut deltas = DELTAS.into_iter();
        let mut operation = |read: bool| {
            if read {
                Some(Operation::Read)
            } else {
                deltas.next().map(Operation::Add)
            }
        };
        let clients = kinds.iter().map(|kinds| {
            kinds
                .iter()
                .map(|read| operation(*read))
                .collect::<Option<_>>()
        });
        Some(Self {
            clients: clients.collect::<Option<_>>()?,
        })
    }

    /// The number of a node's operation in the whole program.
    pub(super) fn number(&self, node: usize, index: usize) -> usize {
        self.clients[..node].iter().map(Vec::len).sum::<usize>() + index
    }

    /// All operations in order of their numbers: the node, the index among its operations, and the operation.
    pub(super) fn operations(&self) -> impl Iterator<Item = (usize, usize, Operation)> {
        let of_node = |(node, operations): (usize, &Vec<Operation>)| {
            let operations = operations.clone();
            operations
                .into_iter()
                .enumerate()
                .map(move |(index, operation)| (node, index, operation))
        };
        self.clients.iter().enumerate().flat_map(of_node)
    }
}

/// Returns all ways to divide `operations` among `nodes`, as descending lists of shares of at most `max_share`.
fn shares(operations: usize, nodes: usize, max_share: usize) -> Vec<Vec<usize>> {
    if nodes == 0 {
        return if operations == 0 {
            vec![Vec::new()]
        } else {
            Vec::new()
        };
    }
    let mut all = Vec::new();
    for first in (0..=operations.min(max_share)).rev() {
        for rest in shares(operations - first, nodes - 1, first) {
            all.push([vec![first], rest].concat());
        }
    }
    all
}
