//! The delta law for closures: the previous state, joined with the delta, is the writer's state. This holds however many
//! changes the closure makes. If it fails, the state stays as it was.
//!
//! `quipu-laws` checks the same law for the single changes of every type.

use std::fmt::Debug;

use fastrand::Rng;
use quipu_crdt::text::Offset;
use quipu_crdt::{
    Cart, Causal, CausalContext, Document, Dot, DotFun, DotStore, DwFlag, EwFlag, Json, Lattice,
    MvRegister, Nested, NodeName, OrMap, OrSet, PnCounter, ReplicaId, ResettableCounter, RwSet,
    Step, Text, Writer, dot_store,
};
use quipu_laws::Settings;

use crate::store::check_dots_agree;

/// A store with random changes.
trait Changing: DotStore + Debug {
    /// Makes a change, and returns what a careless closure would return as its delta. `None` if it was refused.
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self>;
}

/// A closure that makes several changes, and then fails or returns the delta of only one of them.
fn closure<S: Changing>(seed: u64) -> impl Fn(&mut S, &mut Writer<'_>) -> Result<S, ()> + Copy {
    move |store, writer| {
        let mut rng = Rng::with_seed(seed);
        let count = rng.u8(..5);
        let deltas: Vec<S> = (0..count)
            .filter_map(|_| store.change_once(writer, &mut rng))
            .collect();
        match rng.u8(..5) {
            0 => Err(()),
            _ => Ok(rng.choice(deltas).unwrap_or_default()),
        }
    }
}

/// Lets three replicas take random steps, and join each other's deltas in any order.
fn check<S: Changing>(
    steps: usize,
    step: impl Fn(&mut Causal<S>, ReplicaId, &mut Rng) -> Result<Causal<S>, ()>,
) {
    let seed = Settings::from_environment().seed;
    let mut rng = Rng::with_seed(seed);
    let mut replicas = [1, 2, 3].map(|number| {
        (
            ReplicaId::new(NodeName::new("n"), number),
            Causal::<S>::new(),
        )
    });
    let mut deltas = Vec::new();

    for _ in 0..steps {
        let (id, state) = &mut replicas[rng.usize(..3)];
        let mut expected = state.clone();
        if let Ok(delta) = step(state, *id, &mut rng) {
            expected.join(&delta);
            deltas.push(delta);
        }
        assert_eq!(*state, expected, "QUIPU_LAWS_SEED={seed}");
        assert_eq!(
            check_dots_agree(state, &expected),
            Ok(()),
            "QUIPU_LAWS_SEED={seed}"
        );

        for delta in deltas.iter().rev().take(6).filter(|_| rng.bool()) {
            state.join(delta);
        }
    }
}

fn change_store<S: Changing>(
    state: &mut Causal<S>,
    id: ReplicaId,
    rng: &mut Rng,
) -> Result<Causal<S>, ()> {
    let change = closure(rng.u64(..));
    match rng.u8(..3) {
        0 => state.transact(id, change),
        1 => state.change(id, change),
        _ => Ok(state.change_infallible(id, |store, writer| {
            change(store, writer).unwrap_or_default()
        })),
    }
}

fn change_map<S: Changing>(
    state: &mut Causal<OrMap<u8, S>>,
    id: ReplicaId,
    rng: &mut Rng,
) -> Result<Causal<OrMap<u8, S>>, ()> {
    let (key, change) = (rng.u8(..2), closure(rng.u64(..)));
    match rng.u8(..30) {
        0 => Ok(state.reset_key(id, &key)),
        1..10 => state.modify(id, key, change),
        10..20 => state.update(id, key, change),
        _ => change_store(state, id, rng),
    }
}

/// Tests each store alone, and as the values of a map.
macro_rules! closure_tests {
    ($($name:ident: $store:ty;)+) => {
        $(
            #[test]
            fn $name() {
                check(30, change_store::<$store>);
                check(30, change_map::<$store>);
            }
        )+

        #[test]
        #[ignore = "slow: many random cases"]
        fn stores_that_are_large_enough_to_keep_backups() {
            $(
                check(150, change_store::<$store>);
                check(150, change_map::<$store>);
            )+
        }
    };
}

closure_tests! {
    or_set: OrSet<u8>;
    rw_set: RwSet<u8>;
    mv_register: MvRegister<u8>;
    ew_flag: EwFlag;
    dw_flag: DwFlag;
    resettable_counter: ResettableCounter;
    cart: Cart<String>;
    document: Document;
    nested: Nested<(PnCounter, Text)>;
    map: OrMap<u8, OrSet<u8>>;
    own_struct: Account;
    own_store: Log;
}

impl<S: Changing> Changing for OrMap<u8, S> {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        let (key, change) = (rng.u8(..2), closure(rng.u64(..)));
        let before = self.get(&key).cloned();
        let delta = match rng.u8(..40) {
            0 => Ok(self.reset_key(writer, &key)),
            1..20 => self.modify(writer, key, change),
            _ => self.update(writer, key, change),
        };
        assert!(delta.is_ok() || self.get(&key) == before.as_ref());
        delta.ok()
    }
}

