//! The laws of the hidden methods on which `quipu-replica` builds: catch-ups in pieces, and journals.

use std::fmt::Debug;

use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{Lattice, NodeName, ReplicaId, Versioned};

use crate::kind::Kind;

/// Checks both laws on pairs of states and deltas.
pub(crate) fn check<T: Kind>() {
    for seed in 0..8 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let samples = samples::<T>(&mut rng);
        for state in &samples {
            let other = &samples[rng.usize(..samples.len())];
            assert_eq!(check_pieces(state, other), Ok(()), "seed {seed}");
            assert_eq!(check_journal(state, other), Ok(()), "seed {seed}");
        }
    }
}

/// The states and deltas of a random execution.
pub(crate) fn samples<T: Kind>(rng: &mut fastrand::Rng) -> Vec<T> {
    let commands = T::commands();
    let mut replicas = [T::default(), T::default(), T::default()];
    let mut samples = vec![T::default()];

    for _ in 0..20 {
        let at = rng.usize(..3);
        let id = ReplicaId::new(NodeName::new(["n0", "n1", "n2"][at]), 1);
        replicas[at].join(&samples[rng.usize(..samples.len())]);
        samples.extend(replicas[at].perform_expanded(id, commands[rng.usize(..commands.len())]));
        samples.push(replicas[at].clone());
    }
    samples
}

/// Checks that the smallest pieces of an outline can be encoded, and together are the delta since the peer's version.
pub(crate) fn check_pieces<T: Versioned + Encoded + Debug>(
    state: &T,
    peer: &T,
) -> Result<(), String> {
    let mut outline = state.outline(&peer.version());
    let mut all = outline.removals;
    for items in 1.. {
        if outline.additions.is_bottom() {
            break;
        }
        let piece = state.take_piece(&mut outline.additions, &mut { items });
        let decoded = wire::decode(&wire::encode(&piece));
        all.join(&decoded.map_err(|error| format!("the piece {piece:?}: {error}"))?);
    }

    if all == state.since(&peer.version()) {
        Ok(())
    } else {
        Err(format!(
            "in pieces, {peer:?} receives {all:?} from {state:?}"
        ))
    }
}

/// Checks that a journal finds the same changes of a join as a comparison does, and that they can be reverted.
pub(crate) fn check_journal<T: Lattice + Debug>(state: &T, other: &T) -> Result<(), String> {
    let mut draft = state.clone();
    draft.take_changes(state);
    draft.join(other);

    match draft.take_changes(state) {
        Some(changes)
            if state.clone().joined(&changes) == draft
                && changes.is_bottom() == state.includes(other) =>
        {
            draft.revert_changes(&changes, state);
            let is_reverted = draft == *state && draft.take_changes(state) == Some(T::default());
            if is_reverted && draft.joined(other) == state.clone().joined(other) {
                Ok(())
            } else {
                Err(format!("reverting {changes:?} does not restore {state:?}"))
            }
        }
        changes => Err(format!(
            "joining {other:?} changes {state:?} by {changes:?}"
        )),
    }
}
