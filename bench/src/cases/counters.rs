//! The benchmarks of the G-Counter and the PN-Counter. Each is a *row* of the table of results.
//!
//! A join has two *sides*, 0 and 1. In most rows both know the same replicas, and each has the higher count for half of
//! them.
//!
//! A *peer* is another CRDT library. A *floor* is a minimal implementation, whose cost is a lower bound.

use std::hint::black_box;

use crdt_kit::Crdt;
use crdts::{CmRDT, CvRDT};
use quipu_crdt::{GCounter, Lattice, PnCounter};

use super::floors;
use super::ids::{actor_ids, replica};
use crate::Error;
use crate::measure::Batch;
use crate::row::{Row, Target, Unit, constant, ensure, sampler};

pub(crate) const G_COUNTER: &str = "G-Counter";
pub(crate) const PN_COUNTER: &str = "PN-Counter";

pub(crate) const NOTES: &str = "\
quipu's replica ids have 24 bytes (a node's name and its incarnation); the peers' ids are 8-byte numbers. An increment \
returns a delta in quipu, an operation in crdts, and nothing in crdt-kit. The returned value is dropped, except in the \
row \"delta kept\", which writes it to memory. The compiler cannot optimize across calls. abyo-crdt logs every \
operation and merges by replaying the log; its merge is not measured. The floors merge two sorted vectors into a \
third, with ids of 24 and of 8 bytes. If both sides of a join know the same replicas, each side has the higher count \
for half of them. All sizes are in postcard; quipu adds two bytes that identify the type.";

pub(crate) const NOTES_PN: &str =
    "The notes on the G-Counter apply. Every replica has both incremented and decremented.";

/// Number of replicas of a large counter.
const MANY: usize = 1_000;
/// The number of increments between two readings of the clock.
const CALLS: usize = 1_000;

pub(crate) fn rows() -> Vec<Row> {
    vec![
        increment("increment, one replica", 1),
        increment("increment, one of 1,000 replicas", MANY),
        increment_keeping_delta(),
        join()
            .target(Target::WithinFloor(2.0, FLOOR))
            .target(Target::Fastest),
        disjoint_join().target(Target::Fastest),
        read("value of 1 replica", 1),
        read("value of 1,000 replicas", MANY)
            .target(Target::AtMost(20.0))
            .target(Target::Fastest),
        encoded_size(),
        pn_increment(),
        pn_join().target(Target::Fastest),
        pn_read()
            .target(Target::AtMost(20.0))
            .target(Target::Fastest),
    ]
}

/// The column titles of the floors.
const FLOOR: &str = "sorted vectors";
const FLOOR_SMALL: &str = "the same, 8-byte ids";

/// Returns the count of replica number `index`, as one side knows it.
fn count(index: usize, side: usize) -> u64 {
    1_000 + index as u64 * 7 + u64::from(index % 2 == side) * 100
}

fn quipu_counter(replicas: usize, side: usize) -> Result<GCounter, Error> {
    let mut counter = GCounter::default();
    for index in 0..replicas {
        counter
            .increment(replica(index), count(index, side))
            .map_err(Error::library)?;
    }
    Ok(counter)
}

fn crdts_counter(replicas: usize, side: usize) -> crdts::GCounter<u64> {
    let mut counter = crdts::GCounter::new();
    for (index, actor) in actor_ids(replicas).into_iter().enumerate() {
        counter.apply(counter.inc_many(actor, count(index, side)));
    }
    counter
}

/// Returns a `crdt-kit` counter of `replicas` replicas, which the middle one owns.
fn kit_counter(replicas: usize, side: usize) -> crdt_kit::GCounter {
    let actors = actor_ids(replicas);
    let mut counter = crdt_kit::GCounter::new(actors[replicas / 2]);
    for (index, actor) in actors.into_iter().enumerate() {
        let mut of_actor = crdt_kit::GCounter::new(actor);
        of_actor.increment_by(count(index, side));
        counter.merge(&of_actor);
    }
    counter
}

/// Returns an `abyo-crdt` counter of `replicas` replicas, which the middle one owns.
fn abyo_counter(replicas: usize, side: usize) -> abyo_crdt::Counter {
    let actors = actor_ids(replicas);
    let mut counter = abyo_crdt::Counter::new(actors[replicas / 2]);
    for (index, actor) in actors.into_iter().enumerate() {
        let mut of_actor = abyo_crdt::Counter::new(actor);
        of_actor.increment(count(index, side));
        counter.merge(&of_actor);
    }
    counter
}

/// Returns the expected value after joining two counters of [`MANY`] replicas.
fn joined_value(sides: [usize; 2]) -> u64 {
    (0..MANY)
        .map(|index| {
            sides
                .into_iter()
                .map(|side| count(index, side))
                .max()
                .unwrap_or(0)
        })
        .sum()
}

