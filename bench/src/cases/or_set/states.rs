//! Builds the same sets in each library.
//!
//! `seeded_*` returns a set with one element from each replica. `*_set` returns a set of `count` elements, which the
//! [`BUILDERS`] added in turn. `changed_*` returns a copy of such a set after the first builder has applied the
//! [`changes`].

use crdt_kit::Crdt;
use crdts::{CmRDT, Orswot};
use quipu_crdt::{Causal, Lattice, OrSet};

use super::super::floors::FlatSet;
use super::super::ids::{actor_ids, elements, replica};
use crate::Error;

/// Number of replicas that built the joined sets.
const BUILDERS: usize = 3;

pub(super) type Ours = Causal<OrSet<u64>>;
pub(super) type Kit = crdt_kit::ORSet<u64>;
pub(super) type Abyo = abyo_crdt::Set<u64>;

/// Returns a set to which each of `replicas` replicas has added one element.
pub(super) fn seeded_quipu(replicas: usize) -> Result<Ours, Error> {
    let mut set = Ours::default();
    for index in 0..replicas {
        set.add(replica(index), index as u64)
            .map_err(Error::library)?;
    }
    Ok(set)
}

pub(super) fn seeded_crdts(replicas: usize) -> Orswot<u64, u64> {
    let mut set = Orswot::new();
    for (index, actor) in actor_ids(replicas).into_iter().enumerate() {
        set.apply(set.add(index as u64, set.read_ctx().derive_add_ctx(actor)));
    }
    set
}

pub(super) fn seeded_kit(replicas: usize) -> Kit {
    let sets = actor_ids(replicas)
        .into_iter()
        .enumerate()
        .map(|(index, actor)| {
            let mut set = Kit::new(actor);
            set.insert(index as u64);
            set
        });
    sets.reduce(|mut all, set| {
        all.merge(&set);
        all
    })
    .unwrap_or_else(|| Kit::new(1))
}

pub(super) fn seeded_abyo(replicas: usize) -> Abyo {
    let sets = actor_ids(replicas)
        .into_iter()
        .enumerate()
        .map(|(index, actor)| {
            let mut set = Abyo::new(actor);
            set.add(index as u64);
            set
        });
    sets.reduce(|mut all, set| {
        all.merge(&set);
        all
    })
    .unwrap_or_default()
}

/// Returns a set whose elements were added by the builders in turn.
pub(super) fn quipu_set(count: usize) -> Result<Ours, Error> {
    let mut set = Ours::default();
    for (index, element) in elements(count).into_iter().enumerate() {
        set.add(replica(index % BUILDERS), element)
            .map_err(Error::library)?;
    }
    Ok(set)
}

/// Returns the elements to add to a set of `count` elements, and those to remove from it: 1 % each.
fn changes(count: usize) -> (Vec<u64>, Vec<u64>) {
    let all = elements(count + count / 100);
    let removed = all[..count].iter().copied().step_by(100).collect();
    (all[count..].to_vec(), removed)
}

/// Returns the changed set, and the delta of all changes.
pub(super) fn changed_quipu(set: &Ours) -> Result<(Ours, Ours), Error> {
    let mut set = set.clone();
    let mut delta = Ours::default();
    let (added, removed) = changes(set.len());

    for element in added {
        delta.join(&set.add(replica(0), element).map_err(Error::library)?);
    }
    for element in removed {
        delta.join(&set.remove(replica(0), &element));
    }
    Ok((set, delta))
}

pub(super) fn crdts_set(count: usize) -> Orswot<u64, u64> {
    let actors = actor_ids(BUILDERS);
    let mut set = Orswot::new();
    for (index, element) in elements(count).into_iter().enumerate() {
        let context = set.read_ctx().derive_add_ctx(actors[index % BUILDERS]);
        set.apply(set.add(element, context));
    }
    set
}

pub(super) type CrdtsOp = <Orswot<u64, u64> as CmRDT>::Op;

/// Returns the changed set, and the operations that changed it.
pub(super) fn changed_crdts(
    set: &Orswot<u64, u64>,
    count: usize,
) -> (Orswot<u64, u64>, Vec<CrdtsOp>) {
    let mut set = set.clone();
    let mut operations = Vec::new();
    let me = actor_ids(BUILDERS)[0];
    let (added, removed) = changes(count);

    for element in added {
        let add = set.add(element, set.read_ctx().derive_add_ctx(me));
        set.apply(add.clone());
        operations.push(add);
    }

    for element in removed {
        let remove = set.rm(element, set.contains(&element).derive_rm_ctx());
        set.apply(remove.clone());
        operations.push(remove);
    }

    (set, operations)
}

pub(super) fn kit_set(count: usize) -> Kit {
    let mut sets: Vec<Kit> = actor_ids(BUILDERS).into_iter().map(Kit::new).collect();
    for (index, element) in elements(count).into_iter().enumerate() {
        sets[index % BUILDERS].insert(element);
    }
    let mut set = sets.remove(0);
    sets.iter().for_each(|other| set.merge(other));
    set
}

pub(super) fn changed_kit(set: &Kit, count: usize) -> Kit {
    let mut set = set.clone();
    let (added, removed) = changes(count);
    added.into_iter().for_each(|element| set.insert(element));
    removed.iter().for_each(|element| {
        let _ = set.remove(element);
    });
    set
}

pub(super) fn abyo_set(count: usize) -> Abyo {
    let mut sets: Vec<Abyo> = actor_ids(BUILDERS).into_iter().map(Abyo::new).collect();
    for (index, element) in elements(count).into_iter().enumerate() {
        sets[index % BUILDERS].add(element);
    }
    let mut set = sets.remove(0);
    sets.iter().for_each(|other| set.merge(other));
    set
}

pub(super) fn changed_abyo(set: &Abyo, count: usize) -> Abyo {
    let mut set = set.clone();
    let (added, removed) = changes(count);
    added.into_iter().for_each(|element| drop(set.add(element)));
    removed.iter().for_each(|element| drop(set.remove(element)));
    set
}

pub(super) fn flat_set(count: usize) -> FlatSet {
    let seen = (0..BUILDERS)
        .map(|builder| adds_by_builder(count, builder))
        .collect();

    let with_dot = |(index, element): (usize, u64)| {
        (
            element,
            to_u32(index % BUILDERS),
            to_u32(index / BUILDERS + 1),
        )
    };
    let mut elements: Vec<_> = elements(count)
        .into_iter()
        .enumerate()
        .map(with_dot)
        .collect();
    elements.sort_unstable();
    FlatSet { elements, seen }
}

pub(super) fn changed_flat(set: &FlatSet, count: usize) -> FlatSet {
    let mut set = set.clone();
    let (added, removed) = changes(count);

    set.elements
        .retain(|(element, _, _)| !removed.contains(element));
    for element in added {
        set.seen[0] += 1;
        set.elements.push((element, 0, set.seen[0]));
    }
    set.elements.sort_unstable();
    set
}

/// Returns how many of `count` elements this builder has added.
fn adds_by_builder(count: usize, builder: usize) -> u32 {
    to_u32((count + BUILDERS - 1 - builder) / BUILDERS)
}

fn to_u32(index: usize) -> u32 {
    u32::try_from(index).expect("sets here are small")
}
