//! Programs that use the older names still compile, in every position that a name can have.
#![expect(deprecated, reason = "these are the names under test")]

use quipu_node::nodes::{BuiltIn, NodeKind, Remedy, Safeguard, Settings};
use quipu_node::{
    Coroutines, Identity, NodeHost, NodeId, OpenQuestions, PendingRpcs, QuestionId, Rng, RpcId,
    Seat, Talks, Time,
};

#[test]
fn old_structs_are_the_new_ones() {
    let me = NodeId::new("n0");
    let identity = Identity {
        me: me.clone(),
        nodes: [me].into(),
        boot: 7,
    };
    let node = NodeKind::Echo.build(&Settings::default());
    let host: NodeHost = Seat::new(node, identity, Rng::new(1));
    assert_eq!(host.identity().boot, 7);

    let coroutines: Coroutines<u8> = Talks::new();
    assert!(Talks::<u8>::is_empty(&coroutines));

    let pending: PendingRpcs = OpenQuestions::default();
    assert_eq!(pending.next_deadline(), None::<Time>);
}

#[test]
fn question_id_is_a_type_a_constructor_and_a_pattern() {
    let id: QuestionId = QuestionId(3);
    let QuestionId(number) = id;
    assert_eq!([number].map(QuestionId), [RpcId(3)]);
}

#[test]
fn the_variants_of_remedy_can_be_imported() {
    use quipu_node::nodes::Remedy::{Barrier, Floors};

    let remedies: &[Remedy] = NodeKind::Slots.remedies();
    assert!(remedies.contains(&Barrier) && remedies.contains(&Floors));
    assert_eq!(Remedy::ALL, Safeguard::ALL);

    for node in BuiltIn::all() {
        assert_eq!(node.remedies(), node.safeguards());
    }
}