/// Measures one replica's increments of a counter that has `replicas` replicas.
fn increment(work: &str, replicas: usize) -> Row {
    Row::new(G_COUNTER, work, Unit::Time)
        .ours(move || {
            let counter = quipu_counter(replicas, 0)?;
            let me = replica(replicas / 2);
            sampler(move |meter| {
                Ok(meter.time(
                    Batch::of_calls(CALLS),
                    || counter.clone(),
                    |counter| {
                        (0..CALLS).for_each(|_| drop(black_box(&mut *counter).increment(me, 1)))
                    },
                ))
            })
        })
        .peer("crdts", move || {
            let counter = crdts_counter(replicas, 0);
            let me = actor_ids(replicas)[replicas / 2];
            sampler(move |meter| {
                Ok(meter.time(
                    Batch::of_calls(CALLS),
                    || counter.clone(),
                    |counter| {
                        for _ in 0..CALLS {
                            let counter = black_box(&mut *counter);
                            counter.apply(counter.inc(me));
                        }
                    },
                ))
            })
        })
        .peer("crdt-kit", move || {
            let counter = kit_counter(replicas, 0);
            sampler(move |meter| {
                Ok(meter.time(
                    Batch::of_calls(CALLS),
                    || counter.clone(),
                    |counter| (0..CALLS).for_each(|_| black_box(&mut *counter).increment()),
                ))
            })
        })
        .peer("abyo-crdt", move || {
            let counter = abyo_counter(replicas, 0);
            sampler(move |meter| {
                Ok(meter.time(
                    Batch::of_calls(CALLS),
                    || counter.clone(),
                    |counter| {
                        (0..CALLS).for_each(|_| {
                            let _ = black_box(&mut *counter).increment(1);
                        });
                    },
                ))
            })
        })
        .target(Target::Fastest)
}

/// Like [`increment`], but the returned delta or operation cannot be optimized away.
fn increment_keeping_delta() -> Row {
    Row::new(G_COUNTER, "increment, one replica, delta kept", Unit::Time)
        .ours(|| {
            let me = replica(0);
            sampler(move |meter| {
                Ok(
                    meter.time(Batch::of_calls(CALLS), GCounter::default, |counter| {
                        for _ in 0..CALLS {
                            drop(black_box(black_box(&mut *counter).increment(me, 1)));
                        }
                    }),
                )
            })
        })
        .peer("crdts", || {
            let me = actor_ids(1)[0];
            sampler(move |meter| {
                Ok(
                    meter.time(Batch::of_calls(CALLS), crdts::GCounter::new, |counter| {
                        for _ in 0..CALLS {
                            let counter = black_box(&mut *counter);
                            let operation = black_box(counter.inc(me));
                            counter.apply(operation);
                        }
                    }),
                )
            })
        })
        .peer("abyo-crdt", || {
            sampler(|meter| {
                Ok(meter.time(
                    Batch::of_calls(CALLS),
                    || abyo_crdt::Counter::new(1),
                    |counter| {
                        for _ in 0..CALLS {
                            black_box(black_box(&mut *counter).increment(1));
                        }
                    },
                ))
            })
        })
        .target(Target::Fastest)
}

fn join() -> Row {
    let inputs = Batch::of_inputs(8);
    Row::new(
        G_COUNTER,
        "join, 1,000 replicas with the same 1,000",
        Unit::Time,
    )
    .ours(move || {
        let left = quipu_counter(MANY, 0)?;
        let right = quipu_counter(MANY, 1)?;
        ensure(
            left.clone().joined(&right).value() == u128::from(joined_value([0, 1])),
            "value after the join",
        )?;

        sampler(move |meter| Ok(meter.time(inputs, || left.clone(), |left| left.join(&right))))
    })
    .peer("crdts", move || {
        let left = crdts_counter(MANY, 0);
        let right = crdts_counter(MANY, 1);
        let mut both = left.clone();
        both.merge(right.clone());
        ensure(
            both.read() == joined_value([0, 1]).into(),
            "value after the join",
        )?;

        sampler(move |meter| {
            let make = || (left.clone(), Some(right.clone()));
            Ok(meter.time(inputs, make, |(left, right)| {
                right.take().map(|right| left.merge(right))
            }))
        })
    })
    .peer("crdt-kit", move || {
        let left = kit_counter(MANY, 0);
        let right = kit_counter(MANY, 1);
        let mut both = left.clone();
        both.merge(&right);
        ensure(both.value() == joined_value([0, 1]), "value after the join")?;

        sampler(move |meter| Ok(meter.time(inputs, || left.clone(), |left| left.merge(&right))))
    })
    .floor(FLOOR, move || {
        let left = slots(MANY, replica, 0);
        let right = slots(MANY, replica, 1);
        sampler(move |meter| {
            Ok(meter.time(
                inputs,
                || left.clone(),
                |left| *left = floors::merged(left, &right),
            ))
        })
    })
    .floor(FLOOR_SMALL, move || {
        let ids = actor_ids(MANY);
        let left = slots(MANY, |index| ids[index], 0);
        let right = slots(MANY, |index| ids[index], 1);
        sampler(move |meter| {
            Ok(meter.time(
                inputs,
                || left.clone(),
                |left| *left = floors::merged(left, &right),
            ))
        })
    })
}

