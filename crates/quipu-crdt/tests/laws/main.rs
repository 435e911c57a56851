//! Tests of every type of this crate, in the language of the scripts in `vectors/`.
//!
//! One file per family says which commands a type has, how they are carried out, and which value the type should show
//! after a given history. From this, each type gets those of these tests that apply to it:
//! - `laws`: random executions, checked by the crate `quipu-laws`. `search`: all short executions.
//! - `a_few_executions`: a sample of `laws` that is quick enough for plain `cargo test`.
//! - `shared_ids`: replicas that are restored backups of one another. `amnesia`: a negative control, in which a replica
//!   loses changes but keeps its id. `tests!` runs it only for types without `ALWAYS_JOINS`.
//! - `pieces_and_journals`: the laws on which `quipu-replica` builds.
//! - `size`: states and deltas do not grow with the number of edits.
//! - `oracle`: executions that are compared with the definitions proved in Coq, see `tests/oracle`.
//! - `vectors`: the script in `vectors/`. `corruption`: the decoders on corrupt states, see `decoding`.
//!
//! A failure prints a short execution, and the command that repeats it. Three environment variables select other cases:
//! - `QUIPU_LAWS_SEED=<number>`: the seed of the first execution.
//! - `QUIPU_LAWS_EXECUTIONS=<number>`: the number of random executions for each type.
//! - `QUIPU_LAWS_SEARCH=off|short|long`: the executions that are searched in full. `cargo xtask test --all`
//!   uses `long`, which needs an optimized build.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

/// Defines the tests of one type. `script` names its test vectors, and `compare` marks a type that has a twin: an
/// executable specification in Coq.
macro_rules! tests {
    ($name:ident: $type:ty $(, script $script:literal)? $(; $compare:ident)?) => {
        mod $name {
            #[allow(clippy::wildcard_imports, reason = "the names in the type")]
            use super::*;
            use crate::kind::{Kind, KindReplica};
            use crate::examine;

            const NAME: &str = stringify!($name);

            #[test]
            fn a_few_executions() {
                examine::a_few_executions::<KindReplica<$type>>(NAME);
            }

            #[test]
            #[ignore = "slow: many random cases"]
            fn laws() {
                examine::laws::<KindReplica<$type>>(NAME);
                examine::laws_without_specification::<$type>(NAME);
            }

            #[test]
            #[ignore = "slow: many random cases"]
            fn pieces_and_journals() {
                crate::pieces::check::<$type>();
            }

            #[test]
            #[ignore = "slow: exhaustive search"]
            fn search() {
                examine::search::<KindReplica<$type>>(NAME);
            }

            #[test]
            #[ignore = "slow: many random cases"]
            fn shared_ids() {
                examine::shared_ids::<$type>(NAME);
            }

            #[test]
            #[ignore = "slow: many random cases"]
            fn amnesia() {
                if !<$type>::ALWAYS_JOINS {
                    examine::amnesia::<KindReplica<$type>>(NAME);
                }
            }

            #[test]
            #[ignore = "slow: many edits"]
            fn size() {
                crate::size::check::<$type>(NAME);
            }

            $(
                #[test]
                fn vectors() {
                    crate::vectors::check::<$type>($script);
                }

                #[test]
                fn corruption() {
                    crate::decoding::corruption::<$type>($script);
                }
            )?

            $(
                #[test]
                #[ignore = "slow: many random cases"]
                fn oracle() {
                    crate::oracle::$compare::<$type>();
                }
            )?
        }
    };
}

mod cart;
mod composed;
mod counter_map;
mod counters;
mod decoding;
mod document;
mod document_merges;
mod document_model;
mod examine;
mod flags;
mod forms;
#[path = "../fragments.rs"]
mod fragments;
mod g_map;
mod json;
mod kind;
mod maxima;
mod nested;
#[path = "../oracle/mod.rs"]
mod oracle;
mod pieces;
mod records;
mod registers;
#[path = "../released/mod.rs"]
mod released;
mod sets;
mod size;
mod stock;
mod store;
mod text;
mod unknown_fields;
mod vectors;
mod written;
