//! Deltas that arrive out of order or not at all, so that causal contexts have gaps.

use quipu_crdt::{
    Causal, DotStore, Lattice, MvRegister, OrMap, OrSet, Overflow, ResettableCounter, Writer,
};

use crate::table::{Growth, allocated, assert_growth, replica};

/// Returns `count` deltas of one replica. `change` makes change number n of the store.
fn deltas<S: DotStore>(
    count: u64,
    change: impl Fn(&mut S, &mut Writer<'_>, u64) -> Result<S, Overflow>,
) -> Vec<Causal<S>> {
    let mut state = Causal::<S>::default();
    let change = |number| state.change(replica("a"), |store, writer| change(store, writer, number));
    (0..count)
        .map(change)
        .collect::<Result<_, _>>()
        .expect("few changes")
}

/// Checks that joining n deltas costs O(n) if every other one arrives first, and that the cost of a delta does not grow
/// with the number of open gaps. The cost is counted in allocated bytes.
fn assert_gaps_are_cheap<S: DotStore>(
    name: &str,
    change: impl Fn(&mut S, &mut Writer<'_>, u64) -> Result<S, Overflow> + Copy,
) {
    let work = format!("{name}: n deltas, every other one first");
    assert_growth(&work, "bytes allocated", Growth::Linear, 1_000, |count| {
        let deltas = deltas(count, change);
        let mut state = Causal::<S>::default();
        let arrivals = deltas
            .iter()
            .skip(1)
            .step_by(2)
            .chain(deltas.iter().step_by(2));
        let cost = allocated(|| arrivals.for_each(|delta| state.join(delta)));
        assert_eq!(state.context().ranges().count(), 1);
        cost
    });

    let work = format!("{name}: 100 deltas in the midst of n gaps");
    assert_growth(&work, "bytes allocated", Growth::Flat, 1_000, |gaps| {
        let deltas = deltas(2 * gaps, change);
        let mut state = Causal::<S>::default();
        deltas.iter().step_by(2).for_each(|delta| state.join(delta));
        let middle = usize::try_from(gaps).expect("few");
        allocated(|| {
            deltas[middle..middle + 200]
                .iter()
                .skip(1)
                .step_by(2)
                .for_each(|delta| state.join(delta));
        })
    });
}

#[test]
#[ignore = "slow: large data"]
fn a_counter_with_gaps() {
    assert_gaps_are_cheap::<ResettableCounter>("counter", |counter, writer, _| {
        counter.add(writer, 1)
    });
}

#[test]
fn a_set_with_gaps() {
    assert_gaps_are_cheap::<OrSet<u64>>("set", OrSet::add);
}

#[test]
#[ignore = "slow: large data"]
fn a_map_of_counters_with_gaps() {
    assert_gaps_are_cheap::<OrMap<u64, ResettableCounter>>(
        "map of counters",
        |map, writer, number| {
            map.update(writer, number % 10, |counter, writer| {
                counter.add(writer, 1)
            })
        },
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_map_of_registers_with_gaps() {
    assert_gaps_are_cheap::<OrMap<u64, MvRegister<u64>>>(
        "map of registers",
        |map, writer, number| {
            map.update(writer, number % 100, |register, writer| {
                register.set(writer, number)
            })
        },
    );
}
