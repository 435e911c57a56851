//! The checks of the algebraic laws, on one, two or three states that an execution has reached.

use crate::Delivery;
use crate::erased::{Delta, State};
use crate::law::{Broken, Law, ensure};

/// Checks that two states are equal.
pub(crate) fn check_equal(law: Law, a: &State, b: &State) -> Result<(), Broken> {
    ensure(law, a.same(b), || {
        format!("{} is not {}", a.describe(), b.describe())
    })
}

/// Checks that the state is equal after encoding and decoding, and returns the decoded copy.
pub(crate) fn check_round_trip(law: Law, a: &State) -> Result<State, Broken> {
    let recoded = a.recoded().map_err(|detail| Broken { law, detail })?;
    check_equal(law, &recoded, a)?;
    Ok(recoded)
}

/// Returns `state` after it has received `delta`. If the type can join whole states, both are joined into `bottom`, for
/// the reason given at [`Reached`].
pub(crate) fn received(bottom: &State, state: &State, delta: &Delta) -> State {
    if bottom.rules().pulls {
        bottom.joined_with(&[state], &[delta])
    } else {
        state.joined_with(&[], &[delta])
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
        self.bottom.joined_with(states, &[])
    }

    /// Checks states that may share ids: `a`, its join with `b`, and the join of all three survive encoding, and the
    /// decoded `a` joins like the original. The joins are skipped if the type cannot join whole states.
    pub(crate) fn check_read_back(&self) -> Result<(), Broken> {
        let Self { a, b, c, .. } = *self;
        let decoded = check_round_trip(Law::ReadBack, a)?;
        if !a.rules().pulls {
            return Ok(());
        }

        let join = a.joined_with(&[b], &[]);
        check_equal(Law::ReadBack, &decoded.joined_with(&[b], &[]), &join)?;
        check_round_trip(Law::ReadBack, &join)?;
        check_round_trip(Law::ReadBack, &self.joined(&[a, b, c]))?;
        Ok(())
    }

    /// Checks the laws of one, two and three states. The type's own laws are not among them.
    pub(crate) fn check_join_laws(&self) -> Result<(), Broken> {
        self.check_single()?;
        self.check_pair()?;
        self.check_associativity()
    }

    /// Checks the type's own laws.
    pub(crate) fn check_own_laws(&self) -> Result<(), Broken> {
        self.a.own_laws(self.b).map_err(|detail| Broken {
            law: Law::OfItsOwn,
            detail,
        })
    }

    /// Checks the laws of `a` alone: encoding, the empty delta, the neutral element and idempotence. The last two are
    /// skipped if the type cannot join whole states.
    pub(crate) fn check_single(&self) -> Result<(), Broken> {
        let Self { a, bottom, .. } = *self;
        check_round_trip(Law::Recode, a)?;
        if let Some(delta) = a.delta_for(a) {
            check_equal(Law::NoNews, &received(bottom, a, &delta), a)?;
        }

        if a.rules().pulls {
            check_equal(Law::BottomIsNeutral, &self.joined(&[a]), a)?;
            check_equal(Law::BottomIsNeutral, &self.joined(&[a, bottom]), a)?;
            check_equal(Law::Idempotent, &self.joined(&[a, a]), a)?;
            check_equal(Law::Idempotent, &a.joined_with(&[a], &[]), a)?;
        }
        Ok(())
    }

    /// Checks the laws of `a` and `b`: commutativity, inflation, `includes` and the difference. Does nothing if the
    /// type cannot join whole states.
    pub(crate) fn check_pair(&self) -> Result<(), Broken> {
        let Self { a, b, bottom, .. } = *self;
        if !a.rules().pulls {
            return Ok(());
        }

        let join = self.joined(&[a, b]);
        check_equal(Law::Commutative, &join, &self.joined(&[b, a]))?;
        check_equal(Law::Inflationary, &join.joined_with(&[b], &[]), &join)?;
        check_equal(Law::Inflationary, &join.joined_with(&[a], &[]), &join)?;

        let lacks_nothing = join.same(a);
        if let Some(included) = a.includes(b) {
            ensure(Law::Includes, included == lacks_nothing, || {
                format!("{} includes {}: {included}", a.describe(), b.describe())
            })?;
            let is_upper_bound = join.includes(a) != Some(false) && join.includes(b) != Some(false);
            ensure(Law::Includes, is_upper_bound, || {
                format!("a join of {} and {}", a.describe(), b.describe())
            })?;
        }

        if let Some(delta) = b.delta_for(a) {
            check_equal(Law::Difference, &bottom.joined_with(&[a], &[&delta]), &join)?;
            if a.rules().delivery == Delivery::Any {
                self.check_difference_size(&bottom.joined_with(&[], &[&delta]), lacks_nothing)?;
            }
        }
        Ok(())
    }

    /// Checks that `delta`, the difference from `a` to `b` as a state, is empty if and only if `a` lacks nothing of
    /// `b`, and that `b` includes it. Does nothing if the type has no `includes`.
    fn check_difference_size(&self, delta: &State, lacks_nothing: bool) -> Result<(), Broken> {
        let Self { a, b, bottom, .. } = *self;
        // A type without `includes` may compare only its visible values, which do not show whether a delta is empty.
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

    /// Checks that the join of `a`, `b` and `c` is associative. Does nothing if the type cannot join whole states.
    fn check_associativity(&self) -> Result<(), Broken> {
        let Self { a, b, c, .. } = *self;
        if !a.rules().pulls {
            return Ok(());
        }
        let right = self.joined(&[b, c]);
        check_equal(
            Law::Associative,
            &self.joined(&[a, b, c]),
            &self.joined(&[a, &right]),
        )
    }
}
