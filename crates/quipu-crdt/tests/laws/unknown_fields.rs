//! A program that does not know a field of a struct merges it exactly as one that does.

use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{
    AmountCounter, BoundedCounter, CartState, DocumentState, GCounter, GSet, HyperLogLog, Lattice,
    LwwRegister, PnCounter, PnCounterMap, RwSetState, Text, VersionVector, Versioned,
    WindowedCounter, lattice,
};

use crate::decoding::Euro;
use crate::kind::{Kind, recoded};
use crate::pieces::{check_journal, check_pieces, samples};

lattice! {
    #[derive(Debug)]
    struct Old { visits: GCounter, .. }
}

fn sent<To: Encoded>(state: &impl Encoded) -> To {
    wire::decode(&wire::encode(state)).expect("both releases read it")
}

fn check<T: Kind, New: Versioned<Version = wire::StructVersion> + Encoded>(wrap: fn(T) -> New) {
    for seed in 0..8 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut samples = samples::<T>(&mut rng);
        rng.shuffle(&mut samples);

        let mut new = New::default();
        let mut old = Old::default();
        for sample in samples.into_iter().take(12).map(wrap) {
            let before = old.clone();
            let message: Old = sent(&sample);
            new.join(&sample);
            old.join(&message);

            let ways = [
                recoded(&old).expect("it has an encoding"),
                message.clone().joined(&before),
                message.difference(&before).joined(&before),
                message.since(&before.version()).joined(&before),
                sent::<Old>(&sample.since(&sent(&before.version()))).joined(&before),
                before.since(&sample.version()).joined(&message),
            ];
            for (way, merged) in ways.iter().enumerate() {
                assert!(sent::<New>(merged) == new, "seed {seed}, way {way}");
            }
            assert_eq!(before.includes(&message), before == old, "seed {seed}");
            assert_eq!(check_pieces(&old, &before), Ok(()), "seed {seed}");
            assert_eq!(check_journal(&before, &message), Ok(()), "seed {seed}");
        }
    }
}

macro_rules! fields {
    ($($name:ident: $type:ty;)+) => {$(
        #[test]
        fn $name() {
            lattice! { struct New { added: $type, .. } }
            check(|added| New { added, ..New::default() });
        }
    )+};
}

fields! {
    amount_counter: AmountCounter<Euro>;
    bounded_counter: BoundedCounter;
    cart: CartState<String>;
    document: DocumentState;
    g_counter: GCounter;
    g_set: GSet<String>;
    hyper_log_log: HyperLogLog<6, 7>;
    lww_register: LwwRegister<String>;
    pn_counter: PnCounter;
    pn_counter_map: PnCounterMap<String>;
    rw_set: RwSetState<String>;
    text: Text;
    version_vector: VersionVector;
    windowed_counter: WindowedCounter<10, 3, 1>;
}
