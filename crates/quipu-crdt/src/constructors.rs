//! `new` for each type that begins empty, and the names of the causal states.

use crate::{
    AmountCounter, BoundedCounter, Cart, Causal, CausalContext, Document, DotFun, DwFlag, EwFlag,
    GCounter, GSet, HyperLogLog, LwwRegister, MvRegister, Nested, OrMap, OrSet, PnCounter,
    PnCounterMap, ResettableCounter, RwSet, Text, VersionVector, WindowedCounter,
};

/// The replicated state of a [`Cart`].
pub type CartState<K> = Causal<Cart<K>>;
/// The replicated state of a [`Document`].
pub type DocumentState = Causal<Document>;
/// The replicated state of a [`DwFlag`].
pub type DwFlagState = Causal<DwFlag>;
/// The replicated state of an [`EwFlag`].
pub type EwFlagState = Causal<EwFlag>;
/// The replicated state of an [`MvRegister`].
pub type MvRegisterState<T> = Causal<MvRegister<T>>;
/// The replicated state of an [`OrMap`].
pub type OrMapState<K, S> = Causal<OrMap<K, S>>;
/// The replicated state of an [`OrSet`].
pub type OrSetState<T> = Causal<OrSet<T>>;
/// The replicated state of a [`ResettableCounter`].
pub type ResettableCounterState = Causal<ResettableCounter>;
/// The replicated state of a [`RwSet`].
pub type RwSetState<T> = Causal<RwSet<T>>;

macro_rules! constructors {
    ($([$($parameters:tt)*] $type:ty;)+) => {$(
        impl<$($parameters)*> $type {
            /// Creates an empty value, like [`Default::default`].
            #[inline]
            pub fn new() -> Self {
                Self::default()
            }
        }
    )+};
}

constructors! {
    [] BoundedCounter;
    [] CausalContext;
    [] Document;
    [] DwFlag;
    [] EwFlag;
    [] GCounter;
    [] PnCounter;
    [] ResettableCounter;
    [] Text;
    [] VersionVector;
    [U] AmountCounter<U>;
    [K] Cart<K>;
    [V] DotFun<V>;
    [T] GSet<T>;
    [T] LwwRegister<T>;
    [T] MvRegister<T>;
    [T: Default] Nested<T>;
    [K, S] OrMap<K, S>;
    [T] OrSet<T>;
    [K] PnCounterMap<K>;
    [T] RwSet<T>;
    [const PRECISION: u8, const KEY: u64] HyperLogLog<PRECISION, KEY>;
    [const WIDTH: u64, const WINDOW: u64, const LATENESS: u64] WindowedCounter<WIDTH, WINDOW, LATENESS>;
}
