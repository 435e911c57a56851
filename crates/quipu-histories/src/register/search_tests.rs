//! The scopes of the search, compared with each other on histories with many indeterminate operations.
//!
//! A [`Scope`] is the set of linearizations that a search considers. `Narrow` is a beam search, and `Generous` lets
//! indeterminate operations repeat. Their outcome is *certain* if it also holds for the full search.

use fastrand::Rng;

use super::Action;
use super::key_operations::KeyOperation;
use super::search::{Outcome, Scope, run, run_within};

const MAX_STEPS: u64 = 1_000_000;

/// Generates 4 to 15 random operations, of which some writes and swaps are indeterminate.
fn ops(rng: &mut Rng) -> Vec<KeyOperation> {
    let length = rng.usize(4..16);
    let lost = rng.u8(1..8);
    let span = rng.u64(10..100);
    let op = |index| {
        let from = rng.i64(0..3);
        let to = rng.i64(0..3);
        let action = match rng.u8(0..6) {
            0..3 => Action::Read(Some(from)),
            3 | 4 => Action::Write(to),
            _ => Action::CompareAndSwap { from, to },
        };
        let invoked = rng.u64(0..span);
        let is_lost = rng.u8(0..10) < lost && !matches!(action, Action::Read(_));
        let completed = (!is_lost).then(|| invoked + rng.u64(0..30));
        KeyOperation {
            index,
            action,
            invoked,
            completed,
            is_required: completed.is_some(),
        }
    };
    (0..length).map(op).collect()
}

#[test]
fn all_scopes_agree_where_they_are_certain() {
    let mut rng = Rng::with_seed(1);
    // For each scope, the number of certain outcomes: impossible, and possible.
    let mut certain = [[0; 2]; 4];

    for _ in 0..2_000 {
        let ops = ops(&mut rng);
        let is_possible = |outcome| match outcome {
            Outcome::Possible => true,
            Outcome::Impossible { .. } => false,
            Outcome::Unknown => panic!("small histories are always decided"),
        };

        let (full, is_certain, _) = run_within(&ops, Scope::Full, MAX_STEPS);
        assert!(is_certain);
        assert_eq!(is_possible(run(&ops, MAX_STEPS).0), is_possible(full));

        let scopes = [
            Scope::Narrow(1),
            Scope::Narrow(2),
            Scope::Narrow(4),
            Scope::Generous,
        ];
        for (scope, certain) in scopes.into_iter().zip(&mut certain) {
            let (outcome, is_certain, _) = run_within(&ops, scope, MAX_STEPS);
            if is_certain {
                assert_eq!(
                    is_possible(outcome),
                    is_possible(full),
                    "{scope:?}: {ops:#?}"
                );
                certain[usize::from(is_possible(full))] += 1;
            }
        }
    }

    assert!(
        certain.as_flattened().iter().all(|count| *count > 20),
        "each scope is useful: {certain:?}"
    );
}
