//! Dot stores made of several dot stores: tuples, and the structs of [`dot_store!`](crate::dot_store).
//!
//! One `Writer` numbers the changes of all parts, so a dot is alive in at most one part.

use crate::DotStore;

/// The methods of [`DotStore`] for a type with these fields.
#[doc(hidden)]
#[macro_export]
macro_rules! __dot_store_by_parts {
    // All methods but `shows_value` and `metadata_dots`.
    (@dots $($part:tt)+) => {
        #[inline]
        fn join(&mut self, ours: &$crate::CausalContext, other: &Self, theirs: &$crate::CausalContext) {
            $($crate::DotStore::join(&mut self.$part, ours, &other.$part, theirs);)+
        }

        #[inline]
        fn is_empty(&self) -> bool {
            $($crate::DotStore::is_empty(&self.$part))&&+
        }

        #[inline]
        fn for_each_dot(&self, visit: &mut dyn FnMut($crate::Dot)) {
            $($crate::DotStore::for_each_dot(&self.$part, visit);)+
        }

        #[inline]
        fn dots(&self) -> $crate::CausalContext {
            let mut dots = $crate::CausalContext::default();
            $($crate::Lattice::join(&mut dots, &$crate::DotStore::dots(&self.$part));)+
            dots
        }

        #[inline]
        fn dots_within(&self, context: &$crate::CausalContext) -> $crate::CausalContext {
            let mut dots = $crate::CausalContext::default();
            $($crate::Lattice::join(&mut dots, &$crate::DotStore::dots_within(&self.$part, context));)+
            dots
        }

        #[inline]
        fn unknown_to(&self, context: &$crate::CausalContext) -> Self {
            let mut unknown = Self::default();
            $(unknown.$part = $crate::DotStore::unknown_to(&self.$part, context);)+
            unknown
        }

        #[inline]
        fn part_within(&self, context: &$crate::CausalContext) -> Self {
            let mut within = Self::default();
            $(within.$part = $crate::DotStore::part_within(&self.$part, context);)+
            within
        }

        #[inline]
        fn sample_dots(&self) -> $crate::CausalContext {
            let mut dots = $crate::CausalContext::default();
            $($crate::Lattice::join(&mut dots, &$crate::DotStore::sample_dots(&self.$part));)+
            dots
        }
    };
    ($($part:tt)+) => {
        $crate::__dot_store_by_parts! { @dots $($part)+ }

        #[inline]
        fn shows_value(&self) -> bool {
            $($crate::DotStore::shows_value(&self.$part))||+
        }

        #[inline]
        fn metadata_dots(&self) -> $crate::CausalContext {
            let mut dots = $crate::CausalContext::default();
            $($crate::Lattice::join(&mut dots, &$crate::DotStore::metadata_dots(&self.$part));)+
            dots
        }
    };
}

/// Defines a struct of dot stores that is a dot store itself, so that it can be a value of an [`OrMap`](crate::OrMap).
///
/// The struct gets `Clone`, `Default`, `PartialEq` and [`DotStore`]. End it with `..` if it is stored or sent. It then
/// gets serde's traits too, and [can change between releases](crate::lattice#changing-a-struct).
///
/// ```
/// use quipu_crdt::{EwFlag, Lattice, MvRegister, OrMapState, Overflow, dot_store, fresh_replica_id};
///
/// dot_store! {
///     #[derive(Debug)]
///     pub struct Todo {
///         pub title: MvRegister<String>,
///         pub done: EwFlag,
///         ..
///     }
/// }
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = OrMapState::<u32, Todo>::new();
///
/// let mut at_bob = at_alice.modify(alice, 7, |todo, writer| todo.title.set(writer, "pay rent".into()))?;
/// let ticked = at_bob.modify(bob, 7, |todo, writer| todo.done.enable(writer))?;
///
/// at_alice.join(&ticked);
/// assert!(at_alice.get(&7).is_some_and(|todo| todo.done.value()));
/// # Ok::<(), Overflow>(())
/// ```
///
/// Each field is joined separately. If a key is [reset](crate::Causal::reset_key) while another replica changes one
/// field, only that change remains. So the struct is not [`Deletable`](crate::Deletable): use [`Nested`](crate::Nested)
/// for records that are deleted.
#[macro_export]
macro_rules! dot_store {
    (
        $(#[$attribute:meta])*
        $visible:vis struct $store:ident {
            $($(#[$about:meta])* $seen:vis $part:ident: $type:ty,)+ ..
        }
    ) => {
        $crate::__open_struct! {
            Stores Stores StoreStruct
            $(#[$attribute])*
            $visible struct $store { $($(#[$about])* $seen $part: $type,)+ }
        }

        impl $crate::DotStore for $store {
            $crate::__dot_store_by_parts! { $($part)+ unknown_fields }
        }
    };
    (
        $(#[$attribute:meta])*
        $visible:vis struct $store:ident {
            $($(#[$about:meta])* $seen:vis $part:ident: $type:ty),+ $(,)?
        }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Default, PartialEq)]
        $visible struct $store {
            $($(#[$about])* $seen $part: $type),+
        }

        impl $crate::DotStore for $store {
            $crate::__dot_store_by_parts! { $($part)+ }
        }

        impl $crate::Composed for $store {
            type Parts = ($($type,)+);
        }
    };
}

macro_rules! product {
    ($($name:ident $part:tt),+) => {
        impl<$($name: DotStore),+> DotStore for ($($name,)+) {
            $crate::__dot_store_by_parts! { $($part)+ }
        }
    };
}

product!(A 0, B 1);
product!(A 0, B 1, C 2);
product!(A 0, B 1, C 2, D 3);
product!(A 0, B 1, C 2, D 3, E 4);
product!(A 0, B 1, C 2, D 3, E 4, F 5);
product!(A 0, B 1, C 2, D 3, E 4, F 5, G 6);
product!(A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7);
