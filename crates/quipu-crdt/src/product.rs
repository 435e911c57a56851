//! Pairs and triples of dot stores are dot stores: see [`OrMap`](crate::OrMap) for their use.
//!
//! One `Writer` numbers the changes of all parts, so a dot is alive in at most one part.

use crate::{CausalContext, Dot, DotStore, Lattice};

macro_rules! product {
    ($($name:ident $at:tt),+) => {
        impl<$($name: DotStore),+> DotStore for ($($name,)+) {
            fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
                $(self.$at.join(ours, &other.$at, theirs);)+
            }

            fn is_empty(&self) -> bool {
                $(DotStore::is_empty(&self.$at))&&+
            }

            fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
                $(self.$at.for_each_dot(visit);)+
            }

            fn dots(&self) -> CausalContext {
                let mut dots = CausalContext::default();
                $(dots.join(&DotStore::dots(&self.$at));)+
                dots
            }

            fn dots_within(&self, context: &CausalContext) -> CausalContext {
                let mut dots = CausalContext::default();
                $(dots.join(&self.$at.dots_within(context));)+
                dots
            }

            fn unknown_to(&self, context: &CausalContext) -> Self {
                ($(self.$at.unknown_to(context),)+)
            }
        }
    };
}

product!(A 0, B 1);
product!(A 0, B 1, C 2);
