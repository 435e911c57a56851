//! The names and descriptions of the laws. The checks are in `laws.rs` and `execution.rs`.

use std::fmt;

/// A law that must hold on every execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Law {
    /// After every step, a replica shows the value that the specification computes from the operations it knows.
    Specification,
    /// Every state agrees with a reference implementation: see [`Subject::check_oracle`](crate::Subject::check_oracle).
    Oracle,
    /// Replicas that know the same operations have equal states, however they learned them.
    EqualKnowledge,
    /// The state after an operation equals the previous state joined with the operation's delta.
    DeltaIsTheChange,
    /// An operation that returns no delta has changed nothing.
    NoDeltaNoChange,
    /// An operation or a join only adds knowledge: joining the earlier state again changes nothing.
    Inflationary,
    /// `a ⊔ b = b ⊔ a`.
    Commutative,
    /// `(a ⊔ b) ⊔ c = a ⊔ (b ⊔ c)`.
    Associative,
    /// `a ⊔ a = a`.
    Idempotent,
    /// Joining an empty replica changes nothing.
    BottomIsNeutral,
    /// Receiving the delta that a replica computes for itself, which should be empty, changes nothing.
    #[doc(alias = "EmptyDelta")]
    NoNews,
    /// Receiving the delta that another replica computes with [`Subject::delta_for`](crate::Subject::delta_for) has the
    /// same effect as joining its whole state.
    Difference,
    /// `a.includes(b)` is true exactly if `a ⊔ b = a`.
    Includes,
    /// A state or delta is unchanged after encoding and decoding.
    Recode,
    /// Decoding accepts every state that a join can produce, even if two replicas share an id and have made different
    /// changes under the same dots. The decoded state equals the encoded one and joins like it.
    ReadBack,
    /// All deltas, in any order, in groups and repeated, give the join of all states.
    DeltasMakeTheState,
    /// Replicas that have exchanged everything are equal.
    Convergence,
    /// A law of this type alone: see [`Subject::own_laws`](crate::Subject::own_laws).
    #[doc(alias = "Custom")]
    OfItsOwn,
    /// Nothing panics.
    NoPanic,
}

impl Law {
    /// A description of the law.
    pub fn text(self) -> &'static str {
        match self {
            Self::Specification => "a replica shows what its history says",
            Self::Oracle => "a state is what the oracle says",
            Self::EqualKnowledge => "equal knowledge gives equal states",
            Self::DeltaIsTheChange => "the state after an edit is the one before it with the delta",
            Self::NoDeltaNoChange => "an edit without a delta changes nothing",
            Self::Inflationary => "an edit or a join only adds",
            Self::Commutative => "join is commutative",
            Self::Associative => "join is associative",
            Self::Idempotent => "join is idempotent",
            Self::BottomIsNeutral => "joining a replica that knows nothing changes nothing",
            Self::NoNews => "receiving an empty difference changes nothing",
            Self::Difference => "receiving the difference is the same as joining the whole state",
            Self::Includes => "`includes` is the order of the join",
            Self::Recode => "encoding and decoding changes nothing",
            Self::ReadBack => "decoding accepts every state that a join can produce",
            Self::DeltasMakeTheState => "all deltas together give the join of all states",
            Self::Convergence => "replicas that exchanged everything are equal",
            Self::OfItsOwn => "a law of its own",
            Self::NoPanic => "nothing panics",
        }
    }
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// A broken law, with a description of the violation.
#[derive(Clone, Debug)]
pub(crate) struct Broken {
    pub(crate) law: Law,
    pub(crate) detail: String,
}

/// Fails with `law` unless `holds`.
pub(crate) fn ensure(law: Law, holds: bool, detail: impl FnOnce() -> String) -> Result<(), Broken> {
    if holds {
        Ok(())
    } else {
        Err(Broken {
            law,
            detail: detail(),
        })
    }
}