/// Returns the counter as a vector sorted by id.
fn slots<K: Ord>(replicas: usize, id: impl Fn(usize) -> K, side: usize) -> Vec<(K, u64)> {
    let mut slots: Vec<(K, u64)> = (0..replicas)
        .map(|index| (id(index), count(index, side)))
        .collect();
    slots.sort_unstable();
    slots
}

/// Measures the join of two counters, each with 1,000 replicas that the other does not know.
fn disjoint_join() -> Row {
    let inputs = Batch::of_inputs(8);
    let half = |side: usize| (0..2 * MANY).filter(move |index| index % 2 == side);
    Row::new(
        G_COUNTER,
        "join, 1,000 replicas with 1,000 others",
        Unit::Time,
    )
    .ours(move || {
        let build = |side| -> Result<GCounter, Error> {
            let mut counter = GCounter::default();
            for index in half(side) {
                counter
                    .increment(replica(index), 5)
                    .map_err(Error::library)?;
            }
            Ok(counter)
        };

        let left = build(0)?;
        let right = build(1)?;
        ensure(
            left.clone().joined(&right).value() == 10 * MANY as u128,
            "value after the join",
        )?;

        sampler(move |meter| Ok(meter.time(inputs, || left.clone(), |left| left.join(&right))))
    })
    .peer("crdts", move || {
        let ids = actor_ids(2 * MANY);
        let build = |side| {
            let mut counter = crdts::GCounter::new();
            half(side).for_each(|index| counter.apply(counter.inc_many(ids[index], 5)));
            counter
        };

        let left = build(0);
        let right = build(1);
        sampler(move |meter| {
            let make = || (left.clone(), Some(right.clone()));
            Ok(meter.time(inputs, make, |(left, right)| {
                right.take().map(|right| left.merge(right))
            }))
        })
    })
    .peer("crdt-kit", move || {
        let ids = actor_ids(2 * MANY);
        let build = |side| {
            let mut counter = crdt_kit::GCounter::new(ids[side]);
            for index in half(side) {
                let mut one = crdt_kit::GCounter::new(ids[index]);
                one.increment_by(5);
                counter.merge(&one);
            }
            counter
        };

        let left = build(0);
        let right = build(1);
        sampler(move |meter| Ok(meter.time(inputs, || left.clone(), |left| left.merge(&right))))
    })
    .floor(FLOOR, move || {
        let build = |side: usize| {
            let mut slots: Vec<_> = half(side).map(|index| (replica(index), 5_u64)).collect();
            slots.sort_unstable();
            slots
        };

        let left = build(0);
        let right = build(1);
        sampler(move |meter| {
            Ok(meter.time(
                inputs,
                || left.clone(),
                |left| *left = floors::merged(left, &right),
            ))
        })
    })
}

fn read(work: &str, replicas: usize) -> Row {
    Row::new(G_COUNTER, work, Unit::Time)
        .ours(move || {
            let counter = quipu_counter(replicas, 0)?;
            sampler(move |meter| Ok(meter.time_of(100, || black_box(&counter).value())))
        })
        .peer("crdts", move || {
            let counter = crdts_counter(replicas, 0);
            sampler(move |meter| Ok(meter.time_of(100, || black_box(&counter).read())))
        })
        .peer("crdt-kit", move || {
            let counter = kit_counter(replicas, 0);
            sampler(move |meter| Ok(meter.time_of(100, || black_box(&counter).value())))
        })
}

fn encoded_size() -> Row {
    Row::new(G_COUNTER, "bytes, 1,000 replicas", Unit::Bytes)
        .ours(|| constant(super::encode_ours(&quipu_counter(MANY, 0)?).len()))
        .peer("crdts", || {
            constant(super::encode(&crdts_counter(MANY, 0))?.len())
        })
        .peer("crdt-kit", || {
            constant(super::encode(&kit_counter(MANY, 0))?.len())
        })
}

