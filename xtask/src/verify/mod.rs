//! Verification beyond the test suite: proofs, fuzzing, new seeds, mutation testing, known bugs and asymptotic costs.

pub(crate) mod fuzz;
pub(crate) mod growth;
pub(crate) mod museum;
pub(crate) mod mutants;
pub(crate) mod proofs;
pub(crate) mod seeds;
