//! Small nodes with a known verdict: wrong ones that the checks must find, and unusual but correct ones that must pass.
//!
//! Each workload has a file with a list of cases. A case consists of a node, a description of its behaviour, and the
//! verdict that all of its runs must get. Runs are simulated in virtual time, so a case takes milliseconds.

mod bounded_counter;
mod broadcast;
mod cart;
mod case;
mod central;
mod challenges;
mod counters;
mod echo;
mod error_texts;
mod g_set;
mod kafka;
mod lin_kv;
mod lock;
mod log;
mod model_check;
mod mv_register;
mod node;
mod or_set;
mod placement;
mod queue;
mod store;
mod swap_counter;
mod text;
mod transactions;
mod unique_ids;
mod without_search;
