//! The benchmarks of the observed-remove (add-wins) set. Each is a [`Row`] of the table of results.
//!
//! A *peer* is another library, and a *floor* is a minimal implementation whose cost is a lower bound. A *sampler*
//! takes one measurement.

use crdt_kit::{Crdt, DeltaCrdt};
use crdts::{CmRDT, CvRDT, Orswot};
use quipu_crdt::{Lattice, wire};

use super::floors::joined;
use super::ids::{actor_ids, elements, replica};
use crate::Error;
use crate::measure::Batch;
use crate::row::{Row, Target, Unit, constant, ensure, sampler};

mod states;

use states::{Abyo, Kit, Ours};

pub(crate) const OR_SET: &str = "OR-Set";

pub(crate) const NOTES: &str = "\
Elements are random 64-bit numbers. One replica makes the measured adds, to a set that has one element from each \
replica. The joined sets were built by 3 replicas. One of them then added 1 % new elements and removed 1 % of the old \
ones. The delta is the join of the deltas of those changes. Instead of it, crdts applies the operations, crdt-kit a \
delta computed from both full states, and abyo-crdt the new part of its log. crdt-kit keeps a tombstone for each \
removed add, and abyo-crdt keeps all operations. The floor merges two sorted vectors by the same rule; it supports \
neither updates nor queries. All sizes and encoding times are for postcard; quipu adds three bytes that identify the \
type. The payload is the encoding of the elements themselves.";

/// The numbers of elements in the measured sets.
const SMALL: usize = 10_000;
const LARGE: usize = 100_000;
const FLOOR: &str = "sorted vectors";

pub(crate) fn rows() -> Vec<Row> {
    vec![
        add("add, building 10,000, 3 replicas in the context", SMALL, 3),
        add("add, building 100,000, 3 replicas in the context", LARGE, 3),
        add(
            "add, building 10,000, 100 replicas in the context",
            SMALL,
            100,
        ),
        add(
            "add, building 100,000, 100 replicas in the context",
            LARGE,
            100,
        ),
        full_join("full join, 10,000 elements, 1 % new and 1 % removed", SMALL),
        full_join(
            "full join, 100,000 elements, 1 % new and 1 % removed",
            LARGE,
        )
        .target(Target::AtMost(1e6))
        .long(),
        equal_join("full join of equal sets, 10,000 elements", SMALL),
        equal_join("full join of equal sets, 100,000 elements", LARGE)
            .target(Target::AtMost(1_000.0)),
        delta_join("join of just that delta, 10,000 elements", SMALL),
        delta_join("join of just that delta, 100,000 elements", LARGE)
            .target(Target::AtMost(0.3e6))
            .long(),
        contains(),
        encoded_size(),
        overhead(),
        encode(),
        decode(),
    ]
}

/// Measures `count` adds by one replica, to a set whose causal context has `replicas` replicas.
fn add(work: &str, count: usize, replicas: usize) -> Row {
    let batch = Batch::of_calls(count);
    Row::new(OR_SET, work, Unit::Time)
        .ours(move || {
            let start = states::seeded_quipu(replicas)?;
            let new = elements(count);
            let me = replica(0);
            sampler(move |meter| {
                Ok(meter.time(
                    batch,
                    || start.clone(),
                    |set| {
                        new.iter().for_each(|element| drop(set.add(me, *element)));
                    },
                ))
            })
        })
        .peer("crdts", move || {
            let start = states::seeded_crdts(replicas);
            let new = elements(count);
            let me = actor_ids(1)[0];
            sampler(move |meter| {
                Ok(meter.time(
                    batch,
                    || start.clone(),
                    |set| {
                        for element in &new {
                            set.apply(set.add(*element, set.read_ctx().derive_add_ctx(me)));
                        }
                    },
                ))
            })
        })
        .peer("crdt-kit", move || {
            let start = states::seeded_kit(replicas);
            let new = elements(count);
            sampler(move |meter| {
                Ok(meter.time(
                    batch,
                    || start.clone(),
                    |set| {
                        new.iter().for_each(|element| set.insert(*element));
                    },
                ))
            })
        })
        .peer("abyo-crdt", move || {
            let start = states::seeded_abyo(replicas);
            let new = elements(count);
            sampler(move |meter| {
                Ok(meter.time(
                    batch,
                    || start.clone(),
                    |set| {
                        new.iter().for_each(|element| drop(set.add(*element)));
                    },
                ))
            })
        })
        .target(Target::Fastest)
}

