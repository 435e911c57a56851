//! Maps and structs: states that are made of other states.
//!
//! - `g_map.rs`: `BTreeMap` as a state, without removal.
//! - `or_map/`: a map of causal types, whose keys can be removed.
//! - `nested.rs`: any state as a value of that map.
//! - `composed.rs`: tuples of states, and the structs of `lattice!`.
//! - `product.rs`: tuples of dot stores, and the structs of `dot_store!`.

pub(crate) mod composed;
pub(crate) mod g_map;
pub(crate) mod nested;
pub(crate) mod or_map;
pub(crate) mod product;