impl Changing for OrSet<u8> {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        match rng.u8(..100) {
            0 => Some(self.clear(writer)),
            1..25 => Some(self.remove(writer, &rng.u8(..100))),
            _ => self.add(writer, rng.u8(..100)).ok(),
        }
    }
}

impl Changing for RwSet<u8> {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        let change = if rng.bool() { Self::add } else { Self::remove };
        change(self, writer, rng.u8(..60)).ok()
    }
}

impl Changing for MvRegister<u8> {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        // This dot may belong to another key or field, or may not have arrived.
        let replica = ReplicaId::new(NodeName::new("n"), rng.u64(1..=3));
        let read = CausalContext::of(Dot::new(replica, rng.u64(1..60).try_into().unwrap()));
        match rng.u8(..8) {
            0 => Some(self.clear(writer)),
            1..6 => self.set_over(writer, &read.into(), rng.u8(..)).ok(),
            _ => self.set(writer, rng.u8(..)).ok(),
        }
    }
}

impl Changing for EwFlag {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        if rng.bool() {
            self.enable(writer).ok()
        } else {
            Some(self.disable(writer))
        }
    }
}

impl Changing for DwFlag {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        let change = if rng.bool() {
            Self::enable
        } else {
            Self::disable
        };
        change(self, writer).ok()
    }
}

impl Changing for ResettableCounter {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        match rng.u8(..40) {
            0 => Some(self.reset(writer)),
            _ => self.add(writer, rng.i64(-1..3)).ok(),
        }
    }
}

impl Changing for Cart<String> {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        let product = rng.u8(..8).to_string();
        match rng.u8(..40) {
            0 => self.checkout(writer).ok(),
            1..4 => Some(self.remove(writer, &product)),
            4..8 => self.set_quantity(writer, product, 3).ok(),
            8..14 => self.set_note(writer, product, "gift".into()).ok(),
            14..20 => self.decrement(writer, product, 1).ok(),
            _ => self.add(writer, product, 2).ok(),
        }
    }
}

impl Changing for Document {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        let path = [
            Step::Key(rng.choice(["a", "b", "c"])?),
            Step::At(rng.usize(..3)),
        ];
        let delta = match rng.u8(..16) {
            0 => self.remove_item(writer, &path[..1]),
            1..3 => self.set(writer, &path[..1], &Json::List(vec![Json::Counter(1); 4])),
            3..5 => self.remove_item(writer, &path),
            5..7 => self.move_item(writer, &path, 0),
            7..10 => self.increment(writer, &path, 1),
            10 => self.set_timed(writer, &path, &Json::Int(7), rng.u64(..9)),
            _ => self.insert(writer, &path, &Json::Counter(2)),
        };
        delta.ok()
    }
}

impl Changing for Nested<(PnCounter, Text)> {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        // An offset beyond the end fails after the first change.
        let delta = self.edit(writer, |(count, text), id| {
            count.add(id, 1).unwrap();
            text.insert(id, Offset::Chars(rng.usize(..3)), "x")
        });
        delta.ok()
    }
}

dot_store! {
    #[derive(Debug)]
    struct Account {
        name: MvRegister<u8>,
        lists: OrMap<u8, OrSet<u8>>,
        visits: (ResettableCounter, EwFlag),
    }
}

impl Changing for Account {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        let mut delta = Self::default();
        match rng.u8(..5) {
            0 => delta.name = self.name.change_once(writer, rng)?,
            1 => delta.lists = self.lists.change_once(writer, rng)?,
            2 => delta.visits.0 = self.visits.0.change_once(writer, rng)?,
            3 => delta.visits.1 = self.visits.1.change_once(writer, rng)?,
            _ => {
                // The closure of one field captures another.
                let lists = self.lists.update(writer, 0, |list, writer| {
                    self.visits.1.change_once(writer, rng);
                    closure(rng.u64(..))(list, writer)
                });
                delta.lists = lists.ok()?;
            }
        }
        Some(delta)
    }
}

/// An application's store, with only the required methods.
#[derive(Clone, Debug, Default, PartialEq)]
struct Log(DotFun<u8>);

impl DotStore for Log {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        self.0.join(ours, &other.0, theirs);
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.0.for_each_dot(visit);
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self(self.0.unknown_to(context))
    }
}

impl Changing for Log {
    fn change_once(&mut self, writer: &mut Writer<'_>, rng: &mut Rng) -> Option<Self> {
        let removed = self.0.iter().nth(rng.usize(..100)).map(|(dot, _)| dot);
        if let Some(dot) = removed {
            self.0.remove(dot);
            writer.forget(dot);
        }

        let (dot, line) = (writer.dot().ok()?, rng.u8(..));
        self.0.insert(dot, line);
        Some(Self(DotFun::of(dot, line)))
    }
}