/// Measures the join of a set with a copy in which 1 % of the elements were added and 1 % removed.
fn full_join(work: &str, count: usize) -> Row {
    Row::new(OR_SET, work, Unit::Time)
        .ours(move || {
            let base = states::quipu_set(count)?;
            let (changed, delta) = states::changed_quipu(&base)?;
            ensure(base.clone().joined(&changed) == changed, "the full join")?;
            ensure(
                base.clone().joined(&delta) == changed,
                "the join of the delta",
            )?;

            sampler(move |meter| {
                Ok(meter.time(Batch::ONE, || base.clone(), |set| set.join(&changed)))
            })
        })
        .peer("crdts", move || {
            let base = states::crdts_set(count);
            let (changed, _) = states::changed_crdts(&base, count);
            let mut both = base.clone();
            both.merge(changed.clone());
            ensure(both == changed, "the full join")?;

            sampler(move |meter| {
                let make = || (base.clone(), Some(changed.clone()));
                Ok(meter.time(Batch::ONE, make, |(set, other)| {
                    other.take().map(|other| set.merge(other))
                }))
            })
        })
        .peer("crdt-kit", move || {
            let base = states::kit_set(count);
            let changed = states::changed_kit(&base, count);
            sampler(move |meter| {
                let mut length = 0;
                let time = meter.time(
                    Batch::ONE,
                    || base.clone(),
                    |set| {
                        set.merge(&changed);
                        length = set.len();
                    },
                );
                ensure(length == count, "the full join")?;
                Ok(time)
            })
        })
        .peer("abyo-crdt", move || {
            let base = states::abyo_set(count);
            let changed = states::changed_abyo(&base, count);
            let mut both = base.clone();
            both.merge(&changed);
            ensure(both.len() == count, "the full join")?;

            sampler(move |meter| {
                Ok(meter.time(Batch::ONE, || base.clone(), |set| set.merge(&changed)))
            })
        })
        .floor(FLOOR, move || {
            let base = states::flat_set(count);
            let changed = states::changed_flat(&base, count);
            ensure(
                joined(&base, &changed).elements == changed.elements,
                "the full join",
            )?;

            sampler(move |meter| Ok(meter.time(Batch::ONE, || (), |()| joined(&base, &changed))))
        })
        .target(Target::Fastest)
}

/// Measures the join of two equal sets.
fn equal_join(work: &str, count: usize) -> Row {
    Row::new(OR_SET, work, Unit::Time)
        .ours(move || {
            let base = states::quipu_set(count)?;
            let same = states::quipu_set(count)?;
            sampler(move |meter| Ok(meter.time(Batch::ONE, || base.clone(), |set| set.join(&same))))
        })
        .peer("crdts", move || {
            let base = states::crdts_set(count);
            let same = states::crdts_set(count);
            sampler(move |meter| {
                let make = || (base.clone(), Some(same.clone()));
                Ok(meter.time(Batch::ONE, make, |(set, other)| {
                    other.take().map(|other| set.merge(other))
                }))
            })
        })
        .peer("crdt-kit", move || {
            let base = states::kit_set(count);
            let same = states::kit_set(count);
            sampler(move |meter| {
                Ok(meter.time(Batch::ONE, || base.clone(), |set| set.merge(&same)))
            })
        })
        .peer("abyo-crdt", move || {
            let base = states::abyo_set(count);
            let same = states::abyo_set(count);
            sampler(move |meter| {
                Ok(meter.time(Batch::ONE, || base.clone(), |set| set.merge(&same)))
            })
        })
        .floor(FLOOR, move || {
            let base = states::flat_set(count);
            let same = states::flat_set(count);
            sampler(move |meter| Ok(meter.time(Batch::ONE, || (), |()| joined(&base, &same))))
        })
        .target(Target::Fastest)
}

