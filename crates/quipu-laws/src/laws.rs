//! The laws on reached states: of one, two and three states.

use crate::Delivery;
use crate::erased::{Delta, State};
use crate::law::{Broken, Law, ensure};

/// Checks that two states are equal.
pub(crate) fn equal(law: Law, a: &State, b: &State) -> Result<(), Broken> {
    ensure(law, a.same(b), || {
        format!("{} is not {}", a.describe(), b.describe())
    })
}

/// Checks that the state is equal after encoding and decoding, and returns it.
pub(crate) fn recoded(law: Law, a: &State) -> Result<State, Broken> {
    let recoded = a.recoded().map_err(|detail| Broken { law, detail })?;
    equal(law, &recoded, a)?;
    Ok(recoded)
}

/// The state of an observer after receiving a state and then a delta.
pub(crate) fn received(bottom: &State, state: &State, delta: &Delta) -> State {
    if bottom.rules().pulls {
        bottom.with(&[state], &[delta])
    } else {
        state.with(&[], &[delta])
    }
}

/// Three reached states, and the empty state.
///
/// An observer joins them: a replica that starts empty and has no operations of its own. The original replicas cannot
/// do this, because types that do not separate the state from its owner may refuse to join a later state of the same
/// replica.
pub(crate) struct Reached<'a> {
    pub(crate) a: &'a State,
    pub(crate) b: &'a State,
    pub(crate) c: &'a State,
    pub(crate) bottom: &'a State,
}

impl Reached<'_> {
    /// The state of an observer who has joined these states in this order.
    fn joined(&self, states: &[&State]) -> State {
        self.bottom.with(states, &[])
    }

    /// Checks states that may share ids: all their joins can be encoded and decoded, and a decoded state joins like the
    /// encoded one.
    pub(crate) fn check_read_back(&self) -> Result<(), Broken> {
        let Self { a, b, c, .. } = *self;
        let decoded = recoded(Law::ReadBack, a)?;
        if !a.rules().pulls {
            return Ok(());
        }

        let join = a.with(&[b], &[]);
        equal(Law::ReadBack, &decoded.with(&[b], &[]), &join)?;
        recoded(Law::ReadBack, &join)?;
        recoded(Law::ReadBack, &self.joined(&[a, b, c]))?;
        Ok(())
    }

    /// Checks the laws of the join. The type's own laws are not among them.
    pub(crate) fn check_join_laws(&self) -> Result<(), Broken> {
        self.one()?;
        self.two()?;
        self.three()
    }

    /// Checks the type's own laws.
    pub(crate) fn check_own_laws(&self) -> Result<(), Broken> {
        self.a.own_laws(self.b).map_err(|detail| Broken {
            law: Law::OfItsOwn,
            detail,
        })
    }

    /// Checks the laws of `a` alone.
    pub(crate) fn one(&self) -> Result<(), Broken> {
        let Self { a, bottom, .. } = *self;
        recoded(Law::Recode, a)?;
        if let Some(delta) = a.delta_for(a) {
            equal(Law::NoNews, &received(bottom, a, &delta), a)?;
        }

        if a.rules().pulls {
            equal(Law::BottomIsNeutral, &self.joined(&[a]), a)?;
            equal(Law::BottomIsNeutral, &self.joined(&[a, bottom]), a)?;
            equal(Law::Idempotent, &self.joined(&[a, a]), a)?;
            equal(Law::Idempotent, &a.with(&[a], &[]), a)?;
        }
        Ok(())
    }

    /// Checks the laws of `a` and `b`.
    pub(crate) fn two(&self) -> Result<(), Broken> {
        let Self { a, b, bottom, .. } = *self;
        if !a.rules().pulls {
            return Ok(());
        }

        let join = self.joined(&[a, b]);
        equal(Law::Commutative, &join, &self.joined(&[b, a]))?;
        equal(Law::Inflationary, &join.with(&[b], &[]), &join)?;
        equal(Law::Inflationary, &join.with(&[a], &[]), &join)?;

        let no_more = join.same(a);
        if let Some(included) = a.includes(b) {
            ensure(Law::Includes, included == no_more, || {
                format!("{} includes {}: {included}", a.describe(), b.describe())
            })?;
            let above = join.includes(a) != Some(false) && join.includes(b) != Some(false);
            ensure(Law::Includes, above, || {
                format!("a join of {} and {}", a.describe(), b.describe())
            })?;
        }

        if let Some(delta) = b.delta_for(a) {
            equal(Law::Difference, &bottom.with(&[a], &[&delta]), &join)?;
            if a.rules().delivery == Delivery::Any {
                self.difference_is_small(&bottom.with(&[], &[&delta]), no_more)?;
            }
        }
        Ok(())
    }

    /// Checks that the difference is empty exactly if `a` lacks nothing, and never more than `b`.
    fn difference_is_small(&self, delta: &State, lacks_nothing: bool) -> Result<(), Broken> {
        let Self { a, b, bottom, .. } = *self;
        // If the type cannot tell, equality compares views and says nothing about empty differences.
        if b.includes(delta).is_none() {
            return Ok(());
        }

        ensure(Law::Difference, delta.same(bottom) == lacks_nothing, || {
            format!(
                "of {}, {} lacks {}",
                b.describe(),
                a.describe(),
                delta.describe()
            )
        })?;
        ensure(Law::Difference, b.includes(delta) == Some(true), || {
            format!(
                "{} is more than there is in {}",
                delta.describe(),
                b.describe()
            )
        })
    }

    /// Checks that the join of `a`, `b` and `c` is associative.
    fn three(&self) -> Result<(), Broken> {
        let Self { a, b, c, .. } = *self;
        if !a.rules().pulls {
            return Ok(());
        }
        let right = self.joined(&[b, c]);
        equal(
            Law::Associative,
            &self.joined(&[a, b, c]),
            &self.joined(&[a, &right]),
        )
    }
}
