//! States made of several states: tuples, and the structs of [`lattice!`](crate::lattice).

use crate::{Lattice, Outline, Versioned};

/// The fields of a struct that [`lattice!`](crate::lattice) or [`dot_store!`](crate::dot_store) made, as a tuple.
/// The struct is encoded like this tuple.
#[doc(hidden)]
pub trait Composed {
    type Parts;
}

/// Explains that an open struct needs a feature.
#[cfg(not(feature = "wire"))]
#[doc(hidden)]
#[macro_export]
macro_rules! __open_struct {
    ($($definition:tt)*) => {
        compile_error!("a struct that ends with `..` needs the feature `wire` of quipu-crdt");
    };
}

/// The methods of [`Lattice`] for a type with these fields.
#[doc(hidden)]
#[macro_export]
macro_rules! __lattice_by_parts {
    ($($part:tt)+) => {
        fn join(&mut self, other: &Self) {
            $($crate::Lattice::join(&mut self.$part, &other.$part);)+
        }

        fn includes(&self, other: &Self) -> bool {
            $($crate::Lattice::includes(&self.$part, &other.$part))&&+
        }

        fn difference(&self, known: &Self) -> Self {
            let mut lacking = Self::default();
            $(lacking.$part = $crate::Lattice::difference(&self.$part, &known.$part);)+
            lacking
        }

        fn is_bottom(&self) -> bool {
            $($crate::Lattice::is_bottom(&self.$part))&&+
        }

        fn take_changes(&mut self, earlier: &Self) -> ::core::option::Option<Self> {
            let mut changes = Self::default();
            $(changes.$part = $crate::Lattice::take_changes(&mut self.$part, &earlier.$part)?;)+
            ::core::option::Option::Some(changes)
        }

        fn revert_changes(&mut self, changes: &Self, earlier: &Self) {
            $($crate::Lattice::revert_changes(&mut self.$part, &changes.$part, &earlier.$part);)+
        }

        fn split_off_future(&mut self, stored: &Self, now: ::core::time::Duration) -> Self {
            let mut early = Self::default();
            $(early.$part = $crate::Lattice::split_off_future(&mut self.$part, &stored.$part, now);)+
            early
        }

        fn defend_defaults(&self, changes: &Self) -> ::core::option::Option<Self> {
            let mut delta = ::core::option::Option::<Self>::None;
            $(if let ::core::option::Option::Some(part) = $crate::Lattice::defend_defaults(&self.$part, &changes.$part) {
                delta.get_or_insert_default().$part = part;
            })+
            delta
        }

        fn spent_tombstones(&self, changes: &Self, is_own: &dyn Fn($crate::ReplicaId) -> bool) -> Self {
            let mut delta = Self::default();
            $(delta.$part = $crate::Lattice::spent_tombstones(&self.$part, &changes.$part, is_own);)+
            delta
        }

        fn has_deleted_text(&self) -> bool {
            $($crate::Lattice::has_deleted_text(&self.$part))||+
        }

        fn take_piece(&self, additions: &mut Self, budget: &mut usize) -> Self {
            let mut piece = Self::default();
            $(if *budget > 0 && !$crate::Lattice::is_bottom(&additions.$part) {
                piece.$part = $crate::Lattice::take_piece(&self.$part, &mut additions.$part, budget);
            })+
            piece
        }

        fn tracks_replicas(&self) -> bool {
            $($crate::Lattice::tracks_replicas(&self.$part))||+
        }
    };
}