/// Like [`full_join`], but applies only the delta or the operations.
fn delta_join(work: &str, count: usize) -> Row {
    Row::new(OR_SET, work, Unit::Time)
        .ours(move || {
            let base = states::quipu_set(count)?;
            let (changed, delta) = states::changed_quipu(&base)?;
            ensure(
                base.clone().joined(&delta) == changed,
                "the join of the delta",
            )?;

            sampler(move |meter| {
                Ok(meter.time(Batch::ONE, || base.clone(), |set| set.join(&delta)))
            })
        })
        .peer("crdts", move || {
            let base = states::crdts_set(count);
            let (changed, operations) = states::changed_crdts(&base, count);
            let mut both = base.clone();
            operations
                .iter()
                .for_each(|operation| both.apply(operation.clone()));
            ensure(both == changed, "the operations")?;

            sampler(move |meter| {
                let make = || (base.clone(), operations.clone());
                Ok(meter.time(Batch::ONE, make, |(set, operations)| {
                    operations
                        .drain(..)
                        .for_each(|operation| set.apply(operation));
                }))
            })
        })
        .peer("crdt-kit", move || {
            let base = states::kit_set(count);
            let delta = states::changed_kit(&base, count).delta(&base);
            sampler(move |meter| {
                Ok(meter.time(Batch::ONE, || base.clone(), |set| set.apply_delta(&delta)))
            })
        })
        .peer("abyo-crdt", move || {
            let base = states::abyo_set(count);
            let changed = states::changed_abyo(&base, count);
            let operations: Vec<_> = changed.ops_since(base.version()).cloned().collect();
            sampler(move |meter| {
                let make = || (base.clone(), operations.clone());
                Ok(meter.time(Batch::ONE, make, |(set, operations)| {
                    operations
                        .drain(..)
                        .for_each(|operation| drop(set.apply(operation)));
                }))
            })
        })
        .target(Target::Fastest)
}

const LOOKUPS: usize = 1_000;

/// Returns the elements to look up, half of which are in the set.
fn lookups() -> Vec<u64> {
    let mut lookups = elements(LOOKUPS / 2);
    lookups.extend((0..LOOKUPS as u64 / 2).map(|index| index.wrapping_mul(0x9E37_79B9_7F4A_7C15)));
    fastrand::Rng::with_seed(3).shuffle(&mut lookups);
    lookups
}

/// Prepares a sampler that looks up elements in a set. `$contains` is a closure from set and element to the answer.
macro_rules! lookup_sampler {
    ($make:expr, $contains:expr) => {
        || {
            let set = $make;
            let lookups = lookups();
            let contains = $contains;
            let found = lookups
                .iter()
                .filter(|element| contains(&set, **element))
                .count();
            ensure(found == LOOKUPS / 2, "contains")?;

            sampler(move |meter| {
                Ok(meter.time(
                    Batch::of_calls(LOOKUPS),
                    || (),
                    |()| {
                        lookups
                            .iter()
                            .filter(|element| contains(&set, **element))
                            .count()
                    },
                ))
            })
        }
    };
}

fn contains() -> Row {
    Row::new(OR_SET, "contains, 100,000 elements", Unit::Time)
        .ours(lookup_sampler!(
            states::quipu_set(LARGE)?,
            |set: &Ours, element: u64| set.contains(&element)
        ))
        .peer(
            "crdts",
            lookup_sampler!(
                states::crdts_set(LARGE),
                |set: &Orswot<u64, u64>, element: u64| set.contains(&element).val
            ),
        )
        .peer(
            "crdt-kit",
            lookup_sampler!(states::kit_set(LARGE), |set: &Kit, element: u64| set
                .contains(&element)),
        )
        .peer(
            "abyo-crdt",
            lookup_sampler!(states::abyo_set(LARGE), |set: &Abyo, element: u64| set
                .contains(&element)),
        )
        .target(Target::Fastest)
}

