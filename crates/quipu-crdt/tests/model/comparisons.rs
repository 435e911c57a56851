//! Equality, hashes and order of the causal types. They depend only on the states, not on how these were
//! reached.

use std::cmp::Ordering;
use std::fmt::Debug;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};

use quipu_crdt::{Causal, CausalContext, DotFun, Lattice, OrSet};

use super::reference::{Dots, context_of, dot, replica};

fn hash_of<T: Hash>(value: &T) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Checks that each of `states` is equal to its counterpart in `again` and to no other, and that the same
/// holds for their hashes.
fn assert_equal_only_to_counterpart<T: Eq + Hash + Debug>(states: &[T], again: &[T]) {
    for (at, one) in states.iter().enumerate() {
        for (other_at, other) in again.iter().enumerate() {
            assert_eq!(one == other, at == other_at, "{one:?} and {other:?}");
            assert_eq!(
                hash_of(one) == hash_of(other),
                at == other_at,
                "{one:?} and {other:?}"
            );
        }
    }
}

/// A set of the numbers from 1 to `count`. One replica adds 1, and another adds the rest.
fn set(count: u64) -> Causal<OrSet<u64>> {
    let mut set = Causal::<OrSet<u64>>::default();
    for element in 1..=count {
        set.add(replica(element.min(2)), element)
            .expect("few changes");
    }
    set
}

#[test]
fn equal_states_hash_alike_and_different_ones_do_not() {
    let some_dots = [
        vec![],
        vec![(1, 1)],
        vec![(2, 1)],
        vec![(1, 2)],
        vec![(1, 1), (1, 2)],
        vec![(1, 1), (2, 1)],
    ];
    let contexts = |reversed: bool| -> Vec<CausalContext> {
        let mut context = Vec::new();
        for dots in &some_dots {
            let mut dots: Vec<_> = dots
                .iter()
                .map(|(who, counter)| dot(replica(*who), *counter))
                .collect();
            if reversed {
                dots.reverse();
            }
            context.push(dots.into_iter().collect());
        }
        context
    };
    assert_equal_only_to_counterpart(&contexts(false), &contexts(true));

    // A `DotFun` changes its representation when it grows beyond 32 values, and changes back when it shrinks to 8.
    // Equal stores of 31 or 32 values are therefore compared across the two representations.
    let counts = [0, 1, 2, 3, 31, 32, 33, 34, 100];
    let grown = |count| set(count).store().clone();
    let shrunk = |count| {
        let mut set = set(120);
        ((count + 1)..=120).for_each(|element| drop(set.remove(replica(1), &element)));
        set.store().clone()
    };
    assert_equal_only_to_counterpart(&counts.map(grown), &counts.map(shrunk));
    assert_equal_only_to_counterpart(
        &counts.map(set),
        &counts.map(|count| Causal::<OrSet<u64>>::default().joined(&set(count))),
    );
    let function = |who: u64, count: u64, value: u64| {
        let mut function = DotFun::default();
        (1..=count).for_each(|counter| function.insert(dot(replica(who), counter), value));
        function
    };
    // Stores that differ only in a value, a dot or a replica are different, in both representations.
    let functions = || {
        let of_size =
            |count| [(1, 7), (1, 8), (2, 7)].map(|(who, value)| function(who, count, value));
        [1, 2, 33, 40].map(of_size).concat()
    };
    assert_equal_only_to_counterpart(&functions(), &functions());
}

#[test]
fn contexts_are_ordered_by_inclusion() {
    let context = |counters: &[u64]| {
        context_of(
            &counters
                .iter()
                .map(|counter| dot(replica(1), *counter))
                .collect::<Dots>(),
        )
    };
    let one = context(&[1]);
    let gap = context(&[3]);
    let both = context(&[1, 3]);
    assert_eq!(one.partial_cmp(&both), Some(Ordering::Less));
    assert_eq!(both.partial_cmp(&gap), Some(Ordering::Greater));
    assert_eq!(one.partial_cmp(&gap), None);
    assert_eq!(one.partial_cmp(&one.clone()), Some(Ordering::Equal));
}

/// A number with one of three hashes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CollidingHash(u64);

impl Hash for CollidingHash {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0 % 3).hash(state);
    }
}

#[test]
fn elements_with_the_same_hash_stay_distinct() {
    let mut set = Causal::<OrSet<CollidingHash>>::default();
    for element in 0..120 {
        assert!(!set.contains(&CollidingHash(element)), "{element}");
        set.add(replica(element % 2), CollidingHash(element))
            .expect("few changes");
        assert!(set.contains(&CollidingHash(element)), "{element}");
        assert_eq!(set.len() as u64, element + 1);
    }

    let again = Causal::<OrSet<CollidingHash>>::default()
        .add(replica(2), CollidingHash(5))
        .expect("fits");
    set.join(&again);
    assert_eq!(
        (set.len(), set.dots_of(&CollidingHash(5)).count()),
        (120, 2)
    );

    for element in (0..120).filter(|element| element % 2 == 0) {
        set.remove(replica(0), &CollidingHash(element));
        assert!(!set.contains(&CollidingHash(element)), "{element}");
    }

    let rest: Vec<u64> = set
        .value()
        .into_iter()
        .map(|CollidingHash(element)| *element)
        .collect();
    assert_eq!(
        rest,
        (0..120)
            .filter(|element| element % 2 != 0)
            .collect::<Vec<_>>()
    );
}
