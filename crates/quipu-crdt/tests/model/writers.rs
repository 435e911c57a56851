//! The dots that a `Writer` records, for dots that are created and removed in any order.

use quipu_crdt::{Causal, CausalContext, Dot, DotStore, Lattice, OrSet, ReplicaId, Writer};

use super::reference::{Dots, context_of, dot, dots_of, replica};

/// One step of a change.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Creates a dot.
    Make,
    /// Removes a dot.
    Forget(Dot),
    /// Removes a dot through a nested writer: see [`Writer::part`].
    ForgetInPart(Dot),
}

/// The steps to choose from. They create a dot, or remove one of the writer's own dots, an unseen dot after a gap, or a
/// dot of another replica.
fn steps(own: ReplicaId) -> Vec<Step> {
    let dots = [
        dot(own, 1),
        dot(own, 2),
        dot(own, 3),
        dot(own, 7),
        dot(replica(2), 1),
    ];
    let mut steps: Vec<Step> = dots.map(Step::Forget).to_vec();
    steps.extend([Step::Make, Step::ForgetInPart(dot(own, 2))]);
    steps
}

/// Runs the steps on a writer, and returns the dots that it should have recorded.
fn perform(writer: &mut Writer<'_>, script: &[Step]) -> Dots {
    let mut recorded = Dots::new();
    for step in script {
        let dot = match *step {
            Step::Make => writer.dot().expect("few changes"),
            Step::Forget(dot) => {
                writer.forget(dot);
                dot
            }
            Step::ForgetInPart(dot) => {
                let ((), part) = writer.part(|part| part.forget(dot));
                assert_eq!(part, CausalContext::of(dot));
                dot
            }
        };
        recorded.insert(dot);
    }
    recorded
}

#[test]
fn a_delta_covers_exactly_the_dots_created_and_removed() {
    let own = replica(1);
    let steps = steps(own);
    let choices = steps.len();
    for code in 0..choices.pow(4) {
        let script: Vec<Step> = (0..4)
            .map(|at| steps[code / choices.pow(at) % choices])
            .collect();
        let before: Dots = (1..=4).map(|counter| dot(own, counter)).collect();
        let mut seen = context_of(&before);
        let mut writer = Writer::new(&mut seen, own);
        let recorded = perform(&mut writer, &script);
        assert_eq!(dots_of(&writer.finish()), recorded, "{script:?}");
        assert_eq!(
            dots_of(&seen),
            before.union(&recorded).copied().collect::<Dots>(),
            "{script:?}"
        );
    }
}

/// A removal may arrive before the change that it removes.
#[test]
fn an_add_that_arrives_after_its_removal_stays_removed() {
    let alice = replica(1);
    let bob = replica(2);
    let added = Causal::<OrSet<u8>>::default().add(alice, 1).expect("fits");
    let mut at_bob = Causal::<OrSet<u8>>::default();
    at_bob.change_infallible(bob, |_, writer| {
        added.dots().dots().for_each(|dot| writer.forget(dot));
        OrSet::default()
    });
    assert_eq!(at_bob.context(), added.context());
    assert!(at_bob.joined(&added).is_empty());
}