fn encoded_size() -> Row {
    Row::new(OR_SET, "bytes, 100,000 elements", Unit::Bytes)
        .ours(|| constant(super::encode_ours(&states::quipu_set(LARGE)?).len()))
        .peer("crdts", || {
            constant(super::encode(&states::crdts_set(LARGE))?.len())
        })
        .peer("crdt-kit", || {
            constant(super::encode(&states::kit_set(LARGE))?.len())
        })
        .peer("abyo-crdt", || {
            constant(super::encode(&states::abyo_set(LARGE))?.len())
        })
        .target(Target::Fastest)
}

/// Measures the encoded bytes per element, beyond those of the element itself.
fn overhead() -> Row {
    let per_element = |bytes: Vec<u8>| -> Result<_, Error> {
        let mut payload = 0_usize;
        for element in elements(LARGE) {
            payload += super::encode(&element)?.len();
        }
        let overhead = (bytes.len() as f64 - payload as f64) / LARGE as f64;
        sampler(move |_| Ok(overhead))
    };

    Row::new(
        OR_SET,
        "bytes per element excluding the payload, 100,000 elements",
        Unit::BytesEach,
    )
    .ours(move || per_element(super::encode_ours(&states::quipu_set(LARGE)?)))
    .peer("crdts", move || {
        per_element(super::encode(&states::crdts_set(LARGE))?)
    })
    .peer("crdt-kit", move || {
        per_element(super::encode(&states::kit_set(LARGE))?)
    })
    .peer("abyo-crdt", move || {
        per_element(super::encode(&states::abyo_set(LARGE))?)
    })
    .target(Target::Fastest)
    .target(Target::AtMost(4.0))
}

fn encode() -> Row {
    Row::new(OR_SET, "encode, 100,000 elements", Unit::Time)
        .ours(|| {
            let set = states::quipu_set(LARGE)?;
            sampler(move |meter| Ok(meter.time_of(1, || super::encode_ours(&set))))
        })
        .peer("crdts", || encode_sampler(states::crdts_set(LARGE)))
        .peer("crdt-kit", || encode_sampler(states::kit_set(LARGE)))
        .peer("abyo-crdt", || encode_sampler(states::abyo_set(LARGE)))
        .target(Target::Fastest)
}

fn encode_sampler(set: impl serde::Serialize + 'static) -> Result<crate::row::Sampler, Error> {
    sampler(move |meter| Ok(meter.time_of(1, || super::encode(&set))))
}

fn decode() -> Row {
    Row::new(OR_SET, "decode, 100,000 elements", Unit::Time)
        .ours(|| {
            let set = states::quipu_set(LARGE)?;
            let bytes = super::encode_ours(&set);
            ensure(wire::decode(&bytes) == Ok(set), "decoded")?;

            sampler(move |meter| {
                Ok(meter.time_of(1, || {
                    wire::decode::<Ours>(std::hint::black_box(&bytes)).is_ok()
                }))
            })
        })
        .peer("crdts", || {
            decode_sampler(&states::crdts_set(LARGE), |set, other| set == other)
        })
        .peer("crdt-kit", || {
            decode_sampler(&states::kit_set(LARGE), |set, other| set == other)
        })
        .peer("abyo-crdt", || {
            decode_sampler(&states::abyo_set(LARGE), |set, other| {
                set.len() == other.len()
            })
        })
        .target(Target::Fastest)
}

/// Returns a sampler that decodes a peer's set. Fails unless the set survives the round trip.
fn decode_sampler<S>(
    set: &S,
    is_equal: impl Fn(&S, &S) -> bool,
) -> Result<crate::row::Sampler, Error>
where
    S: serde::Serialize + serde::de::DeserializeOwned,
{
    let bytes = super::encode(set)?;
    let back: S = postcard::from_bytes(&bytes).map_err(Error::library)?;
    ensure(is_equal(set, &back), "decoded")?;

    sampler(move |meter| {
        Ok(meter.time_of(1, || {
            postcard::from_bytes::<S>(std::hint::black_box(&bytes)).is_ok()
        }))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_lookups_are_elements() {
        let all = elements(LOOKUPS);
        let found = lookups().into_iter().filter(|lookup| all.contains(lookup));
        assert_eq!(found.count(), LOOKUPS / 2);
    }
}
