//! The search for cycles, compared with the definitions on small random graphs.

use fastrand::Rng;

use super::anomaly::{Cause, Cycle, Dependency, Finding, Order};
use super::cycles::find;
use super::graph::Edges;
use super::model::ConsistencyModel;

/// A binary relation on six transactions, as an adjacency matrix.
type Relation = [[bool; 6]; 6];

const EMPTY: Relation = [[false; 6]; 6];

fn union(a: &Relation, b: &Relation) -> Relation {
    std::array::from_fn(|from| std::array::from_fn(|to| a[from][to] || b[from][to]))
}

/// The relational composition: an edge of `a` followed by an edge of `b`.
fn compose(a: &Relation, b: &Relation) -> Relation {
    std::array::from_fn(|from| {
        std::array::from_fn(|to| (0..6).any(|via| a[from][via] && b[via][to]))
    })
}

fn has_cycle(relation: &Relation) -> bool {
    let mut reached = *relation;
    for _ in 0..6 {
        reached = union(&reached, &compose(&reached, relation));
    }
    (0..6).any(|one| reached[one][one])
}

/// True if the dependencies contain a cycle of this kind or a worse one. The relations are Adya's ww (`overwrite`), wr
/// (`read`) and rw (`miss`).
fn exists(cycle: Cycle, overwrite: &Relation, read: &Relation, miss: &Relation) -> bool {
    let seen = union(overwrite, read);
    let mut reached = seen;
    for _ in 0..6 {
        reached = union(&reached, &compose(&reached, &seen));
    }
    match cycle {
        Cycle::G0 => has_cycle(overwrite),
        Cycle::G1c => has_cycle(&seen),
        Cycle::GSingle => {
            let closed = compose(miss, &reached);
            has_cycle(&seen) || (0..6).any(|one| closed[one][one])
        }
        Cycle::GNonadjacent => has_cycle(&union(&seen, &compose(miss, &seen))),
        Cycle::G2Item => has_cycle(&union(&seen, miss)),
    }
}

fn is_cycle(dependencies: &[Dependency]) -> bool {
    (0..dependencies.len())
        .all(|at| dependencies[at].to == dependencies[(at + 1) % dependencies.len()].from)
}

#[test]
#[ignore = "slow: many random cases"]
fn the_worst_cycle_is_found_exactly_if_one_exists() {
    let mut rng = Rng::with_seed(1);
    let names = [
        "read-uncommitted",
        "read-committed",
        "consistent-view",
        "snapshot-isolation",
        "serializable",
    ];

    let mut found = [0; 5];
    for _ in 0..4_000 {
        let mut edges = Edges::default();
        let mut relations = [EMPTY; 3];
        for _ in 0..rng.usize(2..12) {
            let from = rng.usize(0..6);
            let to = rng.usize(0..6);
            let kind = rng.usize(0..3);
            let cause = match kind {
                0 => Cause::Overwrite {
                    key: 0,
                    before: 0,
                    after: 0,
                },
                1 => Cause::Read { key: 0, value: 0 },
                _ => Cause::Miss { key: 0, value: 0 },
            };
            edges.add(from, to, cause);
            relations[kind][from][to] |= from != to;
        }

        let graph = edges.into_graph(6);
        let worst = Cycle::ALL
            .iter()
            .position(|kind| exists(*kind, &relations[0], &relations[1], &relations[2]));

        for (level, name) in names.into_iter().enumerate() {
            let model: ConsistencyModel = name.parse().unwrap();
            let (findings, is_complete) = find(&graph, &model);
            assert!(is_complete);
            let kind = findings.iter().map(|finding| match finding {
                Finding::Cycle {
                    kind,
                    order: Order::Data,
                    dependencies,
                } if is_cycle(dependencies) => *kind,
                other => panic!("{other:?}"),
            });
            let expected = worst
                .filter(|worst| *worst <= level)
                .map(|worst| Cycle::ALL[worst]);
            assert_eq!(kind.min(), expected, "{name}: {relations:?}");
        }

        if let Some(worst) = worst {
            found[worst] += 1;
        }
    }

    assert!(
        found.into_iter().all(|count| count > 4),
        "each kind occurs: {found:?}"
    );
}