fn pn_quipu(side: usize) -> Result<PnCounter, Error> {
    let mut counter = PnCounter::default();
    for index in 0..MANY {
        counter
            .increment(replica(index), count(index, side))
            .map_err(Error::library)?;
        counter
            .decrement(replica(index), 3)
            .map_err(Error::library)?;
    }
    Ok(counter)
}

fn pn_crdts(side: usize) -> crdts::PNCounter<u64> {
    let mut counter = crdts::PNCounter::new();
    for (index, actor) in actor_ids(MANY).into_iter().enumerate() {
        counter.apply(counter.inc_many(actor, count(index, side)));
        counter.apply(counter.dec_many(actor, 3));
    }
    counter
}

/// Returns a `crdt-kit` PN-Counter. It can only count in steps of one, so its counts are smaller than the others'. Side
/// 1 has the higher count for every replica.
fn pn_kit(side: usize) -> crdt_kit::PNCounter {
    let actors = actor_ids(MANY);
    let mut counter = crdt_kit::PNCounter::new(actors[MANY / 2]);
    for (index, actor) in actors.into_iter().enumerate() {
        let mut of_actor = crdt_kit::PNCounter::new(actor);
        (0..2 + index % 2 + side).for_each(|_| of_actor.increment());
        of_actor.decrement();
        counter.merge(&of_actor);
    }
    counter
}

fn pn_increment() -> Row {
    Row::new(
        PN_COUNTER,
        "increment and decrement, one replica",
        Unit::Time,
    )
    .ours(|| {
        let me = replica(0);
        sampler(move |meter| {
            Ok(
                meter.time(Batch::of_calls(2 * CALLS), PnCounter::default, |counter| {
                    for _ in 0..CALLS {
                        drop(black_box(&mut *counter).increment(me, 1));
                        drop(black_box(&mut *counter).decrement(me, 1));
                    }
                }),
            )
        })
    })
    .peer("crdts", || {
        sampler(|meter| {
            Ok(meter.time(
                Batch::of_calls(2 * CALLS),
                crdts::PNCounter::new,
                |counter| {
                    for _ in 0..CALLS {
                        let counter = black_box(&mut *counter);
                        counter.apply(counter.inc(1_u64));
                        let counter = black_box(&mut *counter);
                        counter.apply(counter.dec(1));
                    }
                },
            ))
        })
    })
    .peer("crdt-kit", || {
        sampler(|meter| {
            Ok(meter.time(
                Batch::of_calls(2 * CALLS),
                || crdt_kit::PNCounter::new(1),
                |counter| {
                    for _ in 0..CALLS {
                        black_box(&mut *counter).increment();
                        black_box(&mut *counter).decrement();
                    }
                },
            ))
        })
    })
    .target(Target::Fastest)
}

fn pn_join() -> Row {
    let inputs = Batch::of_inputs(8);
    Row::new(
        PN_COUNTER,
        "join, 1,000 replicas with the same 1,000",
        Unit::Time,
    )
    .ours(move || {
        let left = pn_quipu(0)?;
        let right = pn_quipu(1)?;
        let value = i128::from(joined_value([0, 1])) - 3 * MANY as i128;
        ensure(
            left.clone().joined(&right).value() == value,
            "value after the join",
        )?;

        sampler(move |meter| Ok(meter.time(inputs, || left.clone(), |left| left.join(&right))))
    })
    .peer("crdts", move || {
        let left = pn_crdts(0);
        let right = pn_crdts(1);
        sampler(move |meter| {
            let make = || (left.clone(), Some(right.clone()));
            Ok(meter.time(inputs, make, |(left, right)| {
                right.take().map(|right| left.merge(right))
            }))
        })
    })
    .peer("crdt-kit", move || {
        let left = pn_kit(0);
        let right = pn_kit(1);
        sampler(move |meter| Ok(meter.time(inputs, || left.clone(), |left| left.merge(&right))))
    })
}

fn pn_read() -> Row {
    Row::new(PN_COUNTER, "value of 1,000 replicas", Unit::Time)
        .ours(|| {
            let counter = pn_quipu(0)?;
            sampler(move |meter| Ok(meter.time_of(100, || black_box(&counter).value())))
        })
        .peer("crdts", || {
            let counter = pn_crdts(0);
            sampler(move |meter| Ok(meter.time_of(100, || black_box(&counter).read())))
        })
        .peer("crdt-kit", || {
            let counter = pn_kit(0);
            sampler(move |meter| Ok(meter.time_of(100, || black_box(&counter).value())))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_large_abyo_counter_has_the_replicas_and_the_value_of_the_others() {
        let counter = abyo_counter(MANY, 0);
        assert_eq!(counter.version().replica_count(), MANY);
        assert_eq!(counter.value(), i128::from(kit_counter(MANY, 0).value()));
    }
}
