//! Advice for an application's numbers.

use std::time::Duration;

use quipu_study::Mechanism;
use quipu_study::advise::{Application, Invariant};

fn application(invariant: Invariant) -> Application {
    Application {
        replicas: 5,
        round_trip: Duration::from_millis(80),
        clients: 64,
        hot_share: 0.1,
        reads: 0.5,
        survives_partition: false,
        fsync: Duration::ZERO,
        invariant,
    }
}

/// If a plain CRDT breaks the invariant, the advice has a counterexample for it, and none for the chosen mechanism.
#[test]
#[ignore = "slow: long simulation"]
fn each_invariant_gets_the_cheapest_mechanism_that_keeps_it() {
    for (invariant, mechanism, is_refuted) in [
        (Invariant::None, Mechanism::CrdtDelta, false),
        (Invariant::ReadYourWrites, Mechanism::CrdtDelta, true),
        (Invariant::NonNegative, Mechanism::Escrow, true),
        (Invariant::Uniqueness, Mechanism::Leader, true),
        (Invariant::ExactlyOneWinner, Mechanism::Leader, true),
    ] {
        let advice = application(invariant).advise();
        assert_eq!(
            advice.choice.map(|choice| choice.mechanism),
            Some(mechanism),
            "{invariant}"
        );

        assert_eq!(
            (advice.refutation.is_some(), advice.confirmation.is_some()),
            (is_refuted, is_refuted)
        );
        if let (Some(refutation), Some(confirmation)) = (advice.refutation, advice.confirmation) {
            assert_eq!(
                refutation.story.len(),
                3,
                "{invariant}: two steps and the result: {refutation:?}"
            );
            assert!(
                confirmation.story.is_empty() && confirmation.schedules > 100,
                "{confirmation:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn no_mechanism_serves_both_sides_and_has_one_winner() {
    let advice = Application {
        survives_partition: true,
        ..application(Invariant::ExactlyOneWinner)
    }
    .advise();
    assert_eq!(advice.choice, None);
    assert_eq!(
        advice.next_best.map(|choice| choice.mechanism),
        Some(Mechanism::Leader)
    );
}