/// Defines a struct of states that is a state itself, so that one message can carry several of them.
///
/// The struct gets `Clone`, `Default`, `PartialEq`, [`Lattice`] and [`Versioned`]. End it with `..` if it is stored or
/// sent. It then gets serde's traits, and [`wire`](crate::wire) encodes it. This needs the feature `wire`.
///
/// ```
/// use quipu_crdt::{Cart, Causal, GCounter, Lattice, Versioned, fresh_replica_id, lattice};
///
/// lattice! {
///     /// All that a phone knows of a shop.
///     #[derive(Debug)]
///     pub struct Shop {
///         pub cart: Causal<Cart<String>>,
///         pub visits: GCounter,
///         ..
///     }
/// }
///
/// let phone = fresh_replica_id!("phone");
/// let mut at_phone = Shop::default();
/// let mut at_server = Shop::default();
///
/// // Two deltas in one message, and one delta alone.
/// let visits = at_phone.visits.increment(phone, 1)?;
/// let cart = at_phone.cart.add(phone, "tea".into(), 2)?;
/// at_server.join(&Shop { cart, visits, ..Shop::default() });
/// at_server.join(&Shop { visits: at_phone.visits.increment(phone, 1)?, ..Shop::default() });
/// assert_eq!((at_server.visits.value(), at_server.cart.quantity("tea")), (2, 2));
///
/// // A peer sends its version and receives the missing changes.
/// at_phone.cart.remove(phone, "tea");
/// let version = at_server.version();
/// at_server.join(&at_phone.since(&version));
/// assert_eq!(at_server, at_phone);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// Each field is joined separately. Tuples of two to eight states are states as well. To keep such a struct in an
/// [`OrMap`](crate::OrMap), wrap it in [`Nested`](crate::Nested).
///
/// # Changing a struct
/// A struct that ends with `..` is encoded by the names of its fields, so a later release can add, remove and reorder them.
/// A missing field is empty. An unknown field is kept in `unknown_fields`, and is merged, stored and sent like the others.
/// A field with a new type needs a new name.
///
/// ```
/// use quipu_crdt::{GCounter, fresh_replica_id, lattice, wire};
///
/// lattice! { struct Old { visits: GCounter, .. } }
/// lattice! { struct New { likes: GCounter, visits: GCounter, .. } }
///
/// let mut new = New::default();
/// new.likes.increment(fresh_replica_id!("new"), 7)?;
/// let mut old: Old = wire::decode(&wire::encode(&new))?;
/// old.visits.increment(fresh_replica_id!("old"), 1)?;
///
/// let new: New = wire::decode(&wire::encode(&old))?;
/// assert_eq!((new.likes.value(), new.visits.value()), (7, 1));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// A struct that derives serde's traits instead is encoded by position, so reordering its fields swaps their data. The
/// struct with `..` reads such data while the old fields come first, in their old order.
#[macro_export]
macro_rules! lattice {
    (
        $(#[$attribute:meta])*
        $visible:vis struct $state:ident {
            $($(#[$about:meta])* $seen:vis $part:ident: $type:ty,)+ ..
        }
    ) => {
        $crate::__open_struct! {
            States UnknownStates Struct
            $(#[$attribute])*
            $visible struct $state { $($(#[$about])* $seen $part: $type,)+ }
        }

        impl $crate::Lattice for $state {
            $crate::__lattice_by_parts! { $($part)+ unknown_fields }
        }

        impl $crate::Versioned for $state {
            type Version = $crate::wire::StructVersion;

            fn version(&self) -> Self::Version {
                let mut version = $crate::Versioned::version(&self.unknown_fields);
                $(version.put(stringify!($part), &self.$part);)+
                version
            }

            fn since(&self, version: &Self::Version) -> Self {
                Self {
                    $($part: version.lacking(stringify!($part), &self.$part),)+
                    unknown_fields: $crate::Versioned::since(&self.unknown_fields, version),
                }
            }

            fn outline(&self, version: &Self::Version) -> $crate::Outline<Self> {
                let mut outline = $crate::Outline::<Self>::default();
                $(version.outline(stringify!($part), &self.$part).put_into(&mut outline, |state| &mut state.$part);)+
                $crate::Versioned::outline(&self.unknown_fields, version)
                    .put_into(&mut outline, |state| &mut state.unknown_fields);
                outline
            }

            fn has_gaps(&self) -> bool {
                $($crate::Versioned::has_gaps(&self.$part) ||)+ $crate::Versioned::has_gaps(&self.unknown_fields)
            }
        }
    };
    (
        $(#[$attribute:meta])*
        $visible:vis struct $state:ident {
            $($(#[$about:meta])* $seen:vis $part:ident: $type:ty),+ $(,)?
        }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Default, PartialEq)]
        $visible struct $state {
            $($(#[$about])* $seen $part: $type),+
        }

        impl $crate::Lattice for $state {
            $crate::__lattice_by_parts! { $($part)+ }
        }

        impl $crate::Versioned for $state {
            type Version = ($(<$type as $crate::Versioned>::Version,)+);

            fn version(&self) -> Self::Version {
                ($($crate::Versioned::version(&self.$part),)+)
            }

            fn since(&self, ($($part,)+): &Self::Version) -> Self {
                Self { $($part: $crate::Versioned::since(&self.$part, $part)),+ }
            }

            fn outline(&self, ($($part,)+): &Self::Version) -> $crate::Outline<Self> {
                let mut outline = $crate::Outline::<Self>::default();
                $($crate::Versioned::outline(&self.$part, $part).put_into(&mut outline, |state| &mut state.$part);)+
                outline
            }

            fn has_gaps(&self) -> bool {
                $($crate::Versioned::has_gaps(&self.$part))||+
            }
        }

        impl $crate::Composed for $state {
            type Parts = ($($type,)+);
        }
    };
}

macro_rules! tuple {
    ($($state:ident $part:tt),+) => {
        impl<$($state: Lattice),+> Lattice for ($($state,)+) {
            $crate::__lattice_by_parts! { $($part)+ }
        }

        impl<$($state: Versioned),+> Versioned for ($($state,)+) {
            type Version = ($($state::Version,)+);

            fn version(&self) -> Self::Version {
                ($(self.$part.version(),)+)
            }

            fn since(&self, version: &Self::Version) -> Self {
                ($(self.$part.since(&version.$part),)+)
            }

            fn outline(&self, version: &Self::Version) -> Outline<Self> {
                let mut outline = Outline::<Self>::default();
                $(self.$part.outline(&version.$part).put_into(&mut outline, |state| &mut state.$part);)+
                outline
            }

            fn has_gaps(&self) -> bool {
                $(self.$part.has_gaps())||+
            }
        }
    };
}

tuple!(A 0, B 1);
tuple!(A 0, B 1, C 2);
tuple!(A 0, B 1, C 2, D 3);
tuple!(A 0, B 1, C 2, D 3, E 4);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5, G 6);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7);
